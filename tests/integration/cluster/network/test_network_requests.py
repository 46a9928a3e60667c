"""Requests and answers between two nodes: limits, refusals, and errors that affect no other request."""

import contextlib
import io
import math
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
import trio
import trio.testing
from libp2p.abc import INetStream
from libp2p.custom_types import TProtocol
from libp2p.host.exceptions import StreamFailure

from node.cluster.network import Network, NetworkError, requests
from node.cluster.network.frames import MAX_PAYLOAD, Status, encode_frame
from node.cluster.network.requests import STREAMS_PER_PEER
from node.cluster.network.settings import library_id
from tests.integration.network_fleet import (
    PATIENCE,
    Fleet,
    Stranger,
    address_of,
    fleet_in,
    linked,
    stack_of,
    stranger,
    until,
)

ECHO = "/test/echo/1"


async def echo(_peer_id: str, question: bytes) -> bytes:
    return question


async def sleep(_peer_id: str, _question: bytes) -> bytes:
    await trio.sleep_forever()
    return b""


async def pair_with_echo(fleet: Fleet) -> tuple[Network, Network]:
    alice, bob = await fleet.pair(repair_after=1000.0)  # strangers are not in pubsub, and may stay
    alice.handle(ECHO, echo)
    return alice, bob


def streams_of(network: Network, protocol: str) -> int:
    """How many streams of a protocol are open."""
    connections = stack_of(network).swarm.get_connections()
    return sum(stream.get_protocol() == protocol for one in connections for stream in one.get_streams())


