"""Twice a minute, the filer of a repository records which issues were closed, reopened or assigned.

It looks sooner if an error whose issue it takes for open occurs after a pause, or in a further release.
"""

from collections import defaultdict

import structlog
import trio

from aggregator.base.steps import Slowly
from aggregator.github.failures import Failure
from aggregator.issues.life.changes import LastLook
from aggregator.issues.life.filed import is_closed
from aggregator.knowledge.totals import Knowledge, covering_outage, find_issue
from aggregator.state import canonical
from node.clock import run_in_slices
from node.context import Context
from node.store import StoreError
from node.tasks.comments import EVERY
from node.tasks.issues import IssueService

GAP = 5.0  # seconds between two early looks at one repository
PAUSE = 10.0  # seconds without an occurrence
BEAT = 1.0  # seconds in which changed counts are gathered

log = structlog.get_logger("issues")


class ChangeService:
    def __init__(self, context: Context, known: Knowledge, issues: IssueService) -> None:
        self._context, self._known, self._issues = context, known, issues
        self._last = defaultdict[str, LastLook](LastLook)
        self._failing = set[str]()  # repositories whose failure is in the log
        self._suspected = set[str]()  # repositories that wait for an early look
        self._looked: dict[str, float] = {}  # elapsed seconds of the last one
        self._changed = set[str]()  # signatures
        # last occurrence and releases, by signature of an error that has not paused
        self._busy: dict[str, tuple[float, tuple[str, ...] | None]] = {}
        self._wake = trio.Event()
        known.ledger.on_change(self._on_counted)

    def _on_counted(self, signature: str) -> None:
        self._changed.add(signature)
        self._wake.set()

    async def run(self) -> None:
        due = trio.current_time() + EVERY
        while True:
            if not self._suspected:
                with trio.move_on_at(due):
                    await self._wake.wait()
            self._wake = trio.Event()
            try:
                if trio.current_time() >= due:
                    due = trio.current_time() + EVERY
                    await self.poll()
                await self.poll_suspected()
            except StoreError as error:
                log.error(
                    "could not record the change of an issue; trying again soon", reason=str(error)
                )
            except Exception:  # strangers write on GitHub, and a bug here must not stop the counting
                log.exception("could not follow the issues because of a bug; please report it")
            await trio.sleep(BEAT)

    async def poll(self) -> None:
        """Raises `StoreError`."""
        for repository in sorted(
            {key.repository for key, fact in self._known.shared.facts() if fact.number}
        ):
            if repository.lower() in self._context.settings.repositories:
                await self._look(repository)

    async def poll_suspected(self) -> None:
        """Raises `StoreError`."""
        await run_in_slices(self._suspect())
        self._suspected -= self._failing
        for repository in sorted(self._suspected):
            elapsed = self._context.clock.elapsed()
            if elapsed - self._looked.get(repository, -GAP) >= GAP:
                self._looked[repository] = elapsed
                await self._look(repository)

    def _suspect(self) -> Slowly[None]:
        (ledger, _, shared), settings = self._known, self._context.settings
        changed, self._changed, now = self._changed, set[str](), self._context.clock.now()
        if self._issues.github.why_not_filing():
            return
        self._busy = {name: each for name, each in self._busy.items() if now - each[0] < PAUSE}
        places = set[tuple[str, str]]()
        for signature in changed:
            yield
            error, before = ledger.summaries.get(signature), self._busy.get(signature)
            if error is None or now - error.last > EVERY:  # old counts have arrived or expired
                continue
            self._busy[signature] = error.last, error.releases
            if before is None or before[1] != error.releases:
                group = canonical(shared, error.group)
                places.update(
                    (group, settings.policy.repository_of(kind.service)) for kind in error.recent
                )
        for group, repository in places:
            yield
            if find_issue(group, repository, shared) and not is_closed(
                shared, covering_outage(group, repository, shared) or group, repository
            ):
                self._suspected.add(repository)

    async def _look(self, repository: str) -> None:
        self._suspected.discard(repository)
        try:
            await self._issues.review_changes(repository, self._last[repository])
        except Failure as failure:
            if repository not in self._failing:
                log.warning("could not follow the issues", repository=repository, reason=str(failure))
            self._failing.add(repository)
        else:
            self._failing.discard(repository)
