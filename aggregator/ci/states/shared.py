"""Reads the decisions about CI from the shared state."""

from collections.abc import Iterable, Iterator

import msgspec
from msgspec.structs import replace

from aggregator import limits
from aggregator.counts.tally import Total
from aggregator.state import SharedState
from aggregator.state.ci import CiError, Cursor, Summary, service_of

CURSOR, WORKFLOW, ERROR = "ci-cursor", "ci-workflow", "ci-error"  # kinds
SEVERITY = "high"


def read_cursor(shared: SharedState, repository: str) -> Cursor | None:
    return msgspec.convert(shared.value(CURSOR, repository.lower()), Cursor | None)


def read_summaries(shared: SharedState, repository: str) -> dict[str, Summary]:
    """By `Run.workflow`."""
    start = f"{repository.lower()} "
    return {
        each.subject.removeprefix(start): msgspec.convert(each.value, Summary)
        for each in shared.decisions(WORKFLOW)
        if each.value and each.subject.startswith(start)
    }


def read_errors(shared: SharedState, repository: str) -> Iterator[tuple[str, CiError]]:
    """Each with its group."""
    for each in shared.decisions(ERROR):
        if each.value and each.value["repository"] == repository.lower():
            yield each.subject, msgspec.convert(each.value, CiError)


def find_error(shared: SharedState, groups: Iterable[str]) -> CiError | None:
    """The state of merged groups, which is open while one of them is. None unless all of them come from CI."""
    values = [shared.value(ERROR, group) for group in sorted(groups)]
    if not all(values):
        return None
    errors = msgspec.convert(values, list[CiError])
    main = max(errors, key=lambda each: (each.is_open, each.last))
    latest = max(errors, key=lambda each: each.last)
    return replace(
        main,
        turn=sum(each.turn for each in errors),
        count=sum(each.count for each in errors),
        quiet=sum(each.quiet for each in errors) if latest.quiet else 0,
    )


def total_of(error: CiError, title: str = "A workflow failed") -> Total:
    """The total of an error without counts: there is no node, or it was red for longer than the history lasts."""
    severity, services = limits.SEVERITIES.index(SEVERITY), {service_of(error.repository): error.count}
    return Total(
        error.count, error.since, error.last, severity, title, "", frozenset(), services, {}, ()
    )
