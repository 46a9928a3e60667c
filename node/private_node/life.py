"""A private node joins the fleet, runs as a light node until its job ends, and then delivers what is left.

It ignores the signals that a scheduler sends to the whole job. It stops after `exec` has reported how the command
ended, or when `exec` is killed.
"""

import gc
import os
import random
import select
import socket
import sys
import time
from functools import partial
from importlib import import_module
from pathlib import Path

import structlog
import trio

from aggregator.client.connection import choose_codec
from aggregator.client.private_node.directory import IN_USE, INVITATION, SOCKET, SPOOL
from aggregator.client.settings import Settings
from aggregator.cluster.invitation import BadToken
from aggregator.cluster.light.trouble import BUSY, name_addresses
from aggregator.reporters.exec.relay import print_line
from aggregator.reporters.exec.time_zone import find_zone
from aggregator.reporters.private_node.invitation import CannotStart
from aggregator.reporters.private_node.leftovers import (
    CHECK_IN,
    CHECK_SECONDS,
    ERROR,
    Leftovers,
    find_earlier_reports,
)
from aggregator.reporters.private_node.process import DELIVERY_SECONDS
from aggregator.reporters.private_node.reserve import DiskReserve
from aggregator.schedules import check_schedule
from aggregator.state.check_ins import CheckIn
from node.clock import SystemClock, YieldToThreads
from node.cluster import NetworkError, fleet_file
from node.cluster.network.failures import CROWDED
from node.cluster.unattended import LONGEST_PAUSE, Joiner, NotAdmittedYet, read_token_file
from node.config import load, places
from node.config.live import LiveSettings
from node.identity import IdentityError
from node.ingest.sockets import adopt
from node.private_node.adoption import adopt_reports
from node.private_node.undelivered import list_check_ins, list_records
from node.roles.common import Running
from node.roles.light import run_role
from node.store import Store, open_store
from node.store.delivery import count_undelivered
from node.store.store import find_sessions

# The other variables of the job may be meant for the user's permanent node.
OBEYED_VARIABLES = ("AGGREGATOR_NODE_NAME", "AGGREGATOR_NODE_SERVICE_DEFAULT", "AGGREGATOR_CLIENT_")
JOIN_SECONDS = 1.0  # Clients wait this long for a node that has joined, because it has better answers.
FIRST_PAUSE = (
    1.0  # This is the pause after the first failed join, and after each once the job has ended.
)
LAST_CALL_SECONDS = 2.0  # With less time left, errors are safer in the spool than in a node that joins.
# A job without errors waits this long for a join, if earlier jobs have left reports.
ADOPT_SECONDS = 2.0
WARN_SECONDS = 1.5  # The node warns if a join still fails after this time.
POLL_SECONDS = 0.01


def run_node(directory: Path, listener: socket.socket, leftovers: Leftovers) -> None:
    """Return when the job has ended. Raises `CannotStart` if the invitation will never work."""
    # Standard error belongs to the job, so the node keeps no log.
    structlog.configure(processors=[], logger_factory=structlog.ReturnLoggerFactory())
    trio.run(_Node(directory, listener, leftovers).run, instruments=[YieldToThreads()])


def _load_remaining_files() -> None:
    """Load what a stack trace, a check-in and the spool need, because a deploy may delete our files during the job."""
    choose_codec()
    import_module("aggregator.output.traces")
    check_schedule(CheckIn("", "", "", "ok", 0, schedule="0 0 * * *", zone=find_zone()))


