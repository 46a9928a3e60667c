"""The filer polls the runs of each watched repository, counts failed jobs, and files their issues at once.

The cursor is committed only after the jobs before it were counted. So a restarted node, like a new filer, reads some
runs again. Its own database knows which jobs it has counted.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any

import structlog
import trio

from aggregator.base import limits
from aggregator.base.text import rfc3339
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.patterns import Matcher
from aggregator.ci.states.health import describe_fall
from aggregator.ci.states.shared import SEVERITY
from aggregator.ci.watching.watch import Watch, slowdown
from aggregator.counts.facets import Facet
from aggregator.github.failures import Failure, find_policy_remedy, lacks_permission
from aggregator.notify.events import WORKFLOW, Event, with_facets
from aggregator.records.sample import redact_in_steps
from aggregator.state import kinds
from aggregator.state.ci import Summary, service_of
from node.ci.patterns import SIMPLIFY, describe_disabled, find_patterns_file, load_matchers
from node.ci.settings import run_address, scope_of
from node.clock import run_in_slices, wait_beat
from node.config import ConfigError
from node.config.live import watched_by
from node.context import Context
from node.rest import wait_or_rest
from node.store import StoreError
from node.store.state import StateStore
from node.tasks.issues import IssueService

if TYPE_CHECKING:
    from node.ingest.service import IngestService

LOOK = 2.0  # seconds between two looks at settings and election
POLLS_PER_WRITE = 3  # so cursor and summaries are overwritten at most once a minute

log = structlog.get_logger("ci")


class CiService:
    """`notify` gets an event when the success rate of a workflow has fallen."""

    def __init__(
        self,
        context: Context,
        state: StateStore,
        issues: IssueService,
        ingest: IngestService,
        notify: Callable[[Event], None],
    ) -> None:
        self.watches: dict[str, Watch] = {}  # by repository in lower case, while this node is its filer
        self.troubles: dict[str, str] = {}  # why the last poll failed
        self.disabled_patterns: list[str] = []  # a sentence for each
        self._matchers: list[Matcher] = []
        self._context, self._state, self._issues, self._ingest = context, state, issues, ingest
        self._notify = notify
        # by repository, on the elapsed clock
        self._polled = defaultdict[str, float](lambda: -inf)
        self._written = defaultdict[str, float](lambda: -inf)

    async def run(self) -> None:
        """Each repository has its own task, so that a long log delays no other one."""
        busy = set[str]()

        async def attend(repository: str) -> None:
            try:
                await self._attend(repository)
            except StoreError as error:
                self._complain(repository, str(error))
            except Exception:  # anybody may write into a log, and a bug here must not stop the counting
                log.exception(
                    "could not read runs because of a bug; please report it", repository=repository
                )
            busy.discard(repository)

        async with trio.open_nursery() as nursery:
            while True:
                config = self._context.settings.config
                earlier = (name for (name,) in self._state.shared.subjects(kinds.CI_CURSOR))
                for repository in {*watched_by(config), *self.watches, *earlier} - busy:
                    busy.add(repository)
                    nursery.start_soon(attend, repository)
                self._review_patterns()
                wait = wait_beat if self.watches else wait_or_rest  # No event marks the next poll.
                await wait(min(LOOK, config.ci.interval))

    async def _attend(self, repository: str) -> None:
        settings, shared = self._context.settings, self._state.shared
        is_filer = not self._issues.why_not(settings.policy.repository_of(service_of(repository)))
        if not is_filer or repository not in watched_by(settings.config):
            self.watches.pop(repository, None)
            self.troubles.pop(repository, None)
            if is_filer and shared.read(kinds.CI_CURSOR, repository):
                # turning it on again skips the past
                await self._state.decide(*kinds.CI_CURSOR.change(repository, value=None))
            return
        if is_new := repository not in self.watches:
            self.watches[repository] = Watch(repository, shared, self._new_analyzer)
        watch, elapsed = self.watches[repository], self._context.clock.elapsed()
        factor = slowdown(*self._issues.github.statistics.limits.get("core", (1, 1)))
        if is_new or elapsed - self._polled[repository] >= max(
            watch.wait, settings.config.ci.interval * factor
        ):
            self._polled[repository] = elapsed
            await self._poll(watch)
            await self._commit(watch, is_new)

    def _new_analyzer(self, since: str) -> Analyzer:
        try:
            return Analyzer(self._load_matchers(), since)
        except ConfigError as error:
            log.warning("cannot use ci.patterns", reason=str(error))
            return Analyzer(since=since)

    def _load_matchers(self) -> list[Matcher]:
        self._matchers = load_matchers(find_patterns_file(self._context.settings.loaded), self._matchers)
        return self._matchers

    def _review_patterns(self) -> None:
        if self.disabled_patterns:  # the warning ends as soon as the file is corrected
            with suppress(ConfigError):
                self._load_matchers()
        before, self.disabled_patterns = self.disabled_patterns, describe_disabled(self._matchers)
        for problem in self.disabled_patterns:
            if problem not in before:
                log.warning("a pattern of ci.patterns is too slow", reason=problem, remedy=SIMPLIFY)

    async def _poll(self, watch: Watch) -> None:
        github = self._issues.github.github
        if github is None:
            return
        is_first = watch.cursor is None or bool(watch.cursor.history)
        before = dict(watch.tracker.summaries)
        try:
            await self._issues.performer.run(github, watch.poll(scope_of(self._context.settings.config)))
            self.troubles.pop(watch.repository, None)
        except Failure as failure:
            self._complain(watch.repository, _explain_failure(failure))
        for key, summary in watch.tracker.summaries.items():
            if summary.falling and not is_first and not (key in before and before[key].falling):
                self._report_fall(watch.repository, summary)

    def _report_fall(self, repository: str, summary: Summary) -> None:
        url = run_address(self._context.settings.config, repository, summary.last_run)
        at, text = rfc3339(self._context.clock.now()), f"{describe_fall(summary)}: {url}"
        event = Event(kind=WORKFLOW, at=at, text=text, repository=repository, url=url)
        # Rules see it as an error of this repository's CI.
        facet = Facet(
            service_of(repository), "", limits.SEVERITIES.index(SEVERITY), describe_fall(summary)
        )
        self._notify(with_facets(event, {facet: 1}, self._state.shared))

    async def _commit(self, watch: Watch, is_new: bool) -> None:
        """Raises `StoreError`; then the next poll commits the rest."""
        for group, record in watch.newest_records().items():
            self._issues.performer.keep_sample(group, await run_in_slices(redact_in_steps(record, {})))
        urgent = list(watch.urgent_changes())
        await self._decide(urgent)
        while watch.found:
            if not await self._ingest.report_once(watch.found[0].key, watch.found[0].record):
                return
            del watch.found[0]
        elapsed, changes = self._context.clock.elapsed(), list[tuple[str, str, Any]]()
        if (
            elapsed - self._written[watch.repository]
            >= POLLS_PER_WRITE * self._context.settings.config.ci.interval
        ):
            changes = list(watch.changes())
        if changes:
            await self._decide(changes)
            self._written[watch.repository] = elapsed
        # The filer before this one may have left an issue as it was.
        groups = watch.tracker.errors.keys() & {subject for _, subject, _ in (*urgent, *changes)}
        if groups := set(watch.tracker.errors) if is_new else groups:
            for group in groups:
                self._state.shared.mark_changed(group)
            self._issues.hurry()

    async def _decide(self, changes: Iterable[tuple[str, str, Any]]) -> None:
        await self._state.merge(
            [], [self._state.shared.decide(*each, self._context.peer) for each in changes]
        )

    def _complain(self, repository: str, trouble: str) -> None:
        if repository not in self.troubles:
            log.warning("cannot watch the workflows", repository=repository, reason=trouble)
        self.troubles[repository] = trouble


def _explain_failure(failure: Failure) -> str:
    if remedy := find_policy_remedy(failure.text):
        return f"GitHub refuses the token; {remedy}"
    if lacks_permission(failure.text):
        return "the token needs the permission Actions: read"
    return str(failure)
