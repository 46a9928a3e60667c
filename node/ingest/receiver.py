"""The loop that reads from all connections and datagrams, in one task.

All accounts (Unix users) share the node, and a flood from one account must not delay the other accounts. See
docs/internals/design.md#how-accounts-share-a-node. In this code, `user` is the id of an account.

A task per connection would cost more than processing a record, so one task waits for all sockets. The accounts with
ready sockets take turns. After a slice of a few milliseconds, the node's other tasks run. An account that has recently
used much CPU time is heavy (see `Load`), and all other accounts are light. Before a heavy account gets its next turn,
the node reads from the light accounts and answers them.

One account has at most `limits.CONNECTIONS` connections, and `HELD_BYTES` of unfinished frames and unread answers.
Beyond that, the node answers `busy` and disconnects. A client with a session resends its records, and loses nothing.
"""

import contextlib
import select
import socket
from collections import Counter
from collections.abc import Callable
from time import thread_time
from typing import NamedTuple

import structlog
import trio

from aggregator.base import limits
from aggregator.base.text import UNREADABLE
from aggregator.records.record import BadRecord, not_a_record
from node.clock import Slice, wait_beat
from node.ingest.batcher import Batcher, Reply
from node.ingest.defences.descriptors import call_with_alarms
from node.ingest.defences.fair_queue import FairQueue
from node.ingest.known_errors import KnownError
from node.ingest.messages import JSON_STARTS, LENGTH, Answer, decode, decode_json, encode, service_in
from node.ingest.record_stream import RecordStream
from node.ingest.sockets import ANCILLARY_BYTES, Bound, Peer, peer_in, peer_of, refuse_descriptors
from node.store import StoreError

log = structlog.get_logger("ingest")

READ_BYTES = 512 * 1024  # One read takes up to this much, which is more than a socket's buffer holds.
# One account may hold this much, which is a third of the memory growth that is allowed under overload.
HELD_BYTES = 16 * 1024 * 1024
PATIENCE = 30.0  # seconds
SWEEP = 5.0  # The node checks for stalled clients at this interval, in seconds.
LONG_ROUND = 0.01  # Most rounds take fewer seconds than this.
# While a heavy account waits, the node polls for light accounts at this interval, in seconds.
BREAK_POLL = 0.001
LAST_WORDS = 0.5  # When the node stops, a shell script gets this many seconds to finish its record.
LISTENERS = 2  # the stream socket and the datagram socket

IN = select.EPOLLIN | select.EPOLLRDHUP
OUT = select.EPOLLOUT

Outlook = Callable[[str, str], Answer]  # what happens on GitHub about a group, for a service


class Datagram(NamedTuple):
    frame: memoryview
    json: bool
    peer: Peer
    is_cut: bool  # it was larger than a frame may be


