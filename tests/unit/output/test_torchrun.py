"""One failed rank of torchrun is one error. The lines have the form of PyTorch 2.13."""

import pytest

from aggregator.output import supervisors
from aggregator.output.stream import LogReader

# ruff: noqa: E501 - the lines of a log are as long as PyTorch prints them

CLOSED = "RuntimeError: [/pytorch/third_party/gloo/gloo/transport/tcp/pair.cc:553] Connection closed by peer [127.0.0.1]:3720."
RESET = "RuntimeError: [/pytorch/third_party/gloo/gloo/transport/tcp/pair.cc:537] Read error [127.0.0.1]:3520: Connection reset by peer."
REMOTE = "remote process exited or there was a network error, NCCL version 2.28.8"
NCCL = f"torch.distributed.DistBackendError: NCCL error in: ProcessGroupNCCL.cpp:3763, {REMOTE}"
STORE = "torch.distributed.DistNetworkError: Failed to recv, got 0 bytes."


def python(last):
    return [
        "Traceback (most recent call last):",
        '  File "/srv/fit.py", line 4, in <module>',
        "    main()",
        last,
    ]


def rank(number, last="ValueError: damp"):
    return [f"[rank{number}]: {line}" for line in python(last)]


def watchdog(number):
    start = f"[rank{number}]:[E303 10:00:00.161005534 ProcessGroupNCCL.cpp:2299] [PG ID 0 PG GUID 0(default_pg) Rank {number}]"
    return [
        f"{start}  failure detected by watchdog at work sequence id: 5 PG status: last enqueued work: 5",
        f"{start} Process group watchdog thread terminated with exception: NCCL error: {REMOTE}",
    ]


def launcher(code=1):
    return [
        f"E0303 10:00:00.570000 7 torch/distributed/elastic/multiprocessing/api.py:1002] failed (exitcode: {code}) local_rank: 1 (pid: 12) of binary: python",
        *python("torch.distributed.elastic.multiprocessing.errors.ChildFailedError: "),
        "=" * 60,
        "fit.py FAILED",
        "-" * 60,
        "Root Cause (first observed failure):",
        "[0]:",
        f"  exitcode  : {code} (pid: 12)",
        "=" * 60,
    ]


def follow(parts, pause):
    """`pause`: the seconds after each part, in which `follow` looks for complete findings."""
    reader, found = LogReader(), []
    for lines in parts:
        found += reader.feed(lines)
        for _ in range(pause):
            found += reader.flush(reader.count)
    return [each.trace.raised.type if each.trace else each.message for each in found + reader.flush()]


@pytest.mark.long
@pytest.mark.parametrize("pause", [0, 3])
@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ([rank(1), rank(0, CLOSED), rank(2, RESET), launcher()], "ValueError"),
        ([rank(0, CLOSED), rank(2, RESET), rank(1), launcher()], "ValueError"),
        ([rank(1), rank(0, NCCL), rank(2, STORE), launcher()], "ValueError"),
        ([rank(1), watchdog(0), watchdog(2), launcher()], "ValueError"),
        ([rank(0, CLOSED), rank(2, RESET), launcher(-9)], "ChildFailedError"),
        ([rank(0, CLOSED), rank(2, RESET), launcher()], "RuntimeError"),
        ([launcher()], "ChildFailedError"),
    ],
)
def test_each_failed_run_counts_once(parts, expected, pause):
    assert follow(parts * 2, pause) == [expected] * 2


def test_the_launcher_may_wait_half_a_minute_for_its_other_ranks():
    assert follow([rank(1), launcher()], pause=31) == ["ValueError"]
    assert len(follow([rank(1), launcher()], pause=supervisors.STOP_ROUNDS + 1)) == 2


def test_a_lost_connection_without_a_failed_rank_counts_while_the_log_goes_on():
    reader = LogReader()
    found = reader.feed(rank(0, CLOSED))
    for _ in range(supervisors.NEAR_ROUNDS + 1):
        found += reader.flush(reader.count)
    assert [each.trace.raised.type for each in found] == ["RuntimeError"]


def test_reports_after_the_end_of_a_run_count_again():
    parts = [rank(1), launcher(), rank(0, CLOSED), rank(0, CLOSED)]
    assert follow(parts, pause=0) == ["ValueError", "RuntimeError", "RuntimeError"]
