"""Handles one finished run without a node. The state of each error lives in its issue (see `text`).

The marker key comes from the repository's name, so it is no secret. Therefore only issues by our own login count.
"""

import hashlib
from collections import defaultdict
from collections.abc import Mapping

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.ci.calls import ListRuns, NewAnalyzer, ReadRun
from aggregator.ci.issues import text
from aggregator.ci.runs import Run
from aggregator.ci.states.shared import total_of
from aggregator.ci.states.tracker import Examined, Tracker, read_later_green
from aggregator.ci.watching.tags import Tags
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.github.calls import Issue, ListIssues, ReadClaim, ReadIssue, Steps, ask, try_ask
from aggregator.github.failures import NotSent, Unsure
from aggregator.issues.creating.create import find_or_create
from aggregator.issues.life.filed import Filed
from aggregator.issues.life.update import SOON, update_issue
from aggregator.issues.listing import IssueList, Work, read_own_issue
from aggregator.issues.task import FilingSettings, FilingTask, Outcome, RetryState
from aggregator.issues.text.content import Bundle
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.state import SharedState
from aggregator.state.ci import CiError

ATTEMPTS = 3  # the latest ones are read: a re-run may end before the report of the attempt before it
CLOSED = 10  # the latest closed issues of a workflow are read: a re-run may show that they were flaky


def marker_key_of(repository: str) -> bytes:
    return hashlib.sha256(f"error-aggregator ci report {repository.lower()}".encode()).digest()


