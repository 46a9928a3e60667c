"""The releases in which an error has occurred within 30 days. Two services may use one name for different releases."""

from aggregator.counts.release_names import read_release
from aggregator.counts.summary import ErrorSummary
from aggregator.counts.tally import OTHER
from aggregator.counts.trend import parts_of
from aggregator.knowledge.totals import Knowledge
from aggregator.state.lookups import list_members, list_upgraded_names

ReleaseKey = tuple[str, str]  # the service, and the key of the release's name

_NO_NAMES = ("", OTHER)


def has_release(summary: ErrorSummary | None) -> bool:
    return summary is not None and (summary.releases is None or any(summary.releases))


def name_first_release(summary: ErrorSummary) -> str:
    """The first release that the error has named. It is empty if there is none."""
    names = (summary.first_release, *(summary.releases or ()))
    return next((name for name in names if name not in _NO_NAMES), "")


def find_releases(signature: str, known: Knowledge) -> frozenset[ReleaseKey]:
    """It reads the disk only for an error with several services, or with too many releases for its summary."""
    summary, services = known.ledger.summaries.get(signature), known.ledger.all_services([signature])
    if summary and summary.releases is not None and len(services) == 1:
        found = {(service, name) for service in services for name in summary.releases}
    else:
        parts = parts_of(signature, known.ledger, known.history)
        found = {(part.service, name) for part in parts for name in part.counted.releases}
    return frozenset(
        (service, read_release(name).key) for service, name in found if name not in _NO_NAMES
    )


def find_releases_of_code(name: str, known: Knowledge) -> set[ReleaseKey]:
    """The releases of an error under this name and the names that upgrades have given it. Members count, too."""
    names = list_upgraded_names(known.shared, name)
    members = [member for each in names for member in list_members(known.shared, each)]
    return {key for each in (*names, *members) for key in find_releases(each, known)}


def mark_releases(signature: str, known: Knowledge) -> int:
    """A number that changes if `find_releases` may have changed. It reads at most the newest window from the disk."""
    ledger = known.ledger
    summary, services = ledger.summaries.get(signature), ledger.all_services([signature])
    if summary is None:
        return 0
    if summary.releases is not None and len(services) == 1:
        return hash((summary.releases, *services))
    newest = max(summary.all_windows(), default=0)
    earlier = sum(
        count for _, times in summary.all_counts() for at, count in times.items() if at != newest
    )
    current = {
        (each.service, name) for each in ledger.sums(signature, [newest]) for name in each.releases
    }
    return hash((earlier, frozenset(current)))
