"""Users share the space and the time for samples."""

from types import SimpleNamespace
from typing import Any, cast

import msgspec
import pytest

from aggregator.counts.page import Origin
from node.ingest import messages
from node.ingest.defences.sample_quota import DAY_BYTES
from node.ingest.known_errors import KnownErrors, Reservoir
from node.ingest.sampler import Sampler
from node.store.store import SAMPLE_BYTES

NOISY, QUIET = 1000, 1001
SIZE = 128 * 1024 - SAMPLE_BYTES


def new_sampler() -> Sampler:
    return Sampler(cast("Any", SimpleNamespace(origin=Origin("alice", "1"))))


def report(
    sampler: Sampler, user: int, kind: str, service: str = "", records: int = 1, day: int = 0
) -> Reservoir:
    """Report a new error. Its reservoir contains the ids of the kept samples."""
    body = msgspec.msgpack.encode(
        {"message": "m", "type": kind, "service": service, "logs": ["x" * SIZE]}
    )
    error = KnownErrors().find(messages.decode(body), memoryview(body), json=False, user=user)
    for _ in range(records):
        error.reservoir.passed += 1
        sampler.choose(error.template, error.reservoir, day, body, json=False, sender={})
    return error.reservoir


def redact_all(sampler: Sampler) -> list[int]:
    """The users of the samples, in the order in which the samples are finished."""
    users: list[int] = []
    while sampler.waiting:
        users += [sample.user for sample in sampler.redact()]
    return users


@pytest.mark.long
def test_user_who_always_sends_new_errors_displaces_no_samples_of_others() -> None:
    sampler = new_sampler()
    while report(sampler, NOISY, "Noisy").ids:
        pass
    assert report(sampler, QUIET, "Quiet").ids
    assert QUIET in redact_all(sampler)


@pytest.mark.long
def test_expensive_sample_does_not_delay_the_samples_of_another_user() -> None:
    sampler = new_sampler()
    body = msgspec.msgpack.encode({"message": "m", "logs": ["['--token','x'," + "''," * 660] * 128})
    error = KnownErrors().find(messages.decode(body), memoryview(body), json=False, user=NOISY)
    sampler.choose(error.template, error.reservoir, 0, body, json=False, sender={})
    report(sampler, QUIET, "Quiet", records=2)
    assert redact_all(sampler) == [QUIET, QUIET, NOISY]


@pytest.mark.long
def test_each_service_gets_half_of_the_remaining_space_every_day() -> None:
    def kept(service: str, records: int = 1, day: int = 0) -> int:
        """The number of errors with a sample if the service reports new errors, each `records` times."""
        errors = 0
        while report(sampler, NOISY, "Noisy", service, records, day).ids:
            errors += 1
        return errors

    sampler = new_sampler()
    most = DAY_BYTES // (128 * 1024)
    counts = [kept("tests"), kept("web"), kept("api")]
    assert all(abs(count - most // share) <= 1 for count, share in zip(counts, (2, 4, 8), strict=True))
    # the first sample of an error is the most important
    assert kept("tests", records=2, day=1) > counts[0] // 2


@pytest.mark.long
def test_stack_trace_that_grows_counts_with_its_stored_size() -> None:
    wide = "\U00020000" * 256
    trace = f"a.BError: x\n\tat {wide}.{wide}({wide}:1)\nCaused by: a.BError\n\tat x\n"
    trace += "\t... 1 more\n" * 15 + "Caused by: a.BError\n\tat x\n\t... 15 more\n" * 30
    body = msgspec.msgpack.encode({"message": "m", "stack_trace": trace})
    sampler = new_sampler()
    error = KnownErrors().find(messages.decode(body), memoryview(body), json=False, user=NOISY)
    for _ in range(20):
        sampler.choose(error.template, error.reservoir, 0, body, json=False, sender={})
    stored = 0
    while sampler.waiting:
        stored += sum(len(sample.record) for sample in sampler.redact())
    assert DAY_BYTES // 4 < stored <= DAY_BYTES // 2
    assert report(sampler, NOISY, "Other", service="web").ids
