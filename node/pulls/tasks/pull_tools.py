"""What following, rounds and proposing share: GitHub, the files of a repository, and the attempts."""

from collections.abc import Callable, Generator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import structlog
import trio

from aggregator.base.reason import Reason
from aggregator.github.calls import Call, Head, ReadHead, Steps
from aggregator.github.failures import NotSent
from aggregator.issues.task import FilingSettings, FilingTask, Outcome
from aggregator.knowledge.totals import Knowledge
from aggregator.pulls.comments import approval
from aggregator.pulls.following.follow import OpenPull
from aggregator.pulls.proposing.bases import read_base
from aggregator.pulls.proposing.choose import make_task
from aggregator.state import PullRecord, kinds
from node.clock import run_in_slices
from node.config.read_only import list_private_paths
from node.config.schema import Pulls
from node.context import Context
from node.pulls.github.files import read_date, read_history
from node.pulls.github.pulls import download_archive
from node.pulls.tasks.attempts import Attempts
from node.pulls.tasks.fixing import Files, Fixing, Workshop
from node.tasks.issues import IssueService
from node.tasks.perform import draw_nonce, drive

if TYPE_CHECKING:
    from node.github.access import GitHub


COPILOT_NEWS = {"green": Reason.PULL_READY, "red": Reason.PULL_FAILED}  # by its checks

log = structlog.get_logger("pulls")


class PullTools:
    def __init__(
        self,
        context: Context,
        known: Knowledge,
        issues: IssueService,
        folder: Path,
        workshop: Workshop,
        notify: Callable[[Outcome], None],
    ) -> None:
        self.settings, self.clock = context.settings, context.clock
        self.known, self.shared = known, known.shared
        self.issues, self.workshop = issues, workshop
        self.archive = folder / "repository.tar.gz"
        self.attempts = Attempts(context, known.shared, issues)
        # Held while a pull request and its record change, but never while the sandbox runs.
        self.lock = trio.Lock()
        self._notify = notify

    @property
    def config(self) -> Pulls:
        return self.settings.config.pulls

    @property
    def filing(self) -> FilingSettings:
        return self.issues.filing_settings

    @property
    def github(self) -> GitHub:
        github = self.issues.github.github
        if github is None:
            raise NotSent(Reason.NO_TOKEN)
        return github

    async def drive[T](self, steps: Steps[T]) -> T:
        return await drive(steps, self.perform)

    async def perform(self, call: Call[Any]) -> Any:
        return await self.issues.performer.perform(self.github, call)

    def record(self, repository: str, group: str) -> PullRecord | None:
        return self.shared.read(kinds.PULL, group, repository)

    def has_agent(self, repository: str) -> bool:
        config = self.config
        return bool(config.check_of(repository) if config.engine else config.model)

    def fixing(self, repository: str) -> Fixing:
        environment, archive = self.settings.environment, self.archive
        variables = self.settings.config.filing.variables
        private = list_private_paths(self.settings.loaded, environment) if self.config.read_only else ()
        return Fixing(
            self.workshop,
            self.config,
            environment,
            repository,
            archive,
            archive.parent,
            variables,
            private,
        )

    async def task(self, repository: str, group: str) -> FilingTask | None:
        policy, now = self.settings.policy, self.clock.now()
        return await run_in_slices(make_task(group, repository, self.known, policy, now, draw_nonce()))

    async def download(self, repository: str, head: Head | None = None) -> Files:
        """The files at `head`, or of the default branch. They replace those in `archive`."""
        at: Head = head or await self.perform(ReadHead(repository))
        self.archive.unlink(missing_ok=True)
        await download_archive(self.github.polls, repository, at.sha, self.archive)
        return await self.fixing(repository).read_files(
            at,
            lambda path: read_history(self.github.polls, repository, at.sha, path),
            lambda path: read_date(self.github.polls, repository, at.sha, path),
        )

    async def download_base(self, repository: str, base: str) -> Files:
        """The newest files of the branch `base`. An empty name means the default branch."""
        return await self.download(repository, await self.drive(read_base(repository, base)))

    def report(self, this: OpenPull, now: PullRecord, is_ready: bool = False) -> None:
        """Log a change of state, and notify if it needs a person."""
        reason = Reason.PULL_READY if is_ready else None
        if now.state == "assigned" and now.checks != this.record.checks:
            reason = COPILOT_NEWS[now.checks]
        if now.state != this.record.state:
            log.info(
                "pull request changed", repository=this.repository, number=now.number, state=now.state
            )
            reason = Reason.PULL_FAILED if now.state == "failed" else reason
        if reason:
            self._notify(Outcome(this.group, this.repository, "filed", reason, now.number))

    @contextmanager
    def reporting_approvals(self, repository: str, group: str) -> Generator[None]:
        """Notify if the block asks for an approval."""
        before = approval.read_shown(self.shared, group, repository)
        try:
            yield
        finally:
            if news := approval.find_news(self.shared, group, repository, before):
                self._notify(news)
