"""One run of filing for one repository: list our issues once, close duplicates, create issues, and update the others.

Requests to GitHub: the list (one, after the first time) and the highest number (one, if anything is created). A new
error costs 5 more: claim (2), create, record (2). An error that is filed and was seen again costs
none if the list shows that nothing is to be done. An error that waits under a cap costs none.
"""

from collections.abc import Callable, Iterable, Mapping, MutableMapping
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.times import DAY
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.github.calls import Elapsed, ListIssues, Steps, ask
from aggregator.github.failures import Failure, NotSent, Rejected
from aggregator.issues.creating.additions import again_if_unfinished, continue_additions
from aggregator.issues.creating.assignment import retry_assignments
from aggregator.issues.creating.create import find_or_create, record_found
from aggregator.issues.kinds.choice import kind_of
from aggregator.issues.life.closed_callers import separate_closed_callers
from aggregator.issues.life.closings import is_duplicate
from aggregator.issues.life.duplicates import renew_marks
from aggregator.issues.life.filed import Filed
from aggregator.issues.life.newer_releases import note_newer_releases
from aggregator.issues.life.quiet import tend_quiet_issues
from aggregator.issues.life.review import find_filed, review
from aggregator.issues.life.rollbacks import note_rollbacks
from aggregator.issues.life.update import SOON, update_known
from aggregator.issues.listing import IssueList, Work, close_duplicates, with_numbers, with_triagers
from aggregator.issues.patterns.pattern_issue import release_declined, reopen_oldest, show_patterns
from aggregator.issues.task import FilingSettings, FilingTask, Outcome, RetryState
from aggregator.issues.text.late_trace import add_traces
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.state import SharedState

FEWEST_UPDATES = 5  # that a run makes although its time is over


class FilingRun(NamedTuple):
    """The work of one run."""

    repository: str
    tasks: tuple[FilingTask, ...]  # the most urgent first; those with a number are filed already
    canonical: Callable[[str], str]
    now: float  # Unix seconds
    filed: Filed | None = None  # None: only the tasks are known
    # Elapsed seconds after which further updates are left out, so that the next new issue does not wait for them.
    until: float | None = None
    is_partial: bool = False  # it skips the look at all other issues


def run(
    job: FilingRun, retries: MutableMapping[str, RetryState], settings: FilingSettings
) -> Steps[list[Outcome]]:
    """Carry out one run; one outcome for each task that it has time for. Never raises: a failure is an outcome.

    `retries`: by group, of this repository alone. The caller keeps them from run to run; empty ones are removed.
    """
    filed = job.filed or Filed(
        job.repository, Knowledge(Ledger(), History(), SharedState()), Policy(), 1
    )
    try:
        issues, clock = yield from ask(ListIssues(job.repository))
        ours = yield from find_filed(filed, issues, settings.login, job.now)
        settings = with_numbers(settings, ((ours[each], each.group, each.generation) for each in ours))
        settings = yield from with_triagers(settings, job.repository, issues)
        outdated = yield from renew_marks(filed, ours, settings)
        ours = {each: filed.interpret(each, issue) for each, issue in ours.items()}
        outdated |= yield from release_declined(filed, ours, settings)
        outdated |= yield from separate_closed_callers(filed, ours)
        ours |= yield from reopen_oldest(filed, ours, settings)
        here = {
            each.number: each for each in (*issues, *ours.values()) if each.repository == job.repository
        }
        listed = IssueList(here.values(), settings, clock or job.now, retries, filed)
        yield from close_duplicates(job.repository, listed, settings, job.canonical, job.now)
    except Failure as failure:
        return [failure_outcome(task, failure) for task in job.tasks]
    forget(retries, listed)
    outcomes: list[Outcome] = []
    stopped: Failure | None = None
    updates = 0
    for task in in_order(job.tasks, retries, listed):
        if stopped is not None:
            outcomes.append(failure_outcome(task, stopped))
            continue
        if task.group in outdated:
            outcomes.append(task.outcome("waiting", Reason.DUE, again=SOON))
            continue
        updates += task.number > 0
        if task.number and updates > FEWEST_UPDATES and (yield from is_past(job.until)):
            continue
        retry = retries.get(task.group)
        if retry is None or retry.generation != task.bundle.generation:
            retry = retries[task.group] = RetryState(task.bundle.generation)
        try:
            work = Work(task, retry, settings, listed)
            yield from continue_additions(work)
            outcomes.append(again_if_unfinished(work, (yield from do_task(work))))
            retry.stopped_run = False
        except Failure as failure:
            outcomes.append(failure_outcome(task, failure))
            stopped = failure if failure.stops else None
            retry.stopped_run = failure.stops
    if stopped is None and not job.is_partial:
        yield from record_covered(filed, listed, settings, job.now)
        yield from review(filed, ours, settings, retries, job.now)
        yield from show_patterns(filed, ours, settings, job.now)
        yield from retry_assignments(filed, ours, settings, job.now)
        yield from add_traces(filed, ours, settings, job.now)
        yield from note_rollbacks(filed, ours, settings, job.now)
        yield from note_newer_releases(filed, ours, settings, job.now)
        yield from tend_quiet_issues(filed, ours, settings, job.now)
    return outcomes


