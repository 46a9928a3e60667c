"""A fleet of real daemons on loopback: alice, bob, carol, … with a repository of their own on the GitHub stand-in.

    async with fleet(founded, hub, tmp_path, "alice", "bob") as some:
        await some["alice"].report(error(1))
        await some.agree({name(1): 1})

Every node has its own token, so the stand-in's records show which node sent a request. Bundles run only when a test
calls `some.bundle()`, unless the settings differ.
"""

import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import cache
from itertools import combinations
from pathlib import Path
from typing import Any

import msgspec
import trio

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from node.api.client import Client, Refused, Unreachable
from node.api.schemas.errors import ErrorRow
from node.api.schemas.fleet import PeerRow
from node.api.schemas.issues import Summary
from node.api.schemas.status import Status
from tests.fleet.cables import Cables
from tests.fleet.founding import CONFIG, Founded, listening
from tests.fleet.harness import NO_TICKS, DaemonProcess
from tests.integration.standin import Hub
from tests.polling import SHORTEST, pauses
from tests.sender import Map, Sender, error, new_session, numbered

WITHIN = 10.0  # seconds: twice the five within which every node must know a count
# seconds for an operation that takes at most ten on an idle machine, so that a broken test ends
PATIENCE = 120.0
SETTINGS = f"""\
[bundle]
interval = "{NO_TICKS}"
[filing]
issues = true
takeover_age = "60s"
relist_gap = "1s"
scan_missing = 3
"""
# a node gives up an attempt that takes longer than a third of this
TAKING_OVER = SETTINGS.replace('"60s"', '"4s"')


@cache
def name(number: int) -> str:
    """The signature of error `number` of `tests.sender`."""
    return sign(msgspec.convert(error(number), ErrorRecord)).name


class Patient(Client):
    """A client that waits for a node as long as a test does."""

    def _ask(
        self,
        method: str,
        path: str,
        answer: Any,
        content: object = None,
        seconds: float = PATIENCE,
        **more: Any,
    ) -> Any:
        return super()._ask(method, path, answer, content, max(seconds, PATIENCE), **more)


class FleetNode(DaemonProcess):
    """One daemon of the fleet. Reading from it raises `Unreachable` while it is down."""

    def __init__(
        self, name: str, peer: str, directory: Path, settings: str, environment: Mapping[str, str]
    ) -> None:
        super().__init__(directory, settings, environment, CONFIG)
        self.name, self.peer = name, peer
        self.control = Patient(directory / "control.sock")

    async def report(self, *records: Map) -> None:
        """Send records in a new session and wait until all are acknowledged."""
        await trio.to_thread.run_sync(self.report_now, records)

    def report_now(self, records: Sequence[Map]) -> None:
        sender = Sender(self.socket)
        try:
            sender.hello(new_session())
            sender.send(*numbered(records))
            answers = sender.answers_to(len(records))
            assert answers[-1].get("ack") == len(records), answers[-1]
            assert not any(answer.get("refused") for answer in answers), answers
        finally:
            sender.close()

    async def errors(self) -> list[ErrorRow]:
        return await trio.to_thread.run_sync(self.control.errors)

    async def status(self) -> Status:
        return await trio.to_thread.run_sync(self.control.status)

    async def peers(self) -> dict[str, PeerRow]:
        """The state of each known node, by peer id."""
        return {row.peer: row for row in await trio.to_thread.run_sync(self.control.peers)}

    async def bundle(self) -> Summary:
        return await trio.to_thread.run_sync(lambda: self.control.bundle(dry_run=False))

    def ask_for_bundle(self) -> None:
        """Ask for a bundle without an error if no answer comes, because the test kills or stops the node."""
        with suppress(Unreachable, Refused):
            self.control.bundle(dry_run=False)

    async def shown(self) -> dict[str, int]:
        """The counts that the node shows, by signature; empty while it is down."""
        try:
            return {row.signature: row.count for row in await self.errors()}
        except Unreachable:
            return {}

    def lines(self, *words: str) -> list[str]:
        """Lines of the log that contain all of these words."""
        return [line for line in self.log_lines() if all(word in line for word in words)]

    def lose_database(self) -> None:
        """Remove the database of a stopped node."""
        for path in self.database.parent.glob("state.db*"):
            path.unlink()

    def back_up(self) -> bytes:
        """Copy the database of a stopped node."""
        return self.database.read_bytes()

    def restore(self, backup: bytes) -> None:
        """Replace the database of a stopped node with an old one."""
        self.lose_database()
        self.database.write_bytes(backup)


