"""`exec --silence` reports a command that prints nothing, while that command runs on."""

import os
import pty
import signal
import subprocess
import sys

import msgspec
import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.fleet.machines import wait_for
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import start_command
from tests.integration.programs import SECONDS, environment

pytestmark = pytest.mark.long


@pytest.fixture
def node(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node


@pytest.fixture
def start(tmp_path):
    """Start a script under `exec`. A script that reads its input hangs until the test writes a line."""
    processes = []

    def start(text, *options, name="train.sh", launcher="sh", **outputs):
        (tmp_path / name).write_text(text)
        interpreter = sys.executable if name.endswith(".py") else launcher
        command = [
            sys.executable,
            "-m",
            "aggregator",
            "exec",
            "--silence",
            *options,
            "--",
            interpreter,
            name,
        ]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE) | outputs
        processes.append(
            start_command(
                command,
                cwd=tmp_path,
                env=environment(tmp_path),
                text=True,
                start_new_session=True,
                **pipes,
            )
        )
        return processes[-1]

    yield start
    for process in processes:
        with process:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def wait_for_hang_after(node, line):
    """A busy machine may pass a short limit before the script has started, which is another stall."""

    def list_hangs():
        return [each for each in node.records if each.get("logs", [""])[-1] == line]

    node.wait(list_hangs)
    return list_hangs()


def test_each_silence_is_one_critical_error_with_the_last_lines(node, start):
    process = start("echo warming up >&2; read a; echo step 1; read b; sleep 1; exit 0", "0.2s")
    wait_for_hang_after(node, "warming up")
    print(file=process.stdin, flush=True)
    wait_for_hang_after(node, "step 1")
    output, errors = process.communicate("\n", timeout=SECONDS)
    assert (process.returncode, output) == (0, "step 1\n")
    assert "train.sh has printed nothing for 0.2s" in errors
    (hang,) = wait_for_hang_after(node, "step 1")
    assert (hang["severity"], hang["count"], hang["logs"]) == ("critical", 1, ["warming up", "step 1"])
    assert sign(msgspec.convert(hang, ErrorRecord)).title == "Hang: no output from train.sh"


def test_the_name_has_the_script_but_neither_the_limit_nor_the_lines(node, start):
    names = []
    for script, limit in (("train1.sh", "0.1"), ("train1.sh", "200 ms"), ("train2.sh", "0.3s")):
        process = start(f"echo {limit}; read a", *limit.split(), name=script)
        names.append(sign(msgspec.convert(wait_for_hang_after(node, limit)[0], ErrorRecord)).name)
        process.communicate("\n", timeout=SECONDS)
    assert names[0] == names[1] != names[2]


def test_a_hang_names_the_script_that_a_launcher_runs(node, start, tmp_path):
    (tmp_path / "srun").symlink_to("/bin/sh")
    start("echo ready; read a", "0.2s", "--service", "vision", launcher="./srun")
    hang = wait_for_hang_after(node, "ready")[0]
    assert hang["message"] == "no output from train.sh (vision)"
    assert hang["ran_on"] == {"host": ""}  # Any rank may be the one that hangs.


def test_python_prints_at_once_and_a_call_that_holds_the_gil_is_found(node, start):
    code = "import ctypes\nprint('password=Summer24')\nprint('ready')\nctypes.PyDLL(None).pause()"
    start(code, "0.3s", name="train.py")
    (hang,) = wait_for_hang_after(node, "ready")
    assert (hang["service"], "Summer24" in str(hang)) == ("train", False)


@pytest.mark.parametrize("errors", [subprocess.PIPE, subprocess.STDOUT], ids=["separate", "mixed"])
def test_the_data_of_a_stalled_dump_stays_on_its_machine(node, start, errors):
    rows = "INSERT INTO fruit VALUES (1, quince);\\n2,quince\\n3\\tquince\\nquince jelly"
    start(f"printf 'loading fruit\\n{rows}\\nstep 4 | loss 0.4\\n'; read a", "0.2s", stderr=errors)
    assert wait_for_hang_after(node, "step 4 | loss 0.4")[0]["logs"] == [
        "loading fruit",
        "step 4 | loss 0.4",
    ]


def test_a_command_that_keeps_drawing_a_progress_bar_is_no_hang(node, start):
    process = start("for i in $(seq 30); do printf '\\r%s' $i >&2; sleep 0.1; done", "2s")
    process.communicate(timeout=SECONDS)
    assert (process.returncode, node.records) == (0, [])


@pytest.mark.parametrize("target", ["0", "$$"], ids=["all", "child"])
def test_suspended_time_does_not_count(node, start, tmp_path, target):
    process = start(f"sh -c ': >ready; kill -STOP {target}'; sleep 0.2", "2s")
    wait_for((tmp_path / "ready").exists)
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(3)
    os.killpg(process.pid, signal.SIGCONT)
    assert (process.wait(SECONDS), node.records) == (0, [])


@pytest.mark.parametrize(
    "script", ["exec >/dev/null 2>&1; read a", "(while sleep 0.1; do echo step; done) >log; true"]
)
def test_exec_says_that_it_cannot_see_redirected_output(node, start, script):
    assert "cannot see the output that train.sh redirects" in start(script, "2s").stderr.readline()
    assert node.records == []


def test_exec_says_that_it_cannot_see_a_terminal(node, start):
    controller, terminal = pty.openpty()
    with open(controller), open(terminal):
        _, errors = start("sleep 0.5", "0.1s", stdout=terminal).communicate(timeout=SECONDS)
    assert ("cannot see output on a terminal" in errors, node.records) == (True, [])


@pytest.mark.parametrize("options", [["soon"], ["0"], []])
def test_the_command_runs_despite_an_invalid_limit(start, options):
    output, errors = start("echo done", *options).communicate(timeout=SECONDS)
    assert (output, "is ignored: expected a duration" in errors) == ("done\n", True)
