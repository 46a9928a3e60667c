"""The callers of a joined bug, in words for people. The command line, the web page and MCP share them."""

from collections.abc import Sequence

from node.api.schemas.errors import CallerRow
from node.api.schemas.releases import ReleaseError
from node.api.words.answers import NAME

SHOWN = 20  # A list names this many callers.
EXPLANATION = "they fail alike in one function, so they count as one error"


def write_split_command(caller: CallerRow) -> str:
    return f"aggregator split {caller.name[:NAME]}"


def explain_heads(callers: Sequence[CallerRow]) -> list[str]:
    """The command of a head does more than the others."""
    return [
        f"The others have joined {each.name[:NAME]}, so its command separates all of them."
        for each in callers[:SHOWN]
        if not each.head and len(callers) > 2
    ]


def describe_judged_caller(error: ReleaseError) -> str:
    """Such as `views.pay, a new caller of the known bug s1-4765a61f`."""
    change = "rising" if error.peak else "new"
    return f"{error.caller}, a {change} caller of the known bug {error.caller_of[:NAME]}"
