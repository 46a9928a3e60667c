"""Every use of what libp2p does not promise, each with its reason. For each there is a test that fails without it.

- Functions that are replaced for the whole process (`_REPLACED`)
- TCP with known sockets: if the library is cancelled while it closes a connection, the socket stays open for good. So
  the stack closes what is left when its services have ended.
- Pubsub that loses no messages, repeats none, and survives bad ones
- The part that owns the connections, without what ends a node or locks its members out
"""

import importlib.metadata
import time
from collections import deque
from contextlib import nullcontext, suppress
from ipaddress import ip_address
from typing import Any, cast

import libp2p.io.utils as read_utils
import libp2p.network.health.monitor as monitor
import libp2p.protocol_muxer.multiselect_communicator as multiselect
import libp2p.pubsub.gossipsub as gossipsub
import libp2p.pubsub.pubsub as pubsub
import trio
from libp2p.abc import IMuxedConn, INetConn, INetStream, IRawConnection, ISecureTransport
from libp2p.connection_types import ConnectionType
from libp2p.custom_types import THandler, TProtocol
from libp2p.exceptions import ParseError
from libp2p.host.basic_host import BasicHost
from libp2p.host.ping import PingService
from libp2p.io.abc import Reader, ReadWriteCloser
from libp2p.io.trio import TrioTCPStream
from libp2p.network.auto_connector import AutoConnector
from libp2p.network.connection.exceptions import RawConnError
from libp2p.network.connection.raw_connection import RawConnection
from libp2p.network.connection.swarm_connection import SwarmConn
from libp2p.network.exceptions import SwarmException
from libp2p.network.health.ping_probe import ConnectionPingResult, ping_connection
from libp2p.network.swarm import Swarm
from libp2p.network.tag_store import TagStore
from libp2p.peer.id import ID
from libp2p.protocol_muxer.multiselect import Multiselect
from libp2p.pubsub.gossipsub import GossipSub
from libp2p.pubsub.pb import rpc_pb2
from libp2p.pubsub.pubsub import Pubsub
from libp2p.pubsub.rpc_queue import RpcQueue
from libp2p.security.noise.transport import PROTOCOL_ID as NOISE
from libp2p.security.pnet.psk_conn import PskConn
from libp2p.security.secure_session import SecureSession
from libp2p.stream_muxer.yamux.yamux import YamuxStream
from libp2p.tools.anyio_service.trio_manager import TrioManager
from libp2p.transport.exceptions import MuxerUpgradeFailure
from libp2p.transport.tcp.tcp import TCP, TCPListener
from libp2p.utils.varint import read_varint_prefixed_bytes_limited
from multiaddr import Multiaddr

from node.cluster import NetworkError
from node.cluster.network.light_callers import LightCallers
from node.cluster.network.links import (
    NONCES,
    HandshakeTurns,
    Links,
    SaidNothing,
    StrangerQueue,
    WaitingRoom,
    check_key,
    close_all,
)
from node.cluster.network.settings import KEY_NOT_SHOWN, NetworkStatistics, describe

PINNED = "0.8.1"  # version of the library
READS_PER_FRAME = 2000
PROTOCOL_BYTES = 1024  # of the name of a protocol, as in other implementations
MAX_MESSAGE = 32 * 1024  # bytes; with its envelope it must fit links that deliver tiny segments
QUEUE_MESSAGES = 1024  # for a neighbour
REMEMBER_SECONDS = 120  # how long the id of a message is known
CLOSE_SECONDS = 1.0  # for saying goodbye to one peer
LOOK_SECONDS = 0.1  # between two looks at whether a peer has become a member
WRITE_SECONDS = 0.1  # that a cancelled write waits for room in its socket
STRANGER_BYTES = 512 * 1024  # that a connection with a peer that is not a member may hold unread
STRANGER_STREAMS = 32  # that such a peer may open on a connection; the library starts a task for each

_read = SecureSession.read
_read_raw = RawConnection.read
_write = TrioTCPStream.write
_close = SwarmConn.close
_answer_pings = PingService.handle_ping
_give_credit: Any = vars(YamuxStream)["_auto_tune_and_send_window_update"]


def _accept_record(*_: object) -> bool:
    """Each message carries a signed record of the sender's addresses, which costs a third of pubsub. If the record is
    older than another, because a clock was set back, the message is dropped. We have our own address book.
    """
    return True


def _send_no_record(_host: object) -> tuple[bytes, bool]:
    return b"", False