class Connection(RecordStream):
    """One connection to the stream socket. `on_answer` is called when there is something to send.

    While the client does not read its answers, the node reads nothing more from it.
    """

    def __init__(
        self,
        sock: socket.socket,
        peer: Peer,
        batcher: Batcher,
        outlook: Outlook,
        on_answer: Callable[[Connection], None],
    ) -> None:
        super().__init__(batcher, peer._asdict())
        self.socket = sock
        self.handle = sock.fileno()  # still known when the socket is closed
        self.out = bytearray()  # answers that were not sent yet
        self.ended = False  # the client sends nothing more
        self.broken = False
        self.since = trio.current_time()  # when something was last read or sent
        self.watched = 0  # events for which the receiver waits
        self.held = 0  # bytes that the receiver counted for it
        self._outlook = outlook
        self._on_answer = on_answer
        self._said_over = False

    @property
    def events(self) -> int:
        """The events for which the receiver should wait. A paused connection goes on at once: it can be written to."""
        if self.is_waiting and not self.out:
            return 0
        if self.out or self.paused:
            return OUT
        return IN if self.reading and not self.ended else 0

    @property
    def stuck(self) -> bool:
        """Whether the client has to go on: it said nothing yet, or did not finish a frame, or reads no answers."""
        return (
            bool(self.json is None or self.rest or self.out) and not self.pending and not self.is_waiting
        )

    @property
    def finished(self) -> bool:
        """Whether it can be closed."""
        answered = not self.pending and not self.out
        return self.broken or (answered and (self._said_over or (self.ended and self.reading)))

    @property
    def unheard(self) -> bool:
        """Whether it may be a shell that will not send its only record again."""
        return self.json is not False and not self.session and not self.ended and self.over is None

    def on_commit(self, reply: Reply) -> None:
        super().on_commit(reply)
        for each in reply.single:
            self.add(self._answer_single(each))
        if reply.ack:
            answer: Answer = {"ack": reply.ack}
            if reply.refused:
                answer["refused"] = [{"seq": seq, "reason": reason} for seq, reason in reply.refused]
            if reply.wanted:
                answer["known"] = [{"seq": seq, **self._names_of(error)} for seq, error in reply.wanted]
                for known in answer["known"]:
                    if freedom := reply.shapes.get(known["seq"]):
                        known["shape"] = freedom.as_answer()
            self.add(answer)
        self._on_answer(self)

    def on_failure(self, reason: str) -> None:
        super().on_failure(reason)
        self._on_answer(self)

    def add(self, answer: Answer) -> None:
        """Send it with the next `flush`."""
        self.out += encode(answer, self.json is True)

    def flush(self) -> None:
        """Send what can be sent. The answer that ends the conversation comes after all others."""
        if self.over is not None and not self.pending and not self._said_over:
            self._said_over = True
            self.add(self.over)
        try:
            while self.out and not self.broken:
                del self.out[: self.socket.send(self.out)]
        except BlockingIOError:
            return
        except OSError:  # the client hears nothing more, but what it sent before still counts
            self.out.clear()

    def _stop_waiting(self) -> None:
        super()._stop_waiting()
        self._on_answer(self)

    def _answer_single(self, result: KnownError | str | Answer) -> Answer:
        if isinstance(result, dict):
            return result
        if isinstance(result, str):
            return {"ack": 0, "refused": [{"reason": result}]}
        return {"ack": 1, **self._names_of(result)}

    def _names_of(self, error: KnownError) -> Answer:
        seen = error.template
        return {"signature": seen.signature, **self._outlook(seen.group, seen.service)}


