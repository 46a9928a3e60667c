"""Twice a minute, the filer of a repository carries out the commands in its new comments and labels."""

from collections import defaultdict

import structlog
import trio

from aggregator.github.failures import Failure
from aggregator.issues.triage.comments import COMMANDS, Position, obey_comments
from aggregator.state import SharedState
from node import features
from node.context import Context
from node.store import StoreError
from node.tasks.issues import IssueService

EVERY = 30.0  # seconds

log = structlog.get_logger("comments")


class CommentService:
    def __init__(self, context: Context, shared: SharedState, issues: IssueService) -> None:
        self._context, self._shared, self._issues = context, shared, issues
        self._positions = defaultdict[str, Position](Position)
        self._orders = [make(context, shared) for make in features.ORDERS]
        self._failing = set[str]()  # repositories whose failure is in the log

    async def run(self) -> None:
        while True:
            await trio.sleep(EVERY)
            try:
                await self.poll()
            except StoreError as error:
                log.error("could not store a command; trying again soon", reason=str(error))
            except Exception:  # strangers write comments, and a bug here must not stop the counting
                log.exception("could not read comments because of a bug; please report it")

    async def poll(self) -> None:
        """Raises `StoreError`."""
        with_issues = {key.repository for key, fact in self._shared.facts() if fact.number}
        configured = self._context.settings.repositories
        config = self._context.settings.config
        with_pulls = filter(config.pulls.allows, config.github.repositories)
        obeyed = 0
        for repository in sorted(with_issues.union(with_pulls)):
            if repository.lower() in configured and not self._issues.why_not(repository):
                obeyed += await self._obey(repository)
        if obeyed:
            await self._issues.bundle()  # so that the issues show the result

    async def _obey(self, repository: str) -> int:
        issues = self._issues
        if await issues.github.check_token() or (github := issues.github.github) is None:
            return 0
        position, now = self._positions[repository], self._context.clock.now()
        shared, settings = self._shared, issues.filing_settings
        commands = dict(COMMANDS)
        for each in self._orders:
            commands |= each.list_commands(repository)
        steps = obey_comments(repository, position, shared, settings, now, commands)
        try:
            obeyed = await issues.performer.run(github, steps)
            for each in self._orders:
                await issues.performer.run(github, each.obey_labels(repository, settings, now))
        except Failure as failure:
            if repository not in self._failing:
                log.warning("could not follow comments", repository=repository, reason=str(failure))
            self._failing.add(repository)
            return 0
        self._failing.discard(repository)
        return obeyed
