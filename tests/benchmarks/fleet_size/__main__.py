"""Prints what a large fleet costs, beside the goals. It has seven parts:

full: a real node loads the state of a large fleet. light: a real light node joins a young fleet, and that large one.
crowd: imitated light nodes call three real full nodes. months: a node has a year of monthly counts.
real: 30 real full nodes idle, then 60 real light nodes join, and a third of the full nodes are killed.
ranks: imitated light nodes crash together. jobs: many short-lived light nodes call one real full node, and expire.

Machines are replaced every hour. CPU times are those of the node's process. The exit status is 1 if a goal is missed.
"""

import argparse
import json
import math
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from node.api.schemas.errors import ErrorFilter
from tests.benchmarks.cpu import cpu
from tests.benchmarks.fleet_size.crowd import measure_crowd
from tests.benchmarks.fleet_size.jobs import measure_jobs, measure_ranks
from tests.benchmarks.fleet_size.light import measure_light
from tests.benchmarks.fleet_size.measured import Figure, MeasuredNode
from tests.benchmarks.fleet_size.months import measure_months
from tests.benchmarks.fleet_size.real import measure_real_fleet
from tests.benchmarks.fleet_size.state import HOUR, PAGE_HOURS, Size, write_state
from tests.fleet.founding import KEYS
from tests.integration import standin

PARTS = ("full", "light", "crowd", "months", "real", "ranks", "jobs")
MB = 1e6
ABOUT = "generated.json"  # beside a generated database
STALLED = 90.0  # seconds without a new row after which a new node has all that it will get
FILING = """\
[github]
api_url = "{hub.url}"
repository = "{hub.repository}"
write_interval = "1ms"
[filing]
issues = true
issues_per_hour = {issues}
issues_per_day = {daily}
"""


class Goals(NamedTuple):
    memory: float
    start: float
    errors: float
    filing: float
    status: float = 0.3
    show: float = 0.5
    download: float = 1.2


USUAL = Goals(memory=200, start=3, errors=0.5, filing=2)
LARGE = Goals(memory=400, start=5, errors=2, filing=4)  # above 200 machines


