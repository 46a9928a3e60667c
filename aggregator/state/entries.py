"""The two types of entries, and how two versions of one entry merge.

All nodes end with the same entries, whatever the order in which they hear of them:

- A `Fact` about an issue only rises: pending < claimed < filed. The lower issue number wins.
- A `Decision` replaces another one about the same subject if its version is higher. Decisions are never deleted.

The facts are a cache of what GitHub knows. They may save a request, but they never allow a node to create an issue.
"""

from enum import IntEnum
from typing import Annotated, Any, NamedTuple

import msgspec
from msgspec.msgpack import encode

from aggregator.counts.tally import Moment


class IssueState(IntEnum):
    PENDING = 1
    CLAIMED = 2
    FILED = 3


class FactKey(NamedTuple):
    repository: Annotated[str, msgspec.Meta(min_length=1, max_length=192)]
    group: Annotated[str, msgspec.Meta(min_length=1, max_length=64)]
    # Raised when an operator refiles the group, or when it occurs again and gets a new issue.
    generation: Annotated[int, msgspec.Meta(ge=0, lt=2**31)] = 0


class Fact(msgspec.Struct, frozen=True, array_like=True):
    state: IssueState
    since: Moment  # when the group became due, or when its issue was filed
    number: Annotated[int, msgspec.Meta(ge=0, lt=2**53)] = 0  # of the issue


class Decision(msgspec.Struct, frozen=True, array_like=True):
    """An order of an operator. `kinds.py` lists the kinds.

    The higher (version, origin, canonical value) wins. A new one has the known version + 1. A version above the
    Unix millisecond of an hour from now is refused for now, so that every decision can be changed. Repositories
    in a subject are in lower case.

    Any node ends a mute whose condition is met, or whose `ends` (Unix seconds) has come. It withdraws the mute
    with the same version and origin, which wins because the encoding of nil is greater than that of a map.
    """

    kind: Annotated[str, msgspec.Meta(max_length=32)]
    subject: Annotated[str, msgspec.Meta(min_length=1, max_length=256)]
    value: Any  # plain data, all numbers integers; None: withdrawn
    version: Annotated[int, msgspec.Meta(ge=1, lt=2**53)]
    origin: str  # peer id of the node where it was made

    @property
    def names(self) -> list[str]:
        """Those in its subject. If it is about a group, that comes first."""
        return self.subject.split(" ")

    def rank(self) -> tuple[int, str, bytes]:
        return self.version, self.origin, encode(self.value, order="deterministic")


def join(a: Fact, b: Fact) -> Fact:
    """The result of two facts about one issue: the same whatever the order, and however often."""
    if (a.state is IssueState.FILED) != (b.state is IssueState.FILED):
        return max(a, b, key=lambda fact: fact.state)
    return Fact(
        state=max(a.state, b.state),
        since=min(a.since, b.since),
        number=min(a.number, b.number),
    )


def is_well_formed(decision: Decision) -> bool:
    """Whether every node can store, hash and pass on this decision, also without knowing its kind."""
    if not decision.kind or " " in decision.kind or not all(decision.subject.split(" ")):
        return False
    try:
        decision.rank()
    except TypeError, RecursionError:  # a map with other keys than strings has no fixed order
        return False
    return True