async def _read_protocol(reader: Reader) -> bytes:
    """The name of a protocol may have any length, so one caller could fill the memory during its handshake."""
    name = await read_varint_prefixed_bytes_limited(reader, PROTOCOL_BYTES)
    if not name.endswith(b"\n"):
        raise ParseError("the protocol name does not end in a newline")
    return name[:-1]


async def _give_credit_in_bulk(stream: YamuxStream, *, bytes_read: int = 0) -> None:
    """Half of all frames give a few bytes back to the window of a sender. Half a window at a time is soon enough."""
    inner = cast("Any", stream)
    buffered = len(inner.conn.stream_buffers.get(inner.stream_id, b""))
    missing = inner.target_recv_window - inner.recv_window - buffered
    owed = max(missing, inner._pending_recv_release + bytes_read)
    if bytes_read and owed < inner._grow_threshold():
        inner._pending_recv_release += bytes_read
    else:
        await _give_credit(stream, bytes_read=bytes_read)


def _find_no_parent(*_: object) -> None:
    """A task of the library ends only after every task that it started. If a stream breaks on a connection that holds,
    its sender starts a successor, so two more tasks stay each time. The search for parents costs time, too.
    """


async def _read_or_end(connection: RawConnection, n: int | None = None) -> bytes:
    """The library reads on after the end of a connection, until it has used up all reads of a frame."""
    data = await _read_raw(connection, n)
    if not data and n != 0:
        raise RawConnError("the peer has closed the connection")
    return data


async def _write_despite_cancel(tcp: TrioTCPStream, data: bytes) -> None:
    """The library drops a cancelled write after it has encrypted it. Then the peer can decrypt nothing that follows."""
    # the library's write meets the same error again, and reports it
    with trio.move_on_after(WRITE_SECONDS, shield=True), suppress(OSError, trio.ClosedResourceError):
        data = data[await tcp.stream.socket.send(data) :]
    if data:
        await _write(tcp, data)


async def _close_despite_cancel(connection: SwarmConn) -> None:
    """If closing is cancelled, the library lists the dead connection for good. In the end it refuses all new ones."""
    with trio.move_on_after(3 * CLOSE_SECONDS, shield=True):
        await _close(connection)


async def _read_and_note(session: SecureSession, n: int | None = None) -> bytes:
    """One encrypted message may hold 5,000 frames. The library would read all of them while other tasks wait."""
    await trio.lowlevel.checkpoint()
    data = await _read(session, n)
    cast("Any", session).heard_at = trio.current_time()
    return data


async def _ping_if_silent(
    conn: INetConn, *, ping_timeout: float, **settings: Any
) -> ConnectionPingResult:
    """Pings are half of what a node costs at rest. A peer that just sent something needs none."""
    session: object = getattr(conn.muxed_conn, "secured_conn", None)
    heard_at = getattr(session, "heard_at", float("-inf"))
    if trio.current_time() - heard_at < ping_timeout / 2:
        return ConnectionPingResult(success=True, skipped=True)
    return await ping_connection(conn, ping_timeout=ping_timeout, **settings)


def _identify_nobody(*_: object, **__: object) -> None:
    """The library asks each new peer about itself, and keeps all of the answer for good: a megabyte, if a stranger
    wants. We need none of it.
    """


def _record_no_peer(*_: object) -> None:
    """The library keeps the ids of peers that have gone, and a stranger can use a new id for each connection."""


async def _answer_pings_and_forget(service: PingService, stream: INetStream) -> None:
    """The library also keeps the id of each peer that has sent a ping."""
    streams, peer_id = cast("Any", service)._inbound_streams, stream.muxed_conn.peer_id
    try:
        await _answer_pings(service, stream)
    finally:
        if not streams.get(peer_id):
            streams.pop(peer_id, None)


