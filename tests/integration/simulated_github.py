"""An `IssueService` that uses the simulator's GitHub."""

from collections.abc import Awaitable, Callable
from typing import Any, cast

import trio

from aggregator.github.calls import Call
from node.clock import Clock
from node.config import load
from node.config.live import LiveSettings
from node.config.values import Secret
from node.github.access import GitHub, GitHubAccess
from node.github.token import GitHubToken, TokenKind
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.world import World

TOKEN = GitHubToken("GITHUB_TOKEN", TokenKind.CLASSIC, Secret("ghp_" + "a" * 36))


def filing_to(repository: str) -> LiveSettings:
    """The settings of a node that files to this repository."""
    variables = {"AGGREGATOR_FILING_ISSUES": "true", "AGGREGATOR_GITHUB_REPOSITORY": repository}
    return LiveSettings(load(None, {"HOME": "/nonexistent", **variables}), variables)


async def take_no_time(_: Call[Any]) -> None:
    await trio.lowlevel.checkpoint()


class SimulatedGitHub:
    """The simulator's GitHub at the time of `clock`. `before` is awaited before each request."""

    def __init__(self, clock: Clock, repository: str) -> None:
        self.virtual = VirtualGitHub(World(1), Faults(), repository)
        self.before: Callable[[Call[Any]], Awaitable[None]] = take_no_time
        self._clock = clock

    async def perform(self, call: Call[Any]) -> Any:
        await self.before(call)
        self.virtual.world.now = self._clock.now()
        return self.virtual.perform(call)

    def close(self) -> None:
        """There is no connection to close."""

    def access(self, settings: LiveSettings, token: GitHubToken | None = TOKEN) -> GitHubAccess:
        """The access of a node with this token."""
        access = GitHubAccess(settings, self._clock)
        access.token, access.login = token, "aggregator[bot]" if token else ""
        access.github = cast("GitHub", self) if token else None
        return access
