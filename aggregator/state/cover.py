"""The values of the decisions about outages. `outages` reads them."""

from typing import Annotated

import msgspec

WORDS_CHARS = 200

Seconds = Annotated[int, msgspec.Meta(ge=0, lt=2**38)]  # Unix seconds


class Cover(msgspec.Struct, frozen=True, omit_defaults=True):
    """The part of one group in an outage."""

    cause: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{1,32}\Z")]
    since: Seconds  # when the outage began
    until: Seconds = 0  # when a node found that it had ended; 0: it lasts
    last: Seconds = 0  # the last occurrence of the group before that
    left: bool = False  # the group has reached its threshold afterwards, and is on its own again


class CauseName(msgspec.Struct, frozen=True):
    """Counts have only the hash of a cause. So the first node that reads a sample names it for the fleet."""

    words: Annotated[str, msgspec.Meta(min_length=1, max_length=WORDS_CHARS)]  # redacted
    since: Seconds  # when the outage began that was named