class Report:
    """Call `file` until no outcome asks to be tried `again`."""

    def __init__(self, run: Run, settings: FilingSettings, new_analyzer: NewAnalyzer) -> None:
        self.samples: dict[str, ErrorRecord] = {}  # by group
        self._run, self._settings, self._new_analyzer = run, settings, new_analyzer
        self._tags = Tags()
        self._examined: list[Examined] | None = None
        self._numbers: dict[str, int] = {}  # by group: issues that the list may not show yet
        self._retries = defaultdict[str, RetryState](RetryState)

    def file(self, now: float, nonce: str) -> Steps[list[Outcome]]:
        """Raises the failures of its calls."""
        repository = self._run.repository
        issues, clock = yield from ask(ListIssues(repository))
        filed = Filed(repository, Knowledge(Ledger(), History(), SharedState()), Policy(), 1)
        listed = IssueList(issues, self._settings, clock or now, self._retries, filed)
        if self._examined is None:
            self._examined = yield from self._examine((yield from self._read_errors(listed)))
        before = yield from self._read_errors(listed)  # again, because logs take long
        errors = yield from self._apply(self._examined, before)
        outcomes: list[Outcome] = []
        for group, error in errors.items():
            if group in self.samples or error != before[group]:
                total = total_of(error, sign(self.samples[group]).title if group in self.samples else "")
                bundle = Bundle(group, frozenset({group}), repository, 0, now, total, ci=error)
                task = FilingTask(bundle, now, nonce, self._numbers.get(group, 0))
                work = Work(task, self._retries[group], self._settings, listed)
                outcomes.append(
                    (yield from update_issue(work, None) if task.number else self._create(work))
                )
        return outcomes

    def _read_errors(self, listed: IssueList) -> Steps[dict[str, CiError]]:
        ours = {
            group: min((each.issue for each in own), key=_number)
            for group, own in listed.by_group.items()
        }
        near = [
            group for group in ours if text.read_shown(ours[group].body).workflow == self._run.workflow
        ]
        closed = sorted(
            (group for group in near if _has_ended(ours[group])), key=lambda each: ours[each].closed_at
        )
        for group in set(near).difference(closed[:-CLOSED]) | (ours.keys() & self.samples.keys()):
            self._numbers.setdefault(group, ours[group].number)
        errors: dict[str, CiError] = {}
        for group, number in sorted(self._numbers.items()):
            issue = yield from try_ask(ReadIssue(self._run.repository, number))
            if issue and (error := text.read_state(issue.body)):
                errors[group] = error
        return errors

    def _examine(self, errors: dict[str, CiError]) -> Steps[list[Examined]]:
        run, tracker, found = (
            self._run,
            Tracker(errors, {}, self._new_analyzer, counts_returns=False),
            list[Examined](),
        )
        others = yield from self._list_runs()
        for number in range(max(1, run.attempt - ATTEMPTS + 1), run.attempt + 1):
            attempt = (
                run
                if number == run.attempt
                else (yield from ask(ReadRun(run.repository, run.id, number)))
            )
            if attempt and (
                examined := (
                    yield from tracker.examine(
                        replace(attempt, name=run.name, is_tag=run.is_tag), others
                    )
                )
            ):
                _add(tracker, examined)
                found.append(examined)
                self.samples |= {each.group: each.record for each in examined.found}
        return found

    def _apply(
        self, examined: list[Examined], before: Mapping[str, CiError]
    ) -> Steps[dict[str, CiError]]:
        """A green run may have ended meanwhile, and its own report found no issue to close."""
        tracker, later = Tracker(dict(before), {}, self._new_analyzer), None
        if self.samples:
            later = yield from read_later_green(
                self._run, self._run.siblings((yield from self._list_runs()))
            )
        for each in examined:
            _add(tracker, each._replace(later=later))
        return tracker.errors

    def _list_runs(self) -> Steps[tuple[Run, ...]]:
        run = self._run
        page = yield from ask(ListRuns(run.repository, path=run.path))
        yield from self._tags.identify(run, page.runs)
        return tuple(self._tags.mark(replace(each, name=run.name)) for each in page.runs)

    def _create(self, work: Work) -> Steps[Outcome]:
        task = work.task
        if number := (yield from find_issue_of_fleet(work)):
            return task.outcome("filed", Reason.CI_OF_FLEET, number)
        try:
            done = yield from find_or_create(work)
        except (NotSent, Unsure) as failure:
            if failure.stops:
                raise
            # Only this claim could not be moved. A rate limit may last an hour, which is too long for a job to wait.
            again = 0.0 if failure.reason is Reason.RATE_LIMITED else work.settings.takeover_age
            return task.outcome("waiting", failure.reason, again=again, text=failure.text)
        if done.reason is Reason.FOUND:
            issue = yield from try_ask(ReadIssue(task.repository, done.number))
            if issue is None:
                return done._replace(reason=Reason.MISSING)
            if not read_own_issue(work.settings, issue):
                return done._replace(reason=Reason.CI_OF_FLEET)
        if done.number:
            self._numbers[task.group] = done.number
        return done._replace(again=SOON) if done.number or done.reason is Reason.OUT_OF_TIME else done


def find_issue_of_fleet(work: Work) -> Steps[int]:
    """A filer may have died before it wrote the number into its claim, and we cannot check its marker."""
    task = work.task
    marked = [each for each in work.listed.by_number.values() if f" group={task.group} " in each.body]
    head = (yield from ask(ReadClaim(task.repository, task.group))) if marked else None
    if head is None or head.node == text.WITHOUT_FLEET:
        return 0
    return head.number or min((each.number for each in marked if each.author == head.login), default=0)


def _add(tracker: Tracker, examined: Examined) -> None:
    """Nothing here could close an issue after a quiet week. So a flaky failure counts as broken each time."""
    for found in examined.found:
        error = tracker.errors.get(found.group)
        if error and error.is_flaky and not error.has_occurred_in(examined.attempt.run.position):
            tracker.errors[found.group] = replace(error, phase="fixed", flaky_by="")
    tracker.add(examined)


def _has_ended(issue: Issue) -> bool:
    """A declined error may still own tests."""
    error = text.read_state(issue.body)
    return not issue.open and not (error and error.is_open)


def _number(issue: Issue) -> int:
    return issue.number
