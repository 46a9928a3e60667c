"""The verdict on a release in words for people. The command line and the web page share them."""

from collections.abc import Iterable
from difflib import get_close_matches

from aggregator.base.text import join_with_and, plural
from aggregator.counts.release_names import shorten_release
from node.api.schemas.releases import ErrorGroup, ReleaseError, ReleaseRow, ServiceRelease

NO_RELEASES = "No program has named a release in the last 30 days."
RATES = "Rates are occurrences over time. They also change with a service's traffic, which the fleet does not know."
RENAMED = "If only a caller was renamed, merge the two errors:"
PEAKS = (
    "A peak is the count in the busiest 15 minutes of the last day. "
    "If older releases had none, their busiest day counts instead."
)
LOWER_BOUND = "≥ means at least: the SDK drops repeats of an error without counting them."
UPPER_BOUND = "≤ means at most: the stored counts cannot be split by both release and environment."
RUNNING = {"running": "yes", "intermittent": "at times", "stopped": "no"}
_STATES = {
    "running": "running",
    "intermittent": "starting and ending often",
    "stopped": "no longer running",
}


def name_version(release: str, service: str) -> str:
    """The name of a release beside its service, such as `2.5.0` for `shop@2.5.0`."""
    name = shorten_release(release)
    return name.removeprefix(f"{service}@") if service else name


def name_nearest(name: str, known: Iterable[str]) -> str:
    """Such as `The nearest names are 1.1 and 1.0.` It is empty if no name is known."""
    nearest = get_close_matches(name, sorted(filter(None, known)), cutoff=0)
    verb = "name is" if len(nearest) == 1 else "names are"
    return f"The nearest {verb} {join_with_and(nearest)}." if nearest else ""


def name_release(row: ReleaseRow) -> str:
    """The service and the release, such as `shop 2.5.0`."""
    return f"{row.service} {name_version(row.name, row.service)}".strip()


def describe_verdict(found: ServiceRelease) -> str:
    """Like `describe_changes`, for a text that also lists the errors that do not count."""
    if found.summary.doubts and not found.has_failed:
        return "no verdict"
    is_excused = not found.has_failed and (found.new.total or found.returned.total or found.rising.total)
    return describe_changes(found.summary) + (" that count" if is_excused else "")


def describe_changes(row: ReleaseRow) -> str:
    """Such as `2 new errors, 1 returned`."""
    counts = [(row.new, "new"), (row.returned, "returned"), (row.rising, "rising")]
    if not row.has_failed:
        return "no new, returned or rising errors"
    (count, kind), *others = (each for each in counts if each[0])
    return ", ".join([plural(count, f"{kind} error"), *(f"{count:,} {kind}" for count, kind in others)])


def explain_empty_list(service: str) -> str:
    return (
        f"No program of the service {service} has named a release in the last 30 days."
        if service
        else NO_RELEASES
    )


def describe_omitted(count: int, service: str) -> str:
    where = f" of {service}" if service else ""
    return f"The list omits {plural(count, 'older release')}{where}."


def describe_state(row: ReleaseRow) -> str:
    """Such as `running in production`. It is empty if the release has not announced itself."""
    where = f" in {join_with_and(row.running_in)}" if row.running_in else ""
    return _STATES.get(row.state, "") + where


def describe_baseline(baseline: str, service: str) -> str:
    return f"Its baseline is {name_version(baseline, service)}." if baseline else "It has no baseline."


def list_groups(found: ServiceRelease) -> list[tuple[str, str, ErrorGroup]]:
    """The name, the meaning and the errors of each group that has errors."""
    baseline = name_version(found.summary.baseline, found.summary.service)
    new = (
        f"not seen in {baseline} or earlier"
        if found.summary.baseline
        else "not seen in an earlier release"
    )
    groups = [
        ("New", new, found.new),
        ("Returned", "fixed or resolved, and back in this release", found.returned),
        ("Rising", "known, but at least ten times as frequent at its peak", found.rising),
        ("Known", "seen before this release", found.known),
        ("Not seen", f"frequent in {baseline}, and absent so far", found.not_seen),
    ]
    return [each for each in groups if each[2].total]


def list_figures(error: ReleaseError) -> tuple[str, ...]:
    """Its count, its rate and its rate in the baseline.

    An error that was not seen has its count and rate in the baseline, and a rising error has its count and its peaks.
    """
    bound = "≥" if error.at_least else "" if error.exact else "≤"
    count = f"{bound}{error.count or error.baseline_count:,}"
    if error.peak:
        return count, f"{error.peak:,}", f"{error.usual_peak:,}"
    # Both rates have the same unit, so that they can be compared at a glance.
    factor, unit = (1, "h") if max(error.rate, error.baseline_rate) >= 1 else (24, "day")
    rate, before = (_format_rate(each * factor, unit) for each in (error.rate, error.baseline_rate))
    return (count, rate, before) if error.count else (count, before)


def _format_rate(rate: float, unit: str) -> str:
    if not rate:
        return "0"
    return f"{rate:,.0f}/{unit}" if rate >= 10 else f"{rate:.2g}/{unit}"


def explain_unknown(release: str, service: str = "") -> str:
    name = f"release {release} of the service {service}" if service else f"release {release}"
    return f"The fleet has seen no error from {name}. Either the release has had no errors, or a name is mistyped."
