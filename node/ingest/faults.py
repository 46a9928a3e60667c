"""Notices evidence that this machine is broken, and remembers its faults for `aggregator machines check`.

A fault is remembered in memory before anything is written, because a node on a full disk can store nothing.

The node then retries every 30 seconds, and a restart during that time can lose the fault.
"""

import math
import time
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import msgspec
import structlog
import trio

from aggregator.base import limits
from aggregator.base.text import UNREADABLE
from aggregator.client.disks import is_out_of_space, measure_fullest_disk
from aggregator.counts.page import window_at
from aggregator.counts.tally import Seen
from aggregator.machines.faults import FaultEvidence, find_device, make_fault_record, sign_fault
from aggregator.machines.hosts import read_ran_on
from aggregator.machines.wordings import FULL_PERCENT, NODE_HAS_NO_SPACE, FaultKind
from aggregator.records.record import ErrorRecord
from aggregator.reporters.foreign import ThisMachine
from node.clock import Clock
from node.store import Store, StoreError, Trouble
from node.store.counts import CountStore
from node.store.store import put_value, read_value

log = structlog.get_logger("ingest")

STORED = "faults"  # key in the store
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
MEASURE_EVERY = 1.0  # seconds
RETRY_EVERY = 30.0  # seconds


class ActiveFault(msgspec.Struct, frozen=True):
    kind: FaultKind
    since: int  # Unix seconds
    evidence: str  # the title of the error that showed it


class _Stored(msgspec.Struct):
    boot: str = ""
    cleared: int = 0  # Unix milliseconds
    faults: list[ActiveFault] = []


class _Details(msgspec.Struct, gc=False):
    machine_facts: dict[str, str] = {}
    message: str = ""
    logs: list[str] = []


# The first decoder reads MessagePack, and the second reads JSON.
_decode_details = (msgspec.msgpack.Decoder(_Details).decode, msgspec.json.Decoder(_Details).decode)


