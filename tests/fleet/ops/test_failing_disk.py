"""A full disk loses no acknowledged record, harms no program, and the node recovers when there is space again."""

import json
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from node.api.client import Client, Refused
from node.api.schemas.decisions import DecisionRequest
from tests.fleet.disk import Disk, Limited, Small, disk_of, small_disk
from tests.fleet.filing_node import FilingNode
from tests.fleet.fleet import fleet, name, until
from tests.fleet.founding import Founded
from tests.fleet.harness import NO_TICKS, PATIENCE, DaemonProcess
from tests.fleet.shop import Shop, eventually
from tests.fleet.starter import start_all
from tests.integration import programs
from tests.integration.powers import without_powers
from tests.integration.run_cli import Home
from tests.integration.standin import Hub
from tests.sender import Map, Sender, error, new_session, numbered

ROOM = 512 * 1024  # bytes: enough for a small database
BURST = range(100, 700)  # errors: too many for a disk with a few KiB left


def say(node: DaemonProcess, session: bytes, records: list[Map]) -> Map:
    """Send all records of a session that the node does not have yet. Return its last answer."""
    with closing(Sender(node.socket, PATIENCE)) as sender:
        following = sender.hello(session)["next"]
        sender.send(*numbered(records)[following - 1 :])
        return sender.answers_to(len(records))[-1]


class Node(DaemonProcess):
    @property
    def control(self) -> Client:
        return Client(self.directory / "control.sock")


def small_files(command: Sequence[str]) -> list[str]:
    return ["prlimit", "--fsize=16384", *command]


@contextmanager
def mounted(path: Path) -> Generator[Disk]:
    # The database's log grows with each batch of the burst, and SQLite reuses it only after 4 MiB.
    with disk_of(path, 16 * 1024 * 1024) as disk:
        yield disk


@contextmanager
def limited(path: Path) -> Generator[Disk]:
    path.mkdir()
    yield Limited(path)


@pytest.mark.parametrize("kind", [mounted, limited])
@pytest.mark.long
def test_node_with_a_full_disk_refuses_records_and_counts_exactly_after_it_recovers(
    tmp_path: Path, kind: Callable[[Path], Any]
) -> None:
    session, first = new_session(), [error(number) for number in range(3)]
    burst = first + [error(number) for number in BURST]
    node = Node(tmp_path)
    with kind(tmp_path / "state") as disk:
        node.output = tmp_path / "state" / "output.log"
        with node:
            assert say(node, session, first) == {"ack": 3}
            disk.fill(node.pid)
            with node.output.open("ab") as log:
                # space that the file system had allocated before
                log.write(b"\n" * (-log.tell() % 4096))
            assert say(node, session, burst) == {"error": "storage", "retry": True}
            seen = node.control.status()
            # the first few may still fit
            assert len(first) <= seen.acknowledged == seen.received < len(burst)
            assert seen.told_to_wait == {"storage": 1}
            assert (
                "free some space" in seen.storage or "raise the quota or file size limit" in seen.storage
            )
            with pytest.raises(Refused, match=r"free some space|raise the quota or file size limit"):
                node.control.decide(DecisionRequest(action="mute", subject=name(0)))
            findings = {each.check: each for each in node.control.doctor(offline=True)}
            assert (findings["database"].state, findings["database"].mend in seen.storage) == (
                "problem",
                True,
            )
            assert kind is limited or (findings["directory"].state, findings["directory"].mend) == (
                "problem",
                "free some space",
            )
            disk.free(node.pid)
            assert say(node, session, burst) == {"ack": len(burst)}
            assert node.control.status().storage == ""
            assert node.stop() == 0
            node.start()
            assert node.counts() == dict.fromkeys(node.counts(), 1)
            assert len(node.counts()) == len(burst)
            assert not any("Traceback" in line for line in node.log_lines())


REPORTING = """
import json, sys
import aggregator

sys.stdin.readline()
aggregator.install("program", hooks=())
for number in range({count}):
    try:
        raise type(f"Error{{number}}", (Exception,), {{}})("x" * 2_000)
    except Exception:
        aggregator.capture()
    if number % 100 == 99:
        aggregator.flush(0.01)
aggregator.flush(10)
print(json.dumps(aggregator.statistics()), flush=True)
sys.stdin.readline()
aggregator.flush(10)
print(json.dumps(aggregator.statistics()), flush=True)
"""
LITTLE_MEMORY = """
from aggregator.client import outbox, queue
outbox.MEMORY_BYTES, queue.RECORDS = 64 * 1024, 64
"""


@pytest.mark.long
def test_programs_continue_while_the_disk_of_the_node_is_full(tmp_path: Path) -> None:
    with disk_of(tmp_path / "state") as disk, Node(tmp_path) as node:
        disk.fill(node.pid)
        program = programs.run(tmp_path, REPORTING.format(count=50))
        assert (program.returncode, program.stderr) == (0, "")
        assert list(node.spool.glob("*.spool"))
        assert eventually(lambda: node.control.status().told_to_wait, "the node gives a reason")
        assert node.counts() == {}
        disk.free(node.pid)
        eventually(
            lambda: all(each.suffix == ".run" for each in node.spool.iterdir()), "the spool is drained"
        )
        assert (len(node.counts()), sum(node.counts().values())) == (50, 50)


