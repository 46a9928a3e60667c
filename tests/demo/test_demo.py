"""Runs both demos and checks their results. They must report problems, and leave no process or file behind.

The tests of the full demo share one run. Only `make slow` starts a further run that expects wrong results.
The runs are expensive, because they start many programs. The short demo also starts each node and command in a new
interpreter, as it does for a user.
"""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

import httpx
import pytest

from tests.demo.cast import NODES
from tests.demo.process import wait_until
from tests.demo.progress import WIDTH
from tests.demo.story import FULL, SHORT
from tests.needs import needs_sandbox

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]
PATIENCE = 1800  # seconds until the test ends a demo that hangs; each step also has its own timeout
DEMO = (sys.executable, "-m", "tests.demo")
# With the variable TMPDIR, `left_in` also finds a fork that was left behind.
WITH_FORKS = """\
import os, sys
from tests import forked
from tests.demo.__main__ import main
with forked.serving(TMPDIR=os.environ["TMPDIR"] + "/"):
    sys.exit(main(sys.argv[1:]))
"""
EXPECTS_WRONG = """\
import sys
from tests.demo.__main__ import show
from tests.demo.cast import BUGS
from tests.demo.play import play
from tests.demo.story import FULL, Story
steps = FULL.steps[: [name for name, _ in FULL.steps].index("Create the issues") + 1]
wrong = [bug._replace(severity="low") if bug.name == "checkout" else bug for bug in BUGS if bug.name != "disk"]
sys.exit(show(play(Story(steps, wrong)), as_json=True))
"""


class Demo(NamedTuple):
    code: int
    played: dict[str, Any]
    stderr: str  # its standard error
    left: list[str]  # files and processes that were left behind


def make_tmpdir(parent: Path) -> Path:
    """Create a directory whose path is too long for a Unix socket. The demo must work with it as TMPDIR."""
    place = parent / ("long" * 25)
    place.mkdir()
    return place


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


def directory_of(stderr: str) -> Path:
    """The demo names its directory in its first line."""
    named = re.match(r"Everything runs on this machine, in (/.+)\n", stderr)
    assert named, stderr
    return Path(named[1])


def left_in(place: Path, stderr: str) -> list[str]:
    """Files in `place`, the demo's directory, and processes whose environment contains a path in either."""
    directory = directory_of(stderr)
    files = [str(path) for path in (*place.iterdir(), directory) if os.path.lexists(path)]
    processes = [
        path.parent.name
        for path in Path("/proc").glob("[0-9]*/environ")
        if any(f"{each}/".encode() in read(path) for each in (place, directory))
    ]
    return files + processes


def read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:  # the process has just ended, or belongs to another user
        return b""


def communicate(process: subprocess.Popen[str]) -> tuple[str, str]:
    try:
        return process.communicate(timeout=PATIENCE)
    except subprocess.TimeoutExpired:
        process.send_signal(signal.SIGINT)  # the demo then cleans up
        _, stderr = process.communicate()
        pytest.fail(f"the demo did not end within {PATIENCE} s:\n{stderr}")


def finished(process: subprocess.Popen[str], place: Path) -> Demo:
    out, stderr = communicate(process)
    return Demo(process.returncode, json.loads(out or "{}"), unwrap(stderr), left_in(place, stderr))


def unwrap(stderr: str) -> str:
    """Join each continuation line to the line before it."""
    return re.sub(r"\n {15}", " ", stderr)


def steps_in(stderr: str) -> list[str]:
    """The titles of the steps. All lines but the first one and those about new issues must be passed steps."""
    lines = [line for line in unwrap(stderr).splitlines()[1:] if not line.lstrip().startswith("+ ")]
    return [line.split("  ok  ")[1].split(":")[0] for line in lines]


def read_web_page(place: Path, command: str) -> str:
    """Run the command for the web page on a free port, and return its first page."""
    with start(place, "sh", "-c", f"exec {command} --listen 0") as web:
        try:
            assert web.stdout is not None
            web.stdout.readline()
            return httpx.get(
                web.stdout.readline().strip(), follow_redirects=True, trust_env=False, timeout=PATIENCE
            ).text
        finally:
            web.terminate()


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Demo:
    place = make_tmpdir(tmp_path_factory.mktemp("demo"))
    return finished(start(place, sys.executable, "-c", WITH_FORKS, "--full", "--json"), place)


