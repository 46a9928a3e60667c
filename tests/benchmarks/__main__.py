"""`make bench`: prints the table of docs/performance.md. Each figure stands beside its reference from the same run."""

import argparse
import os
import platform
import shutil
import subprocess
import tempfile
from pathlib import Path
from statistics import mean, median

from tests.benchmarks import occurrences, rsyslog, sdk_port, storm
from tests.benchmarks.cpu import cpu, cpu_at_rest
from tests.benchmarks.fleet_idle import idle_fleet
from tests.benchmarks.ingest import against_ceiling, against_node, pipelined
from tests.benchmarks.loads import SMALL, WIDE, distinct, stream
from tests.fleet.harness import ROOT, DaemonProcess

REFERENCE = "125679bd"  # a release that signs every message with new values
STORM = 100_000  # occurrences
SLOW_STORM = 4_000  # for the reference
SDK_EVENTS, SDK_BURST = 1_600, 4_000
LOADS = (("1 KB", SMALL, 200_000, 1.5), ("4.5 KB", WIDE, 70_000, 1.0))  # with the goal against rsyslog
NEW_ERRORS = 2_000  # so few that the node keeps a sample of each
IDLE_SECONDS = 30.0
COLUMNS = "| {:<28} | {:>9} | {:>9} | {:>5} | {:<13} |"


def show(*cells: str) -> None:
    print(COLUMNS.format(*cells), flush=True)


def compare(name: str, ours: list[float], theirs: list[float], unit: str, goal: str) -> None:
    a, b = median(ours), median(theirs)
    figures = [f"{each:,.{1 if each < 100 else 0}f}{unit}" for each in (a, b)]
    show(name, *figures, f"{a / b:.2f}", goal)


def measure_socket(rounds: int) -> str:
    """Like the other parts, it returns a note about what it could not measure."""
    varied, identical, paths, without = [], [], [], []
    for _ in range(rounds):
        identical.append(storm.cost_at_socket(STORM, is_identical=True))
        varied.append(storm.cost_at_socket(STORM))
        paths.append(storm.cost_at_socket(STORM, in_paths=True))
        without.append(storm.cost_at_socket(STORM, settings=occurrences.OFF))
    compare("storm at socket, identical", varied, identical, " µs", "5 or less")
    compare("storm with paths, storm", paths, varied, " µs", "3 or less")
    compare("storm, no occurrences", varied, without, " µs", "1.2 or less")
    return ""


def measure_follow(rounds: int) -> str:
    command = ["git", "archive", REFERENCE, "aggregator", "node"]
    archive = shutil.which("git") and subprocess.run(command, cwd=ROOT, capture_output=True).stdout
    if not archive:
        return f"The comparison with {REFERENCE} needs a clone with its history."
    ours, theirs = [], []
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["tar", "x"], cwd=directory, input=archive, check=True)
        for _ in range(rounds):
            theirs.append(storm.cost_with_follow(SLOW_STORM, Path(directory)))
            ours.append(storm.cost_with_follow(STORM))
    compare(f"storm in follow, {REFERENCE}", ours, theirs, " µs", "0.1 or less")
    return ""


def measure_sentry(rounds: int) -> str:
    requests = sdk_port.record_requests(SDK_EVENTS)
    ours, least, without = zip(
        *(
            (*sdk_port.compare_costs(requests), sdk_port.compare_costs(requests, occurrences.OFF)[0])
            for _ in range(rounds)
        ),
        strict=True,
    )
    compare("SDK event, only decoding", ours, least, " µs", "3 or less")
    compare("SDK event, no occurrences", ours, without, " µs", "1.2 or less")
    compare("SDK burst counted, sent", [sdk_port.count_burst(SDK_BURST)], [SDK_BURST], "", "1")
    return ""


def measure_occurrences(_rounds: int) -> str:
    largest, *_ = occurrences.fill_and_search(16 * 2**20, times=10)
    compare("file of occurrences, room", [largest / 2**20], [16], " MiB", "1 or less")
    _, by_id, by_tag = occurrences.fill_and_search(256 * 2**20, times=1)
    show("full file, search by id", f"{by_id:.3f} s", "", "", "0.3 or less")
    show("full file, search by tag", f"{by_tag:.3f} s", "", "", "")
    return ""


def measure_ingest(rounds: int) -> str:
    """One connection repeats 20 errors. Each record has its own id, time and number, and is encoded beforehand.

    The sender does not wait for answers. The clock stops at the last acknowledgement. Then the benchmark kills
    the node and checks the count in its database.
    """
    missing = rsyslog.find_missing()
    for name, like, records, goal in LOADS:
        data = stream(like, records)
        node, ceiling, syslog = [], [], []
        for _ in range(rounds):
            ceiling.append(against_ceiling(data, records))
            node.append(against_node(data, records))
            if not missing:
                syslog.append(rsyslog.against_rsyslog(len(data) // records, records))
        compare(f"ingest of {name}, ceiling", node, ceiling, "/s", "0.6 or more")
        if syslog:
            compare(f"ingest of {name}, rsyslog", node, syslog, "/s", f"{goal} or more")
    return missing and f"The comparison with rsyslog needs {missing}."


def cost_of_new_error() -> tuple[float, float]:
    """Microseconds of CPU time until the acknowledgement, and until the sample is stored, too."""
    with tempfile.TemporaryDirectory() as directory, DaemonProcess(Path(directory)) as node:
        pipelined(node.socket, stream(SMALL, 20), 20, hello=True)  # this compiles the expressions
        data, began = distinct(NEW_ERRORS), cpu_at_rest(node)
        pipelined(node.socket, data, NEW_ERRORS, hello=True)
        acknowledged, stored = cpu(node) - began, cpu_at_rest(node) - began
        assert len(node.counts()) >= NEW_ERRORS, "the node has joined different errors"
    return acknowledged / NEW_ERRORS * 1e6, stored / NEW_ERRORS * 1e6


def measure_new_errors(rounds: int) -> str:
    costs = [cost_of_new_error() for _ in range(rounds)]
    for index, name in enumerate(("new error, acknowledged", "new error, with its sample")):
        show(name, f"{median(each[index] for each in costs):,.0f} µs", "", "", "")
    return ""


def measure_idle(_rounds: int) -> str:
    found = idle_fleet(3, IDLE_SECONDS)
    show("idle node, memory", f"{mean(found['memory_mib']):.1f} MiB", "", "", "90 or less")
    show("idle node, CPU", f"{found['cpu_percent_mean']:.2f} %", "", "", "0.7 or less")
    return ""


PARTS = {
    "socket": measure_socket,
    "follow": measure_follow,
    "sentry": measure_sentry,
    "occurrences": measure_occurrences,
    "ingest": measure_ingest,
    "new": measure_new_errors,
    "idle": measure_idle,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks", description=__doc__)
    parser.add_argument("--only", choices=PARTS)
    parser.add_argument("--rounds", type=int, choices=range(1, 10), default=3)
    given = parser.parse_args()
    machine = f"{os.cpu_count()} cores ({platform.machine()}), Python {platform.python_version()}"
    print(f"{machine}, load {os.getloadavg()[0]:.1f}. The method is in docs/performance.md.\n")
    show("figure", "node", "reference", "ratio", "goal")
    print(COLUMNS.format(*"-----").replace(" ", "-"))
    notes = [measure(given.rounds) for name, measure in PARTS.items() if given.only in (None, name)]
    for note in filter(None, notes):
        print(f"\n{note}")


if __name__ == "__main__":
    main()
