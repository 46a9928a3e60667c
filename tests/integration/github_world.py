"""The GitHub stand-in in this process, its control interface, and our GitHub client."""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

import httpx
import trio

from aggregator.github.claims import Claim
from node.clock import SystemClock
from node.config.values import Secret
from node.github.access import GitHub
from node.github.client import GitHubClient, GitHubStatistics
from node.github.token import GitHubToken, kind_of
from tests.github.server import StandIn, serve
from tests.integration.standin import IDLE

SHOP = "acme/shop"
ROOT = "s1-" + "ab" * 16


class LaterClock(SystemClock):
    """The machine's clock, which a test can set forward."""

    ahead = 0.0  # seconds

    def elapsed(self) -> float:
        return super().elapsed() + self.ahead


@dataclass
class World:
    standin: StandIn
    http: httpx.AsyncClient
    clock: LaterClock = field(default_factory=LaterClock)
    statistics: GitHubStatistics = field(default_factory=GitHubStatistics)
    clients: list[GitHubClient] = field(default_factory=list[GitHubClient])

    def github(self, token: str | None = None, allowed: frozenset[str] = frozenset()) -> GitHub:
        """A new GitHub client without a cache or waiting times, as in a new process."""
        return GitHub(self.client(token), self.clock, lambda: allowed)

    def client(self, token: str | None = None) -> GitHubClient:
        value = token or self.standin.token
        made = GitHubToken("test", kind_of(value), Secret(value))
        client = GitHubClient(made, self.clock, self.standin.url, 0.0, self.statistics)
        self.clients.append(client)
        return client

    async def control(self, method: str, path: str, /, **body: Any) -> Any:
        """Calls the stand-in directly, because no fault applies here, and a connection costs more than the work."""
        await trio.lowlevel.checkpoint()
        request = httpx.Request(method, self.standin.control + path, json=body or None)
        answer = await httpx.ASGITransport(self.standin.app).handle_async_request(request)
        answer.request = request
        await answer.aread()
        answer.raise_for_status()
        return answer.json()

    async def fault(
        self, identifier: str, method: str | None = None, path: str | None = None, **more: Any
    ) -> None:
        body = {"id": identifier, "method": method, "path": path, **more}
        await self.control(
            "POST", "/faults", **{name: value for name, value in body.items() if value is not None}
        )

    async def heal(self) -> None:
        await self.control("DELETE", "/faults")

    async def person(self, action: str, **body: Any) -> Any:
        """Act as a person in the web interface, and return the issue."""
        return await self.control("POST", "/issues", action=action, **body)

    async def token(self, **body: Any) -> str:
        return (await self.control("POST", "/tokens", **body))["token"]

    async def asked(self, method: str, ending: str = "") -> list[dict[str, Any]]:
        """The requests that reached the stand-in, including those whose answer was lost."""
        records: list[dict[str, Any]] = await self.control("GET", "/requests")
        return [each for each in records if each["method"] == method and each["path"].endswith(ending)]

    async def issues(self) -> list[dict[str, Any]]:
        return await self.control("GET", "/issues")


@asynccontextmanager
async def github_world() -> AsyncGenerator[World]:
    async with (
        serve() as standin,
        httpx.AsyncClient(trust_env=False, timeout=60, limits=IDLE, verify=False) as http,
    ):
        world = World(standin, http)
        try:
            yield world
        finally:
            for client in world.clients:
                client.close()


def claim(nonce: str = "one", **more: Any) -> Claim:
    plain: dict[str, Any] = {
        "node": "node-a",
        "login": "fleet-bot",
        "attempt": 1,
        "state": "creating",
        "floor": 0,
    }
    return Claim(repository=SHOP, group=ROOT, nonce=nonce, at=1_800_000_000.5, **{**plain, **more})
