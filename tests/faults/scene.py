"""A running fleet for the faults, with its network, its repository on GitHub, and random choices from a seed."""

import random
import re
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import trio

from node.api.client import Refused, Unreachable
from tests.faults.program import Program
from tests.fleet.cables import Cables
from tests.fleet.fleet import Fleet, FleetNode, until
from tests.fleet.founding import Founded
from tests.fleet.namespaces import Namespaces
from tests.simulation.mistakes import Call

INTERVAL = 4  # seconds between two ticks of a node
TAKEOVER_AGE = 5  # seconds; a shorter window than usual
PATIENCE = 300.0  # seconds for a step without its own deadline, so that a broken run ends
LOOK = 0.5  # seconds between two checks of all nodes, which should not slow them down
SETTINGS = f"""\
[bundle]
interval = "{INTERVAL}s"
[filing]
issues = true
takeover_age = "{TAKEOVER_AGE}s"
relist_gap = "1s"
scan_missing = 3
update_interval = "1s"
issues_per_hour = 100000
issues_per_day = 100000
"""
OLD = "An old issue"  # title of issues that fill the first page of our list
PEOPLES = (OLD, "Opened between two pages")  # titles; the switch PAG-01 creates the other one
CALLERS = 5  # Each faulty function fails for this many callers.
OFTEN = 999_999  # times; until the fault is repaired


@dataclass
class Scene:
    """`programs`: by the name of their node. `bugs`: the new bugs of this round."""

    fleet: Fleet
    programs: dict[str, Program]
    wires: Cables | Namespaces
    founded: Founded
    directory: Path
    draw: random.Random
    bugs: list[int] = field(default_factory=list[int])
    # These are the bugs with several callers of all rounds so far. The faulty function `price_3` is bug -3.
    shared_bugs: list[int] = field(default_factory=list[int])
    working: bool = True  # whether programs report at the moment
    notes: list[str] = field(default_factory=list[str])  # notes of a fault about this round

    @property
    def names(self) -> list[str]:
        return list(self.fleet.nodes)

    @property
    def namespaces(self) -> Namespaces:
        assert isinstance(self.wires, Namespaces)
        return self.wires

    @property
    def cables(self) -> Cables:
        assert isinstance(self.wires, Cables)
        return self.wires

    def any_node(self) -> FleetNode:
        return self.fleet[self.draw.choice(self.names)]

    def others(self, name: str) -> list[str]:
        return [each for each in self.names if each != name]

    async def filer(self) -> FleetNode:
        """The first node in rank by its own account, otherwise any node."""
        for node in self.fleet.running:
            try:
                leader = (await node.status()).leader.get(self.fleet.hub.repository)
            except Unreachable, Refused:
                continue
            if leader == node.peer:
                return node
        return self.any_node()

    async def while_(self, least: float, most: float) -> None:
        """Wait for some seconds, because the time and duration of a fault matter here."""
        await trio.sleep(self.draw.uniform(least, most))

    def fault(self, identifier: str, method: str = "", path: str = "", **options: Any) -> None:
        """Set a fault of GitHub. `path`: a regular expression for the path within the repository."""
        place = {"method": method} if method else {}
        below = f"^/repos/{re.escape(self.fleet.hub.repository)}(?=/|$).*?"
        # faults can only be set for a number of requests
        where = {"path": f"{below}{path}", "repository": self.fleet.hub.repository}
        self.fleet.hub.fault(identifier, **where, **place, **options)

    async def met(self, identifier: str) -> FleetNode:
        """Wait until this fault of GitHub has hit a request, and return the name of the sender."""
        found: list[str] = []

        async def look() -> bool:
            kept: list[dict[str, Any]] = await trio.to_thread.run_sync(self._requests)
            found[:] = [each["login"] for each in kept if each["switch"] == identifier and each["login"]]
            return bool(found)

        await eventually(look)
        return self.fleet[found[0]]

    async def hit(self, identifier: str, within: float) -> str:
        """Wait until this fault of GitHub has hit, and return how often. Returns an empty text after a timeout."""
        hits = 0

        async def look() -> bool:
            nonlocal hits
            standing = await trio.to_thread.run_sync(
                lambda: self.fleet.hub.steer("/faults", method="GET")
            )
            hits = sum(each["hits"] for each in standing if each["id"] == identifier)
            return hits > 0

        with suppress(trio.TooSlowError):
            await until(look, within, LOOK)
        return f"met {hits}" if hits else ""

    async def filed(self) -> None:
        """Wait until every bug of this round has an issue."""

        async def look() -> bool:
            every = await trio.to_thread.run_sync(self.issues)
            return all(any(numbered(issue) == bug for issue in every) for bug in self.bugs)

        await eventually(look)

    def issues(self) -> list[dict[str, Any]]:
        """All issues of this repository, open and closed, except those that people create meanwhile."""
        every = self.fleet.hub.steer(f"/issues?repository={self.fleet.hub.repository}", method="GET")
        return [issue for issue in every if issue["title"] not in PEOPLES]

    @asynccontextmanager
    async def at_work(self) -> AsyncGenerator[None]:
        """Let programs on all nodes report the bugs of this round, and bug 0, which occurs in every round."""

        async def report(program: Program) -> None:
            while True:
                if self.working:
                    program.report(self.draw.choice([0, *self.bugs]))
                await trio.sleep(self.draw.uniform(0.05, 0.3))

        async with trio.open_nursery() as nursery:
            for program in self.programs.values():
                program.report(0, *self.bugs)  # so that every bug becomes due
                nursery.start_soon(report, program)
            yield
            nursery.cancel_scope.cancel()

    def report_shared_bug(self, one: str, other: str) -> None:
        """Let a new faulty function fail once for each of its callers, on these two nodes.

        The first node gets three direct callers, which reach the threshold only if it joins them. The second node gets
        two callers that it can join, but which stay below the threshold. So the bug must get exactly one issue.
        """
        function = self.bugs[0]
        self.shared_bugs.append(-function)
        self.programs[one].report(*(Call(function, direct, 0) for direct in range(3)))
        self.programs[other].report(*(Call(function, 3, outer) for outer in range(CALLERS - 3)))

    async def all_agree(self) -> None:
        """Pause the programs until all reports are acknowledged and all nodes show them."""

        async def same() -> bool:
            done = all(program.done for program in self.programs.values())
            return done and all([await node.shown() == self.expected() for node in self.fleet])

        self.working = False
        try:
            await eventually(same)
        finally:
            self.working = True

    def expected(self) -> Counter[str]:
        """The counts that every node must show in the end, by signature."""
        return sum((program.counts() for program in self.programs.values()), Counter[str]())

    async def acknowledged(self) -> None:
        """Wait until the nodes have acknowledged all reports."""

        async def look() -> bool:
            return all(program.done for program in self.programs.values())

        await eventually(look)

    def _requests(self) -> list[dict[str, Any]]:
        return self.fleet.hub.steer("/requests", method="GET")


async def eventually(true: Callable[[], Awaitable[bool]]) -> None:
    """Check until `look` returns a true value, even if a node does not answer. Raises `trio.TooSlowError`."""

    async def look() -> bool:
        with suppress(Unreachable, Refused):
            return await true()
        return False

    await until(look, PATIENCE, LOOK)


def numbered(issue: Mapping[str, Any]) -> int | None:
    """Return the number of the error from the title of its issue. A bug with several callers has a negative number."""
    if shared := re.search(r"\bprice_(\d+)\b", issue["title"]):
        return -int(shared[1])
    found = re.match(r"Error(\d+)\b", issue["title"])
    return int(found[1]) if found else None
