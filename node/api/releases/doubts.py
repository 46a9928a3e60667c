"""The reasons why the counts do not show whether a release is worse. Each doubt is a text for people.

A doubt turns a pass into no verdict, whereas a warning only accompanies a verdict.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from aggregator.base.times import HOUR
from aggregator.counts.catalog import Entry
from aggregator.counts.ledger import Ledger
from aggregator.counts.writer import OVERFLOW_NAME
from aggregator.releases.groups import HELD, Changes, ErrorInRelease, ReleaseReview
from aggregator.releases.outages import OutageInRelease
from node.api.words.answers import NAME
from node.api.words.releases import name_nearest

_OVERFLOW = (
    "A node had too many different errors in the last hour and counted some together, so a new error may be hidden. "
    "Run `aggregator status` to find the machine."
)


def list_doubts(changes: Changes, least: int) -> list[str]:
    """`least` is the minimum count."""
    errors = (*changes.new, *changes.returned)
    return [
        *_doubt_lower_bounds(errors, least),
        *_doubt_held((*errors, *changes.rising), least),
        *map(_doubt_outage, changes.unclear),
    ]


def _doubt_held(errors: Iterable[ErrorInRelease], least: int) -> Iterator[str]:
    held = [each for each in errors if each.ignored == HELD and not each.is_below(least)]
    if held:
        yield (
            f"The error {min(each.group for each in held)[:NAME]} began with a fault of its machine, so it may or may "
            "not be a bug of this release. Run the release on a healthy machine, and mute the held errors if they "
            "do not occur there."
        )


def _doubt_lower_bounds(errors: Iterable[ErrorInRelease], least: int) -> Iterator[str]:
    unsure = [each for each in errors if each.at_least and not each.ignored and each.is_below(least)]
    if unsure:
        yield (
            f"The SDK drops repeats of {unsure[0].group[:NAME]}, so that error may have reached "
            f"the minimum count of {least:,}. Turn off the SDK's deduplication, or check without --min-count."
        )


def _doubt_outage(outage: OutageInRelease) -> str:
    name = (outage.name if outage.is_recorded else min(outage.groups))[:NAME]
    accepted = "the outage" if outage.is_recorded else "its errors"
    advice = f"Run `aggregator show {name}`, and mute {accepted} if the release is not to blame."
    if not outage.cause:
        return f"This release is part of an outage whose cause is not known yet. {advice}"
    return (
        f"Only this release has the outage “{outage.cause}”, so it may have a wrong setting, "
        f"such as a mistyped host name. {advice}"
    )


def doubt_overflow(ledger: Ledger, first_error: float | None, now: float) -> list[str]:
    """`first_error` is the time of the release's first start or error, or None if the fleet has seen neither."""
    overflow = ledger.summaries.get(OVERFLOW_NAME)
    if overflow is None or overflow.last < now - HOUR:
        return []
    return [] if first_error is not None and first_error > overflow.last else [_OVERFLOW]


def doubt_spelling(entries: Sequence[Entry], service: str, environment: str) -> list[str]:
    """A name in the wrong letter case selects no errors. An empty name selects all."""
    sources = {entry.sources for entry in entries} if service or environment else ()
    if doubts := _doubt_name("service", service, {name for each in sources for name in each.services}):
        return doubts
    selected = [each.environments for each in sources if not service or service in each.services]
    if None in selected:  # One error has too many environments to list them.
        return []
    return _doubt_name("environment", environment, {name for each in selected for name in each or ()})


def doubt_service(review: ReleaseReview, service: str) -> list[str]:
    """A service that no program has reported may be mistyped. An empty name is unknown only to an empty fleet."""
    if service in review.orders:
        return []
    sources = {entry.sources for entry in review.entries}
    known = {*review.orders, *(name for each in sources for name in each.services)}
    if not service:
        return [] if known else ["No program has reported a start or an error to this fleet yet."]
    if service in known:
        return []
    unknown = f"No program has reported a start or an error as the service {service}."
    return _doubt_name("service", service, known) or [
        f"{unknown} {name_nearest(service, known)}".strip()
    ]


def _doubt_name(kind: str, name: str, known: Collection[str]) -> list[str]:
    similar = [each for each in known if each.strip().casefold() == name.strip().casefold()]
    if not name or name in known or not similar:
        return []
    return [
        f"The fleet knows the {kind} {min(similar)!r}, but not {name!r}. Spell the name as the program does."
    ]
