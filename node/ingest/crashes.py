"""Pairs the two reports of one crash: the event of an SDK, and the record of `exec`, which has read the stack trace.

Their signatures may differ, because the SDK has a fingerprint or names a function differently. So two reports are
partners if they name the same lines of code, and the event occurred while the command ran. Only the first partner to
arrive counts. A report has one partner at most, so two crashes count twice however their reports interleave.

The SDK's name should always win, or one bug would get two issues. So a record waits for older events in the backlog.
"""

import math
import os
from collections import deque
from collections.abc import Callable

import msgspec

from aggregator.counts.tally import Seen
from aggregator.records.record import ErrorRecord, bare_name, decode
from node.identity import UNKNOWN_USER
from node.ingest.messages import Sent

EVENTS = 8_192  # The node remembers this many events that have ended their program, and as many others.
COMMANDS = 256  # It remembers this many crashes that only `exec` has reported.
COMPARED_FRAMES = 3
# A program may report an exception and then raise it again. Such an event is a crash if the end follows this soon.
LAST_SECONDS = 10.0
UNCAUGHT = 1  # Python, Node.js, Ruby and Java exit with this status after an uncaught exception.


class _Event(msgspec.Struct, gc=False):
    error: Seen
    batch: int
    lines: tuple[int, ...]
    at: float
    partner: _Command | None = None


class _Command(msgspec.Struct, gc=False):
    error: Seen
    batch: int
    id: str  # This is the id of the record.
    lines: frozenset[int]
    started: float
    ended: float

    def matches(self, event: _Event) -> bool:
        if event.at < self.started - 1:  # This quick test excludes most events.
            return False
        ours, theirs = self.error, event.error
        is_certain = theirs.ended and self.lines
        earliest = self.started if is_certain else max(self.started, self.ended - LAST_SECONDS)
        if event.at.is_integer():  # Some SDKs send whole seconds.
            earliest = math.floor(earliest)
        if not earliest <= event.at <= self.ended:
            return False
        # The account is unknown if the program runs in a container, or has ended before the node accepted its request.
        may_be_own = theirs.service == ours.service or (self.lines and not theirs.service)
        if theirs.user != ours.user and not (theirs.user == UNKNOWN_USER and may_be_own):
            return False
        if not self.lines:  # The program has thrown a string, or has written its stack trace to a file.
            return theirs.ended and theirs.service in (ours.service, "")
        has_same_lines = bool(event.lines) and self.lines.issuperset(event.lines)
        return has_same_lines or theirs.signature == ours.signature


def hash_innermost_lines(record: ErrorRecord) -> tuple[int, ...]:
    """Where the exception of a record was raised. An SDK may leave out outer frames, and frames of its own."""
    if not record.exceptions:
        return ()
    raised = record.exceptions[0]
    frames = [each for each in raised.frames if each.line][-COMPARED_FRAMES:]
    return tuple(_hash_line(raised.type, each.file, each.line) for each in frames)


def _hash_all_lines(record: ErrorRecord) -> frozenset[int]:
    """The causes are included, because the event of a wrapper is not counted after the event of its cause."""
    chain = [each for each in record.exceptions if each.link in ("", "cause")]
    return frozenset(
        _hash_line(type, frame.file, frame.line)
        for raised in chain
        # Node.js prints shared frames only in the cause. Its SDK calls a subclass `Error`, unless that sets its name.
        for type in (raised.type, chain[0].type, "Error")
        for frame in raised.frames
    )


def _may_be_from_exec(sent: Sent) -> bool:
    """Our library sends its frames as `exceptions`, whereas `exec` sends text."""
    return sent.ended and not sent.exceptions


def _hash_line(type: str, file: str, line: int) -> int:
    return hash((bare_name(type), os.path.basename(file), line))


class Crashes:
    """Both `pair` methods return the error under which the partner was counted, or None if the report must count."""

    def __init__(self) -> None:
        self._events = {has_ended: deque[_Event](maxlen=EVENTS) for has_ended in (True, False)}
        self._commands = deque[_Command](maxlen=COMMANDS)
        self._last_end = 0.0
        self._backlog_since: dict[int, float] = {}  # by account
        self._waiters: list[Callable[[], None]] = []

    def pair_event(self, error: Seen, lines: tuple[int, ...], at: float, batch: int) -> Seen | None:
        event = _Event(error, batch, lines, at)
        for command in self._commands if at <= self._last_end else ():
            if command.matches(event):
                self._commands.remove(command)
                event.error, event.partner = command.error, command
                break
        self._events[error.ended].append(event)
        return event.error if event.partner else None

    def pair_record(
        self, error: Seen, sent: Sent, frame: memoryview, json: bool, at: float, batch: int
    ) -> Seen | None:
        if not _may_be_from_exec(sent):
            return None
        record = decode(frame, json=json)
        seconds, status = record.context.get("seconds"), record.context.get("exit_status")
        lines = _hash_all_lines(record)
        if not isinstance(seconds, float) or not (status == UNCAUGHT or (status and lines)):
            return None
        command = _Command(error, batch, record.id, lines, at - seconds, at)
        for event in self._find_events(command):
            # The same record comes again after a failed commit, and an outer `exec` may repeat the crash.
            other = event.partner
            if other and (sent.unless_since or (other.id, other.ended) == (command.id, at)):
                return event.error
        return self._assign(command)

    def _find_events(self, command: _Command) -> list[_Event]:
        return [each for events in self._events.values() for each in events if command.matches(each)]

    def _assign(self, command: _Command) -> Seen | None:
        """The runs of parallel workers overlap, so an event may fit several of them.

        No event is left over if each command, in the order of their ends, takes the oldest free event. Records may
        arrive in another order, so a command displaces one that has ended later.
        """
        while True:
            events = self._find_events(command)
            if free := next((each for each in events if not each.partner), None):
                free.partner = command
                return free.error
            for event in events:
                if event.partner and event.partner.ended > command.ended:
                    command, event.partner = event.partner, command
                    break
            else:
                self._commands.append(command)
                self._last_end = max(self._last_end, command.ended)
                return None

    def forget(self, batch: int) -> None:
        """The reports in this batch and in later ones were not stored."""
        self._commands = deque((each for each in self._commands if each.batch < batch), COMMANDS)
        for events in self._events.values():
            while events and events[-1].batch >= batch:
                events.pop()

    def must_wait(self, sent: Sent, user: int, now: float) -> bool:
        """Whether the partner of a record may still be in the backlog."""
        if not _may_be_from_exec(sent):
            return False
        since = min(self._backlog_since.get(each, math.inf) for each in (user, UNKNOWN_USER))
        return since <= sent.seconds(math.inf) <= now

    def call_on_progress(self, wake: Callable[[], None]) -> None:
        """Call `wake` once, when the backlog has counted further requests."""
        self._waiters.append(wake)

    def on_backlog(self, user: int, since: float) -> None:
        """The oldest request of an account in the backlog arrived at `since`. Infinity means that there is none."""
        self._backlog_since[user] = since
        waiters, self._waiters = self._waiters, []
        for wake in waiters:
            wake()