_REPLACED: list[tuple[Any, str, Any]] = [
    (pubsub, "maybe_consume_signed_record", _accept_record),
    (gossipsub, "maybe_consume_signed_record", _accept_record),
    (pubsub, "env_to_send_in_RPC", _send_no_record),
    (gossipsub, "env_to_send_in_RPC", _send_no_record),
    # A frame that arrives in more than 101 pieces is taken for a broken connection.
    (read_utils.read_exactly, "__defaults__", (READS_PER_FRAME,)),
    (RawConnection, "read", _read_or_end),
    (TrioTCPStream, "write", _write_despite_cancel),
    (SwarmConn, "close", _close_despite_cancel),
    (multiselect, "read_delim", _read_protocol),
    # A connection in a private network lacks these two, so nobody learns its address.
    (PskConn, "_actual_addresses", None),
    (PskConn, "_connection_type", ConnectionType.DIRECT),
    (YamuxStream, "_auto_tune_and_send_window_update", _give_credit_in_bulk),
    (TrioManager, "_find_parent_task", _find_no_parent),
    (SecureSession, "read", _read_and_note),
    (monitor, "ping_connection", _ping_if_silent),
    (BasicHost, "_schedule_identify", _identify_nobody),
    (AutoConnector, "record_disconnect", _record_no_peer),
    (TagStore, "record_connection", _record_no_peer),
    (PingService, "handle_ping", _answer_pings_and_forget),
]
for _where, _name, _ours in _REPLACED:  # at import, because visits to a node have no stack
    setattr(_where, _name, _ours)


class KnownTcp(TCP):
    def __init__(self) -> None:
        super().__init__()
        self._open: list[TrioTCPStream] = []

    async def dial(self, maddr: Multiaddr) -> IRawConnection:
        connection = await super().dial(maddr)
        if isinstance(connection, RawConnection):
            self._remember(connection.stream)
        return connection

    def create_listener(self, handler_function: THandler) -> TCPListener:
        async def remember(stream: ReadWriteCloser) -> None:
            self._remember(stream)
            await handler_function(stream)

        return super().create_listener(remember)

    def close_all(self) -> None:
        """Close every socket without waiting for anything."""
        for stream in self._open:
            stream.stream.socket.close()

    def close_at(self, remote: tuple[str, int] | None) -> None:
        """Close the sockets to one remote address."""
        for stream in self._open:
            if stream.get_remote_address() == remote:
                stream.stream.socket.close()

    def _remember(self, stream: ReadWriteCloser) -> None:
        stream = cast("TrioTCPStream", stream)
        set_remote_address(stream)
        self._open = [known for known in self._open if known.stream.socket.fileno() != -1]
        self._open.append(stream)


def set_remote_address(stream: TrioTCPStream) -> None:
    """The library does not know the other end of an IPv6 connection. Then nobody learns where a node is that listens
    on `::`.
    """
    with suppress(OSError):  # it has hung up
        host, port = stream.stream.socket.getpeername()[:2]
        ip = ip_address(host.partition("%")[0])
        ip = getattr(ip, "ipv4_mapped", None) or ip
        cast("Any", stream)._cached_remote_address = str(ip), port


def known_tcp(swarm: Swarm) -> list[KnownTcp]:
    return [one for one in swarm.transport_manager.get_transports() if isinstance(one, KnownTcp)]


class GuardedPubsub(Pubsub):
    """Messages go straight to `inbox`. The library's own subscriptions hold 32 and drop the rest."""

    def __init__(
        self,
        host: BasicHost,
        router: GossipSub,
        links: Links,
        inbox: trio.MemorySendChannel[tuple[str, bytes]],
        statistics: NetworkStatistics,
    ) -> None:
        # The validation cache is searched from end to end for every message.
        super().__init__(
            host, router, strict_signing=True, seen_ttl=REMEMBER_SECONDS, validation_cache_size=64
        )
        # The library counts from the time in seconds. After a restart, peers would take new messages for old ones.
        self.counter = time.time_ns()
        self.peer_queues = _WideQueues(statistics)
        self._links = links
        self._inbox = inbox
        self._statistics = statistics
        self._registering: set[ID] = set()

    def is_valid(self, _forwarder: ID, message: rpc_pb2.Message) -> bool:
        """Whether a message is delivered and passed on."""
        origin = ID(message.from_id)
        if origin == self.my_id:
            return True
        if len(message.data) <= MAX_MESSAGE and self._links.is_member(str(origin)):
            return True
        self._statistics.reject("invalid message", f"from {origin}")
        return False

    async def continuously_read_stream(self, stream: INetStream) -> None:
        """Two megabytes of messages keep a node busy for seconds, and somebody with an old invitation can send them.

        So a stream is read from the moment when its peer is a member. Until then, its first messages wait.
        """
        while not self._links.is_member(str(stream.muxed_conn.peer_id)):
            if stream.muxed_conn.is_closed:
                return
            await trio.sleep(LOOK_SECONDS)
        await super().continuously_read_stream(stream)

    async def push_msg(self, msg_forwarder: ID, msg: rpc_pb2.Message) -> None:
        """A message whose key cannot be parsed would end the whole host."""
        try:
            await super().push_msg(msg_forwarder, msg)
        except Exception as error:
            self._statistics.reject("bad message", f"from {msg_forwarder}: {describe(error)}")

    async def _handle_new_peer(self, peer_id: ID) -> None:
        """A neighbour that is met twice at once would get two streams. Nobody would close the first one."""
        if peer_id in self._registering:
            return
        self._registering.add(peer_id)
        try:
            await super()._handle_new_peer(peer_id)
        finally:
            self._registering.discard(peer_id)

    async def write_msg(self, stream: INetStream, rpc_msg: rpc_pb2.RPC) -> bool:
        """Somebody with an old invitation can connect, too. So only members get messages."""
        if rpc_msg.publish and not self._links.is_member(str(stream.muxed_conn.peer_id)):
            rpc_msg.ClearField("publish")
        return await super().write_msg(stream, rpc_msg)

    def notify_subscriptions(self, publish_message: rpc_pb2.Message) -> None:
        origin = ID(publish_message.from_id)
        if origin == self.my_id:
            return
        try:
            self._inbox.send_nowait((str(origin), publish_message.data))
        except trio.WouldBlock:
            self._statistics.overflowed += 1


