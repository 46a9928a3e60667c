"""The verdict on a release in words for people. The command line and the web page share them."""

from aggregator.counts.release_names import shorten_release
from aggregator.text import plural
from node.api.schemas.releases import ErrorGroup, ReleaseError, ReleaseRow, ServiceRelease

NO_RELEASES = "No error has named a release in the last 30 days."
RATES = "Rates are occurrences over time. They also change with a service's traffic, which the fleet does not know."
UPPER_BOUND = "≤ means at most: the stored counts cannot be split by both release and environment."


def name_version(release: str, service: str) -> str:
    """The name of a release beside its service, such as `2.5.0` for `shop@2.5.0`."""
    name = shorten_release(release)
    return name.removeprefix(f"{service}@") if service else name


def name_release(row: ReleaseRow) -> str:
    """The service and the release, such as `shop 2.5.0`."""
    return f"{row.service} {name_version(row.name, row.service)}".strip()


def describe_verdict(found: ServiceRelease) -> str:
    """Like `describe_changes`, for a text that also lists the errors that do not count."""
    is_excused = not found.has_failed and (found.new.total or found.returned.total)
    return describe_changes(found.summary) + (" that count" if is_excused else "")


def describe_changes(row: ReleaseRow) -> str:
    """Such as `2 new errors, 1 returned`."""
    if row.new and row.returned:
        return f"{plural(row.new, 'new error')}, {row.returned:,} returned"
    if row.returned:
        return plural(row.returned, "returned error")
    return plural(row.new, "new error") if row.new else "no new or returned errors"


def list_groups(found: ServiceRelease) -> list[tuple[str, str, ErrorGroup]]:
    """The name, the meaning and the errors of each group that has errors."""
    previous = name_version(found.previous, found.summary.service)
    groups = [
        ("New", "first seen in this release", found.new),
        ("Returned", "fixed or resolved, and back in this release", found.returned),
        ("Known", "seen before this release", found.known),
        ("Not seen", f"frequent in {previous}, and absent so far", found.not_seen),
    ]
    return [each for each in groups if each[2].total]


def list_figures(error: ReleaseError) -> tuple[str, ...]:
    """Its count, its rate and its previous rate. An error that was not seen has its previous count and rate."""
    # Both rates have the same unit, so that they can be compared at a glance.
    factor, unit = (1, "h") if max(error.rate, error.previous_rate) >= 1 else (24, "day")
    rate, previous = (_format_rate(each * factor, unit) for each in (error.rate, error.previous_rate))
    count = f"{'' if error.exact else '≤'}{error.count or error.previous_count:,}"
    return (count, rate, previous) if error.count else (count, previous)


def _format_rate(rate: float, unit: str) -> str:
    if not rate:
        return "0"
    return f"{rate:,.0f}/{unit}" if rate >= 10 else f"{rate:.2g}/{unit}"


def explain_unknown(release: str, service: str = "") -> str:
    name = f"release {release} of the service {service}" if service else f"release {release}"
    return f"The fleet has seen no error from {name}. Either the release has had no errors, or a name is mistyped."