class Receiver:
    """Use `run`, and at the end `stop`. `welcome`: the answer to each hello, without the number."""

    def __init__(
        self, stream: Bound, datagrams: Bound, batcher: Batcher, welcome: Answer, outlook: Outlook
    ) -> None:
        self._stream = stream
        self._datagrams = datagrams
        self._batcher = batcher
        self._welcome = welcome
        self._outlook = outlook
        self._buffer = bytearray(LENGTH.size + limits.FRAME_BYTES + READ_BYTES)
        self._view = memoryview(self._buffer)
        self._epoll = select.epoll()
        self._ready: FairQueue[int] = FairQueue()  # descriptors
        self._load = batcher.load
        self._slow_datagram: Datagram | None = None  # needs another slice
        self._greeting: list[Connection] = []  # said hello in this round
        self._connections: dict[int, Connection] = {}  # by descriptor
        self._places: Counter[int] = Counter()  # connections by account
        self._held: Counter[int] = Counter()  # bytes by account

    async def run(self, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Read until cancelled."""
        for bound in (self._stream, self._datagrams):
            self._epoll.register(bound.socket, select.EPOLLIN)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._end_slow_clients)
            task_status.started()
            while True:
                await self._read_round()

    async def stop(self) -> None:
        """Settle what was taken, tell all clients that the node stops, and close everything."""
        for bound in (self._stream, self._datagrams):
            self._epoll.unregister(bound.socket)
            call_with_alarms(bound.close)
        with trio.move_on_after(LAST_WORDS):
            while any(connection.unheard for connection in self._connections.values()):
                await self._read_round()
        try:
            await self._batcher.drain()
        finally:  # the samples of a burst may take longer than the node waits
            for connection in list(self._connections.values()):
                self._send_away(connection, "stopping")
            self._epoll.close()

    async def _read_round(self) -> None:
        if self._ready:
            await trio.lowlevel.checkpoint()
        else:
            await trio.lowlevel.wait_readable(self._epoll.fileno())
        # Wait before polling, so that an account that arrives meanwhile is served in this round.
        await self._batcher.wait_room()
        for handle, _ in self._epoll.poll(0):
            connection = self._connections.get(handle)
            self._ready.add(connection.user if connection else -handle, handle)
        self._ready.postpone(self._load.is_heavy)
        if self._ready and not self._load.is_heavy(self._ready.next_user):
            await self._read_slice(only_light=True)
        if not self._ready:
            return
        await self._batcher.wait_light_answered()
        if self._load.break_left:
            await trio.sleep(BREAK_POLL)
        else:
            await self._read_slice(only_light=False)

    async def _read_slice(self, *, only_light: bool) -> None:
        await self._batcher.wait_room()
        self._batcher.begin_round()
        with self._load.step():
            call_with_alarms(lambda: self._take_turns(only_light), after=LONG_ROUND)
        await self._load.pause_for_requests()
        await self._greet()

    def _take_turns(self, only_light: bool) -> None:
        """Read from sockets for one slice of time."""
        time = Slice()
        while self._ready and self._batcher.batch.room > 0:
            user, began = self._ready.next_user, thread_time()
            if only_light and self._load.is_heavy(user):
                return
            handle = self._ready.take()
            if handle == self._stream.socket.fileno():
                # All accounts share the listener. So it never counts as heavy, and accepting gets a separate slice.
                self._accept(Slice())
                time = Slice()
                continue
            connection = self._connections.get(handle)
            # A closed connection may have left its descriptor in the queue, and another account may own it now.
            if connection and connection.user == user:
                self._serve(connection, time)
            elif handle == self._datagrams.socket.fileno():
                self._receive_datagrams(time)
            self._load.add(user, thread_time() - began)
            if time.is_over():
                return

    def _accept(self, time: Slice) -> None:
        while True:
            try:
                sock, _ = self._stream.socket.accept()
            except BlockingIOError:
                return
            except OSError as error:  # most likely no descriptors are left; the next sweep tries again
                log.warning("could not accept a connection", reason=error.strerror)
                self._epoll.modify(self._stream.socket, 0)
                return
            self._admit(sock)
            if time.is_over():
                return

    def _admit(self, sock: socket.socket) -> None:
        self._batcher.counters["connections"] += 1
        sock.setblocking(False)
        peer = peer_of(sock)
        if self._places[peer.uid] >= limits.CONNECTIONS:
            self._batcher.count_ended("busy")
            _refuse_busy(sock)
            return
        # the client may have connected before the node prepared the socket of systemd
        refuse_descriptors(sock)
        connection = Connection(sock, peer, self._batcher, self._outlook, self.update)
        self._connections[connection.handle] = connection
        self._places[peer.uid] += 1
        self.update(connection)

    def _serve(self, connection: Connection, time: Slice) -> None:
        connection.since = trio.current_time()
        if connection.reading and not connection.ended and not connection.out:
            self._read(connection, time)
        if connection.hello:
            self._greeting.append(connection)
        self.update(connection)

    def _read(self, connection: Connection, time: Slice) -> None:
        """Take what the socket has. A paused connection first goes on with what was read before."""
        while True:
            kept = len(connection.rest)
            self._buffer[:kept] = connection.rest
            size, is_broken = 0, False
            if not connection.paused:
                try:
                    size = connection.socket.recv_into(self._view[kept:])
                except BlockingIOError:
                    return
                except OSError:
                    is_broken = True
                if not size:
                    connection.finish()
                    if not connection.paused:  # else the socket reports its end again
                        connection.ended, connection.broken = True, is_broken
                    return
            connection.feed(self._buffer, kept + size, time)
            much = size >= READ_BYTES // 4  # then there is probably more
            if not much or not connection.reading or connection.paused or time.is_over():
                return

    def _receive_datagrams(self, time: Slice) -> None:
        while datagram := self._slow_datagram or self._receive_datagram():
            self._slow_datagram = None
            if not self._take_datagram(datagram, time):
                self._slow_datagram = datagram._replace(frame=memoryview(bytes(datagram.frame)))
                handle = self._datagrams.socket.fileno()
                self._ready.add(-handle, handle)
                return
            if time.is_over() or self._batcher.batch.room <= 0:
                return

    def _receive_datagram(self) -> Datagram | None:
        room = self._view[: limits.FRAME_BYTES]
        try:
            size, ancillary, flags, _ = self._datagrams.socket.recvmsg_into([room], ANCILLARY_BYTES)
        except BlockingIOError:
            return None
        self._batcher.counters["datagrams"] += 1
        return Datagram(
            room[:size], room[0] in JSON_STARTS, peer_in(ancillary), bool(flags & socket.MSG_TRUNC)
        )

    def _take_datagram(self, datagram: Datagram, time: Slice) -> bool:
        """Count or refuse it. Returns False if it needs more time."""
        frame, json, peer, is_cut = datagram
        try:
            if is_cut:
                raise BadRecord("datagram too large")
            sent = decode_json(frame) if json else decode(frame)
            return self._batcher.take(sent, frame, json, peer._asdict(), time) is not None
        except UNREADABLE as error:
            self._batcher.count_refused(not_a_record(error), service_in(frame, json))
        except BadRecord as error:
            self._batcher.count_refused(str(error), service_in(frame, json))
        return True

    async def _greet(self) -> None:
        """Open the sessions of all clients that said hello in this round."""
        greeting, self._greeting = self._greeting, []
        if not greeting:
            return
        try:
            sessions = await self._batcher.sessions.open(
                [(each.hello or b"", each.user) for each in greeting]
            )
        except StoreError as error:
            log.error("could not read sessions", reason=str(error))
            for connection in greeting:
                connection.hello = None
                connection.on_failure("storage")
            return
        welcome = {**self._welcome, "requests": True} if self._batcher.keeps_requests else self._welcome
        for connection, session in zip(greeting, sessions, strict=True):
            connection.resume(session)
            connection.add({**welcome, "next": session.settled})
            self.update(connection)

    def update(self, connection: Connection) -> None:
        """Send answers. Then close the connection, or wait until it can go on."""
        connection.flush()
        if connection.finished:
            self._close(connection)
        if self._connections.get(connection.handle) is not connection:
            return
        self._watch(connection, connection.events)
        if connection.paused and not connection.out and not connection.is_waiting:
            # Continue with this connection first, so that few connections hold large buffers.
            self._ready.add(connection.user, connection.handle, first=True)
        held = len(connection.rest) + len(connection.out)
        self._held[connection.user] += held - connection.held
        connection.held = held
        if self._held[connection.user] > HELD_BYTES:
            self._batcher.count_ended("full")
            self._send_away(connection, "busy")

    def _watch(self, connection: Connection, events: int) -> None:
        """Wait for `events`. For none, the socket leaves the set, else a hang-up would be reported all the time."""
        before, connection.watched = connection.watched, events
        if not before and events:
            self._epoll.register(connection.handle, events)
        elif before and not events:
            self._epoll.unregister(connection.handle)
        elif before != events:
            self._epoll.modify(connection.handle, events)

    def _send_away(self, connection: Connection, reason: str) -> None:
        """The client may come back."""
        connection.over = {"error": reason, "retry": True}
        connection.flush()
        self._close(connection)

    def _close(self, connection: Connection) -> None:
        connection.leave()
        if self._connections.get(connection.handle) is not connection:
            return
        self._watch(connection, 0)
        del self._connections[connection.handle]
        self._places[connection.user] -= 1
        self._held[connection.user] -= connection.held
        call_with_alarms(connection.socket.close)

    async def _end_slow_clients(self) -> None:
        while True:
            await wait_beat(SWEEP)
            self._epoll.modify(self._stream.socket, select.EPOLLIN)
            # A ready socket waits for an overloaded node, so the delay is not the client's fault.
            ready = dict(self._epoll.poll(0, len(self._connections) + LISTENERS))
            for connection in list(self._connections.values()):
                is_overdue = trio.current_time() - connection.since > PATIENCE
                if connection.stuck and is_overdue and connection.handle not in ready:
                    self._batcher.count_ended("slow")
                    self._send_away(connection, f"nothing arrived for {PATIENCE:.0f} s")


def _refuse_busy(sock: socket.socket) -> None:
    """This must be cheap, because the connections of other accounts wait behind a flood of refused connections."""
    is_json = False
    with contextlib.suppress(OSError):  # the client may have said nothing yet
        is_json = sock.recv(1, socket.MSG_PEEK) == b"{"
    with contextlib.suppress(OSError):  # or it has gone
        sock.send(encode({"error": "busy", "retry": True}, is_json))
    call_with_alarms(sock.close)
