"""Reads, checks and redacts the check-ins of scheduled jobs, for all entrances."""

import os
import re
from collections.abc import Callable
from typing import Annotated, Literal

import msgspec

from aggregator.base import limits
from aggregator.base.text import UNREADABLE, brief
from aggregator.counts.tally import counted_name
from aggregator.records.record import BadRecord
from aggregator.redact import redact_text
from aggregator.schedules import check_schedule
from aggregator.schedules.plans import MOST_JOBS
from aggregator.schedules.timers import explain_reading, translate_timer
from aggregator.state.check_ins import CheckIn
from node.ingest.messages import Answer

Text = Annotated[str, msgspec.Meta(max_length=limits.NAME_CHARS)]

CHECK_IN_BYTES = 16 * 1024  # of a frame
LONGEST_RUN = 366 * 86_400  # seconds


class SentCheckIn(msgspec.Struct, frozen=True):
    name: Text
    service: Text = ""
    environment: Text = ""
    result: Literal["started", "ok", "failed"] = "ok"
    time: Annotated[float, msgspec.Meta(ge=0)] | None = None
    seconds: Annotated[float, msgspec.Meta(ge=0)] = 0.0
    every: Text = ""
    schedule: Text = ""
    zone: Text = ""
    grace: Text = ""
    machine: Text = ""


class _Wrapped(msgspec.Struct, frozen=True):
    check_in: msgspec.Raw


def read_check_in(frame: memoryview, json: bool) -> SentCheckIn | None:
    """None if the frame is something else. Raises `BadRecord`."""
    if len(frame) > CHECK_IN_BYTES:
        return None
    decode = msgspec.json.decode if json else msgspec.msgpack.decode
    try:
        raw = decode(frame, type=_Wrapped).check_in
    except UNREADABLE:
        return None
    try:
        return decode(raw, type=SentCheckIn)
    except UNREADABLE as error:
        raise BadRecord(brief(f"check-in cannot be read: {error}")) from None


def accept_check_in(sent: SentCheckIn, service: str, machine: str, oldest: float, now: float) -> CheckIn:
    """A bad schedule stays, so that the fleet can warn of it. Raises `BadRecord`.

    `service` is the default. `machine` is this node's name, which stands for its host and that host's containers.
    """
    if not sent.name.strip():
        raise BadRecord("check-in has an empty name: give the job a name")
    is_container = re.fullmatch(limits.CONTAINER_ID, sent.machine)
    is_local = is_container or sent.machine in ("", os.uname().nodename)
    schedule, zone = translate_timer(sent.schedule, sent.zone)
    return CheckIn(
        service=_clean(sent.service or service),
        name=_clean(sent.name),
        environment=_clean(sent.environment),
        result=sent.result,
        at=int(now if sent.time is None else min(max(sent.time, oldest), now)),
        seconds=round(min(sent.seconds, LONGEST_RUN)),
        machine=_clean(machine if is_local else sent.machine),
        every=_fit(sent.every),
        schedule=_fit(schedule),
        zone=_fit(zone),
        grace=_fit(sent.grace),
    )


def answer_check_in(check_in: CheckIn) -> Answer:
    problem = check_schedule(check_in)
    return {"checked_in": True, **({"problem": problem} if problem else {})}


class ScheduleNotes:
    """Tells a job once how its schedule was read, because cron mails all output.

    `is_known`: whether the fleet has its schedule already. A light node cannot know, and tells it after each start.
    """

    def __init__(self, is_known: Callable[[CheckIn], bool] = lambda _: False) -> None:
        self._is_known = is_known
        self._told: set[object] = set()

    def answer(self, check_in: CheckIn) -> Answer:
        answer, key = answer_check_in(check_in), (check_in.job, check_in.schedule)
        note = "" if "problem" in answer else explain_reading(check_in.schedule)
        if not note or key in self._told or len(self._told) >= MOST_JOBS or self._is_known(check_in):
            return answer
        self._told.add(key)
        return answer | {"note": note}


def _fit(text: str) -> str:
    """The mark keeps the beginning of a long schedule from passing as a valid one."""
    text = redact_text(text)
    return (
        text if len(text) <= limits.SCHEDULE_CHARS else f"{text[: limits.SCHEDULE_CHARS // 2]}[too long]"
    )


def _clean(name: str) -> str:
    return "".join(each if each.isprintable() else "?" for each in counted_name(name))
