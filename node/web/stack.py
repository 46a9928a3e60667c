"""A stack trace in the order in which people read it: the failing line first, then its callers, then the causes."""

from itertools import groupby
from typing import NamedTuple

from aggregator.records.record import ErrorRecord, Frame
from aggregator.signature.frames import APP, place_of

LINKS = {"cause": "Caused by", "context": "While handling", "member": "Contains"}


class Raised(NamedTuple):
    link: str  # how it belongs to an earlier one
    type: str
    message: str
    runs: list[tuple[bool, list[Frame]]]  # neighbouring frames, and whether they are the program's own


def stack_of(record: ErrorRecord) -> list[Raised]:
    stack: list[Raised] = []
    for index, exception in enumerate(record.exceptions):
        runs = groupby(reversed(exception.frames), key=lambda frame: place_of(frame).rank == APP)
        frames = [(is_own, list(run)) for is_own, run in runs]
        stack.append(
            Raised(LINKS.get(exception.link, ""), exception.type, record.message_of(index), frames)
        )
    return stack or [Raised("", record.type_name, record.message, [])]
