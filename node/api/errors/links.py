"""Describes the links between the names of an error, with the calls that differ between their stack traces."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.knowledge.totals import Knowledge
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_public
from aggregator.signature.s1 import sign_and_describe
from aggregator.state.links import Link
from node.api.schemas.errors import LinkRow


def describe_link(link: Link, known: Knowledge) -> LinkRow:
    summary = known.ledger.summaries.get(link.newer)
    title = summary.titles[0] if summary and summary.titles else ""
    return LinkRow(
        name=link.newer,
        continues=link.older,
        since_release=link.began.release,
        title=title,
        since_version=link.version,
    )


def find_unused_names(links: Sequence[Link], known: Knowledge) -> set[str]:
    """An upgrade links a new name before it occurs. People need not hear of a name that may never occur."""
    unused: set[str] = set()
    continued: set[str] = set()  # A name that is in use continues these names.
    for link in reversed(links):
        if (
            link.version
            and link.newer not in continued
            and not known.ledger.all_signatures_of(link.newer)
        ):
            unused.add(link.newer)
        else:
            continued.add(link.older)
    return unused


def compare_links(
    links: Sequence[Link], samples: Mapping[str, ErrorRecord], known: Knowledge
) -> Slowly[list[LinkRow]]:
    """`samples` maps error names to records. A link names its calls only if both of its errors have a sample."""
    calls: dict[str, list[str]] = {}
    for name, sample in samples.items():
        calls[name] = yield from _list_calls(sample)
    rows: list[LinkRow] = []
    for link in links:
        row, older, newer = describe_link(link, known), calls.get(link.older), calls.get(link.newer)
        if older and newer and not link.version:
            removed = [each for each in older if each not in newer]
            added = [each for each in newer if each not in older]
            row = replace(row, removed_calls=removed, added_calls=added)
        rows.append(row)
    return rows


def _list_calls(sample: ErrorRecord) -> Slowly[list[str]]:
    """The names are redacted again, because an earlier release may have stored the sample."""
    _, described = yield from sign_and_describe(sample)
    calls: list[str] = []
    for place in described.path:
        calls.append(redact_public(f"{place.shown_module}.{place.function}".strip(".")))
        yield
    return calls
