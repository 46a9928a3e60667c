"""Uncaught C++ exceptions, and ranks that a launcher loses.

The files in `data/aborts` were recorded with GCC 12, PyTorch 2.16 and DeepSpeed 0.20, on processors.
"""

from pathlib import Path

import pytest

from aggregator.output.cpp import START
from aggregator.output.stream import LogReader
from aggregator.output.traces import read_text
from aggregator.records.record import ErrorRecord
from aggregator.reporters.job import prepare_trace, read_outputs
from aggregator.signature import sign

DATA = Path(__file__).parents[1] / "data/aborts"
ECC = "std::runtime_error: CUDA error: uncorrectable ECC error encountered"
MESH = "std::runtime_error: no vertices"
PYTHON = (
    'Traceback (most recent call last):\n  File "a.py", line 1, in <module>\nValueError: bad batch\n'
)


def throw(kind="std::runtime_error", message="no vertices"):
    return f"{START}{kind}'\n  what():  {message}\n"


def name(trace, message):
    """Return the type and the message that the node reads from the record."""
    raised = trace and read_text("\n".join(prepare_trace(trace.lines)))
    return f"{raised.type}: {raised.message}" if raised else message


def execute(errors, output="", is_mixed=False):
    failure = read_outputs(errors.splitlines(), output.splitlines(), is_mixed)
    return name(failure.trace, failure.reason)


def follow(text):
    """The second flush shows whether a line is left to count again."""
    reader = LogReader()
    found = reader.feed(text.splitlines()) + reader.flush() + reader.flush()
    return [name(each.trace, each.message) for each in found]


@pytest.mark.parametrize(
    ("file", "errors"),
    [
        ("torchrun-one-rank", [ECC]),
        ("torchrun-all-ranks", [ECC] * 3),
        ("torchrun-python-first", ["ValueError: bad batch"]),
        ("torchrun-logged-first", ["KeyError: 'x'"] * 3 + [ECC]),
        ("deepspeed-kill", ["train.py was killed by SIGKILL"]),
        ("deepspeed-abort", [ECC]),
        ("deepspeed-crash", ["FatalError: Segmentation fault"]),
    ],
)
def test_a_real_launcher_fails_with_the_cause(file, errors):
    text = (DATA / f"{file}.txt").read_text()
    output = "".join(line for line in text.splitlines(keepends=True) if "[launch.py:" in line)
    assert execute(text.removesuffix(output), output) == execute("", text, is_mixed=True) == errors[-1]
    assert follow(text) == errors
    in_journal = "\n".join(line.rstrip() for line in text.splitlines() if line.strip())
    assert (execute(in_journal), follow(in_journal)) == (errors[-1], errors)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (throw() + "Aborted (core dumped)\n", MESH),
        ("Loading: 40% " + throw(), MESH),
        ("".join(f" 3: {line}\n" for line in throw().splitlines()), MESH),
        (throw() + "frame #1: run() + 0x96 (0x7f1200acbf86 in /srv/libc10.so)\n" * 1_500, MESH),
        (throw() + "[gpu-7:812] [ 0] /lib/libc.so.6(+0x3c050)[0x7f1200acbf86]\n" * 30, MESH),
        (f"{START}std::runtime_error'\nterminate called recursively\n  what():  no vertices\n", MESH),
        (f"{START * 2}{'std::runtime_error' * 2}'\n'\n{'  what():  ' * 2}{'no vertices' * 2}\n\n", MESH),
        (f"{START}std::runtime_error{START}'\nstd::runtime_error'\n  what():  no vertices\n", MESH),
        (throw(message="\nno vertices"), MESH),
        (throw(message="std::runtime_error'\nstd::runtime_error[Rank 3] no vertices"), MESH),
        (throw() + "srun: error: gpu-7: tasks 0-1: Aborted (core dumped)\n", MESH),
        (throw() + PYTHON.replace("ValueError", "vllm.v1.engine.exceptions.EngineDeadError"), MESH),
        (throw(message="") + "Aborted\n", "std::runtime_error: uncaught C++ exception"),
        (f"{START}int'\n", "int: uncaught C++ exception"),
        (throw("std::bad_alloc", "std::bad_alloc"), "std::bad_alloc: uncaught C++ exception"),
        (throw("a::__cxx11::B<int>", "bad config:\n  no width"), "a::B<int>: bad config: no width"),
        (PYTHON + throw("c10::Error"), "ValueError: bad batch"),
    ],
    ids=lambda text: text[-30:],
)
def test_exec_and_follow_read_the_same_exception(text, error):
    assert [execute(text)] == [execute("", text, is_mixed=True)] == follow(text) == [error]


