"""The rules of a conversation with one client (`docs/internals/protocols.md`), without I/O.

A bad record is refused with a reason, and the conversation goes on. It ends with anything that makes the rest
unreadable.
"""

from typing import Any

from aggregator.base import limits
from aggregator.base.text import UNREADABLE
from aggregator.records.record import BadRecord, not_a_record
from aggregator.records.typed import BOM
from node.clock import Slice
from node.ingest.batcher import Batcher, Reply
from node.ingest.check_ins import read_check_in
from node.ingest.keys import shares_shape
from node.ingest.messages import (
    JSON_STARTS,
    Answer,
    decode,
    decode_json,
    find_frame,
    find_line,
    is_json,
    number_in,
    service_in,
    session_in,
)
from node.ingest.sessions import Session

LOOK_BYTES = 2_048  # between two looks at the clock, if they contain nothing new
REPEATS_BYTES = 32_768  # the same on the fast path


class RecordStream:
    """Give bytes to `feed`. Afterwards a `hello` may have to be answered, or everything may be `over`."""

    def __init__(self, batcher: Batcher, sender: dict[str, Any], *, only_writer: bool = False) -> None:
        self.user: int = sender["uid"]
        self.json: bool | None = None  # lines instead of frames; None: nothing was read yet
        self.rest = b""  # what was not taken yet
        self.paused = False  # `rest` contains whole frames for which there was no time
        self.is_waiting = False  # It is paused until the backlog has counted older events of SDKs.
        self.hello: bytes | None = None  # the session that must be opened before more is read
        self.session: Session | None = None
        self.over: Answer | None = None  # the last answer; nothing more is read
        self.pending = 0  # batches for which the client waits
        self._batcher = batcher
        self._sender = sender  # kept with samples
        self._only_writer = only_writer  # nobody else will send numbers that are missing in its session
        self._batch = 0  # number of the last batch for which the client waits
        self._last: int = 0  # number of the last record
        self._repeating = False  # the last record was a repeat, so the next one probably is

    @property
    def reading(self) -> bool:
        return self.hello is None and self.over is None

    def feed(self, buffer: bytearray, end: int, time: Slice) -> None:
        """Take the whole frames in `buffer[:end]` until `time` is over or the batch is full. Keep the rest."""
        if self.json is None:
            self.json = buffer[0] in JSON_STARTS
        find = find_line if self.json else find_frame
        most = limits.FRAME_BYTES + self.json  # a line contains its end
        batch, last = self._batcher.batch, self._last
        expected = self.session.next if self.session else 0
        view, start = memoryview(buffer), 0
        look, room = LOOK_BYTES, batch.room
        self.paused = self.is_waiting = False
        while self.hello is None and self.over is None:
            begin, stop = find(buffer, start, end)
            if not 0 < stop - begin <= most:
                self._end(f"frame has {stop - begin} bytes: expected 1 to {limits.FRAME_BYTES}")
                break
            if stop > end:
                break
            if start >= look or batch.room < room:
                self.paused = time.is_over() or batch.room <= 0
                if self.paused:
                    break
                look, room = start + LOOK_BYTES, batch.room
            if self._repeating and (taken := self._take_repeats(view[start:end])):
                start += taken
                continue
            self._take(view[begin:stop], time)
            if self.paused:
                break
            start = stop
        self.rest = bytes(view[start:end]) if self.over is None else b""
        if self.session and self.session.next != expected:
            self._last = self.session.next - 1  # even if a repeated record came after it
        if self.session and (self._last != last or self.session.next != expected):
            reply = self._reply()
            reply.ack = max(reply.ack, self._last)
            reply.has_backlog = self.paused and not self._only_writer  # a spool waits for its commit
            batch.sessions[self.session] = self.session.next

    def finish(self) -> None:
        """The client sends nothing more. A last line may lack its end; any other unfinished record is refused.

        If the stream is paused afterwards, the last line needs more time.
        """
        rest, self.rest = self.rest, b""
        if not rest or not self.reading:
            return
        if self.json and is_json(rest):
            self.feed(bytearray(rest + b"\n"), len(rest) + 1, Slice())
            return
        reason = f"not a record: cut off after {len(rest)} bytes"
        if self.session is None:
            self._refuse(reason)
            return
        self._batcher.count_refused(reason)  # and not settled: the client may come back with all of it
        self.over = {"error": reason}

    def resume(self, session: Session) -> None:
        """The session of the hello is open."""
        self.session = session
        self.hello = None
        self._last = 0
        self.paused = bool(self.rest)

    def leave(self) -> None:
        """The client has gone."""
        if self.session:
            self._batcher.sessions.leave(self.session)
            self.session = None

    def on_commit(self, reply: Reply) -> None:
        """A batch with something from the client is on disk."""
        self.pending -= 1

    def on_failure(self, reason: str) -> None:
        """Nothing for which the client waits was counted, nor will be."""
        self.pending = 0
        self._batcher.count_ended(reason)
        self.over = {"error": reason, "retry": True}

    def _take_repeats(self, data: memoryview) -> int:
        """Try the fast path. Returns the bytes that it took."""
        session = self.session
        if session and (taken := self._batcher.take_repeats(data, REPEATS_BYTES, session, self.user)):
            self._last = session.next - 1
            return taken
        self._repeating = False
        return 0

    def _take(self, frame: memoryview, time: Slice) -> None:
        """Take one frame, or pause before it if it needs more time."""
        try:
            sent = decode_json(frame) if self.json else decode(frame)
        except UNREADABLE as error:
            self._take_unreadable(frame, not_a_record(error))
            return
        session, last = self.session, self._last
        if session is None:
            if self._only_writer:
                # without a session, a second reading would count again
                self._end("it does not begin with a hello")
                return
        elif sent.seq == session.next or self._accepts(session, sent.seq):
            self._last = session.next
        else:
            return
        if sent.ended and self._batcher.crashes.must_wait(sent, self.user, self._batcher.now):
            self.paused, self.is_waiting, self._last = True, True, last
            self._batcher.crashes.call_on_progress(self._stop_waiting)
            return
        try:
            error = self._batcher.take(sent, frame, self.json is True, self._sender, time)
        except BadRecord as reason:
            self._refuse(str(reason), sent.service)
            return
        if error is None:
            self.paused, self._last = True, last
            return
        if session is None:
            self._reply().single.append(error)
            self._batcher.batch.room -= 1
            return
        session.next += 1
        if not self.json:
            has_head = self._batcher.repeats.add(sent, frame, self.user, error)
            self._repeating = has_head or error.freedom is not None
        if sent.want:
            self._reply().wanted.append((self._last, error))
            if error.freedom and shares_shape(sent, frame, self.json is True):
                self._reply().shapes[self._last] = error.freedom
            self._batcher.batch.room -= 1

    def _stop_waiting(self) -> None:
        self.is_waiting = False

    def _take_unreadable(self, frame: memoryview, reason: str) -> None:
        """A hello, a check-in, an empty line, or no record at all."""
        json, session = self.json is True, self.session
        if json and bytes(frame).removeprefix(BOM).isspace():
            return
        if session is None and self._take_check_in(frame):
            return
        try:
            hello = session_in(frame, json)
        except BadRecord as error:
            self._end(str(error))
            return
        if hello and session:
            self._end("hello was sent twice")
        elif hello:
            self.hello = hello
        elif session is None:
            self._refuse(reason, service_in(frame, json))
        else:
            # A session is sent in order. So a number that cannot be read is the one after the last.
            seq = number_in(frame, json) or (self._last + 1 if self._last else session.next)
            if seq == session.next or self._accepts(session, seq):
                self._last = seq
                self._refuse(reason, service_in(frame, json))

    def _take_check_in(self, frame: memoryview) -> bool:
        """Returns whether the frame is one. It needs no session, because a repeat does no harm."""
        try:
            sent = read_check_in(frame, self.json is True)
            if sent is None:
                return False
            check_in = self._batcher.take_check_in(sent)
        except BadRecord as error:
            self._refuse(str(error))
        else:
            self._reply().single.append(self._batcher.notes.answer(check_in))
        return True

    def _accepts(self, session: Session, seq: int | None) -> bool:
        """Whether a record is taken though its number is not the next one. A lower number is acknowledged again."""
        if seq and 0 < seq < session.next:
            self._last = seq
            self._batcher.counters["records_repeated"] += 1
            return False
        if seq and self._only_writer and session.next < seq < limits.SEQUENCE:
            session.next = seq
            return True
        self._end("gap", next=session.next)
        return False

    def _refuse(self, reason: str, service: str = "") -> None:
        self._batcher.count_refused(reason, service)
        reply = self._reply()
        self._batcher.batch.room -= 1
        if self.session is None:
            reply.single.append(reason)
            return
        reply.refused.append((self._last, reason))
        self.session.next = self._last + 1

    def _reply(self) -> Reply:
        """The answer of the growing batch to the client."""
        if self._batch != self._batcher.batch.number:
            self._batch = self._batcher.batch.number
            self.pending += 1
        return self._batcher.reply_to(self)

    def _end(self, reason: str, **more: Any) -> None:
        self._batcher.counters["ended"] += 1
        self.over = {"error": reason, **more}