class Fleet:
    """All nodes of one test, by name."""

    def __init__(self, nodes: Sequence[FleetNode], hub: Hub, cables: Cables | None) -> None:
        self.nodes = {node.name: node for node in nodes}
        self.hub, self._cables = hub, cables
        self.began = time.time()

    def __getitem__(self, name: str) -> FleetNode:
        return self.nodes[name]

    def __iter__(self) -> Iterator[FleetNode]:
        return iter(self.nodes.values())

    @property
    def running(self) -> list[FleetNode]:
        return [node for node in self.nodes.values() if node.runs]

    @property
    def cables(self) -> Cables:
        assert self._cables is not None, "say cables=True"
        return self._cables

    def named(self, peer: str) -> str:
        return next(node.name for node in self.nodes.values() if node.peer == peer)

    async def start(self, *names: str) -> None:
        """Start these nodes in parallel."""
        await together(lambda each: trio.to_thread.run_sync(self[each].start), names)

    async def linked(self, *names: str) -> None:
        """Wait until these nodes (by default all running ones) see each other as settled and introduced."""
        await until(lambda: self.all_linked(*names), PATIENCE)

    async def all_linked(self, *names: str) -> bool:
        some = [self[name] for name in names] or self.running
        return await all_of(self._sees(node, some) for node in some)

    async def partition(self, *sides: Sequence[str]) -> None:
        """Cut the cables between these sides, once the nodes of each side know how to reach each other.

        `linked` is not enough, because nodes see each other through the founder before they learn the addresses.
        """

        async def knows_address(one: str, other: str) -> bool:
            return bool((await self[one].peers())[self[other].peer].listens)

        async def can_connect(one: str, other: str) -> bool:
            return await knows_address(one, other) or await knows_address(other, one)

        pairs = [pair for side in sides for pair in combinations(side, 2)]
        await until(lambda: all_of(can_connect(*pair) for pair in pairs), PATIENCE)
        self.cables.cut(*sides)

    async def agree(self, expected: Mapping[str, int], *names: str, within: float = PATIENCE) -> float:
        """Wait until each node shows exactly these counts. Returns the seconds that it took."""
        some = [self[name] for name in names] or self.running
        began, shown = time.monotonic(), dict[str, dict[str, int]]()

        async def equal(node: FleetNode) -> bool:
            shown[node.name] = await node.shown()
            return shown[node.name] == expected

        try:
            await until(lambda: all_of(equal(node) for node in some), within)
        except trio.TooSlowError:
            wrong = {each: difference(expected, counts) for each, counts in shown.items()}
            raise AssertionError(
                f"after {within} s, by node, what it shows and what it should: {wrong}"
            ) from None
        return time.monotonic() - began

    async def bundle(self, *names: str) -> dict[str, Summary]:
        """Run a bundle on all of these nodes at once."""
        done: dict[str, Summary] = {}

        async def one(node: FleetNode) -> None:
            done[node.name] = await node.bundle()

        await together(one, [self[each] for each in names] or self.running)
        return done

    async def leader(self, among: Iterable[str] = ()) -> str:
        """Wait until all of these nodes agree that one of them files, and return its name."""
        some = [self[name] for name in among] or self.running
        found: set[str] = set()

        async def same() -> bool:
            found.clear()
            found.update([(await node.status()).leader.get(self.hub.repository, "") for node in some])
            return len(found) == 1 and found <= {node.peer for node in some}

        await until(same, PATIENCE)
        return self.named(found.pop())

    def issues(self, state: str = "open") -> list[dict[str, Any]]:
        return self.hub.get(f"issues?state={state}&per_page=100").json()

    def requests(self, method: str, ending: str) -> list[dict[str, Any]]:
        """Requests for this fleet's repository: records with time, login and status."""
        path = f"{self.hub.base}/{ending}".lower()
        kept: list[dict[str, Any]] = self.hub.steer("/requests", method="GET")
        return [each for each in kept if each["method"] == method and each["path"].lower() == path]

    def creators(self) -> set[str]:
        """Logins that created issues."""
        return {each["login"] for each in self.requests("POST", "issues") if each["status"] == 201}

    async def _sees(self, node: FleetNode, others: Sequence[FleetNode]) -> bool:
        try:
            rows, status = await node.peers(), await node.status()
        except Unreachable, Refused:
            return False
        there = [rows.get(other.peer) for other in others if other is not node]
        return status.settled and all(
            row and row.state == "here" and row.settled and row.joined for row in there
        )


