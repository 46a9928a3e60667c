"""The comments and the label with which people order, approve and revert a fix."""

from collections import defaultdict
from functools import partial

from aggregator.github.calls import Steps
from aggregator.issues.task import FilingSettings
from aggregator.issues.triage.comments import Command
from aggregator.pulls.comments.requests import LabelPosition, may_write, obey_labels, pull_commands
from aggregator.pulls.reverts.revert import reaches_revert, revert
from aggregator.state import SharedState
from node.context import Context


class FixOrders:
    def __init__(self, context: Context, shared: SharedState) -> None:
        self._settings, self._shared = context.settings, shared
        self._positions = defaultdict[str, LabelPosition](LabelPosition)

    def list_commands(self, repository: str) -> dict[str, Command]:
        has_pulls = self._settings.config.pulls.allows(repository)
        commands = pull_commands(self._shared, repository, has_pulls)
        if has_pulls:
            reaches = partial(reaches_revert, self._shared, repository)
            commands["revert"] = Command(revert, may_write, reaches, reaches)
        return commands

    def obey_labels(self, repository: str, settings: FilingSettings, now: float) -> Steps[None]:
        if self._settings.config.pulls.allows(repository):
            yield from obey_labels(repository, self._positions[repository], self._shared, settings, now)