@pytest.mark.long
@pytest.mark.parametrize(
    ("limits", "count"),
    [(LITTLE_MEMORY, 200), pytest.param("", 2_000, marks=pytest.mark.slow)],
    ids=["lowered limits", "shipped limits"],
)
def test_program_with_a_full_spool_keeps_records_in_memory_and_counts_dropped_ones(
    tmp_path: Path, limits: str, count: int
) -> None:
    # After the disk is freed, it must have room for all records that the program keeps in memory.
    with disk_of(tmp_path / "spool", size=8 * 1024 * 1024) as disk:
        small = isinstance(disk, Small)
        if small:
            disk.fill(0)
        with programs.start(tmp_path, limits + REPORTING.format(count=count)) as program:
            assert program.stdin
            assert program.stdout
            if not small:
                disk.fill(program.pid)
            print(file=program.stdin, flush=True)
            full = json.loads(program.stdout.readline())
            disk.free(program.pid)
            print(file=program.stdin, flush=True)
            done = json.loads(program.stdout.readline())
            assert program.wait(PATIENCE) == 0
        lost = sum(done["dropped"].values())
        assert (full["captured"], full["spooled"], done["spooled"] + lost) == (count, 0, count)
        assert 0 < done["spooled"] < count  # as many as fit in memory
        with Node(tmp_path) as node:
            eventually(
                lambda: sum(node.counts().values()) == done["spooled"], "what was kept is counted"
            )


@pytest.mark.long
def test_node_does_not_start_on_a_full_disk_and_gives_the_reason(tmp_path: Path) -> None:
    nodes = {each: Node(tmp_path / each) for each in ("new", "old")}
    with nodes["old"] as old:
        assert say(old, new_session(), [error(0)]) == {"ack": 1}
        old.stop()
    with ExitStack() as stack:
        disks = [stack.enter_context(small_disk(node.database.parent, ROOM)) for node in nodes.values()]
        full = [disk for disk in disks if disk]
        for disk in full:
            disk.fill()
        ended = start_all(nodes, list if full else small_files)
        for each, (code, output, log) in ended.items():
            assert (code, len(output)) == (1, 1), (output, log)
            assert str(nodes[each].database.parent) in output[0]
            assert (
                "free some space" in output[0]
                or "space" in output[0]
                or "raise the quota or file size limit" in output[0]
            )
        for disk in full:
            disk.free()
        with old:
            assert old.stop() == 0
        assert sum(old.counts().values()) == 1


@pytest.mark.long
def test_errors_that_become_due_on_a_full_disk_are_filed_once_later(shop: Shop, tmp_path: Path) -> None:
    with (
        disk_of(tmp_path / "state") as disk,
        FilingNode(tmp_path, shop, {"bundle.interval": NO_TICKS}) as node,
    ):
        node.report(*[error(1)] * 3)
        disk.fill(node.pid)
        with pytest.raises(AssertionError, match="free some space"):
            node.bundles(3)
        assert shop.issues() == []
        disk.free(node.pid)
        with ThreadPoolExecutor() as pool:
            first = pool.submit(node.bundle)
            shop.wait_request("POST", "/git/refs$")
            disk.fill(node.pid)
            first.exception()
        disk.free(node.pid)
        eventually(
            lambda: node.bundle() and node.error("Error1")["state"] == "filed",
            "it is filed",
            shown=node.story,
        )
        node.bundles(2)
        assert len(shop.issues()) == 1


@pytest.mark.long
async def test_node_with_a_full_disk_accepts_pages_of_a_new_peer_later(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    async with fleet(founded, hub, tmp_path, "alice", "bob", start=[]) as some:
        alice, bob = some["alice"], some["bob"]
        with disk_of(bob.database.parent) as disk:
            await some.start("bob")
            disk.fill(bob.pid)
            await some.start("alice")
            await alice.report(error(1))

            async def complained() -> bool:
                return bool(bob.lines("could not save a node's membership"))

            await until(complained, PATIENCE)
            assert await bob.shown() == {}
            disk.free(bob.pid)
            await some.agree({name(1): 1}, within=PATIENCE)
            assert not bob.lines("level=critical")
            bob.kill()


@pytest.mark.parametrize(
    "verb", [["config", "set", "bundle.threshold", "4"], ["init"], ["config", "show"]]
)
@pytest.mark.long
async def test_command_that_cannot_write_names_the_file_and_changes_nothing(
    tmp_path: Path, verb: list[str]
) -> None:
    (tmp_path / "home").mkdir()
    home = Home(tmp_path / "home")
    home.config.write_text("[bundle]\nthreshold = 3\n")
    home.path.chmod(0o500)
    output = ["sh", "-c", 'exec "$@" > /dev/full', "sh"] if verb == ["config", "show"] else []
    ran = await home.run(*verb, wrap=lambda command: [*output, *without_powers(command)])
    home.path.chmod(0o700)
    assert (ran.code, len(ran.err.splitlines()), "Traceback" in ran.err) == (1, 1, False), ran.err
    assert ran.err.startswith("aggregator: ")
    assert home.config.read_text() == "[bundle]\nthreshold = 3\n"


@pytest.mark.long
async def test_report_without_permission_names_the_group(tmp_path: Path) -> None:
    home = Home(tmp_path)
    home.config.write_text("")
    home.ingest.touch(mode=0)
    ran = await home.run("report", "disk full", wrap=without_powers)
    assert (ran.code, "add this account to the socket's group" in ran.err) == (3, True), ran.err
