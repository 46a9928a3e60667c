"""The check-ins of Sentry's SDKs, and the errors of those that failed.

If a monitored function raises, the SDK sends the failed check-in, waits for the answer, and then sends the exception.
That is one bug, and the exception describes it better. So a failed run waits a moment, and counts only if its trace
has no exception. If `HELD` runs wait, further ones count at once.
"""

import math
from collections import OrderedDict, deque
from typing import Literal, NamedTuple

import trio

from aggregator.base import limits
from aggregator.records.fields import Map, as_map, as_text, drop_empty
from aggregator.records.record import BadRecord, ErrorRecord
from aggregator.records.sentry import read_event
from aggregator.schedules.plans import LEAST_GRACE, PLUS_RUN
from node.ingest.batcher import Batcher
from node.ingest.check_ins import LONGEST_RUN, SentCheckIn
from node.ingest.delivery import Delivery, Packed, deliver

WAIT = 2.0  # seconds for the exception; a Python program waits as long for its SDK when it ends
HELD = 256
TRACES = 4_096  # whose last exception is remembered
RESULTS: dict[str, Literal["started", "ok", "failed"]] = {
    "in_progress": "started",
    "ok": "ok",
    "error": "failed",
}
SHARED_FIELDS = ("tags", "release", "environment", "timestamp")  # with an event

Trace = tuple[int, str]  # user and trace id


def read_sentry_check_in(item: Map, service: str) -> tuple[SentCheckIn, ErrorRecord]:
    """The check-in, and the error that counts if it has failed. Raises `BadRecord`."""
    name, result = as_text(item.get("monitor_slug")), RESULTS.get(as_text(item.get("status")))
    if not name or not result:
        raise BadRecord("check-in needs a monitor_slug, and the status in_progress, ok or error")
    event = read_event({"message": name, **{each: item.get(each) for each in SHARED_FIELDS}}, service)
    config, seconds = as_map(item.get("monitor_config")), _read_number(item.get("duration"))
    every, schedule = _read_schedule(config.get("schedule"))
    sent = SentCheckIn(
        name=name,
        service=event.service,
        environment=event.environment,
        result=result,
        time=event.seconds(0) or None,
        seconds=seconds,
        every=every,
        schedule=schedule,
        zone=as_text(config.get("timezone")),
        grace=_read_grace(config),
        machine=as_text(item.get("server_name")),
    )
    error = ErrorRecord(
        type=f"{name} failed"[: limits.NAME_CHARS],
        message="its check-in has the status error",
        service=event.service,
        release=event.release,
        environment=event.environment,
        time=sent.time,
        context=drop_empty({"host": sent.machine, "seconds": round(seconds, 3)}),
    )
    return sent, error


def _read_schedule(given: object) -> tuple[str, str]:
    """An interval or a crontab."""
    fields = as_map(given)
    value = fields.get("value", given)
    if fields.get("type") == "interval":
        return f"{as_text(value).removesuffix('.0')} {as_text(fields.get('unit'))}", ""
    return "", as_text(value)


def _read_grace(config: Map) -> str:
    """Sentry's margin is for the start of a run, and our grace for its end."""
    margin, longest = (_read_number(config.get(name)) for name in ("checkin_margin", "max_runtime"))
    if longest:
        return f"{math.ceil((margin or LEAST_GRACE / 60) + longest)}m"
    return f"{math.ceil(margin)}m{PLUS_RUN}" if margin else ""


def _read_number(value: object) -> float:
    return min(value, LONGEST_RUN) if isinstance(value, int | float) and value > 0 else 0


def find_trace(item: Map, user: int) -> Trace | None:
    name = as_text(as_map(as_map(item.get("contexts")).get("trace")).get("trace_id"))
    return (user, name) if name else None


class _HeldRun(NamedTuple):
    trace: Trace
    until: float
    error: Packed


class FailedRuns:
    """Use `run`, and at the end `flush`. A whole process may be one trace, so an exception stands for one run only."""

    def __init__(self, batcher: Batcher) -> None:
        self._batcher = batcher
        self._held = deque[_HeldRun]()
        self._raised = OrderedDict[Trace, float]()  # when
        self._added = trio.Event()
        self._is_running = False

    def on_start(self, trace: Trace) -> None:
        self._raised.pop(trace, None)

    def on_exception(self, trace: Trace) -> None:
        if held := next((each for each in reversed(self._held) if each.trace == trace), None):
            self._held.remove(held)
            return
        self._raised[trace] = trio.current_time()
        self._raised.move_to_end(trace)
        if len(self._raised) > TRACES:
            self._raised.popitem(last=False)

    def take(self, trace: Trace, seconds: float, error: Packed) -> bool:
        """Take over a run that has failed after `seconds`. False: the caller must count its error."""
        now = trio.current_time()
        if self._raised.pop(trace, -math.inf) >= now - seconds - WAIT:
            return True
        if not self._is_running or len(self._held) >= HELD:
            return False
        self._held.append(_HeldRun(trace, now + WAIT, error))
        self._added.set()
        return True

    async def run(self) -> None:
        self._is_running = True
        while True:
            if not self._held:
                self._added = trio.Event()
                await self._added.wait()
            elif self._held[0].until > trio.current_time():
                await trio.sleep_until(self._held[0].until)
            else:
                await self._count_first()

    async def flush(self) -> None:
        self._is_running = False
        while self._held:
            await self._count_first()

    async def _count_first(self) -> None:
        held = self._held.popleft()
        user, _ = held.trace
        try:
            await deliver(self._batcher, held.error, Delivery(user))
        except BadRecord as error:
            self._batcher.count_refused(str(error))
        except trio.Cancelled:
            self._held.appendleft(held)
            raise
