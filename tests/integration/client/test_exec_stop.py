"""After SIGTERM to `exec`, only a crash, a memory kill and a stack trace about something else are errors."""

import sys

import pytest

from aggregator.output.failure import read_failure
from aggregator.output.lines import Tail
from aggregator.reporters.exec.stop import cut_after_bug, has_failed_in_stop
from aggregator.reporters.job import Job
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run_command
from tests.integration.programs import PATIENT, ROOT, environment
from tests.unit.output.named import sign_fields
from tests.unit.slurm_logs import trace

WORKER = """\
import os, signal, sys, time, traceback
def stop(number, frame):
    {handler}
signal.signal(signal.SIGTERM, stop)
{before}
os.kill(os.getppid(), signal.SIGTERM)
time.sleep(60)
"""
LOG_AND_GO_ON = "try: 1 / 0\nexcept Exception: traceback.print_exc()\ntime.sleep(6)"
AS_UNIT = "sh", "-c", 'SYSTEMD_EXEC_PID=$$ exec "$@"', "-"


def stop_worker(folder, handler, *options, before="", launcher=(), **variables):
    """Return the exit status, and the titles of the errors."""
    (folder / "mill.py").write_text(WORKER.format(handler=handler, before=before))
    command = [*launcher, sys.executable, "-m", "aggregator", "exec", *options, "--"]
    with FakeNode(folder / "ingest.sock") as node:
        done = run_command(
            [*command, sys.executable, "mill.py"],
            env=environment(folder, PYTHONPATH=f"{PATIENT}:{ROOT}", **variables),
            cwd=folder,
        )
    assert "could not report" not in done.stderr
    return done.returncode, [sign_fields(**each).title for each in node.records]


def test_worker_that_exits_with_143_is_no_error(tmp_path):
    assert stop_worker(tmp_path, "sys.exit(143)") == (143, [])


@pytest.mark.long
@pytest.mark.parametrize("variables", [{}, {"SLURM_JOB_ID": "7"}])
def test_stop_hides_neither_a_bug_in_the_handler_nor_a_crash(tmp_path, variables):
    assert stop_worker(tmp_path, "sys.exit('error: the queue was closed')", **variables) == (1, [])
    assert stop_worker(tmp_path, "{}['rye']", **variables) == (1, ["KeyError: 'rye' in mill.stop"])
    crash = "os.kill(os.getpid(), signal.SIGBUS)"
    assert stop_worker(tmp_path, crash, PYTHONFAULTHANDLER="", **variables) == (
        135,
        ["mill.py crashed: invalid memory access (SIGBUS)"],
    )


@pytest.mark.long
def test_stack_trace_that_was_logged_long_before_the_stop_is_no_error(tmp_path):
    assert stop_worker(tmp_path, "sys.exit(1)", before=LOG_AND_GO_ON) == (1, [])


@pytest.mark.long
def test_bug_in_a_shutdown_that_ends_by_the_signal_counts_once(tmp_path):
    handler = "shut_down(); signal.signal(number, signal.SIG_DFL); os.kill(os.getpid(), number)"
    logs = "def shut_down():\n    try: {}['rye']\n    except KeyError: logging.exception('no shutdown')"
    expected = 143, ["KeyError: 'rye' in mill.shut_down"]
    assert stop_worker(tmp_path, handler, before=f"import logging\n{logs}") == expected
    with_library = f"import logging, aggregator; aggregator.install()\n{logs}"
    assert stop_worker(tmp_path, "shut_down(); sys.exit(143)", before=with_library) == expected


@pytest.mark.long
def test_unit_and_scheduled_job_outside_slurm_are_judged_by_their_status(tmp_path):
    failed = 3, ["mill.py failed with status 3"]
    assert stop_worker(tmp_path, "sys.exit(3)", launcher=AS_UNIT) == failed
    assert stop_worker(tmp_path, "sys.exit(3)", "--every", "1d") == failed
    assert stop_worker(tmp_path, "sys.exit(3)", "--every", "1d", SLURM_JOB_ID="7") == (3, [])


def judge(lines, status=1, ran_out_of_memory=False):
    return has_failed_in_stop(Job(["mill"], status, 1.0, ran_out_of_memory), read_failure(lines))


@pytest.mark.parametrize(
    "exception",
    [
        "torch.distributed.elastic.multiprocessing.api.SignalException: Process 7 got signal: 15",
        "KeyboardInterrupt",
        "asyncio.exceptions.CancelledError",
        "lightning.pytorch.utilities.exceptions.SIGTERMException",
        "ShutdownRequested",
        "GracefulExit",
        "ServiceExit",
        "AbortError: The operation was aborted",
        "RuntimeError: Event loop stopped before Future completed.",
        "BrokenProcessPool: A process in the process pool was terminated abruptly",
        "InterruptedError: [Errno 4] Interrupted system call",
        "RuntimeError: received a termination signal",
        "RuntimeError: DataLoader worker (pid 7) is killed by signal: Terminated.",
        "subprocess.CalledProcessError: Command 'ffmpeg' died with <Signals.SIGTERM: 15>.",
    ],
)
def test_exception_about_the_signal_is_no_error(exception):
    assert read_failure(trace(exception)).trace
    assert not judge(trace(exception))


@pytest.mark.parametrize(
    "exception",
    [
        "KeyError: 'signal'",
        "RuntimeError: could not save the checkpoint after SIGTERM",
        "NameError: name 'SIGTERM' is not defined",
        "RuntimeError: cannot schedule new futures after shutdown",
        "SignalProcessingError: the filter is unstable",
        "OSError: [Errno 28] No space left on device",
        "ChildFailedError: train.py was killed by SIGSEGV",
    ],
)
def test_other_exception_is_an_error(exception):
    assert judge(trace(exception))


def test_exception_of_a_launcher_does_not_hide_the_bug_of_a_rank():
    bug, launcher = trace("KeyError: 'rye'"), trace("SignalException: Process 7 got signal: 15")
    assert cut_after_bug([*bug, "closing the workers", *launcher]) == bug
    for lines in (launcher + bug, trace("KeyboardInterrupt") + launcher, []):
        assert cut_after_bug(lines) == lines


def test_kill_is_an_error_only_if_memory_has_run_out():
    killed_worker = trace("RuntimeError: DataLoader worker (pid 7) is killed by signal: Killed.")
    for lines, status in (([], -9), ([], 137), (killed_worker, 1)):
        assert judge(lines, status, ran_out_of_memory=True)
        assert not judge(lines, status)
    assert not judge([], 143, ran_out_of_memory=True)  # The program has survived an earlier kill.


def test_abort_is_an_error_unless_a_peer_has_stopped_first():
    abort = ["terminate called after throwing an instance of 'gloo::IoException'"]
    assert judge([], 134)
    assert judge([*abort, "  what():  the buffer is too small"], -6)
    assert not judge([*abort, "  what():  Connection closed by peer [10.0.0.2]:4711"], -6)


def test_tail_keeps_its_last_bytes():
    tail = Tail()
    tail.feed(b"one\ntwo\n")
    assert [tail.keep_last(size).lines() for size in (0, 4, 99)] == [[], ["two"], ["one", "two"]]
