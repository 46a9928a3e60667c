"""What the fleet knows about a fix besides its `PullRecord`, which can get no further fields."""

from typing import Annotated, NamedTuple

import msgspec

Moment = Annotated[int, msgspec.Meta(ge=0, lt=2**37)]  # Unix seconds


class FixRequest(msgspec.Struct, frozen=True):
    """A person has asked for the fix of an issue."""

    number: int  # of the issue
    title: str
    at: Moment  # of the first request
    event: int = 0  # GitHub's id of the last labelling that was carried out
    count: int = 1


class AgentRun(NamedTuple):
    at: Moment
    cents: int  # that it may cost


class MergedFix(msgspec.Struct, frozen=True):
    """It outlasts the counts of its error, and a later pull request for that error."""

    group: str
    fixer: str
    title: str  # of the error
    green: bool
    since: Moment  # when the error first occurred, or a person asked; 0: unknown
    at: Moment  # of the merge; 0: unknown
    came_back: bool = False  # the error reopened its issue
