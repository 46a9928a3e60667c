"""One rule of an operator, with its conditions and effects. `state.rules` combines the rules of a fleet.

The node's answers contain rules. This file is outside `state`, so that a command can read an answer without
importing the shared state.
"""

import re
from hashlib import blake2b
from typing import TYPE_CHECKING, Annotated
from unicodedata import normalize

import msgspec

from aggregator import limits

if TYPE_CHECKING:
    from aggregator.counts.facets import Facet

PREFIX = "r1-"
CONDITION_CHARS = 200
NAME_CHARS = 50
NAMES = 10  # chats, labels or assignees of one rule

_LABEL = re.compile(r"(?<=failed: )(?:FAILED|FAIL:?|ERROR:|[Ee]rror:|E|>|●) ")
_MASKS = {
    "<path>": re.compile(r"[\w.\-]*(?:/|\.[a-z])[\w./\-]*"),
    "<n>": re.compile(r"\d+(?:\.\d+)*"),
}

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

    def matches(self, facet: "Facet") -> bool:
        return (
            _fits(self.service, facet.service)
            and (
                _fits(self.environment, facet.environment) if facet.environment else not self.environment
            )
            and _fits(self.severity, limits.SEVERITIES[facet.severity])
            and (_fits(self.title, facet.title) or _fits_masked(self.title, facet))
        )

    def tells_apart(self, service: str, title: str, other: str) -> bool:
        """Whether it may match an error of this service under its `title`, but not under the `other` one."""
        return _fits(self.service, service) and _fits(self.title, title) and not _fits(self.title, other)


def _fits(condition: str, text: str) -> bool:
    """Only `*` is special, because titles are full of `[` and `?`."""
    if not condition:
        return True
    text, (start, *parts) = _fold(text), _fold(condition).split("*")
    if not parts or not text.startswith(start):
        return text == start
    position = len(start)
    for part in parts[:-1]:
        if (found := text.find(part, position)) < 0:
            return False
        position = found + len(part)
    return text.endswith(parts[-1], position)


def _fits_masked(condition: str, facet: "Facet") -> bool:
    """Earlier releases masked the titles of CI errors, and kept labels. Rules for such titles still apply."""
    if not facet.service.startswith("ci/"):
        return False
    condition, title = _LABEL.sub("", condition), facet.title
    for placeholder, values in _MASKS.items():
        if placeholder in condition:
            condition, title = values.sub(placeholder, condition), values.sub(placeholder, title)
    return _fits(condition, title)


def _fold(text: str) -> str:
    """A title has full-width forms of characters such as `@`, but people see and type the plain ones."""
    return normalize("NFKC", text).casefold()
