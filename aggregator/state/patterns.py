"""The decision that makes one error of many messages. `aggregator.grouping.patterns` says which ones.

A pattern's name sorts before every signature. So it stays the canonical name of its group while members join. The name
of an operator's pattern also sorts before that of a learned one, which may join it.

An open pattern has no `*`, and matches all messages with its beginning. Its `frames` end with a number, which
`free_text.make_open` explains.
"""

from collections.abc import Iterator
from hashlib import blake2b
from typing import Annotated

import msgspec

from aggregator.counts.tally import TITLE_BYTES, Name
from aggregator.state.entries import Decision

PREFIX = "p1-"
TEXT_CHARS = 800
VALUES = 10
VALUE_CHARS = 40
BEFORE_NUMBER = "/"  # This separates the hash from the number in the `frames` of an open pattern.

# A decision that no person made has version 1, and one of these for its origin. So it is the same on all nodes, and
# ranks below the decision of any person, even one that a partition has hidden.
AUTOMATIC = ""
CORRECTED = "-"  # withdraws an automatic merge, or the values of a learned pattern

Value = Annotated[str, msgspec.Meta(max_length=VALUE_CHARS)]


class Pattern(msgspec.Struct, frozen=True, omit_defaults=True):
    """All its texts are as hostile as a message."""

    text: Annotated[str, msgspec.Meta(min_length=1, max_length=TEXT_CHARS)]  # masked; `*` is one word
    title: Annotated[str, msgspec.Meta(max_length=TITLE_BYTES)] = ""
    service: Name = ""  # in an operator's pattern, empty stands for all
    type: Annotated[str, msgspec.Meta(max_length=TEXT_CHARS)] = ""
    frames: Annotated[str, msgspec.Meta(max_length=32)] = ""  # a hash; only a learned pattern has it
    values: Annotated[tuple[Value, ...], msgspec.Meta(max_length=VALUES)] = ()  # examples for `*`
    at: Annotated[int, msgspec.Meta(ge=0, lt=2**37)] = 0  # Unix seconds
    split: bool = False  # it names no further occurrence, and nothing that it matches is learned again

    @property
    def name(self) -> str:
        parts = msgspec.msgpack.encode((self.service, self.type, self.frames, self.text))
        number = int.from_bytes(blake2b(parts, digest_size=16).digest()) >> 1 | self.is_learned << 127
        return f"{PREFIX}{number:032x}"

    @property
    def is_learned(self) -> bool:
        return bool(self.frames)

    @property
    def is_open(self) -> bool:
        return BEFORE_NUMBER in self.frames

    @property
    def scope(self) -> tuple[str, str]:
        """The service and the hash of the errors to which a learned pattern applies."""
        return self.service, self.frames.partition(BEFORE_NUMBER)[0]

    def as_value(self) -> object:
        return msgspec.msgpack.decode(msgspec.msgpack.encode(self))


def is_pattern(name: str) -> bool:
    return name.startswith(PREFIX)


def is_automatic(decision: Decision) -> bool:
    return decision.origin in (AUTOMATIC, CORRECTED)


def index_patterns(decisions: Iterator[Decision]) -> dict[str, Pattern]:
    patterns = (msgspec.convert(each.value, Pattern) for each in decisions if each.value)
    return {each.name: each for each in patterns}
