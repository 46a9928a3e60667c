"""Ingest as a whole: binds the sockets, runs receiver, batcher and spool reader, and ends them in order."""

import os
import signal
import socket
from collections.abc import Callable
from hashlib import blake2b
from pathlib import Path

import structlog
import trio

from aggregator.base import limits
from aggregator.counts.tally import Seen
from aggregator.records.record import ErrorRecord
from node.clock import Clock
from node.config import Config, Places
from node.grouping.patterns.naming import Naming
from node.ingest.batcher import DROPPED, Batcher
from node.ingest.defences.descriptors import on_alarm
from node.ingest.delivery import Delivery, deliver, pack
from node.ingest.messages import Answer
from node.ingest.receiver import Receiver
from node.ingest.run_files import RunFiles
from node.ingest.sentry_check_ins import FailedRuns
from node.ingest.sockets import NOTHING, Bound, Passed, bind
from node.ingest.spool import SpoolReader
from node.store import Store
from node.store.counts import CountStore

log = structlog.get_logger("ingest")

IssueUrl = Callable[[str, str], str | None]

NO_USER = -1  # owns the sessions of the node itself, so that no program crowds them out
ENDING = 10.0  # seconds for what was taken to be committed and acknowledged


class IngestService:
    """Use `run`. `issue_url`: the address of the issue about a group, for a service."""

    def __init__(
        self,
        config: Config,
        places: Places,
        store: Store,
        counts: CountStore,
        clock: Clock,
        issue_url: IssueUrl,
        *,
        naming: Naming | None = None,
    ) -> None:
        service, machine = config.node.service_default, config.node.machine_name
        self.batcher = Batcher(store, counts, clock, config.client, service, naming, machine=machine)
        self.losses = self.batcher.losses.found
        self.ended_at = self.batcher.ended_at
        self.spool = SpoolReader(places.spools, places.directory / "spool-reading", self.batcher)
        self.run_files = RunFiles(places.spools, clock, service)
        self.failed_runs = FailedRuns(self.batcher)
        self._config = config
        self._places = places
        self.naming = naming
        self._issue_url = issue_url

    def statistics(self) -> dict[str, int]:
        """Counters since the start, by name. A missing name stands for 0."""
        batcher = self.batcher
        counted = batcher.counters.copy()
        counted["records"] += batcher.batch.records
        counted["records_waiting"] = batcher.batch.records
        counted["sessions"] = len(batcher.sessions)
        for (_, reason), loss in self.losses.items():
            counted[DROPPED if reason == DROPPED else f"refused_{reason}"] += loss.count
        return counted

    async def report(self, record: ErrorRecord) -> Seen | None:
        """Count a record of the node itself. Returns its names when it is on disk, or None if the disk failed.

        Raises `BadRecord`.
        """
        delivery = Delivery(os.getuid())
        seen = await deliver(self.batcher, pack(record.cut()), delivery)
        await delivery.done.wait()
        return None if delivery.failure else seen

    async def report_once(self, key: str, record: ErrorRecord) -> bool:
        """Count a record, unless one with this key was counted. Raises `BadRecord` and `StoreError`.

        The key names a session of one record, so it is committed with the count. False: that commit failed.
        """
        batcher, delivery = self.batcher, Delivery(os.getuid())
        name = blake2b(key.encode(), digest_size=limits.SESSION_BYTES).digest()
        (session,) = await batcher.sessions.open([(name, NO_USER)])
        try:
            if session.next == 1:
                await deliver(batcher, pack(record.cut()), delivery)
                session.next = batcher.batch.sessions[session] = 2
                await delivery.done.wait()
        finally:
            batcher.sessions.leave(session)
        return not delivery.failure

    async def run(
        self,
        passed: Passed = NOTHING,
        may_fix: Callable[[str], bool] = lambda _: False,
        task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Take records until cancelled. `passed`: sockets that exist already. Raises `SocketError` before it starts.

        `may_fix`: whether the errors of a service get pull requests.
        """

        def outlook(group: str, service: str) -> Answer:
            return {
                "issue": self._issue_url(group, service),
                **({"fix": True} if may_fix(service) else {}),
            }

        await self.batcher.faults.load()
        signal.signal(signal.SIGALRM, on_alarm)
        stream = passed.get("ingest") or self._bind(self._places.ingest, socket.SOCK_STREAM)
        try:
            datagrams = passed.get("datagram") or self._bind(self._places.datagram, socket.SOCK_DGRAM)
        except BaseException:
            stream.close()
            raise
        client = self._config.client
        wanted = {"log_lines": client.max_log_lines, "stack_trace": client.include_stack_trace}
        welcome = {"hello": 1, "node": self.batcher.node, "client": wanted}
        receiver = Receiver(stream, datagrams, self.batcher, welcome, outlook)
        committing = trio.CancelScope(shield=True)  # the batcher ends last
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._commit, committing)
            try:
                async with trio.open_nursery() as reading:
                    await reading.start(receiver.run)
                    reading.start_soon(self.spool.run, self._config.ingest.spool_interval)
                    reading.start_soon(self.failed_runs.run)
                    log.info(
                        "listening", place=str(stream.path), passed=" ".join(sorted(passed)) or "nothing"
                    )
                    task_status.started()
            finally:
                with trio.move_on_after(ENDING, shield=True):
                    await self.failed_runs.flush()
                    await receiver.stop()
                committing.cancel()
                log.info("ingest stopped", **self.statistics())

    async def _commit(self, scope: trio.CancelScope) -> None:
        with scope:
            await self.batcher.run()

    def _bind(self, path: Path, kind: socket.SocketKind) -> Bound:
        ingest = self._config.ingest
        return bind(path, kind, int(ingest.socket_mode, 8), ingest.group)