@pytest.fixture
def place(tmp_path: Path) -> Path:
    return make_tmpdir(tmp_path)


def test_short_demo_shows_one_issue_and_the_commands_for_its_fleet_work(place: Path) -> None:
    process = start(place, *DEMO, "--keep")
    out, stderr = communicate(process)
    end = ("sh", str(directory_of(stderr) / "end"))
    try:
        assert process.returncode == 0, stderr + out
        assert steps_in(stderr) == [name for name, _ in SHORT.steps]
        assert "Issue #1: PaymentError" in out
        assert "**3 times in 24 h**" in out
        machines = re.search(r"in 24 h\*\* on (\w+), (\w+) and (\w+),", out).groups()
        assert sorted(machines) == ["alice", "bob", "carol"]
        assert max(map(len, (stderr + out).splitlines())) <= WIDTH
        *questions, web, last = re.findall(r"^  (sh .+)", out, re.MULTILINE)
        assert last == " ".join(end)
        answers = [start(place, "sh", "-c", question) for question in questions]
        assert "PaymentError" in "".join(communicate(each)[0] for each in answers)
        assert [each.returncode for each in answers] == [0] * len(questions)
        [address] = re.findall(r"^  curl (.+)", out, re.MULTILINE)
        assert len(httpx.get(address, trust_env=False, timeout=PATIENCE).json()) == 1
        assert "PaymentError" in read_web_page(place, web)
    finally:
        subprocess.run(end, check=False)
    wait_until(lambda: not left_in(place, stderr), "the fleet and its files are gone")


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
    assert re.search(r"\+ draft acme/shop#\d+: Add PyYAML to the dependencies\n", demo.stderr)


def test_broken_formatting_gets_an_issue_that_closes_on_green(demo: Demo) -> None:
    assert "names prices.py and commit" in demo.stderr
    assert "the next run is green, and #1 is closed" in demo.stderr


def test_demo_prints_each_step_and_shows_one_issue(demo: Demo) -> None:
    assert steps_in(demo.stderr) == [name for name, _ in FULL.steps]
    _, title, _, body, _ = demo.played["issue"]
    assert title.startswith("PaymentError")
    assert "Stack trace" in body


def test_demo_prints_each_issue_once_before_its_step_ends(demo: Demo) -> None:
    printed = re.findall(r"\+ issue acme/shop#(\d+): ", demo.stderr)
    assert sorted(map(int, printed)) == list(range(1, demo.played["issues"] + 1))
    assert demo.stderr.index("+ issue acme/shop#1: ") < demo.stderr.index("Create the issues: ")
    assert demo.stderr.index("+ issue acme/site#1: ") < demo.stderr.index("Break the formatting in CI: ")


@pytest.mark.slow
def test_demo_with_wrong_results_lists_the_problems_and_exits_with_1(place: Path) -> None:
    demo = finished(start(place, sys.executable, "-c", EXPECTS_WRONG), place)
    assert demo.code == 1, demo.stderr
    problems = demo.played["problems"]
    assert "checkout: severity is high on carol, but should be low" in problems
    assert any(
        problem.startswith("no program reported this error, but it was counted: Error: disk")
        for problem in problems
    ), demo.stderr
    assert any(
        problem.startswith("no program reported this error, but it has an issue: Error: disk")
        for problem in problems
    ), demo.stderr


def test_demo_leaves_no_files_or_processes(demo: Demo) -> None:
    assert demo.left == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "step"),
    [(signal.SIGINT, "creates no issues yet\n"), (signal.SIGTERM, "all nodes are linked\n")],
)
def test_interrupted_demo_leaves_no_files_or_processes(
    place: Path, number: signal.Signals, step: str
) -> None:
    with start(place, *DEMO) as process:
        assert process.stderr is not None
        first = process.stderr.readline()
        while not process.stderr.readline().endswith(step):
            assert process.poll() is None
        process.send_signal(number)
        _, stderr = process.communicate(timeout=PATIENCE)
        assert process.returncode == 130
        assert stderr.endswith("demo: interrupted; all its processes and files are removed\n")
        assert left_in(place, first) == []