class FaultWatch:
    """Call `load` first. The batcher calls `notice` for records, and `take_records` and `save` for each batch."""

    def __init__(self, machine: str, store: Store, counts: CountStore, clock: Clock) -> None:
        self.machine = machine
        self._here = ThisMachine(machine)
        self._store, self._counts, self._clock = store, counts, clock
        # Evidence is collected for the next batch, and is then committed with that batch.
        # If the commit fails, the evidence waits in `_refused` until trio's clock reaches `retry_at`.
        self._evidence: dict[FaultKind, FaultEvidence] = {}
        self._committing: dict[FaultKind, FaultEvidence] = {}
        self._refused: dict[FaultKind, FaultEvidence] = {}
        self.retry_at = math.inf
        self._reported: dict[FaultKind, int] = {}  # the window of the last report
        self._full_disk_time = 0.0  # the time in the last report of a full disk, in Unix seconds
        self._active: dict[FaultKind, ActiveFault] = {}
        self._cleared = 0.0  # Unix seconds
        self._loading, self._is_loaded = trio.Lock(), False
        self._is_saved = True
        self._disk: int | None = None  # percent
        self._next_measurement = 0.0  # elapsed seconds

    async def load(self) -> None:
        """Read the faults from before a restart. The control socket may ask before any record is accepted."""
        async with self._loading:
            if not self._is_loaded:
                await self._read()
                self._is_loaded = True

    async def _read(self) -> None:
        try:
            stored = msgspec.convert(
                await self._store.read(lambda db: read_value(db, STORED)) or {}, _Stored
            )
        except (StoreError, msgspec.ValidationError) as error:
            log.error("cannot read the earlier faults of this machine", reason=str(error))
            return
        is_same_boot = stored.boot == _read_boot_id()
        self._cleared = stored.cleared / 1000
        self._active = {
            each.kind: each for each in stored.faults if is_same_boot or each.kind is FaultKind.FULL_DISK
        }

    # Evidence

    def notice(self, kind: FaultKind, error: Seen, at: float, frame: memoryview, json: bool) -> None:
        """Examine a record that has the wording of a fault. It occurred `at` these Unix seconds."""
        if (
            kind is not FaultKind.FULL_DISK and at <= self._cleared
        ):  # The machine was repaired since then.
            return
        ran_on = read_ran_on(frame, json)
        if ran_on and self._here.is_other_machine(ran_on.host, ran_on.boot):
            return
        if known := self._evidence.get(kind):
            if not known.first <= at <= known.last:
                self._evidence[kind] = known._replace(
                    first=min(known.first, at), last=max(known.last, at)
                )
            return
        details = _Details()
        with suppress(*UNREADABLE):
            details = _decode_details[json](frame)
        facts = details.machine_facts
        if kind is FaultKind.FULL_DISK:
            disk = _read_percent(facts.get("disk", ""))
            disk = self._measure_disk() if disk is None else disk
            if disk is None or disk < FULL_PERCENT:
                return
            facts["disk"] = str(disk)
        device = find_device(error.title, [*details.logs[-limits.LOG_LINES :], details.message])
        self._evidence[kind] = FaultEvidence(kind, error, at, at, facts, device)

    def _measure_disk(self) -> int | None:
        if (elapsed := self._clock.elapsed()) >= self._next_measurement:
            self._next_measurement = elapsed + MEASURE_EVERY
            self._disk = measure_fullest_disk(with_read_only_mounts=True)
        return self._disk

    def take_records(self) -> list[ErrorRecord]:
        """Return the faults to count in this batch, so that no node sees the evidence without its fault."""
        self._committing, self._evidence = self._evidence, {}
        if trio.current_time() >= self.retry_at:
            self._committing = self._refused | self._committing
            self._refused, self.retry_at = {}, math.inf
        if not self._committing:
            return []
        window, records = window_at(self._clock.now(), self._counts.window), list[ErrorRecord]()
        for evidence in self._committing.values():
            # A fault that begins again after a repair is reported at once, so that its issue reopens.
            # A disk may fill up and gain room many times in one window.
            has_begun = self._activate(evidence) and evidence.kind is not FaultKind.FULL_DISK
            is_due = has_begun or not self._is_reported(evidence.kind, window)
            if is_due:
                self._reported[evidence.kind] = window
                records.append(make_fault_record(self.machine, evidence))
            if evidence.kind is FaultKind.FULL_DISK:
                records += self._extend_full_disk(evidence, is_due)
        return records

    def _extend_full_disk(self, evidence: FaultEvidence, is_just_reported: bool) -> list[ErrorRecord]:
        """A spool may deliver hours of evidence at once, and a hold must know when that evidence ended."""
        if is_just_reported or not self._full_disk_time:
            self._full_disk_time = evidence.first
        if evidence.last - self._full_disk_time < self._counts.window:
            return []
        self._full_disk_time = evidence.last
        return [make_fault_record(self.machine, evidence._replace(first=evidence.last))]

    def _is_reported(self, kind: FaultKind, window: int) -> bool:
        """The counts know the reports from before a restart, but not a report that went into the overflow."""
        summary = self._counts.ledger.summaries.get(sign_fault(self.machine, kind))
        return self._reported.get(kind) == window or bool(summary and summary.has_window(window))

    def on_batch_refused(self, error: StoreError) -> None:
        """Keep the evidence for a retry, because a program on a full disk cannot spool its record either."""
        self._reported.clear()
        if self._committing:
            self._refused |= self._committing
            self.retry_at = trio.current_time() + RETRY_EVERY
        if error.trouble is Trouble.FULL:
            self._on_no_space()

    def _on_no_space(self) -> None:
        """The node's own lack of space is evidence, too, although it cannot count that evidence."""
        if FaultKind.FULL_DISK not in self._active and (self._measure_disk() or 0) >= FULL_PERCENT:
            self._begin(ActiveFault(FaultKind.FULL_DISK, int(self._clock.now()), NODE_HAS_NO_SPACE))

    def _activate(self, evidence: FaultEvidence) -> bool:
        """Return whether a fault has begun. Spooled evidence is outdated if a reboot or `clear` has followed it."""
        booted = self._clock.now() - time.clock_gettime(time.CLOCK_BOOTTIME)
        ended = self._cleared if evidence.kind is FaultKind.FULL_DISK else max(self._cleared, booted)
        if evidence.last <= ended or evidence.kind in self._active:
            return False
        self._begin(ActiveFault(evidence.kind, int(max(evidence.first, ended)), evidence.text))
        return True

    def _begin(self, fault: ActiveFault) -> None:
        self._active[fault.kind], self._is_saved = fault, False
        log.warning("this machine has a fault", kind=fault.kind.value, reason=fault.evidence)

    # The present faults

    async def list_faults(self, callers_disk: int = 0) -> list[ActiveFault]:
        """`callers_disk` is the fullest disk that the caller sees, because the node's sandbox hides `/home`."""
        await self.load()
        # A node on a full disk could not store that fault, so it must find the fault again after a restart.
        if is_out_of_space(self._store.path.parent):
            self._on_no_space()
        if FaultKind.FULL_DISK in self._active:
            disk = max(measure_fullest_disk(with_read_only_mounts=True) or 0, callers_disk)
            if disk < FULL_PERCENT:
                del self._active[FaultKind.FULL_DISK]
                self._is_saved = False
        await self.save()
        return list(self._active.values())

    def describe_faults(self) -> list[str]:
        """Return a sentence for each fault. A full disk is included only while the node itself can see it."""
        return [
            f"this machine has a {each.kind.value}: {each.evidence}"
            for each in self._active.values()
            if each.kind is not FaultKind.FULL_DISK or (self._measure_disk() or 0) >= FULL_PERCENT
        ]

    async def clear(self) -> None:
        """End the GPU and disk faults. Raises `StoreError`, and then they stay."""
        await self.load()
        ended, now = self._active.keys() - {FaultKind.FULL_DISK}, self._clock.now()
        await self._write([each for each in self._active.values() if each.kind not in ended], now)
        self._cleared = now
        for kind in ended:
            self._active.pop(kind, None)

    async def save(self) -> None:
        """If the disk fails, the faults stay in memory, and the next call tries again."""
        if not self._is_saved:
            self._is_saved = True
            try:
                await self._write(self._active.values(), self._cleared)
            except StoreError:
                self._is_saved = False

    async def _write(self, faults: Iterable[ActiveFault], cleared: float) -> None:
        stored = _Stored(_read_boot_id(), int(cleared * 1000), list(faults))
        await self._store.commit([put_value(STORED, msgspec.to_builtins(stored))])


def _read_percent(text: str) -> int | None:
    return int(text) if len(text) <= 3 and text.isascii() and text.isdigit() else None


def _read_boot_id() -> str:
    try:
        return BOOT_ID.read_text().strip()
    except OSError:
        return ""
