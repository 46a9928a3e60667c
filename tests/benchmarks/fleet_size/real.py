"""Measures a fleet in which every node is a real process on loopback.

First the full nodes idle beside a fleet of three, which is the reference for their CPU time. Then the light nodes join,
and every node reports the same bugs. Finally, the filer and a third of the full nodes are killed while further bugs are
due. Every surviving full node must show exact counts, and every bug must have exactly one issue. The nodes
file every 30 seconds, so that the run need not wait for the usual 15 minutes.
"""

import math
import re
import statistics
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from random import Random

from tests.benchmarks.cpu import cpu
from tests.benchmarks.fleet_size.measured import Figure, MeasuredNode
from tests.fleet.fleet import difference, name
from tests.integration.standin import Hub
from tests.sender import Sender, error, new_session, numbered

MakeNode = Callable[[str], MeasuredNode]

SMALL = 3  # The reference fleet has this many nodes.
IDLE_RATIO = 2  # This is the goal for a node of the large fleet, against one of the reference fleet.
BUGS = 10  # Every node reports this many before the kill, and as many others after it.
PATIENCE = 600.0  # Counts and issues must be right within this many seconds.
AT_ONCE = 2  # This many nodes join and start in parallel.


def measure_real_fleet(
    make_node: MakeNode, hub: Hub, full_nodes: int, light_nodes: int, idle: float
) -> Iterator[Figure]:
    """`idle`: seconds for which the idle nodes are measured."""
    small = start_full_nodes([make_node(f"small-{each}") for each in range(SMALL)])
    full = [make_node(f"real-{each}") for each in range(full_nodes)]
    for node in full:
        let_file(node, hub)
    start_full_nodes(full)
    yield from measure_idle(small, full, idle)
    for node in small:
        node.kill()

    light = [make_node(f"worker-{each}") for each in range(light_nodes)]
    join_all(light, full[0].invite("--light"))
    truth, random = Counter[str](), Random(1)
    report_bugs([*full, *light], range(BUGS), truth, random)
    yield from check_counts("before the kill", full, truth)
    yield from check_issues("before the kill", hub, BUGS)

    filer = find_filer(full, hub)
    others = [node for node in full if node is not filer]
    for node in (filer, *random.sample(others, max(1, full_nodes // 3) - 1)):
        node.kill()
    killed, survivors = time.monotonic(), [node for node in full if node.runs]
    yield Figure("real fleet: full nodes killed, including the filer", full_nodes - len(survivors), "")
    report_bugs([*survivors, *light], range(2 * BUGS), truth, random)
    wait_for(lambda: count_issues(hub).total() > BUGS)
    yield Figure("real fleet: time from the kill to the next issue", time.monotonic() - killed, "s")
    yield from check_counts("after the kill", survivors, truth)
    yield from check_issues("after the kill", hub, 2 * BUGS)
    yield Figure("real fleet: occurrences", truth.total(), "")
    for node in (*survivors, *light):
        node.kill()


def let_file(node: MeasuredNode, hub: Hub) -> None:
    node.environment |= {
        "GITHUB_TOKEN": hub.token,
        "AGGREGATOR_GITHUB_API_URL": hub.url,
        "AGGREGATOR_GITHUB_REPOSITORY": hub.repository,
        "AGGREGATOR_GITHUB_WRITE_INTERVAL": "1ms",
        "AGGREGATOR_BUNDLE_INTERVAL": "30s",
        "AGGREGATOR_FILING_ISSUES": "true",
        "AGGREGATOR_FILING_ISSUES_PER_HOUR": "100",
        "AGGREGATOR_FILING_ISSUES_PER_DAY": "100",
    }


def start_full_nodes(nodes: list[MeasuredNode]) -> list[MeasuredNode]:
    """The first node founds a fleet. Returns when every node has synced and has heard all the others."""
    first, *others = nodes
    first.run("init")
    first.start()
    join_all(others, first.invite("--uses", str(len(others))))
    for node in nodes:

        def is_ready(node: MeasuredNode = node) -> bool:
            status = node.control.status()
            return status.settled and status.online == len(nodes)

        node.wait_until(is_ready, "hear the whole fleet", 1)
    return nodes


def join_all(nodes: Sequence[MeasuredNode], invitation: str) -> None:
    def join(node: MeasuredNode) -> None:
        node.run("join", given=invitation)
        node.start()

    with ThreadPoolExecutor(AT_ONCE) as pool:
        list(pool.map(join, nodes))


def measure_idle(
    small: Sequence[MeasuredNode], large: Sequence[MeasuredNode], seconds: float
) -> Iterator[Figure]:
    time.sleep(seconds / 4)  # The work that follows a start must not count.
    before, began = {node: cpu(node) for node in (*small, *large)}, time.monotonic()
    time.sleep(seconds)
    percent = 100 / (time.monotonic() - began)
    shares = {node: (cpu(node) - spent) * percent for node, spent in before.items()}
    reference, mean = (statistics.mean(map(shares.__getitem__, nodes)) for nodes in (small, large))
    yield Figure(f"real fleet: idle CPU of a full node among {len(small)}", reference, "%")
    yield Figure(f"real fleet: idle CPU of a full node among {len(large)}", mean, "%")
    yield Figure("real fleet: idle CPU, large against small fleet", mean / reference, "x", IDLE_RATIO)
    yield Figure(
        "real fleet: idle CPU of the busiest full node", max(map(shares.__getitem__, large)), "%"
    )
    yield Figure("real fleet: memory of a full node", statistics.mean(n.memory() for n in large), "MiB")


def report_bugs(nodes: Iterable[MeasuredNode], bugs: range, truth: Counter[str], random: Random) -> None:
    """Every node acknowledges a random number of occurrences of each bug."""
    for node in nodes:
        counts = {bug: random.randint(1, 9) for bug in bugs}
        with closing(Sender(node.socket)) as sender:
            sender.hello(new_session())
            sender.send(*numbered([error(bug, count=count) for bug, count in counts.items()]))
            assert sender.answers_to(len(counts))[-1].get("ack") == len(counts)
        truth.update({name(bug): count for bug, count in counts.items()})


def check_counts(label: str, nodes: Sequence[MeasuredNode], truth: Counter[str]) -> Iterator[Figure]:
    def count_wrong(node: MeasuredNode) -> int:
        return len(difference(truth, {row.signature: row.count for row in node.control.errors()}))

    seconds = wait_for(lambda: not any(map(count_wrong, nodes)))
    yield Figure(f"real fleet, {label}: wait for exact counts", seconds, "s")
    yield Figure(f"real fleet, {label}: wrong counts", sum(map(count_wrong, nodes)), "", 0)


def check_issues(label: str, hub: Hub, bugs: int) -> Iterator[Figure]:
    wait_for(lambda: len(count_issues(hub)) >= bugs)
    issues = count_issues(hub)
    yield Figure(f"real fleet, {label}: issues", issues.total(), "")
    wrong = sum(issues[bug] != 1 for bug in range(bugs))
    yield Figure(f"real fleet, {label}: bugs without exactly one issue", wrong, "", 0)


def count_issues(hub: Hub) -> Counter[int]:
    """The open and closed issues, by the number of their bug."""
    titles = (issue["title"] for issue in hub.get("issues?state=all&per_page=100").json())
    return Counter(int(re.findall(r"Error(\d+)", title)[0]) for title in titles)


def find_filer(nodes: Sequence[MeasuredNode], hub: Hub) -> MeasuredNode:
    filer = nodes[0].control.status().leader[hub.repository]
    return next(node for node in nodes if node.control.status().node == filer)


def wait_for(condition: Callable[[], bool]) -> float:
    """Returns the seconds until the condition was true, or infinity."""
    began = time.monotonic()
    while not condition():
        if time.monotonic() > began + PATIENCE:
            return math.inf
        time.sleep(1)
    return time.monotonic() - began