class Benchmark:
    def __init__(self, options: argparse.Namespace, stack: ExitStack) -> None:
        self._options, self._stack = options, stack
        self._work = Path(options.work or stack.enter_context(tempfile.TemporaryDirectory())).absolute()
        self._generated = options.state or self._work / "generated"
        self._upgraded = self._work / "upgraded"

    def prepare_state(self) -> Size:
        """Generate the state if it is missing."""
        if not (self._generated / ABOUT).exists():
            self._generate()
        about = json.loads((self._generated / ABOUT).read_text())
        age, size = time.time() - about.pop("at"), Size(**about)
        print(
            f"{size.machines:,} machines, replaced hourly for {size.hours} hours; {size.errors:,} errors"
        )
        if age > HOUR / 4:
            print(f"The state has aged: {age / HOUR:.1f} of its {PAGE_HOURS} hours have expired.")
        return size

    def _make_node(self, name: str, settings: str = "") -> MeasuredNode:
        return MeasuredNode(self._work / name, self._stack, settings, self._options.hurry)

    def _generate(self) -> None:
        options, now = self._options, time.time()
        size = Size(options.machines, options.hours, options.errors, options.invitation_days)
        print(f"generating the state of {size.machines:,} machines", file=sys.stderr)
        founder = self._make_node("founder")
        founder.run("init")
        copy_keys(founder.state, self._generated)
        write_state(self._generated, size, now)
        (self._generated / ABOUT).write_text(json.dumps(size._asdict() | {"at": now}))

    def measure(self) -> Iterator[Figure]:
        goals = LARGE if self.prepare_state().machines > Size().machines else USUAL
        if not self._upgraded.exists():
            yield from self._measure_upgrade()
        hub, issues = self._stack.enter_context(standin.started()), self._options.issues
        settings = FILING.format(hub=hub, issues=issues, daily=max(issues, 50))
        empty, node = self._make_node("empty", settings), self._make_node("loaded", settings)
        empty.environment["GITHUB_TOKEN"] = node.environment["GITHUB_TOKEN"] = hub.token
        copy_keys(self._upgraded, empty.state)
        shutil.copytree(self._upgraded, node.state)
        yield from self._measure_start(node, empty, goals)
        yield from self._measure_commands(node, goals)
        yield from measure_disk(node)
        if not self._options.no_newcomer:
            yield from self._measure_newcomer(node, goals)
        node.kill()

    def measure_light(self) -> Iterator[Figure]:
        young, old, idle = self._make_node("young"), self._make_node("old"), self._options.idle_seconds
        young.run("init")
        yield from measure_light(
            "young fleet", young, MeasuredNode(self._work / "light-1", self._stack), idle
        )
        if not self._upgraded.exists():
            self.prepare_state()
            yield from self._measure_upgrade()
        shutil.copytree(self._upgraded, old.state)
        yield from measure_light(
            "old fleet", old, MeasuredNode(self._work / "light-2", self._stack), idle
        )

    def measure_crowd(self) -> Iterator[Figure]:
        options, nodes = self._options, [self._make_node(f"full-{each}") for each in (1, 2, 3)]
        minute = 1 if options.hurry else 60
        past = self._upgraded if self._upgraded.exists() else None
        worker = MeasuredNode(self._work / "worker", self._stack)
        size, errors = options.light_nodes, options.errors
        yield from measure_crowd(nodes, worker, size, errors, options.minutes, minute, past)
        for node in (*nodes, worker):
            node.kill()

    def measure_ranks(self) -> Iterator[Figure]:
        return measure_ranks(self._make_node("ranks"), self._options.ranks)

    def measure_jobs(self) -> Iterator[Figure]:
        return measure_jobs(self._make_node("jobs"), self._options.jobs, self._options.crash_every)

    def measure_real(self) -> Iterator[Figure]:
        options, hub = self._options, self._stack.enter_context(standin.started())

        def make_node(name: str) -> MeasuredNode:
            return MeasuredNode(self._work / name, self._stack)

        full, light = options.real_full_nodes, options.real_light_nodes
        return measure_real_fleet(make_node, hub, full, light, options.idle_seconds)

    def measure_months(self) -> Iterator[Figure]:
        without, loaded, new = (self._make_node(f"months-{each}") for each in ("without", "with", "new"))
        if self._upgraded.exists():
            shutil.copytree(self._upgraded, without.state)
        else:
            without.run("init")
        return measure_months(
            without, loaded, new, self._options.year_errors, 1 if self._options.hurry else 5
        )

    def _measure_upgrade(self) -> Iterator[Figure]:
        node = self._make_node("upgrading")
        shutil.copytree(self._generated, node.state)
        yield Figure("upgrade: size of database 6", node.database.stat().st_size / MB, "MB")
        began = time.monotonic()
        node.start()
        yield Figure("upgrade: time of the first start", time.monotonic() - began, "s")
        yield Figure("upgrade: CPU of the first start", started := cpu(node), "s")
        node.wait_until(lambda: not node.select("count(*) FROM sessions"), "do its housekeeping", 0.5)
        yield Figure(
            "upgrade: further CPU, with the first housekeeping", node.wait_idle() - started, "s"
        )
        yield Figure("upgrade: peak memory", node.memory("VmHWM"), "MiB")
        assert node.stop() == 0, node.output.read_text()
        for backup in node.state.glob("*.backup"):
            backup.unlink()
        node.state.rename(self._upgraded)

    def _measure_start(self, node: MeasuredNode, empty: MeasuredNode, goals: Goals) -> Iterator[Figure]:
        empty.measure_start()  # creates the database, and compiles what is imported
        empty.kill()
        yield Figure("empty node: CPU to start", reference := empty.measure_start(), "s")
        yield Figure("empty node: memory", empty.memory(), "MiB")
        empty.kill()
        yield Figure("CPU to start", spent := node.measure_start(), "s")
        yield Figure("CPU to start, against an empty node", spent / reference, "x", goals.start)
        yield Figure("memory after the start", node.memory(), "MiB")

    def _measure_commands(self, node: MeasuredNode, goals: Goals) -> Iterator[Figure]:
        cost = node.measure_command
        listing, filing = ("errors", "--limit", "50"), ("bundle", "--now")
        yield Figure("CPU for the first `status`", cost("status"), "s", goals.status)
        yield Figure("CPU for the first `errors --limit 50`", cost(*listing), "s", goals.errors)
        node.wait_until(lambda: node.control.status().settled, "settle", 1)
        node.wait_idle()
        yield Figure("CPU for the first filing run", cost(*filing), "s")
        filed = len(node.control.issues())
        assert filed, "the filing run created no issue"
        yield Figure("issues that it created", filed, "")
        # Housekeeping may fall into one of the runs.
        again = statistics.median(cost(*filing) for _ in range(1 if self._options.hurry else 3))
        yield Figure("CPU for a filing run with nothing new", again, "s", goals.filing)
        yield Figure("memory, after a list and a filing run", node.memory(), "MiB", goals.memory)
        yield Figure("CPU for `status` after filing", cost("status"), "s")
        yield Figure("CPU for `errors --limit 50` after filing", cost(*listing), "s")
        (top,) = node.control.errors(ErrorFilter(sort="count", limit=1))
        yield Figure(
            "CPU for `show` of the most frequent error", cost("show", top.signature), "s", goals.show
        )
        yield Figure("CPU for its `show --json`", cost("show", top.signature, "--json"), "s")
        yield Figure("CPU for `machines`", cost("machines"), "s")
        yield Figure("CPU for `machines --all`", cost("machines", "--all"), "s")
        yield Figure("peak memory", node.memory("VmHWM"), "MiB")

    def _measure_newcomer(self, node: MeasuredNode, goals: Goals) -> Iterator[Figure]:
        # In a hurry, it would call itself settled before it has met its neighbour.
        new = MeasuredNode(self._work / "newcomer", self._stack)
        new.run("join", given=node.invite())
        before, download = cpu(node), Download(new, node, 3.0 if self._options.hurry else STALLED)
        new.start()
        new.wait_until(download.has_ended, "finish its download", 1)
        yield Figure("new node: time until it is settled", download.settled, "s")
        yield Figure("new node: time until its last row", download.progressed, "s")
        yield Figure("new node: CPU", cpu(new), "s")
        yield Figure("new node: memory", new.memory(), "MiB")
        yield Figure("new node: CPU of its neighbour", cpu(node) - before, "s")
        yield Figure("new node: memory of its neighbour", node.memory(), "MiB")
        for name, count in download.offered.items():
            yield Figure(f"new node: {name}, of {count:,}", download.held[name], "")
        yield Figure("new node: rows that it lacks", download.missing, "", 0)
        held, received = new.content_bytes(), sum(download.received.values())
        for table, size in held.items():
            yield Figure(f"new node: uncompressed data in `{table}`", size / MB, "MB")
        yield Figure("new node: download", received / MB, "MB")
        ratio = received / sum(held.values())
        yield Figure(
            "download of a new node, against the data that it holds", ratio, "x", goals.download
        )
        new.kill()


