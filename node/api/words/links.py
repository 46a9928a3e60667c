"""Errors that continue an earlier error, in words for people. The command line and the web page share them."""

from collections.abc import Sequence

from aggregator.counts.release_names import shorten_release
from node.api.schemas.errors import Detail, LinkRow
from node.api.words.answers import NAME

CALLS = 3  # A line names this many calls.
EXPLANATION = "the same failure as in an earlier release, in refactored code"


def explain_links(links: Sequence[LinkRow]) -> str:
    return (
        "the same failure under a new name" if any(each.since_version for each in links) else EXPLANATION
    )


def describe_link(link: LinkRow) -> str:
    since = (
        f"aggregator {link.since_version}"
        if link.since_version
        else f"release {shorten_release(link.since_release)}"
    )
    return f"{link.name[:NAME]} continues {link.continues[:NAME]} since {since}"


def list_changes(link: LinkRow) -> list[str]:
    """The calls in which the two stack traces differ. A long list keeps only its innermost calls."""
    lines: list[str] = []
    for label, calls in (("Removed calls", link.removed_calls), ("Added calls", link.added_calls)):
        if calls:
            shown = ["…", *calls[-CALLS:]] if len(calls) > CALLS else calls
            lines.append(f"{label}: {', '.join(shown)}")
    return lines


def write_split_command(link: LinkRow) -> str:
    return f"aggregator split {link.name[:NAME]} {link.continues[:NAME]}"


def list_link_facts(links: Sequence[LinkRow], label: str = "Renamed") -> list[tuple[str, str]]:
    """Each command has a line of its own, so that it can be copied."""
    lines = [
        text
        for each in links
        for text in (
            describe_link(each),
            *list_changes(each),
            f"To undo this: {write_split_command(each)}",
        )
    ]
    return [("" if number else label, text) for number, text in enumerate(lines)]


def list_merged(detail: Detail) -> list[str]:
    """The groups that share the error's issue for another reason than a link or a join of callers."""
    automatic = {each.name for each in detail.links} | {
        each.name for each in detail.callers if each.head
    }
    return [name for name in detail.joined if name not in automatic]
