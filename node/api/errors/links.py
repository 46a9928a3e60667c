"""Describes the links between the names of an error, with the calls that differ between their stack traces."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from aggregator.issues.knowledge import Knowledge
from aggregator.records.record import ErrorRecord
from aggregator.signature.s1 import sign_and_describe
from aggregator.state.links import Link
from aggregator.steps import Slowly
from node.api.schemas.errors import LinkRow


def describe_link(link: Link, known: Knowledge) -> LinkRow:
    summary = known.ledger.summaries.get(link.newer)
    title = summary.titles[0] if summary and summary.titles else ""
    return LinkRow(name=link.newer, continues=link.older, since_release=link.began.release, title=title)


def compare_links(
    links: Sequence[Link], samples: Mapping[str, ErrorRecord], known: Knowledge
) -> Slowly[list[LinkRow]]:
    """`samples` has one record for some of the names. A link names its calls only if both of its names have one."""
    calls: dict[str, list[str]] = {}
    for name, sample in samples.items():
        _, described = yield from sign_and_describe(sample)
        calls[name] = [f"{each.shown_module}.{each.function}".strip(".") for each in described.path]
    rows = [describe_link(each, known) for each in links]
    return [
        replace(
            row,
            removed_calls=[each for each in calls[row.continues] if each not in calls[row.name]],
            added_calls=[each for each in calls[row.name] if each not in calls[row.continues]],
        )
        if row.name in calls and row.continues in calls
        else row
        for row in rows
    ]