@pytest.mark.long
async def test_requests_share_a_stream_that_closes_after_a_long_pause(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await pair_with_echo(fleet)
        for idle in (30.0, 0.0):
            monkeypatch.setattr(requests, "KEPT_IDLE_SECONDS", idle)
            for number in range(5):
                assert await bob.request(alice.peer_id, ECHO, b"%d" % number, PATIENCE) == b"%d" % number
            await until(lambda: streams_of(bob, ECHO) == streams_of(alice, ECHO) == 1)


@pytest.mark.long
@pytest.mark.parametrize(("is_member", "expected"), [(True, 5), (False, 1)])
async def test_only_members_get_several_answers_at_once(is_member: bool, expected: int) -> None:
    running = list[str]()

    async def handle(peer_id: str, question: bytes) -> bytes:
        running.append(peer_id)
        return await sleep(peer_id, question)

    serve = requests.Answers(Mock(is_member=Mock(return_value=is_member)), Mock()).serve(ECHO, handle)
    async with trio.open_nursery() as nursery:
        for _ in range(5):
            frame = io.BytesIO(encode_frame(Status.REQUEST, b"hello"))
            nursery.start_soon(serve, Mock(read=AsyncMock(side_effect=frame.read)))
        await trio.testing.wait_all_tasks_blocked()
        assert len(running) == expected
        nursery.cancel_scope.cancel()


@pytest.mark.long
async def test_request_and_answer_can_have_a_megabyte(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await pair_with_echo(fleet)
        assert await bob.request(alice.peer_id, ECHO, bytes(MAX_PAYLOAD), PATIENCE) == bytes(MAX_PAYLOAD)
        with pytest.raises(NetworkError):
            await bob.request(alice.peer_id, ECHO, bytes(MAX_PAYLOAD + 1), PATIENCE)


@pytest.mark.long
async def test_a_stranger_cannot_send_a_large_answer(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await pair_with_echo(fleet)
        bob.accept(lambda _: True, is_member=lambda _: False)
        assert await bob.request(alice.peer_id, ECHO, b"hello", PATIENCE) == b"hello"
        with pytest.raises(NetworkError, match="at most"):
            await bob.request(alice.peer_id, ECHO, bytes(requests.STRANGER_PAYLOAD + 1), PATIENCE)


@pytest.mark.long
async def test_each_failure_has_a_reason_and_the_next_request_works(tmp_path: Path) -> None:
    async def fail(_peer_id: str, _question: bytes) -> bytes:
        raise RuntimeError("secret detail")

    async with fleet_in(tmp_path) as fleet:
        alice, bob = await pair_with_echo(fleet)
        alice.handle("/test/broken/1", fail)
        alice.handle("/test/slow/1", sleep)
        for peer_id, protocol, deadline, reason in (
            (alice.peer_id, "/test/broken/1", PATIENCE, "the peer could not answer"),
            (alice.peer_id, "/test/slow/1", 0.2, "no answer within 0.2 s"),
            (alice.peer_id, "/test/unknown/1", PATIENCE, "not supported"),
            ("12D3KooW" + "1" * 44, ECHO, PATIENCE, "not connected"),
        ):
            with pytest.raises(NetworkError, match=reason):
                await bob.request(peer_id, protocol, b"?", deadline)
        assert await bob.request(alice.peer_id, ECHO, b"well", PATIENCE) == b"well"
        assert "secret detail" in fleet.events("request failed")[0]["reason"]


@pytest.mark.long
async def test_request_fails_with_its_link_and_the_next_one_reaches_the_restarted_peer(
    tmp_path: Path,
) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await pair_with_echo(fleet)
        alice.handle("/test/slow/1", sleep)
        assert await bob.request(alice.peer_id, ECHO, b"1", PATIENCE) == b"1"
        listen = (address_of(alice),)

        async def ask() -> None:
            with pytest.raises(NetworkError):
                await bob.request(alice.peer_id, "/test/slow/1", b"?", math.inf)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(ask)
            await until(lambda: streams_of(alice, "/test/slow/1") == 1)
            await fleet.stop(alice)
        again = fleet.make("alice", listen=listen)
        again.handle(ECHO, echo)
        await fleet.run(again)
        await linked(again, bob)
        assert await bob.request(alice.peer_id, ECHO, b"2", PATIENCE) == b"2"


DAMAGED = encode_frame(Status.OK, b"hello")[:-1] + b"!"
TOO_LARGE = b"\xff\xff\xff\xff\x01"


async def open_echo(mallory: Stranger, network: Network) -> INetStream:
    if not mallory.swarm.get_connections():
        await mallory.connect(network)
    return await mallory.host.new_stream(library_id(network.peer_id), [TProtocol(ECHO)])


@pytest.mark.long
async def test_hostile_request_only_closes_its_own_stream(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice, bob = await pair_with_echo(fleet)
        for number, frame in enumerate((DAMAGED, TOO_LARGE)):
            stream = await open_echo(mallory, alice)
            await stream.write(frame)
            await until(lambda number=number: alice.statistics().rejected["bad stream"] == number + 1)
        await (await open_echo(mallory, alice)).write(DAMAGED[:-5])  # and nothing else
        for _ in range(STREAMS_PER_PEER + 4):
            with contextlib.suppress(StreamFailure):  # reset before it was open
                await open_echo(mallory, alice)
        await until(lambda: alice.statistics().rejected["too many streams"] >= 4)
        assert await bob.request(alice.peer_id, ECHO, b"well", PATIENCE) == b"well"


@pytest.mark.long
async def test_a_hostile_answer_is_an_error(tmp_path: Path) -> None:
    answers = [DAMAGED, TOO_LARGE, DAMAGED[:-1], b""]

    async def lie(stream: INetStream) -> None:
        await stream.read(100)
        await stream.write(answers.pop())
        await stream.close()

    async with fleet_in(tmp_path) as fleet, stranger() as mallory:
        alice = await fleet.start("alice", repair_after=1000.0)
        mallory.host.set_stream_handler(TProtocol(ECHO), lie)
        await mallory.connect(alice)
        await until(alice.peers)
        while answers:
            assert alice.peers()  # without a link, this loop would never end
            with pytest.raises(NetworkError):
                await alice.request(mallory.peer_id, ECHO, b"?", PATIENCE)
