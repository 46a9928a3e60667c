"""A node survives hostile peers and faults of the library. Each test fails without its work-around."""

import socket
import struct
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import libp2p.network.health.monitor as monitor
import libp2p.pubsub.gossipsub as gossipsub
import libp2p.pubsub.pubsub as pubsub
import pytest
import trio
import trio.testing
from libp2p.abc import INetStream
from libp2p.custom_types import TProtocol
from libp2p.host.exceptions import StreamFailure
from libp2p.host.ping import ID as PING
from libp2p.host.ping import perform_ping_roundtrip
from libp2p.identity.identify.identify import ID as IDENTIFY
from libp2p.identity.identify_push.identify_push import ID_PUSH
from libp2p.io.abc import Reader
from libp2p.io.exceptions import IOException
from libp2p.io.utils import read_exactly
from libp2p.network.connection.raw_connection import RawConnection
from libp2p.network.exceptions import SwarmException
from libp2p.peer.envelope import seal_record
from libp2p.peer.peer_record import PeerRecord
from libp2p.pubsub.pb import rpc_pb2
from libp2p.security.secure_session import SecureSession
from libp2p.stream_muxer.yamux.yamux import FLAG_RST, FLAG_SYN, TYPE_DATA, YAMUX_HEADER_FORMAT, Yamux
from libp2p.utils import encode_varint_prefixed
from multiaddr import Multiaddr

from node.cluster.network import Network, NetworkError, discovery, host
from node.cluster.network import test_address as probe
from node.cluster.network.host import TOPIC
from node.cluster.network.settings import library_id
from node.cluster.network.workarounds.patches import check_version
from node.cluster.network.workarounds.swarm import STRANGER_STREAMS
from node.cluster.network.workarounds.tcp import known_tcp
from tests.integration.network_fleet import (
    OTHER_PSK,
    PATIENCE,
    PSK,
    Stranger,
    address_of,
    fleet_in,
    key_of,
    linked,
    reaches,
    stack_of,
    stranger,
    until,
)

MESHSUB = TProtocol("/meshsub/1.1.0")
GARBAGE = encode_varint_prefixed(b"\xff" * 40)


def message_with_a_key_of_junk() -> bytes:
    message = rpc_pb2.Message(from_id=b"\x12\x20" + bytes(32), seqno=b"1", data=b"x", topicIDs=[TOPIC])
    message.key, message.signature = b"junk", b"junk"
    return encode_varint_prefixed(rpc_pb2.RPC(publish=[message]).SerializeToString())


async def send_on_pubsub(mallory: Stranger, network: Network, frame: bytes) -> None:
    if not mallory.swarm.get_connections():
        await mallory.connect(network)
    stream = await mallory.host.new_stream(library_id(network.peer_id), [MESHSUB])
    await stream.write(frame)


