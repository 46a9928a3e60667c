"""The decisions that several errors are callers of one faulty function.

`aggregator.grouping.callers` says when they are.
Each error of such a bug has a `caller` decision, which names its *head*. The head is the error whose name stays
canonical, and it names no head itself. A merge joins each caller to its head, because every release understands merges.
A join is in force for as long as its merge is, so a `split` on any node ends it.

Nodes may join, separate and join an error again while they learn of each other's decisions. So the origin of these
merges is a dot and a counter, such as `.000002`. It ranks above the automatic origins of `patterns`, because a caller
is often a rename that has ended. It ranks below every peer id, so a person's decision always wins.
"""

from collections.abc import Iterator
from typing import Annotated, NamedTuple

import msgspec

from aggregator.state.entries import Decision
from aggregator.state.patterns import is_automatic

CALLS = 12  # A decision keeps this many of the innermost callers.
CALL_CHARS = 100

_JOIN = "."
# A mute of a whole bug has this key in the mute of each caller. Its value is the name of the head.
MUTED_WITH = "with"

_Name = Annotated[str, msgspec.Meta(max_length=64, pattern=r"\A\S*\Z")]
_Call = Annotated[str, msgspec.Meta(max_length=CALL_CHARS)]


class Caller(msgspec.Struct, frozen=True):
    """Its calls are as hostile as a message."""

    key: _Name  # This is a hash of all that the errors of one mistake have in common.
    # These functions of the program lead to the failing function. The direct caller is the last one.
    calls: Annotated[tuple[_Call, ...], msgspec.Meta(max_length=CALLS)]
    head: _Name = ""


class Callers(NamedTuple):
    by_name: dict[str, Caller]
    by_key: dict[str, dict[str, Caller]]  # by key and name


def index_callers(decisions: Iterator[Decision]) -> Callers:
    by_name = {each.subject: msgspec.convert(each.value, Caller) for each in decisions if each.value}
    by_key: dict[str, dict[str, Caller]] = {}
    for name, caller in by_name.items():
        by_key.setdefault(caller.key, {})[name] = caller
    return Callers(by_name, by_key)


def is_join(decision: Decision) -> bool:
    """Whether a node has made this decision to join or separate callers."""
    return decision.origin.startswith(_JOIN)


def is_by_person(decision: Decision) -> bool:
    return not is_automatic(decision) and not is_join(decision)


def make_join_origin(replaced: Decision | None) -> str:
    """The origin of a decision with version 1 that outranks `replaced`, unless a person has made `replaced`."""
    counter = replaced.origin.removeprefix(_JOIN) if replaced and is_join(replaced) else ""
    return f"{_JOIN}{(int(counter) if counter.isdecimal() else 0) + 1:06}"
