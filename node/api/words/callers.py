"""The callers of a joined bug, in words for people. The command line, the web page and MCP share them."""

from collections import Counter
from collections.abc import Sequence

from aggregator.base.text import join_with_and
from node.api.schemas.errors import CallerRow
from node.api.schemas.releases import ReleaseError
from node.api.words.answers import NAME

SHOWN = 20  # A list names this many callers.
_NAMED = 4  # A sentence names this many further callers.
EXPLANATION = "they fail alike in one function, so they count as one error"

MUTED_BEFORE = (
    "The bug is muted or declined, but that does not cover this caller. To accept it too, run:"
)


def write_split_command(caller: CallerRow) -> str:
    return f"aggregator split {caller.name[:NAME]}"


def explain_heads(callers: Sequence[CallerRow], *, is_merged: bool = False) -> list[str]:
    """Warnings that splitting a head separates all its callers, or first ends the merge of the whole bug."""
    joined = Counter(each.head for each in callers)
    if is_merged:
        return [
            f"The command for {each.name[:NAME]} first undoes its merge. If you run it again, it separates its callers."
            for each in callers[:SHOWN]
            if joined[each.name]
        ]
    return [
        f"{joined[each.name]:,} callers have joined {each.name[:NAME]}, so its command separates all of them."
        for each in callers[:SHOWN]
        if joined[each.name] > 1
    ]


def describe_judged_caller(error: ReleaseError) -> str:
    """An example is `views.pay, a new caller of the known bug s1-4765a61f`."""
    change, bug = "rising" if error.peak else "new", error.caller_of[:NAME]
    if further := error.further_callers:
        more = [f"{len(further[_NAMED:]):,} more"] if further[_NAMED:] else []
        names = join_with_and([error.caller, *further[:_NAMED], *more])
        return f"{names}, {change} callers of the known bug {bug}"
    return f"{error.caller}, a {change} caller of the known bug {bug}"