class Download:
    """Watches a new node. Times are seconds since the watch began."""

    def __init__(self, new: MeasuredNode, neighbour: MeasuredNode, stalled: float) -> None:
        self._new, self._neighbour, self._stalled = new, neighbour, stalled
        self._began, self._entries = time.monotonic(), 0
        self.settled, self.progressed = math.inf, 0.0
        self.held, self.offered, self.received = dict[str, int](), dict[str, int](), dict[str, int]()

    @property
    def missing(self) -> int:
        return sum(max(0, count - self.held[name]) for name, count in self.offered.items())

    def has_ended(self) -> bool:
        new, now = self._new, time.monotonic() - self._began
        if math.isinf(self.settled) and new.control.status().settled:
            self.settled = now
        held, entries = new.inventory(), new.select("count(*) FROM shared_state")
        self.offered = self._neighbour.inventory()
        self.received |= new.received_from(self._neighbour)
        if (held, entries) != (self.held, self._entries):
            self.held, self._entries, self.progressed = held, entries, now
            return False
        return self.settled <= now and (not self.missing or now - self.progressed > self._stalled)


def measure_disk(node: MeasuredNode) -> Iterator[Figure]:
    files = sum(path.stat().st_size for path in node.state.glob("state.db*"))
    free = node.select("freelist_count * page_size FROM pragma_freelist_count, pragma_page_size")
    yield Figure("disk: database and its log", files / MB, "MB")
    yield Figure("disk: free space in the database", free / MB, "MB")
    for table, size in node.content_bytes().items():
        yield Figure(f"disk: data in `{table}`", size / MB, "MB")


