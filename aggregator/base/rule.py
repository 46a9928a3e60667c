"""One rule of an operator, with its conditions and effects. `state/rule_matching.py` says what it matches.

The node's answers contain rules. This file is outside `state`, so that a command can read an answer without
importing the shared state.
"""

from hashlib import blake2b
from typing import Annotated

import msgspec

PREFIX = "r1-"
CONDITION_CHARS = 200
NAME_CHARS = 50
NAMES = 10  # chats, labels or assignees of one rule


Condition = Annotated[str, msgspec.Meta(max_length=CONDITION_CHARS)]  # empty: any
Name = Annotated[str, msgspec.Meta(min_length=1, max_length=NAME_CHARS)]
Names = Annotated[tuple[Name, ...], msgspec.Meta(max_length=NAMES)]


class Rule(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """Four conditions, then the effects. A further condition needs a new kind, because this release would ignore it."""

    service: Condition = ""
    environment: Condition = ""
    severity: Condition = ""
    title: Condition = ""
    no_issue: bool = False
    no_chat: bool = False
    chats: Names = ()  # lower case
    labels: Names = ()
    assignees: Names = ()
    threshold: Annotated[int, msgspec.Meta(ge=0, lt=2**40)] = 0  # 0: that of the settings
    at: Annotated[int, msgspec.Meta(ge=0, lt=2**37)] = 0  # Unix seconds: when it was added

    @property
    def name(self) -> str:
        """The subject of its decision. A rule that is added twice exists once."""
        conditions = [
            each.casefold() for each in (self.service, self.environment, self.severity, self.title)
        ]
        lists = [sorted(map(str.casefold, each)) for each in (self.chats, self.labels, self.assignees)]
        parts = msgspec.msgpack.encode((conditions, self.no_issue, self.no_chat, lists, self.threshold))
        return PREFIX + blake2b(parts, digest_size=4).hexdigest()

    def as_value(self) -> object:
        return msgspec.msgpack.decode(msgspec.msgpack.encode(self))