class _Node:
    def __init__(self, directory: Path, listener: socket.socket, leftovers: Leftovers) -> None:
        self._directory, self._listener, self._leftovers = directory, listener, leftovers
        self._clock = SystemClock()
        self._joiner = Joiner(directory, [], self._clock)
        self._job_ended = trio.Event()
        self._unreachable = ""  # This says why the last join has reached no full node.
        self._has_warned = False
        self._joining, self._serving = trio.CancelScope(), trio.CancelScope()

    async def run(self) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._wait_for_job)
            if self._has_joined():  # The node was killed, and the fleet may have gone since the join.
                await self._serve()
            elif await self._join():
                (self._directory / IN_USE).touch()
                await trio.to_thread.run_sync(adopt_reports, str(self._directory / SPOOL))
                await self._serve()

    async def _wait_for_job(self) -> None:
        """`exec` sends a deadline in monotonic seconds, unless it was killed."""
        await trio.lowlevel.wait_readable(sys.stdin)
        sent = os.read(sys.stdin.fileno(), 64)
        seconds = float(sent) - time.monotonic() if sent else DELIVERY_SECONDS
        self._serving.deadline = trio.current_time() + seconds
        self._joining.deadline = self._serving.deadline - LAST_CALL_SECONDS
        self._job_ended.set()

    def _has_joined(self) -> bool:
        return (self._directory / fleet_file.NAME).exists()

    def _has_waiting_client(self) -> bool:
        return bool(select.select([self._listener], [], [], 0)[0])

    async def _join(self) -> bool:
        try:
            with self._joining:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._spool_reports)
                    await self._ask_until_admitted()
                    nursery.cancel_scope.cancel()
        except* (BadToken, IdentityError) as errors:
            self._leftovers.reason = ""
            raise CannotStart(errors.exceptions[0]) from None
        self._warn_once()
        return self._has_joined()

    async def _ask_until_admitted(self) -> None:
        token = read_token_file(self._directory / INVITATION)
        if not token.light:
            raise BadToken("its invitation is for full nodes: make one with `aggregator invite --light`")
        self._leftovers.reason = (
            f"no full node has answered in time at {name_addresses(token.addresses)}, "
            "so this host or the fleet is overloaded or cut off"
        )
        pause, warn_at = FIRST_PAUSE, trio.current_time() + WARN_SECONDS
        while True:
            try:
                await self._joiner.join(token)
            except NetworkError as error:
                self._note_failure(error, is_lasting=trio.current_time() >= warn_at)
            else:
                self._leftovers.reason = self._unreachable = ""
                (self._directory / INVITATION).unlink()
                return
            await self._pause(pause)
            pause = min(2 * pause, LONGEST_PAUSE)

    def _note_failure(self, error: NetworkError, *, is_lasting: bool) -> None:
        """When hundreds of ranks start together, a healthy full node turns some of them away at first."""
        if isinstance(error, NotAdmittedYet) or CROWDED in str(error):
            self._leftovers.reason, self._unreachable = BUSY.cause, ""
            return
        self._leftovers.reason, self._unreachable = "", str(error)
        if is_lasting and not self._job_ended.is_set():
            self._warn_once(". The node keeps trying")

    def _warn_once(self, outlook: str = "") -> None:
        if self._unreachable and not self._has_warned:
            self._has_warned = True
            remedy = "Check that a full node runs, and that this host can reach its port"
            print_line(f"this job cannot reach the fleet: {self._unreachable}. {remedy}{outlook}")

    async def _pause(self, seconds: float) -> None:
        share = random.uniform(0.5, 1)  # noqa: S311  # Ranks that start together must not return together.
        if self._job_ended.is_set():
            await trio.sleep(FIRST_PAUSE * share)
        with trio.move_on_after(seconds * share):
            await self._job_ended.wait()

    async def _spool_reports(self) -> None:
        """Answer the socket during the join. Give the join up if the job ends without a report."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._answer_clients)
            await self._job_ended.wait()
            nursery.cancel_scope.cancel()
        await trio.to_thread.run_sync(self._leftovers.take_reports)
        if not self._leftovers.has_reports():
            wait = ADOPT_SECONDS if any(find_earlier_reports(Settings())) else 0.0
            self._joining.deadline = min(self._joining.deadline, trio.current_time() + wait)

    async def _answer_clients(self) -> None:
        await trio.sleep(JOIN_SECONDS)
        (self._directory / IN_USE).touch()
        while True:
            await trio.to_thread.run_sync(self._leftovers.take_reports)
            with trio.move_on_after(CHECK_SECONDS):
                await trio.lowlevel.wait_readable(self._listener)

    async def _serve(self) -> None:
        _load_remaining_files()
        settings, clock, leftovers = self._load_settings(), self._clock, self._leftovers
        paths = places(settings.config, settings.environment)
        passed = {"ingest": adopt(self._listener.dup(), paths.ingest)}
        node = None
        async with open_store(paths.directory, clock.now) as store:
            store.on_trouble(DiskReserve(str(self._directory)).release)
            (self._directory / IN_USE).touch()
            with self._serving:
                async with run_role(
                    settings, store, clock, paths, self._joiner, passed, DELIVERY_SECONDS
                ) as node:
                    gc.freeze()
                    await self._job_ended.wait()
                    while self._has_waiting_client():  # noqa: ASYNC110
                        await trio.sleep(POLL_SECONDS)
            if node:
                leftovers.reason = node.explain_undelivered()
                self._keep_undelivered(store, node, settings.config.node.machine_name)
                self._note_unstored(node)

    def _keep_undelivered(self, store: Store, node: Running, machine: str) -> None:
        leftovers, check_ins = self._leftovers, list_check_ins(store)
        leftovers.counted = store.read_nowait(partial(find_sessions, ids=leftovers.list_sessions()))
        leftovers.lost[ERROR] = store.read_nowait(partial(count_undelivered, peer=node.peer))
        leftovers.lost[CHECK_IN] = len(check_ins)
        leftovers.keep(list_records(store, node, machine, self._clock.now()), check_ins)

    def _note_unstored(self, node: Running) -> None:
        leftovers = self._leftovers
        if node.count_unstored(()):  # The records of some sessions may have reached the spool instead.
            reasons = [leftovers.reason] if leftovers.has_undelivered() else []
            reasons.append(
                f"this job's node could not write to {self._directory.parent}. "
                "If that disk was full, set TMPDIR to a directory on another disk"
            )
            leftovers.lost[ERROR] += node.count_unstored(leftovers.list_sessions())
            leftovers.reason = "; ".join(reasons)

    def _load_settings(self) -> LiveSettings:
        environment = {
            name: value for name, value in os.environ.items() if name.startswith(OBEYED_VARIABLES)
        }
        environment["AGGREGATOR_NODE_DIRECTORY"] = str(self._directory)
        environment["AGGREGATOR_SOCKET"] = str(self._directory / SOCKET)
        environment["AGGREGATOR_SPOOL"] = str(self._directory / SPOOL)
        return LiveSettings(load(Path(os.devnull), environment), environment)
