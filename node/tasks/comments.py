"""Twice a minute, the filer of a repository carries out the commands in its new comments and labels."""

from collections import defaultdict
from functools import partial

import structlog
import trio

from aggregator.github import Failure
from aggregator.issues.triage.comments import COMMANDS, Command, Position, obey_comments
from aggregator.pulls.comments.requests import LabelPosition, may_write, obey_labels, pull_commands
from aggregator.pulls.reverts.revert import reaches_revert, revert
from aggregator.state import SharedState
from node.context import Context
from node.store import StoreError
from node.tasks.issues import IssueService

EVERY = 30.0  # seconds

log = structlog.get_logger("comments")


class CommentService:
    def __init__(self, context: Context, shared: SharedState, issues: IssueService) -> None:
        self._context, self._shared, self._issues = context, shared, issues
        self._positions = defaultdict[str, Position](Position)
        self._labels = defaultdict[str, LabelPosition](LabelPosition)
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
        has_pulls = self._context.settings.config.pulls.allows(repository)
        shared, settings = self._shared, issues.filing_settings
        commands = COMMANDS | pull_commands(shared, repository, has_pulls)
        if has_pulls:
            reaches = partial(reaches_revert, shared, repository)
            commands["revert"] = Command(revert, may_write, reaches, reaches)
        steps = obey_comments(repository, position, shared, settings, now, commands)
        try:
            obeyed = await issues.performer.run(github, steps)
            if has_pulls:
                labels = obey_labels(repository, self._labels[repository], shared, settings, now)
                await issues.performer.run(github, labels)
        except Failure as failure:
            if repository not in self._failing:
                log.warning("could not follow comments", repository=repository, reason=str(failure))
            self._failing.add(repository)
            return 0
        self._failing.discard(repository)
        return obeyed