def copy_keys(source: Path, target: Path) -> None:
    target.mkdir(mode=0o700, parents=True)
    for name in KEYS:
        shutil.copy2(source / name, target)


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.fleet_size", description=__doc__)
    add, usual = parser.add_argument, Size()
    add("--parts", nargs="+", choices=PARTS, default=PARTS, help="to run (default: all)")
    add("--light-nodes", type=int, default=10_000, help="in the crowd (default: %(default)s)")
    add("--minutes", type=int, default=15, help="in which the whole crowd calls (default: %(default)s)")
    add(
        "--idle-seconds",
        type=int,
        default=120,
        help="for which idle nodes are measured (default: %(default)s)",
    )
    add("--real-full-nodes", type=int, default=30, help="in the real fleet (default: %(default)s)")
    add("--real-light-nodes", type=int, default=60, help="in the real fleet (default: %(default)s)")
    add("--ranks", type=int, default=512, help="that crash together (default: %(default)s)")
    add("--jobs", type=int, default=5_000, help="that come and go (default: %(default)s)")
    add("--crash-every", type=int, default=10, help="one in so many jobs crashes (default: %(default)s)")
    add("--machines", type=int, default=usual.machines, help="at a time (default: %(default)s)")
    add("--hours", type=int, help="of members (default: a month; above 200 machines, 26)")
    add("--errors", type=int, default=usual.errors, help="different ones (default: %(default)s)")
    add(
        "--invitation-days",
        type=int,
        default=usual.invitation_days,
        help="until one expires (default: %(default)s)",
    )
    add("--year-errors", type=int, default=20_000, help="with monthly counts (default: %(default)s)")
    add("--issues", type=int, default=20, help="that the node may create (default: %(default)s)")
    add(
        "--state",
        type=Path,
        help="use this generated state with its own size; generate it if it is missing",
    )
    add(
        "--work", type=Path, help="keep the nodes in this directory; a later run there skips the upgrade"
    )
    add("--generate-only", action="store_true", help="measure nothing")
    add("--no-newcomer", action="store_true", help="let no new node join")
    add("--hurry", action="store_true", help="shorten the nodes' waits; this distorts the figures")
    options = parser.parse_args(arguments)
    if options.hours is None:
        options.hours = PAGE_HOURS if options.machines > usual.machines else usual.hours
    light = options.light_nodes, options.minutes, options.idle_seconds
    light += options.ranks, options.jobs, options.crash_every
    if options.hours < PAGE_HOURS or min(*light, options.machines, options.errors, options.issues) < 1:
        parser.error(f"--hours must be at least {PAGE_HOURS}, and the other numbers at least 1")
    if options.real_full_nodes < 2 or options.real_light_nodes < 0:
        parser.error("--real-full-nodes must be at least 2, and --real-light-nodes at least 0")
    if options.state and options.state.exists() and not (options.state / ABOUT).exists():
        parser.error(f"{options.state} is not a generated state: name a new directory")
    return options


def main(arguments: list[str]) -> int:
    options, figures = parse(arguments), list[Figure]()
    with ExitStack() as stack:
        benchmark = Benchmark(options, stack)
        if options.generate_only:
            benchmark.prepare_state()
            return 0
        parts = {
            "full": benchmark.measure,
            "light": benchmark.measure_light,
            "crowd": benchmark.measure_crowd,
            "months": benchmark.measure_months,
            "real": benchmark.measure_real,
            "ranks": benchmark.measure_ranks,
            "jobs": benchmark.measure_jobs,
        }
        for figure in (each for part in PARTS if part in options.parts for each in parts[part]()):
            print(figure._replace(goal=None), flush=True)
            figures.append(figure)
    print("\nGoals", *(figure for figure in figures if figure.goal is not None), sep="\n")
    return int(any(figure.is_missed for figure in figures))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