class _WideQueues(dict[ID, RpcQueue]):
    """The library's queue for a neighbour holds 32 messages and drops the rest without a word."""

    def __init__(self, statistics: NetworkStatistics) -> None:
        super().__init__()
        self._statistics = statistics

    def __setitem__(self, peer_id: ID, queue: RpcQueue) -> None:
        cast("Any", queue)._queue.max_size = QUEUE_MESSAGES
        push = queue.push

        def push_or_count(rpc: rpc_pb2.RPC, priority: bool = False) -> bool:
            taken = push(rpc, priority)
            self._statistics.dropped += not taken
            return taken

        queue.push = push_or_count
        super().__setitem__(peer_id, queue)


class GuardedSwarm(Swarm):
    """Made of the library's object by `guard`, because `new_host` always makes its own class."""

    _links: Links
    _callers: LightCallers
    _statistics: NetworkStatistics
    _waiting: WaitingRoom
    _greeting: WaitingRoom
    _handshakes: HandshakeTurns
    _nonces: deque[bytes]
    _strangers: StrangerQueue

    @classmethod
    def guard(
        cls,
        swarm: Swarm,
        links: Links,
        statistics: NetworkStatistics,
        callers: LightCallers | None = None,
    ) -> None:
        guarded = cast("GuardedSwarm", swarm)
        cast("Any", guarded).__class__ = cls
        guarded._links = links
        guarded._callers = callers or LightCallers(statistics)
        guarded._statistics = statistics
        guarded._waiting = WaitingRoom()
        guarded._greeting = WaitingRoom()
        guarded._handshakes = HandshakeTurns()
        guarded._nonces = deque(maxlen=NONCES)
        guarded._strangers = StrangerQueue()
        guarded._guard_streams()
        # It counts every connection that is refused for ever: after a thousand nobody comes in.
        guarded.set_resource_manager(None)

    def _guard_streams(self) -> None:
        """An exception in any stream handler, or garbage on a pubsub stream, would end the whole host."""
        handle = self.common_stream_handler

        async def guarded(stream: INetStream) -> None:
            connection, peer_id = cast("Any", stream.muxed_conn), str(stream.muxed_conn.peer_id)
            if not self._links.is_member(peer_id):
                # Closed streams count, too, because a stranger can reset each stream at once.
                connection.stranger_streams = getattr(connection, "stranger_streams", 0) + 1
                if connection.stranger_streams > STRANGER_STREAMS:
                    self._statistics.reject("too many streams", peer_id)
                    await connection.close()
                    return
            try:
                await handle(stream)
            except Exception as error:
                self._statistics.reject("bad stream", f"from {peer_id}: {describe(error)}")
                await stream.reset()

        self.set_stream_handler(guarded)

    async def dial_peer(self, peer_id: ID) -> list[INetConn]:
        """The library dials every peer that it has heard of, up to 200, and any to which a stream is opened."""
        raise SwarmException(f"not connected to {peer_id}")

    async def _handle_inbound_connection(
        self, read_write_closer: ReadWriteCloser, maddr: Multiaddr
    ) -> None:
        """The library gives a place to each caller, and takes it back when the swarm ends.

        So idle strangers keep members out, and in the end the listener is deaf.
        """
        caller, psk = read_write_closer, self.psk
        noise = self.upgrader.security_multistream.transports[NOISE]
        try:
            if psk:
                async with self._waiting.enter(caller):
                    caller = await check_key(caller, psk, self._nonces)
            raw = RawConnection(caller, False)
            private = PskConn(raw, psk) if psk else raw
            async with self._greeting.enter(caller):
                with self._handshakes.limit(caller):
                    link = await self._accept_link(private, noise)
        except SaidNothing:
            self._statistics.rejected[KEY_NOT_SHOWN] += 1  # without a warning
        except MuxerUpgradeFailure:
            pass  # the caller knew only a name, and wanted to learn the peer id
        except Exception as error:
            self._statistics.reject(KEY_NOT_SHOWN, describe(error))
        else:
            if link is not None:
                await cast("Any", link).event_closed.wait()  # the socket is closed when this method ends
                return
            await self._callers.serve(private, noise)
        await caller.close()

    async def _accept_link(self, private: IRawConnection, noise: ISecureTransport) -> IMuxedConn | None:
        """None if the caller is a light node. The library would make a link of every connection."""
        offer = Multiselect({TProtocol(name): None for name in (NOISE, *self._callers.protocols())})
        with trio.fail_after(self.connection_config.inbound_upgrade_timeout):
            protocol, _ = await offer.negotiate(multiselect.MultiselectCommunicator(private))
            if protocol != NOISE:
                return None
            session = await noise.secure_inbound(private)
            link = await self.upgrader.upgrade_connection(session, session.get_remote_peer())
        await self.add_conn(link, "inbound")
        return link

    async def add_conn(self, muxed_conn: IMuxedConn, direction: str = "unknown") -> SwarmConn:
        """Ask about the peer before pubsub hears of it. The library's gate knows only IP addresses."""
        self._limit_goodbye(muxed_conn)
        self._limit_unread(muxed_conn)
        peer_id = str(muxed_conn.peer_id)
        # The library lists a connection only later. So strangers enter one at a time, or all would pass the limits.
        is_wanted = direction == "outbound" or self._links.is_member(peer_id)
        remote = cast("Any", muxed_conn).get_remote_address()
        async with nullcontext(True) if is_wanted else self._strangers.turn(remote) as has_turn:
            reason = self._links.why_refuse(peer_id) if has_turn else "too many strangers are waiting"
            if not reason:
                await close_all(self._links.displaced_by(peer_id))
                return await super().add_conn(muxed_conn, direction)
        self._statistics.reject("connection refused", f"{peer_id}: {reason}")
        await muxed_conn.close()
        raise SwarmException(f"connection refused: {reason}")

    def initialize_connection_health(self, peer_id: ID, connection: INetConn) -> None:
        """The health monitor also asks for this after a connection has ended, and would then keep it for good."""
        if not connection.is_closed:
            super().initialize_connection_health(peer_id, connection)

    def _limit_unread(self, muxed_conn: IMuxedConn) -> None:
        """The library notices if a peer sends more than it may, but keeps it. So one stream could fill the memory."""
        connection = cast("Any", muxed_conn)
        read = connection._read_data_body

        async def read_if_room(length: int) -> bytes:
            unread = sum(map(len, connection.stream_buffers.values()))
            if unread + length > STRANGER_BYTES and not self._links.is_member(str(muxed_conn.peer_id)):
                self._statistics.reject("receive buffer full", f"from {muxed_conn.peer_id}")
                raise trio.TooSlowError  # then the library closes the connection
            return await read(length)

        connection._read_data_body = read_if_room

    def _limit_goodbye(self, muxed_conn: IMuxedConn) -> None:
        """Closing says goodbye first, and waits for ever if a frozen peer reads nothing any more."""
        connection = cast("Any", muxed_conn)
        close = connection.close

        async def close_in_time(*reason: int) -> None:
            with trio.move_on_after(CLOSE_SECONDS) as scope:
                await close(*reason)
            if scope.cancelled_caught:
                for transport in known_tcp(self):
                    transport.close_at(connection.get_remote_address())

        connection.close = close_in_time


def check_version() -> None:
    """Raise NetworkError if another version of the library is installed. Private names may differ there."""
    found = importlib.metadata.version("libp2p")
    if found != PINNED:
        raise NetworkError(
            f"libp2p {found} is installed, but this program needs another version: pip install libp2p=={PINNED}"
        )
