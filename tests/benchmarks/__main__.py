"""`make bench`: prints the table of docs/internals/performance.md, with baselines from the same run."""

import argparse
import os
import platform
import tempfile
from pathlib import Path
from statistics import mean, median

from tests.benchmarks import library_storm, occurrences, rsyslog, sdk_port, storm
from tests.benchmarks.cpu import count_stored, cpu, cpu_when_stored
from tests.benchmarks.fleet_idle import idle_fleet
from tests.benchmarks.ingest import against_ceiling, against_node, pipelined
from tests.benchmarks.loads import SMALL, WIDE, distinct, stream
from tests.fleet.harness import DaemonProcess

STORM = 100_000  # occurrences
UNFOLDED_STORM = 10_000  # The baseline of `follow` is slower, so it gets fewer occurrences.
SDK_EVENTS, SDK_BURST = 1_600, 4_000
LOADS = (("1 KB", SMALL, 200_000, 1.5), ("4.5 KB", WIDE, 70_000, 1.0))  # The last value is the goal.
NEW_ERRORS = 1_000  # These are so few that the node stores an occurrence of each error.
IDLE_SECONDS = 120.0
COLUMNS = "| {:<33} | {:>9} | {:<22} | {:>9} | {:>14} | {:<11} |"


def show(*cells: str) -> None:
    print(COLUMNS.format(*cells), flush=True)


def show_alone(name: str, figure: str, goal: str = "") -> None:
    show(name, figure, "", "", "", goal)


def round_figure(value: float) -> str:
    """The rounds differ by ten per cent or more, so a third digit would be noise."""
    return f"{float(f'{value:.2g}'):,.10g}"


def compare(
    name: str, ours: list[float], baseline: str, theirs: list[float], unit: str, goal: str = ""
) -> None:
    """Show the medians, and the lowest and highest ratio of the rounds."""
    first, second = (round_figure(median(each)) + unit for each in (ours, theirs))
    ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
    spread = dict.fromkeys(map(round_figure, (min(ratios), max(ratios))))
    show(name, first, baseline, second, " to ".join(spread), goal)


def measure_socket(rounds: int) -> str:
    """Like the other parts, it returns a note about what it could not measure."""
    varied, identical, paths, without = [], [], [], []
    for _ in range(rounds):
        identical.append(storm.cost_at_socket(STORM, is_identical=True))
        varied.append(storm.cost_at_socket(STORM))
        paths.append(storm.cost_at_socket(STORM, in_paths=True))
        without.append(storm.cost_at_socket(STORM, settings=occurrences.OFF))
    name = "CPU per repeat, values vary"
    compare(name, varied, "identical messages", identical, " µs", "5 or less")
    compare(name, varied, "storing no occurrences", without, " µs", "1.2 or less")
    compare("CPU per repeat, paths vary", paths, "varying values", varied, " µs", "3 or less")
    return ""


def measure_follow(rounds: int) -> str:
    folded, unfolded = [], []
    for _ in range(rounds):
        unfolded.append(storm.cost_with_follow(UNFOLDED_STORM, is_folding=False))
        folded.append(storm.cost_with_follow(STORM))
    compare("CPU per log line in follow", folded, "sending every line", unfolded, " µs")
    return ""


def measure_library(rounds: int) -> str:
    single, folded, sentry = zip(*(library_storm.measure() for _ in range(rounds)), strict=True)
    compare("library's CPU per single failure", single, "sentry-sdk", sentry, " µs")
    compare("library's CPU per folded failure", folded, "sentry-sdk", sentry, " µs")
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
    compare("CPU per Sentry event", ours, "only decoding it", least, " µs", "3 or less")
    compare("CPU per Sentry event", ours, "storing no occurrences", without, " µs", "1.2 or less")
    stored, unstored = [], []
    for _ in range(rounds):
        stored.append(sdk_port.cost_of_first_events(requests, is_storing=True))
        unstored.append(sdk_port.cost_of_first_events(requests, is_storing=False))
    compare("CPU per stored Sentry event", stored, "storing no occurrences", unstored, " µs")
    counted = sdk_port.count_burst(SDK_BURST)
    show("Sentry events counted in a burst", f"{counted:,}", "events sent", f"{SDK_BURST:,}", "", "all")
    return ""


