"""Follows merged fixes: tells their issues the outcome, looks for jobs that they broke, and proposes reverts."""

from collections import defaultdict
from collections.abc import Callable, Generator
from contextlib import contextmanager

import structlog

from aggregator.base.reason import Reason
from aggregator.ci.logs.analyze import Analyzer
from aggregator.github.calls import Steps
from aggregator.github.failures import NotSent, Rejected
from aggregator.issues.task import Outcome, RetryState
from aggregator.knowledge.totals import Knowledge
from aggregator.pulls.calls import Pulls
from aggregator.pulls.comments.approval import find_news, read_shown
from aggregator.pulls.following.merges import Merge, list_merges, note_commit
from aggregator.pulls.following.outcome import NEWS_AGE, QUIET, ReturnRules, judge_outcome, tell_outcome
from aggregator.pulls.reverts.breakage import find_breakage
from aggregator.pulls.reverts.revert import revert_breakage
from aggregator.pulls.reverts.reverted import revert_group
from aggregator.pulls.reverts.take_back import RevertAttempt, take_back
from node.ci.patterns import find_patterns_file, load_matchers
from node.ci.settings import scope_of
from node.clock import run_in_slices
from node.config import ConfigError
from node.config.live import watched_by
from node.context import Context
from node.tasks.issues import IssueService
from node.tasks.perform import draw_nonce

OUTCOMES = 5  # for each repository and run

log = structlog.get_logger("pulls")


class MergeFollower:
    """`notify` gets the fixes that have worked, and the reverts that wait for an approval."""

    def __init__(
        self, context: Context, known: Knowledge, issues: IssueService, notify: Callable[[Outcome], None]
    ) -> None:
        self._settings, self._clock = context.settings, context.clock
        self._known, self._issues, self._notify = known, issues, notify
        self._retries = defaultdict[tuple[str, int], RetryState](RetryState)

    async def work(self, repository: str, listed: Pulls) -> None:
        """Call it after the open pull requests were followed. Raises `Failure` and `StoreError`."""
        merges = list_merges(self._known.shared, repository)
        latest, room = {each.group: each.number for each in merges}, OUTCOMES
        for merge in merges:
            with _log_rejection(merge):
                if not merge.aftermath.commit and self._clock.now() - merge.fix.at < NEWS_AGE:
                    await self._run(note_commit(merge, listed))
                if merge.aftermath.commit:
                    if room and not merge.aftermath.outcome and latest[merge.group] == merge.number:
                        room -= await self._tell_outcome(merge)
                    await self._watch_jobs(merge)
            with _log_rejection(merge):
                await self._take_back(merge, listed)

    async def _tell_outcome(self, merge: Merge) -> bool:
        """Returns whether it is known."""
        settings, watched = self._issues.filing_settings, watched_by(self._settings.config)
        rules = ReturnRules(self._settings.policy, settings.closing_grace, self._issues.window, watched)
        if outcome := await run_in_slices(judge_outcome(merge, self._known, rules, self._clock.now())):
            await self._run(tell_outcome(merge, outcome, settings))
        if outcome == QUIET:  # The fleet has now recorded the outcome, so no other filer repeats this.
            self._notify(
                Outcome(merge.group, merge.repository, "filed", Reason.PULL_WORKED, merge.number)
            )
        return bool(outcome)

    async def _watch_jobs(self, merge: Merge) -> None:
        scope, now = scope_of(self._settings.config), self._clock.now()
        if evidence := await self._run(find_breakage(merge, scope, self._new_analyzer, now)):
            log.warning("a merged fix broke a job", repository=merge.repository, number=merge.number)
            await self._run(revert_breakage(merge, evidence, now))

    async def _take_back(self, merge: Merge, listed: Pulls) -> None:
        if (order := merge.aftermath.revert) is None:
            return
        shared, repository, group = merge.shared, merge.repository, revert_group(merge.number)
        attempt = RevertAttempt(
            listed,
            self._settings.config.pulls.protected,
            self._issues.filing_settings,
            self._retries[repository, merge.number],
            self._clock.now(),
            draw_nonce(),
        )
        before = read_shown(shared, group, repository)
        try:
            await self._run(take_back(merge, order, attempt))
        finally:
            if news := find_news(shared, group, repository, before):
                self._notify(news)

    def _new_analyzer(self, since: str) -> Analyzer:
        try:
            return Analyzer(load_matchers(find_patterns_file(self._settings.loaded)), since)
        except ConfigError as error:
            log.warning("cannot use ci.patterns", reason=str(error))
            return Analyzer(since=since)

    async def _run[T](self, steps: Steps[T]) -> T:
        if (github := self._issues.github.github) is None:
            raise NotSent(Reason.NO_TOKEN)
        return await self._issues.performer.run(github, steps)


@contextmanager
def _log_rejection(merge: Merge) -> Generator[None]:
    """A deleted workflow or a missing permission must not stop the other pull requests."""
    try:
        yield
    except Rejected as failure:
        if failure.stops and failure.reason not in (Reason.FORBIDDEN, Reason.REPOSITORY_MISSING):
            raise
        about = {"repository": merge.repository, "number": merge.number}
        log.warning("cannot follow a merged fix", reason=str(failure), **about)
