"""Replaces parts of the program while a world is played.

Two runs of one seed must be equal, so randomness comes from the world, and nothing depends on the speed of the machine.
Longer pauses between periodic looks make a run several times faster.
"""

import os
import random
import secrets
from collections.abc import Callable, Generator
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace
from typing import Any
from unittest import mock

import structlog
import trio

from aggregator.base.steps import Slowly
from aggregator.cluster import presence
from aggregator.cluster import sync as sync_rules
from aggregator.grouping.patterns import statement
from aggregator.records.record import ErrorRecord
from aggregator.signature.s1 import Description, Signed, sign_and_describe
from node import clock
from node.cluster import (
    attendance,
    fleet_file,
    gossip,
    handover,
    handshake,
    history,
    key_rotation,
    service,
    sync,
)
from node.cluster.light import conversation, credentials
from node.grouping.patterns import service as patterns
from node.tasks import issues
from tests.simulation.membership import verify, verify_peer
from tests.simulation.world import PROCESS, World, trio_loop
from tests.unit.factories import name

LOOK = 30.0  # seconds


def sign(record: ErrorRecord) -> Slowly[tuple[Signed, Description]]:
    """Errors have numbers instead of signatures, so that a timeline can be read. Errors of a service have none."""
    signed, described = yield from sign_and_describe(record)
    if record.service:
        return signed, described
    number = int(record.message.split()[0])
    return Signed(name(number), name(number), f"ValueError: number {number}", "0" * 16, ""), described


async def run_without_thread(work: Callable[..., object], *args: object) -> object:
    return work(*args)


@contextmanager
def replaced(world: World, look: float = LOOK) -> Generator[None]:
    """`look` is the number of seconds between two looks for urgent errors and for patterns."""

    def draw() -> random.Random:
        process = PROCESS.get(None)
        return process.draw if process else world.random

    def draw_hex(size: int) -> str:
        return draw().randbytes(size).hex()

    jitter = SimpleNamespace(Random=draw)
    new: list[tuple[Any, str, Any]] = [
        (os, "urandom", world.random.randbytes),
        (secrets, "token_hex", draw_hex),
        (secrets, "SystemRandom", draw),
        (gossip, "random", jitter),
        (sync, "random", jitter),
        (trio_loop, "_r", random.Random(world.seed)),
        (trio_loop, "_ALLOW_DETERMINISTIC_SCHEDULING", True),
        (clock, "time", SimpleNamespace(monotonic=float, perf_counter=float, thread_time=float)),
        (statement, "sign_and_describe", sign),
        (trio, "sleep", world.sleep),
        (trio.to_thread, "run_sync", run_without_thread),
        (fleet_file, "read", lambda path: world.fleet_files.get(path.parent)),
        (fleet_file, "save", world.fleet_files.__setitem__),
        (fleet_file, "verify_key", verify),
        (fleet_file, "verify", verify_peer),
        (credentials, "verify", verify_peer),
        (conversation, "is_seed", bool),
        (presence, "PULSE", 15.0),
        (issues, "pulse_of", lambda _: look),
        (sync_rules, "EVERY", 20.0),
        (gossip, "LOOK", 5.0),
        (sync, "LOOK", 10.0),
        (handshake, "LOOK", 10.0),
        (attendance, "LOOK", 30.0),
        (handover, "QUIET", 30.0),
        (handover, "LOOK", 2.0),
        (patterns, "LOOK", look),
        (history, "LOOK", 10.0),
        (key_rotation, "LOOK", 60.0),
        (service, "PURGE_EVERY", 60.0),
    ]
    config = structlog.get_config()
    with ExitStack() as stack:
        for owner, attribute, value in new:
            stack.enter_context(mock.patch.object(owner, attribute, value))
        structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(50))
        stack.callback(structlog.configure, **config)
        yield