@asynccontextmanager
async def fleet(
    founded: Founded,
    hub: Hub,
    directory: Path,
    *names: str,
    settings: str = SETTINGS,
    cables: bool = False,
    start: Sequence[str] | None = None,
    tokens: Mapping[str, Map] | None = None,
    patience: float = 5 * PATIENCE,
) -> AsyncGenerator[Fleet]:
    """Run these nodes: all, or those in `start`.

    `cables`: tests can cut the connections. `tokens`: options of the stand-in for the token of each node, by name.
    `patience`: seconds for the whole test.
    """
    hub = await trio.to_thread.run_sync(new_repository, hub, directory.name)
    with trio.fail_after(patience):
        async with trio.open_nursery() as nursery:
            asked = {
                each: {"login": each, "permission": "push"} | (tokens or {}).get(each, {})
                for each in names
            }
            nodes = [
                make_node(founded, hub, directory, each, settings, cables, asked[each]) for each in names
            ]
            laid = Cables(nursery, lambda: {n.name: n.pid for n in nodes if n.runs}) if cables else None
            if laid:
                await together(
                    lambda each: laid.lay(each, founded.public[each], founded.inner[each]), names
                )
            made = Fleet(nodes, hub, laid)
            try:
                await made.start(*(names if start is None else start))
                yield made
            finally:
                for node in nodes:
                    node.kill()
                hub.calm()
            nursery.cancel_scope.cancel()


def new_repository(hub: Hub, name: str) -> Hub:
    """Create a private repository for this test, with a client for it."""
    full_name = f"acme/{name}"
    hub.calm()
    hub.steer("/repositories", {"full_name": full_name})
    return replace(hub, repository=full_name)


def make_node(
    founded: Founded, hub: Hub, directory: Path, name: str, settings: str, cable: bool, token: Map
) -> FleetNode:
    """Create a node with its keys of the fleet, and a token."""
    place = directory / name
    founded.copy(name, place)
    made: dict[str, str] = hub.steer("/tokens", {"repository": hub.repository, **token})
    at = founded.place(name)
    port = founded.inner[name] if cable else founded.public[name]
    announce = f'announce = ["{founded.address(name)}"]\n' if cable else ""
    github = (
        f'[github]\napi_url = "{hub.url}"\nrepository = "{hub.repository}"\nwrite_interval = "1ms"\n'
    )
    whole = settings + github + listening(port, at.host) + announce
    node = FleetNode(name, founded.peers[name], place, whole, {"GITHUB_TOKEN": made["token"]})
    node.within = at.within
    return node


def difference(expected: Mapping[str, int], shown: Mapping[str, int]) -> dict[str, tuple[int, int]]:
    """Compare by signature, and return the shown and expected counts that differ."""
    pairs = {each: (shown.get(each, 0), expected.get(each, 0)) for each in {*expected, *shown}}
    return {each: pair for each, pair in pairs.items() if pair[0] != pair[1]}


async def until(true: Callable[[], Awaitable[bool]], within: float, look: float = SHORTEST) -> None:
    """Check again and again, with pauses of at least `look` seconds. Raises `trio.TooSlowError`."""
    waits = pauses(look)
    with trio.fail_after(within):
        while not await true():  # noqa: ASYNC110  # what a node shows sets no event
            await trio.sleep(next(waits))


async def all_of(conditions: Iterable[Awaitable[bool]]) -> bool:
    return all([await each for each in conditions])


async def together[T](job: Callable[[T], Awaitable[object]], items: Iterable[T]) -> None:
    """Run the job for all of them at once."""
    async with trio.open_nursery() as nursery:
        for item in items:
            nursery.start_soon(job, item)