def test_a_script_fails_with_its_last_exception_and_a_log_has_all_of_them():
    text = f"{START}int'\n" + throw() + throw() + PYTHON
    assert follow(text) == ["int: uncaught C++ exception", MESH, MESH, "ValueError: bad batch"]
    assert execute(text) == "ValueError: bad batch"
    assert execute(throw("A") + throw()) == MESH


def test_a_quoted_exception_is_no_crash():
    assert follow(f"INFO the child said: {START}int'\n") == []


def test_ranks_and_numbers_do_not_split_a_timeout():
    signatures = set()
    for group, rank, number in ("PG ID 0 PG GUID 0(default_pg)", 1, 812), ("PG 3", 127, 9):
        reason = (
            f"[Rank {rank}] Watchdog caught collective operation timeout: WorkNCCL(SeqNum={number}, "
            f"OpType=ALLREDUCE, Timeout(ms)=600000) ran for {600_000 + number} milliseconds before timing out."
        )
        what = f"[{group} Rank {rank}] Process group watchdog thread terminated with exception: {reason}"
        logged = f"[rank{rank}]:[E312 08:10:04.120031918 ProcessGroupNCCL.cpp:1515] "
        text = f"{logged}{reason}\n{logged}{what}\n" + throw("c10::DistBackendError", what)
        (error,) = follow(text)
        assert error == execute(text + "srun: error: gpu-7: tasks 0-3: Aborted\n")
        assert "ALLREDUCE" in sign(ErrorRecord(message=error.partition(": ")[2])).title
        signatures.add(sign(ErrorRecord(message=error)).name)
    assert len(signatures) == 1


def test_the_cause_of_a_dead_vllm_engine_is_read_from_standard_output():
    cause = [
        "Traceback (most recent call last):",
        '  File "/srv/vllm/v1/executor/multiproc_executor.py", line 1270, in _execute_worker_rpc',
        "KeyError: 'request'",
    ]
    output = "".join(
        f"(Worker_TP{rank} pid=30{rank}) ERROR 11-05 12:36:59 [multiproc_executor.py:1282] {line}\n"
        for rank in (0, 1)
        for line in ("WorkerProc hit an exception.", *cause, *cause, "")
    )
    dead = PYTHON.replace("ValueError", "vllm.v1.engine.exceptions.EngineDeadError")
    assert [execute(dead, output)] == follow(output + dead) == ["KeyError: 'request'"]
    assert execute(PYTHON, output) == "ValueError: bad batch"
    death = "Worker proc VllmWorker-1 died unexpectedly"
    assert execute(dead, f"ERROR 11-05 12:36:59 [multiproc_executor.py:230] {death}") == death


def dump(*functions, heading="Current thread"):
    frames = "".join(f'  File "/srv/train.py", line 8 in {each}\n' for each in functions)
    return f"{heading} 0x00007f5783066b80 (most recent call first):\n{frames}\n"


ABORTED = "Fatal Python error: Aborted\n\n"
NATIVE = "frame #1: run() + 0x96 (0x7f1200acbf86 in /srv/libc10.so)\n" * 60
WAITING = dump("wait", "_bootstrap", heading="Thread")


@pytest.mark.parametrize(
    ("details", "functions"),
    [
        (ABORTED + dump("load", "<module>"), ["<module>", "load"]),
        (NATIVE + ABORTED + WAITING * 20 + dump("load", "<module>") + WAITING, ["<module>", "load"]),
        ("Aborted (core dumped)\n", []),
        (ABORTED + WAITING, []),  # The thread that aborted has no Python code.
        (ABORTED * 2 + dump("load", "load", "<module>"), []),  # Two ranks have mixed their lines.
    ],
    ids=["plain", "long", "no Python", "native thread", "mixed"],
)
def test_an_exception_keeps_the_python_stack_of_its_thread(details, functions):
    lines = (throw() + details).splitlines()
    reader = LogReader()
    (finding,) = reader.feed(lines) + reader.flush()
    for trace in read_outputs(lines, [], False).trace, finding.trace:
        raised = trace and read_text("\n".join(prepare_trace(trace.lines)))
        assert raised
        assert f"{raised.type}: {raised.message}" == MESH
        assert [frame.function for frame in raised.frames] == functions
