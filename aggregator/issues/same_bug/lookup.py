"""Looks for the open issues of people that a new issue should name.

A match is only a hint, because different bugs can fail in one function with one message. So the fleet still creates
its own issue, and never changes the issue of a person. The lookup ends before the claim is made, so it cannot use up
the claim's deadline.
"""

from functools import partial

from aggregator.github.calls import Compute, Elapsed, Issue, Steps, ask
from aggregator.github.failures import Failure
from aggregator.issues.bundles import Bundle
from aggregator.issues.listing import read_own_issue
from aggregator.issues.same_bug.matching import (
    ReportedBug,
    find_failing_place,
    has_message,
    select_by_place,
)
from aggregator.issues.same_bug.open_issues import SECONDS, ListOpenIssues, OpenIssues
from aggregator.issues.task import FilingSettings
from aggregator.records.record import ErrorRecord

_MOST_NAMED = 3


def find_same_bug(
    bundle: Bundle, sample: ErrorRecord, settings: FilingSettings, open_issues: OpenIssues
) -> Steps[tuple[int, ...]]:
    """Return the numbers of the three oldest matching issues. Raises no failure."""
    place = yield from ask(Compute(partial(find_failing_place, sample)))
    seconds_left = SECONDS - open_issues.seconds_spent
    if place is None or seconds_left <= 0:
        return ()
    started = yield from ask(Elapsed())
    if open_issues.of_people is None:
        open_issues.of_people = yield from _read_issues_of_people(bundle.repository, settings)
    reports = yield from ask(Compute(partial(select_by_place, open_issues.of_people, place)))
    numbers = yield from _search(reports, bundle, sample, started + seconds_left)
    open_issues.seconds_spent += (yield from ask(Elapsed())) - started
    return numbers


def _read_issues_of_people(repository: str, settings: FilingSettings) -> Steps[list[Issue]]:
    """The oldest issue comes first. Neither our label nor a copy of our marker makes a stranger's issue ours."""
    try:
        issues = yield from ask(ListOpenIssues(repository, SECONDS))
    except Failure:
        return []
    # If somebody opens an issue while the pages are read, another issue appears on two pages.
    by_number = {issue.number: issue for issue in issues if not read_own_issue(settings, issue)}
    return [by_number[number] for number in sorted(by_number)]


def _search(
    reports: list[ReportedBug], bundle: Bundle, sample: ErrorRecord, deadline: float
) -> Steps[tuple[int, ...]]:
    """The search is slow, and anybody can open 500 issues that name the failing function. So it has a deadline."""
    numbers: list[int] = []
    for report in reports:
        if len(numbers) == _MOST_NAMED or (yield from ask(Elapsed())) >= deadline:
            break
        if (yield from ask(Compute(partial(has_message, report, bundle, sample)))):
            numbers.append(report.number)
    return tuple(numbers)