def in_order(
    tasks: Iterable[FilingTask], retries: Mapping[str, RetryState], listed: IssueList
) -> list[FilingTask]:
    """New issues first, then closed ones that may have to reopen, then the others.

    GitHub may always fail for one issue. That must not hold up all others, so it goes last.
    """
    stopping = {group for group, retry in retries.items() if retry.stopped_run}
    fixed = {
        each.number for each in listed.by_number.values() if not each.open and not is_duplicate(each)
    }
    return sorted(
        tasks, key=lambda task: (task.group in stopping, task.number > 0, task.number not in fixed)
    )


def is_past(moment: float | None) -> Steps[bool]:
    return moment is not None and (yield from ask(Elapsed())) > moment


def record_covered(filed: Filed, listed: IssueList, settings: FilingSettings, now: float) -> Steps[None]:
    """Record the issues whose filer died before it could, if an outage has covered their errors since.

    These errors are no longer due, so no task would find their issues.
    """
    for group in sorted(listed.by_group):
        bundle = filed.covered(group, now)
        if bundle is None:
            continue
        task = FilingTask(bundle, now, "found")  # it creates no issue, so any nonce will do
        if found := listed.find(task):
            try:
                yield from record_found(
                    Work(task, RetryState(bundle.generation), settings, listed), found
                )
            except Failure:  # the next run finds it again
                return


def do_task(work: Work) -> Steps[Outcome]:
    """Find or create the issue if none is known, and update the one that is known."""
    if work.task.number:
        return (yield from update_known(work))
    done = yield from find_or_create(work)
    work = work._replace(task=replace(work.task, number=done.number))
    if done.reason is Reason.CREATED and kind_of(work.task.bundle).is_over:
        return done._replace(again=SOON)  # the next run closes it
    if done.reason is not Reason.FOUND:
        return done
    updated = yield from update_known(work)
    return updated if updated.reason is not Reason.UP_TO_DATE else done._replace(again=updated.again)


def forget(retries: MutableMapping[str, RetryState], listed: IssueList) -> None:
    """Remove creations that the list shows or that no cap counts any more, and states that hold nothing."""
    for group, retry in list(retries.items()):
        shown = any(found.generation >= retry.generation for found in listed.by_group.get(group, []))
        if retry.posted_at is not None and (shown or listed.clock - retry.posted_at >= DAY):
            retry.posted_at, retry.posted, retry.title = None, 0, ""
        if retry == RetryState(retry.generation):
            del retries[group]


def failure_outcome(task: FilingTask, failure: Failure) -> Outcome:
    """A failure as an outcome: `refused` if GitHub refused this very error, else `waiting`."""
    state = "waiting"
    if isinstance(failure, Rejected) and not (failure.stops and task.number):
        state = "refused"
    again = failure.retry_after if isinstance(failure, NotSent) else 0.0
    return task.outcome(state, failure.reason, task.number, again, failure.text)
