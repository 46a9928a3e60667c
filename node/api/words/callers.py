"""The callers of a joined bug, in words for people. The command line, the web page and MCP share them."""

from collections import Counter
from collections.abc import Sequence

from node.api.schemas.errors import CallerRow
from node.api.schemas.releases import ReleaseError
from node.api.words.answers import NAME

SHOWN = 20  # A list names this many callers.
EXPLANATION = "they fail alike in one function, so they count as one error"

MUTED_BEFORE = (
    "The bug was muted or declined before this caller joined it. To accept the caller too, run:"
)


def write_split_command(caller: CallerRow) -> str:
    return f"aggregator split {caller.name[:NAME]}"


def explain_heads(callers: Sequence[CallerRow]) -> list[str]:
    """The command of a head does more than the others."""
    joined = Counter(each.head for each in callers)
    return [
        f"{joined[each.name]:,} callers have joined {each.name[:NAME]}, so its command separates all of them."
        for each in callers[:SHOWN]
        if joined[each.name] > 1
    ]


def explain_split(ended: int, *, has_joins: bool) -> list[str]:
    """Notes about a split that has ended this many joins. It may have undone only a merge or a pattern."""
    if ended > 1:
        return [
            f"The {ended:,} callers that had joined it are now separate errors, too.",
            "The fleet does not join them again. To group some of them: aggregator merge",
        ]
    return ["Joined callers remain one error, with one issue."] if has_joins and not ended else []


def describe_judged_caller(error: ReleaseError) -> str:
    """Such as `views.pay, a new caller of the known bug s1-4765a61f`."""
    change = "rising" if error.peak else "new"
    return f"{error.caller}, a {change} caller of the known bug {error.caller_of[:NAME]}"