def measure_occurrences(_rounds: int) -> str:
    largest, *_ = occurrences.fill_and_search(16 * 2**20, times=10)
    show_alone("peak size of occurrences.db", f"{largest / 2**20:.1f} MiB", "16 or less")
    _, by_id, by_tag = occurrences.fill_and_search(256 * 2**20, times=1)
    show_alone("CPU per occurrence search, by id", f"{by_id:.1g} s", "0.3 or less")
    show_alone("CPU per occurrence search, by tag", f"{by_tag:.1g} s")
    return ""


def measure_ingest(rounds: int) -> str:
    """One connection repeats 20 errors. Each record has its own id, time and number, and is encoded beforehand.

    The sender does not wait for answers. The clock stops at the last acknowledgement. Then the benchmark kills
    the node and checks the count in its database.
    """
    missing = rsyslog.find_missing()
    for size, like, records, goal in LOADS:
        data = stream(like, records)
        node, ceiling, syslog = [], [], {queue: [] for queue in rsyslog.QUEUES if not missing}
        for _ in range(rounds):
            ceiling.append(against_ceiling(data, records))
            node.append(against_node(data, records))
            for queue, rates in syslog.items():
                rates.append(rsyslog.against_rsyslog(len(data) // records, records, queue))
        name = f"throughput, {size} records"
        compare(name, node, "a minimal receiver", ceiling, "/s", "0.6 or more")
        for queue, rates in syslog.items():
            compare(name, node, f"rsyslog, {queue} queue", rates, "/s", f"{goal} or more")
    return missing and f"The comparison with rsyslog needs {missing}."


def cost_of_new_error() -> tuple[float, float]:
    """Microseconds of CPU time until the acknowledgement, and until the occurrence is stored, too."""
    with tempfile.TemporaryDirectory() as directory, DaemonProcess(Path(directory)) as node:
        pipelined(node.socket, stream(SMALL, 20), 20, hello=True)  # this compiles the expressions
        cpu_when_stored(node)
        data, began = distinct(NEW_ERRORS), cpu(node)
        pipelined(node.socket, data, NEW_ERRORS, hello=True)
        acknowledged, stored = cpu(node) - began, cpu_when_stored(node) - began
        assert len(node.counts()) >= NEW_ERRORS, "the node has joined different errors"
        assert count_stored(node) == 20 + NEW_ERRORS, "the node has not stored every occurrence"
    return acknowledged / NEW_ERRORS * 1e6, stored / NEW_ERRORS * 1e6


def measure_new_errors(rounds: int) -> str:
    costs = [cost_of_new_error() for _ in range(rounds)]
    for index, name in enumerate(("CPU to acknowledge a new error", "CPU to also store its occurrence")):
        show_alone(name, f"{round_figure(median(each[index] for each in costs))} µs")
    return ""


def measure_idle(_rounds: int) -> str:
    found = idle_fleet(3, IDLE_SECONDS)
    show_alone("memory when idle", f"{mean(found['memory_mib']):.0f} MiB", "90 or less")
    show_alone("share of a core when idle", f"{found['cpu_percent_mean']:.1f} %", "0.7 or less")
    return ""


PARTS = {
    "socket": measure_socket,
    "follow": measure_follow,
    "library": measure_library,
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
    print(f"{machine}, load {os.getloadavg()[0]:.1f}. The method is in docs/internals/performance.md.\n")
    show("measurement", "node", "compared with", "baseline", "ratio", "goal")
    print(COLUMNS.format(*"------").replace(" ", "-"))
    notes = [measure(given.rounds) for name, measure in PARTS.items() if given.only in (None, name)]
    for note in filter(None, notes):
        print(f"\n{note}")


if __name__ == "__main__":
    main()
