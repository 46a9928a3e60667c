"""Runs the demo and checks its result. It must report problems, and leave no process or file behind.

A second demo expects wrong results on purpose. It is slow, so only `make slow` runs it.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.demo.cast import NODES
from tests.demo.story import STORY
from tests.needs import needs_sandbox

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]
PATIENCE = 1800  # seconds until the test ends a demo that hangs; each step also has its own timeout
DEMO = (sys.executable, "-m", "tests.demo")
EXPECTS_WRONG = """\
import sys
from tests.demo import play
from tests.demo.__main__ import show
from tests.demo.cast import BUGS
play.STORY = play.STORY[: [name for name, _ in play.STORY].index("Create the issues") + 1]
wrong = [bug._replace(severity="low") if bug.name == "checkout" else bug for bug in BUGS if bug.name != "disk"]
sys.exit(show(play.play(wrong), as_json=True))
"""


class Demo(NamedTuple):
    code: int
    played: dict[str, Any]
    stderr: str  # its standard error
    left: list[str]  # files and processes that were left behind


@contextmanager
def directory() -> Generator[Path]:
    """A directory with a short path, because the demo creates Unix sockets in it."""
    with tempfile.TemporaryDirectory(prefix="demo-", dir="/tmp") as path:
        yield Path(path)


def start(place: Path, *command: str) -> subprocess.Popen[str]:
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": str(ROOT),
        "TMPDIR": str(place),
        "HOME": "/nonexistent",
    }
    return subprocess.Popen(
        command, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    )


def left_in(place: Path) -> list[str]:
    """Files in `place`, and processes whose environment contains a path in it."""
    files = [str(path) for path in place.iterdir()]
    processes = [
        path.parent.name
        for path in Path("/proc").glob("[0-9]*/environ")
        if f"{place}/".encode() in read(path)
    ]
    return files + processes


def read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:  # the process has just ended, or belongs to another user
        return b""


def finished(process: subprocess.Popen[str], place: Path) -> Demo:
    try:
        out, stderr = process.communicate(timeout=PATIENCE)
    except subprocess.TimeoutExpired:
        process.send_signal(signal.SIGINT)  # the demo then cleans up
        _, stderr = process.communicate()
        pytest.fail(f"the demo did not end within {PATIENCE} s:\n{stderr}")
    return Demo(process.returncode, json.loads(out or "{}"), stderr, left_in(place))


@pytest.fixture(scope="module")
def demo() -> Generator[Demo]:
    with directory() as place:
        yield finished(start(place, *DEMO, "--json"), place)


def test_every_bug_is_counted_exactly_and_has_one_issue_with_this_count(demo: Demo) -> None:
    assert (demo.code, demo.played["problems"]) == (0, []), demo.stderr
    bugs = {row["service"]: row for row in demo.played["bugs"]}
    assert all(row["counted"] == row["happened"] > 0 for row in bugs.values())
    filed = {name: row for name, row in bugs.items() if row["issue"]}
    assert set(bugs) - set(filed) == {"greeting"}
    assert all(row["issue_says"] == row["happened"] for row in filed.values())
    assert sorted(row["issue"] for row in filed.values()) == list(range(1, len(filed) + 1))
    assert (bugs["worker"]["counted"], bugs["reports"]["counted"], bugs["search"]["counted"]) == (
        12_000,
        3,
        1,
    )


def test_every_node_counts_the_errors_of_all_nodes(demo: Demo) -> None:
    bugs = {row["service"]: row for row in demo.played["bugs"]}
    assert all(row["counts"] == dict.fromkeys(NODES, row["happened"]) for row in bugs.values())
    assert bugs["checkout"]["reported_on"] == bugs["worker"]["reported_on"] == sorted(NODES)
    nodes = {row["name"]: row["counted"] for row in demo.played["nodes"]}
    assert nodes == dict.fromkeys(NODES, sum(row["happened"] for row in bugs.values()))
    never_killed = [row for row in demo.played["nodes"] if row["name"] != demo.played["elected"][0]]
    assert all(row["by_gossip"] > 0 for row in never_killed)


def test_next_node_files_after_the_filer_is_killed(demo: Demo) -> None:
    elected, second, _ = demo.played["elected"]
    filed_by = {row["service"]: row["filed_by"] for row in demo.played["bugs"]}
    assert demo.played["kills"] == (2 if "skipped" in demo.stderr else 3)
    assert demo.played["asked_for"] == demo.played["issues"] + 1
    assert (filed_by["checkout"], filed_by["coupons"], filed_by["invoices"]) == (
        elected,
        second,
        elected,
    )
    assert filed_by["greeting"] == ""


@needs_sandbox
def test_missing_package_gets_a_pull_request_although_its_node_is_killed(demo: Demo) -> None:
    assert '"Add PyYAML to the dependencies" as ready for review' in demo.stderr


def test_broken_formatting_gets_an_issue_that_closes_on_green(demo: Demo) -> None:
    assert "names prices.py and commit" in demo.stderr
    assert "the next run is green, and #1 is closed" in demo.stderr


def test_demo_prints_each_step_and_shows_one_issue(demo: Demo) -> None:
    steps = [name for name, _ in STORY]
    assert [line.split("  ok  ")[1].split(":")[0] for line in demo.stderr.splitlines()] == steps
    _, title, _, body, _ = demo.played["issue"]
    assert title.startswith("PaymentError")
    assert "Stack trace" in body


@pytest.mark.slow
def test_demo_with_wrong_results_lists_the_problems_and_exits_with_1() -> None:
    with directory() as place:
        demo = finished(start(place, sys.executable, "-c", EXPECTS_WRONG), place)
    assert demo.code == 1, demo.stderr
    problems = demo.played["problems"]
    assert "checkout: severity is high on carol, but should be low" in problems
    assert any(
        problem.startswith("no program reported this error, but it was counted: Error: disk")
        for problem in problems
    )
    assert any(
        problem.startswith("no program reported this error, but it has an issue: Error: disk")
        for problem in problems
    )


def test_demo_leaves_no_files_or_processes(demo: Demo) -> None:
    assert demo.left == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "step"),
    [(signal.SIGINT, "creates no issues yet\n"), (signal.SIGTERM, "all nodes are linked\n")],
)
def test_interrupted_demo_leaves_no_files_or_processes(number: signal.Signals, step: str) -> None:
    with directory() as place, start(place, *DEMO) as process:
        assert process.stderr is not None
        while not process.stderr.readline().endswith(step):
            assert process.poll() is None
        process.send_signal(number)
        _, stderr = process.communicate(timeout=PATIENCE)
        assert process.returncode == 130
        assert stderr.endswith("demo: interrupted; all its processes and files are removed\n")
        assert left_in(place) == []