@pytest.mark.long
async def test_a_hostile_pubsub_frame_is_counted_and_harms_nothing(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice, bob = await fleet.pair(repair_after=1000.0)
        for frame, reason in ((GARBAGE, "bad stream"), (message_with_a_key_of_junk(), "bad message")):
            await send_on_pubsub(mallory, alice, frame)
            await until(lambda reason=reason: alice.statistics().rejected[reason])
        await reaches(bob, alice)
        assert not fleet.events("network failed")


@pytest.mark.long
async def test_messages_of_a_peer_are_read_when_it_has_become_a_member(tmp_path: Path) -> None:
    """Somebody with an old invitation could keep the node busy for minutes with a few megabytes."""
    subscription = rpc_pb2.RPC(subscriptions=[rpc_pb2.RPC.SubOpts(subscribe=True, topicid=TOPIC)])
    members = set[str]()
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice = await fleet.start("alice", repair_after=1000.0)
        alice.accept(lambda _: True, members.__contains__)
        for _ in range(2):  # when the second stream is open, the message on the first one has arrived
            await send_on_pubsub(
                mallory, alice, encode_varint_prefixed(subscription.SerializeToString())
            )
        assert not stack_of(alice).pubsub.peer_topics
        members.add(mallory.peer_id)
        await until(lambda: stack_of(alice).pubsub.peer_topics)


async def test_a_stranger_cannot_fill_the_memory_with_a_stream_that_nobody_reads(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice = await fleet.start("alice", repair_after=1000.0)
        alice.accept(lambda _: True, lambda _: False)
        await mallory.connect(alice)
        stream: Any = await mallory.host.new_stream(library_id(alice.peer_id), [MESHSUB])
        number = stream.muxed_stream.stream_id
        frame = struct.pack(YAMUX_HEADER_FORMAT, 0, TYPE_DATA, 0, number, 60_000) + bytes(60_000)
        with suppress(IOException):  # closed before all is sent
            for _ in range(20):
                await stream.muxed_conn.secured_conn.write(frame)
        await until(lambda: alice.statistics().rejected["receive buffer full"] == 1)
        await until(lambda: not alice.peers())


@pytest.mark.long
async def test_a_stranger_that_opens_many_streams_is_disconnected(tmp_path: Path) -> None:
    """Each stream costs a task, and thousands of them delay all others."""
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice = fleet.make("alice", repair_after=1000.0)
        alice.accept(lambda _: True, lambda _: False)
        await fleet.run(alice)
        connection = cast("Any", (await mallory.connect(alice)).muxed_conn)
        await until(alice.peers)
        opening = partial(struct.pack, YAMUX_HEADER_FORMAT, 0, TYPE_DATA, FLAG_SYN)
        await connection.secured_conn.write(b"".join(opening(n, 0) for n in range(101, 301, 2)))
        await until(lambda: not alice.peers())
        assert alice.statistics().rejected["too many streams"]


async def test_a_stranger_that_resets_each_of_many_streams_is_disconnected(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice = fleet.make("alice", repair_after=1000.0)
        alice.accept(lambda _: True, lambda _: False)
        await fleet.run(alice)
        connection = cast("Any", (await mallory.connect(alice)).muxed_conn)
        await until(alice.peers)
        opening = partial(struct.pack, YAMUX_HEADER_FORMAT, 0, TYPE_DATA, FLAG_SYN | FLAG_RST)
        await connection.secured_conn.write(b"".join(opening(n, 0) for n in range(101, 301, 2)))
        await until(lambda: not alice.peers())
        assert alice.statistics().rejected["too many streams"]


@pytest.mark.long
async def test_streams_of_a_member_do_not_count_towards_the_limit_for_strangers(tmp_path: Path) -> None:
    members = set[str]()
    async with fleet_in(tmp_path) as fleet, stranger() as bob:
        alice = fleet.make("alice", repair_after=1000.0)
        alice.accept(lambda _: True, members.__contains__)
        await fleet.run(alice)
        await bob.connect(alice)
        for number in range(2 * STRANGER_STREAMS):
            if number == STRANGER_STREAMS // 2:
                members.add(bob.peer_id)
            await (await bob.host.new_stream(library_id(alice.peer_id), [IDENTIFY])).reset()
        assert not alice.statistics().rejected["too many streams"]


async def test_other_tasks_run_between_frames_that_arrived_together() -> None:
    session: Any = SecureSession.__new__(SecureSession)
    session._reset_internal_buffer()
    session._fill(bytes(60_000))
    with trio.testing.assert_checkpoints():
        await session.read(struct.calcsize(YAMUX_HEADER_FORMAT))


@pytest.mark.long
async def test_a_peer_cannot_fill_the_memory_with_what_it_says_about_itself(tmp_path: Path) -> None:
    identified, asked = trio.Event(), trio.Event()

    async def identify(_stream: INetStream) -> None:
        identified.set()

    async def answer(_stream: INetStream) -> None:
        asked.set()

    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice = await fleet.start("alice", repair_after=1000.0)
        mallory.host.set_stream_handler(IDENTIFY, identify)
        mallory.host.set_stream_handler(TProtocol(discovery.PROTOCOL), answer)
        await mallory.connect(alice)
        await asked.wait()  # the library would ask as soon as they are connected, which is earlier
        assert not identified.is_set()
        with pytest.raises(StreamFailure):
            await mallory.host.new_stream(library_id(alice.peer_id), [ID_PUSH])


@pytest.mark.long
async def test_failed_stack_is_rebuilt_with_the_current_address_and_key(tmp_path: Path) -> None:
    async def explode() -> None:
        raise RuntimeError("forced")

    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair()
        before = alice.addresses
        stack_of(alice).swarm.manager.run_task(explode)
        await until(lambda: fleet.events("network failed"))
        assert "forced" in fleet.events("network failed")[0]["reason"]
        await until(lambda: alice.stack)
        await linked(alice, bob)
        alice.set_key(OTHER_PSK)
        await stack_of(alice).pubsub.get_manager().stop()  # this one ends without an error
        await until(lambda: len(fleet.events("network failed")) == 2 and alice.stack)
        assert alice.addresses == before
        await linked(alice, await fleet.start("carol", psk=OTHER_PSK, seeds=tuple(before)))


@pytest.mark.parametrize("hosts", [("/ip4/0.0.0.0", "/ip6/::"), ("/ip6/::", "/ip4/0.0.0.0")])
@pytest.mark.long
async def test_node_listens_on_one_port_with_ipv4_and_ipv6(
    tmp_path: Path, hosts: tuple[str, str]
) -> None:
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice", listen=tuple(f"{host}/tcp/{port}" for host in hosts))
        for loopback in ("/ip4/127.0.0.1", "/ip6/::1"):
            assert (
                await probe(f"{loopback}/tcp/{port}/p2p/{alice.peer_id}", PSK, key_of("bob"), PATIENCE)
                is None
            )


@pytest.mark.long
async def test_node_that_cannot_listen_at_its_first_start_says_so(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(address: str) -> None:
        raise NetworkError(f"cannot listen on {address}")  # another program was faster

    monkeypatch.setattr(host, "check_port", refuse)
    with pytest.RaisesGroup(
        pytest.RaisesExc(NetworkError, match="cannot listen"), flatten_subgroups=True
    ):
        async with fleet_in(tmp_path, patience=20) as fleet:
            await fleet.start("alice")


@pytest.mark.long
async def test_peer_can_reconnect_often(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        # the library accepts 12 connections per peer
        alice = await fleet.start("alice", max_links=1, dials=0, repair_after=1000.0)
        tasks = trio.lowlevel.current_statistics().tasks_living
        for _ in range(14):
            await mallory.connect(alice)
            await until(alice.peers)
            await mallory.swarm.close_peer(library_id(alice.peer_id))
            await until(lambda: not alice.peers())
        await until(lambda: trio.lowlevel.current_statistics().tasks_living < tasks + 14)


@pytest.mark.long
async def test_node_remembers_nothing_of_a_stranger_that_has_gone(tmp_path: Path) -> None:
    """Somebody with an old invitation can use a new peer id for each connection."""
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice = await fleet.start("alice", dials=0, repair_after=1000.0)
        stack = cast("Any", stack_of(alice))
        await mallory.connect(alice)
        stream = await mallory.host.new_stream(library_id(alice.peer_id), [PING])
        await perform_ping_roundtrip(stream)
        pingers = stack.host.get_mux().handlers[PING].__self__._inbound_streams
        await mallory.swarm.close_peer(library_id(alice.peer_id))
        await until(lambda: not stack.pubsub.peers and not any(pingers.values()))
        await trio.testing.wait_all_tasks_blocked()
        assert (pingers, stack.swarm.auto_connector._recent_disconnects) == ({}, {})


@pytest.mark.long
async def test_subscriptions_are_repeated(tmp_path: Path) -> None:
    """The library sends them once for each stream."""
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair()
        stack_of(alice).pubsub.peer_topics.clear()
        await linked(alice, bob)
        assert not stack_of(alice).pubsub.get_hello_packet().senderRecord  # a stream that nobody needs


async def forget_in_pubsub(network: Network, other: Network, monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the peer connected but outside pubsub, as after a stall during negotiation."""

    def gone(_peer: object) -> bool:
        return False

    with monkeypatch.context() as patch:
        patch.setattr(stack_of(network).pubsub, "_peer_is_connected", gone)
        vars(pubsub.Pubsub)["_handle_dead_peer"](stack_of(network).pubsub, library_id(other.peer_id))


@pytest.mark.long
async def test_a_connected_peer_outside_pubsub_is_repaired(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair(repair_after=1.0)
        await forget_in_pubsub(alice, bob, monkeypatch)
        assert not stack_of(alice).in_pubsub()
        await linked(alice, bob)
        await reaches(alice, bob)


@pytest.mark.long
async def test_neighbour_with_two_simultaneous_connections_gets_one_stream(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair(repair_after=1000.0)
        him = library_id(bob.peer_id)
        # The old stream stays open, because pubsub may replace a broken stream before the count begins.
        await forget_in_pubsub(alice, bob, monkeypatch)
        opened = 0
        open_stream = stack_of(alice).host.new_stream

        async def count(*args: Any) -> Any:
            nonlocal opened
            opened += discovery.PROTOCOL not in args[1]  # peer exchange may open its own meanwhile
            return await open_stream(*args)

        monkeypatch.setattr(stack_of(alice).host, "new_stream", count)
        async with trio.open_nursery() as nursery:
            for _ in range(2):
                nursery.start_soon(stack_of(alice).pubsub.ensure_peer_stream, him)
        await linked(alice, bob)
        assert opened == 1


@pytest.mark.long
async def test_broken_stream_on_a_working_link_leaves_no_task(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair(announce_every=0.05)
        streams, him = stack_of(alice).pubsub.peers, library_id(bob.peer_id)

        def pending() -> int:
            return stack_of(alice).pubsub.manager.stats.tasks.pending_count

        before = pending()
        for _ in range(10):
            broken = streams[him]
            await broken.reset()
            await until(lambda broken=broken: streams.get(him, broken) is not broken)
        await until(lambda: pending() < before + 10)  # without the work-around, each leaves two


@pytest.mark.long
async def test_library_opens_no_connections_by_itself(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice", dials=0)
        bob = await fleet.start("bob", dials=0)
        stack = stack_of(alice)
        stack.swarm.connection_config.low_watermark = stack.swarm.connection_config.min_connections = 2
        stack.swarm.peerstore.add_addrs(library_id(bob.peer_id), [Multiaddr(address_of(bob))], 100)
        await stack.swarm.auto_connector.maybe_connect()
        with pytest.raises(SwarmException, match="not connected"):
            await stack.host.new_stream(library_id(bob.peer_id), [MESHSUB])
        assert not stack.swarm.get_connections()


def test_message_with_an_older_address_record_is_accepted() -> None:
    """A clock that was set back creates older records."""
    mallory = Stranger("mallory", "")
    peer_id, where = library_id(mallory.peer_id), [Multiaddr("/ip4/127.0.0.1/tcp/1")]
    key = mallory.host.get_private_key()
    for number in (2, 1):
        record = seal_record(PeerRecord(peer_id, where, number), key).marshal_envelope()
        for module in (pubsub, gossipsub):
            assert vars(module)["maybe_consume_signed_record"](
                rpc_pb2.RPC(senderRecord=record), mallory.host, peer_id
            )


class Pieces(Reader):
    """A connection that delivers 500 bytes at a time."""

    async def read(self, n: int | None = None) -> bytes:
        return bytes(min(n or 500, 500))


async def test_the_end_of_a_connection_is_noticed_at_the_first_read() -> None:
    """Each closed connection kept the node busy for 40 ms."""
    reads = list[int]()

    async def read(n: int) -> bytes:
        reads.append(n)
        return b""

    with pytest.raises(IOException):
        await read_exactly(RawConnection(cast("Any", SimpleNamespace(read=read)), False), 12)
    assert reads == [12]


async def test_frame_in_many_pieces_is_read_completely() -> None:
    assert len(await read_exactly(Pieces(), 64 * 1024)) == 64 * 1024


@pytest.mark.long
async def test_refused_peer_is_disconnected(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice, bob = await fleet.pair(repair_after=1000.0)
        await mallory.connect(alice)
        await until(lambda: len(alice.peers()) == 2)
        assert all(link.address.startswith("/ip4/127.0.0.1/tcp/") for link in alice.peers())
        alice.accept(lambda peer_id: peer_id == bob.peer_id)
        await until(lambda: [link.peer_id for link in alice.peers()] == [bob.peer_id])
        await until(lambda: not mallory.swarm.get_connections())
        await mallory.connect(alice)
        await until(lambda: alice.statistics().rejected["connection refused"])
        assert [link.peer_id for link in alice.peers()] == [bob.peer_id]
        # it would count this refusal forever
        assert vars(stack_of(alice).swarm)["_resource_manager"] is None
        alice.accept(lambda _: False)
        await until(lambda: not alice.peers())
        alice.accept(lambda _: True)
        await linked(alice, bob)


@pytest.mark.long
async def test_peer_that_stops_reading_can_be_disconnected(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice", dials=0)
        await linked(alice, await fleet.start("bob", seeds=tuple(alice.addresses)))
        (transport,) = known_tcp(stack_of(alice).swarm)
        socket = vars(transport)["_open"][-1].stream.socket

        async def blocked(_data: bytes) -> None:
            await until(lambda: socket.fileno() == -1)

        (connection,) = stack_of(alice).swarm.get_connections()
        vars(connection.muxed_conn)["secured_conn"].write = blocked
        alice.accept(lambda _: False)
        await until(lambda: not stack_of(alice).swarm.get_connections())


@pytest.mark.long
async def test_small_requests_do_not_each_cause_window_updates(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    frames, write_frame = 0, vars(Yamux)["_write_frame"]

    async def count(*args: Any) -> Any:
        nonlocal frames
        frames += 1
        return await write_frame(*args)

    async def echo(_peer_id: str, question: bytes) -> bytes:
        return question

    monkeypatch.setattr(Yamux, "_write_frame", count)
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair(announce_every=1000.0, exchange_every=1000.0)
        alice.handle("/test/echo/1", echo)
        before = frames
        for _ in range(50):
            await bob.request(alice.peer_id, "/test/echo/1", b"is anything new?", PATIENCE)
        assert frames - before < 4 * 50


@pytest.mark.long
async def test_peer_with_recent_messages_is_not_pinged(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair()
        await reaches(alice, bob)
        (connection,) = stack_of(bob).swarm.get_connections()
        ping: Callable[..., Awaitable[Any]] = vars(monitor)["ping_connection"]
        assert (await ping(connection, ping_timeout=60.0)).skipped
        session = vars(cast("Any", connection.muxed_conn).secured_conn)
        session["heard_at"] = trio.current_time() - 95.0
        assert (await ping(connection, ping_timeout=60.0)).skipped
        session["heard_at"] = trio.current_time() - 106.0
        pinged = await ping(connection, ping_timeout=60.0)
        assert pinged.success
        assert not pinged.skipped


@pytest.mark.long
async def test_peer_that_answers_no_ping_is_disconnected(tmp_path: Path) -> None:
    async def freeze(_stream: object) -> None:
        await trio.sleep_forever()

    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start(
            "alice", dials=0, announce_every=1000.0, ping_every=0.5, ping_deadline=0.5
        )
        bob = await fleet.start("bob", seeds=tuple(alice.addresses), announce_every=1000.0)
        await linked(alice, bob)
        stack_of(bob).host.set_stream_handler(TProtocol("/ipfs/ping/1.0.0"), freeze)
        await until(lambda: fleet.events("link down"))


def test_other_version_of_the_library_is_refused_and_the_right_one_named(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def newer(_name: str) -> str:
        return "0.9.0"

    check_version()
    monkeypatch.setattr("importlib.metadata.version", newer)
    with pytest.raises(NetworkError, match=r"pip install libp2p==0\.8\.1"):
        check_version()
