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
    # These two describe a CI failure at the latest request. Requests from before 0.7.0 lack them.
    branch: str = ""  # The fix changes this branch. It is empty for the default branch.
    turn: int = 0  # The branch holds only while `CiError.turn` has this value.


class ShownDiff(msgspec.Struct, frozen=True):
    """The last request for an approval."""

    why: str  # an approval repeats this text, which has the hash of the change
    issue: int
    comment: int = 0  # GitHub's id of the comment with the diff; 0: the issue was locked or gone
    count: int = 1  # of these requests
    pull: int = 0  # the open pull request, if the change is a further round
    head: str = ""  # our last commit there
    request: int = 0  # how often people had asked for the fix


class BrokenCheck(msgspec.Struct, frozen=True):
    """The agent's check cannot run on the unchanged files of a repository."""

    why: str
    settings: str  # hash of those that matter
    setup: str  # hash of the check, the commit and the machine
    at: Moment


class AgentRun(NamedTuple):
    at: Moment
    cents: int  # that it may cost


class Absence(msgspec.Struct, frozen=True):
    """The coding agent could not reach its model."""

    since: Moment  # the first such attempt
    tried: Moment  # the latest such attempt


class MergedFix(msgspec.Struct, frozen=True):
    """It outlasts the counts of its error, and a later pull request for that error."""

    group: str
    fixer: str
    title: str  # of the error
    green: bool
    since: Moment  # when the error first occurred, or a person asked; 0: unknown
    at: Moment  # of the merge; 0: unknown
    came_back: bool = False  # the error reopened its issue
    is_partial: bool = False  # Its description said that a part of the bug remains.
