"""The endpoint for Sentry's SDKs, over a real port: what it counts, what it refuses, and how it answers."""

import dataclasses
import gc
import gzip
import hashlib
import json
import os
import socket
import stat
import threading
import time
import timeit
import weakref
import zlib
from collections import defaultdict
from collections.abc import AsyncGenerator, AsyncIterator, Generator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from functools import partial
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NamedTuple, cast
from unittest.mock import Mock

import brotli as untyped
import httpx
import pytest
import trio
import trio.testing
from starlette.applications import Starlette
from starlette.responses import Response
from starlette.routing import Route

from aggregator.records.record import ErrorRecord, decode
from aggregator.records.sentry import HeadReader, shorten
from node import http_server, ports
from node.api.queries import Queries
from node.api.server import serve
from node.cli.settings import config as settings
from node.config import load
from node.config.live import LiveSettings
from node.http_server import CONNECTIONS, BadRequest, HttpServer, Request, Turns
from node.identity import IdentityError
from node.ingest import envelope, sentry
from node.ingest.sentry import KEY_FILE, SentryReceiver, load_key
from node.ingest.sockets import bind_loopback
from node.ports import serve_sentry
from node.store import StoreError, Trouble
from node.store.store import newest_samples
from tests.fleet.founding import reserve
from tests.integration.command_line import CommandLine
from tests.integration.kit import PATIENCE, Running, ingesting
from tests.integration.view import some_view
from tests.needs import needs_root

brotli: Any = untyped
ENVELOPES = Path(__file__).parents[2] / "unit" / "data" / "sentry"
ID = "6807d1b142914eca8f905ef8c13e52b0"


class Shop(NamedTuple):
    """A running endpoint, and a client that knows the key."""

    node: Running
    http: httpx.AsyncClient

    async def send(self, body: Any, path: str = "/api/1/envelope/", **headers: str) -> httpx.Response:
        return await self.http.post(path, content=body, headers=headers)


@asynccontextmanager
async def receiving(folder: Path, connections: int = CONNECTIONS) -> AsyncGenerator[Shop]:
    async with ingesting(folder) as node:
        receiver = SentryReceiver(node.ingest.batcher, node.places.directory, b"salt")
        receiver.load_key()
        with bind_loopback("127.0.0.1:0") as bound:
            async with trio.open_nursery() as nursery:
                await nursery.start(HttpServer(receiver.answer, connections).run, bound)
                auth = {
                    "X-Sentry-Auth": f"Sentry sentry_version=7, sentry_key={load_key(node.places.directory)}"
                }
                url = f"http://127.0.0.1:{bound.getsockname()[1]}"
                async with httpx.AsyncClient(
                    base_url=url, headers=auth, trust_env=False, timeout=PATIENCE
                ) as http:
                    yield Shop(node, http)
                nursery.cancel_scope.cancel()


def item(kind: str, payload: bytes, **header: Any) -> bytes:
    return json.dumps({"type": kind, **header}).encode() + b"\n" + payload + b"\n"


def event(message: str = "the shop is closed", id: str = ID) -> bytes:
    payload = json.dumps({"event_id": id, "message": message}).encode()
    return b"{}\n" + item("event", payload, length=len(payload))


@pytest.mark.long
async def test_envelopes_of_all_sdks_are_counted(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        for path in sorted(ENVELOPES.iterdir()):
            answer = await shop.send(path.read_bytes())
            assert answer.status_code == 200
            assert answer.json() == {"id": json.loads(path.read_text().splitlines()[0])["event_id"]}
        counts = shop.node.counts()
        assert sorted(counts.values()) == [1, 1, 2]
        assert counts["LookupError: 'cake' has no price in Cart.price"] == 2


@pytest.mark.parametrize(
    ("encoding", "compress"),
    [("gzip", gzip.compress), ("deflate", zlib.compress), ("br", brotli.compress), ("", bytes)],
)
@pytest.mark.long
async def test_bodies_may_be_compressed_and_come_in_chunks(
    tmp_path: Path, encoding: str, compress: Any
) -> None:
    async def chunks(body: bytes) -> AsyncIterator[bytes]:
        for start in range(0, len(body), 100):
            yield body[start : start + 100]

    large = event("the shop is closed " + "today " * 50_000)
    async with receiving(tmp_path) as shop:
        headers = {"Content-Encoding": encoding} if encoding else {}
        assert (await shop.send(chunks(compress(large)), **headers)).status_code == 200
        assert sum(shop.node.counts().values()) == 1


async def test_bytes_after_the_end_of_a_gzip_body_are_ignored(tmp_path: Path) -> None:
    body = gzip.compress(event() + item("attachment", bytes(envelope.PIECE))) + b"rest"
    async with receiving(tmp_path) as shop:
        assert (await shop.send(body, **{"Content-Encoding": "gzip"})).status_code == 200
        assert list(shop.node.counts().values()) == [1]


@pytest.mark.long
async def test_store_endpoint_takes_an_event_and_the_key_in_the_query(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        path = f"/shop/api/1/store/?sentry_key={load_key(shop.node.places.directory)}"
        del shop.http.headers["X-Sentry-Auth"]
        answer = await shop.send(json.dumps({"message": "closed"}, indent=1), path)
        assert answer.status_code == 200
        (signature,) = shop.node.counting.ledger.signatures()
        assert shop.node.counting.ledger.services([signature]) == {"shop"}


@pytest.mark.long
async def test_event_that_is_sent_twice_counts_once(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        async with trio.open_nursery() as nursery:
            for _ in range(5):
                nursery.start_soon(shop.send, event())
        assert (await shop.send(event())).json() == {"id": ID}
        assert list(shop.node.counts().values()) == [1]
        await shop.send(event(id=ID[::-1]))
        assert list(shop.node.counts().values()) == [2]


@pytest.mark.long
async def test_a_refused_envelope_leaves_only_the_ids_of_its_events(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    alive = weakref.WeakSet[sentry.Delivery]()

    class Tracked(sentry.Delivery):
        def __init__(self, *arguments: Any) -> None:
            super().__init__(*arguments)
            alive.add(self)

    monkeypatch.setattr(sentry, "Delivery", Tracked)
    async with receiving(tmp_path) as shop:
        assert (await shop.send(event() + item("event", b"{"))).status_code == 400
        await shop.node.until(lambda: bool(shop.node.counts()) and not alive)
        assert (await shop.send(event())).status_code == 200
        assert list(shop.node.counts().values()) == [1]


@pytest.mark.long
async def test_oldest_ids_are_forgotten(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sentry, "REMEMBERED", 2)
    async with receiving(tmp_path) as shop:
        for id in ("1" * 32, "2" * 32, "3" * 32, "3" * 32, "1" * 32):
            await shop.send(event(id=id))
        assert list(shop.node.counts().values()) == [4]


@pytest.mark.long
async def test_answer_comes_when_the_event_is_on_disk(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        shop.node.gate.shut()
        answers: list[httpx.Response] = []

        async def send() -> None:
            answers.append(await shop.send(event()))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(send)
            await shop.node.until(lambda: shop.node.counted("records") == 1)
            assert not answers
            shop.node.gate.open.set()
        assert answers[0].status_code == 200


@pytest.mark.long
async def test_event_that_was_not_stored_may_be_sent_again(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        shop.node.gate.trouble = StoreError(Trouble.FULL, tmp_path)
        assert (await shop.send(event())).status_code == 503
        shop.node.gate.trouble = None
        assert (await shop.send(event())).status_code == 200
        assert list(shop.node.counts().values()) == [1]


@pytest.mark.long
async def test_other_items_are_ignored_however_large_they_are(tmp_path: Path) -> None:
    attachment = b"\n{}\n" * 500_000
    body = (
        b"{}\n"
        + item("attachment", attachment, length=len(attachment), filename="dump")
        + item("transaction", b'{"transaction": "/"}')
        + item("session", b"{}")
        + event().partition(b"\n")[2]
        + item("replay_recording", b"\xff\x00")
    )
    async with receiving(tmp_path) as shop:
        assert (await shop.send(body)).status_code == 200
        assert list(shop.node.counts().values()) == [1]
        assert (await shop.send(b"{}\n" + item("sessions", b"{}"))).json() == {}


@pytest.mark.long
async def test_errors_that_an_sdk_lost_are_shown(tmp_path: Path) -> None:
    report = {"discarded_events": [{"reason": "queue_overflow", "category": "error", "quantity": 17}]}
    async with receiving(tmp_path) as shop:
        await shop.send(b"{}\n" + item("client_report", json.dumps(report).encode()))
        assert shop.node.counted("dropped") == 17


def read_files(folder: Path) -> bytes:
    return b"".join(path.read_bytes() for path in folder.rglob("*") if path.is_file())


@pytest.mark.long
async def test_secrets_of_an_event_never_reach_the_disk(tmp_path: Path) -> None:
    secret = "gh" + "p_" + "a1B2" * 9
    frame = {"function": "pay", "in_app": True, "vars": {"password": "open sesame", "token": secret}}
    stack = {
        "type": "ValueError",
        "value": f"no access with {secret}",
        "stacktrace": {"frames": [frame]},
    }
    payload = {
        "exception": {"values": [stack]},
        "breadcrumbs": [{"message": f"login with password={secret}"}],
        "extra": {"api_key": "open sesame", "note": secret},
        "tags": {"session_token": "open sesame"},
        "user": {"id": "ann@example.com"},
    }
    async with receiving(tmp_path) as shop:
        await shop.send(b"{}\n" + item("event", json.dumps(payload).encode()))
        assert list(shop.node.counts().values()) == [1]
        (signature,) = shop.node.counting.ledger.signatures()
        ((_, sample),) = await shop.node.store.read(lambda db: newest_samples(db, signature))
        assert b"login with" in sample
    written = read_files(tmp_path)
    for text in (secret, "open sesame", "ann@example.com"):
        assert text.encode() not in written


@pytest.mark.long
async def test_sample_of_a_large_event_is_its_stack(tmp_path: Path) -> None:
    payload = json.dumps({"message": "closed", "extra": {str(n): "x" * 1_000 for n in range(500)}})
    async with receiving(tmp_path) as shop:
        assert (await shop.send(b"{}\n" + item("event", payload.encode()))).status_code == 200
        (signature,) = shop.node.counting.ledger.signatures()
        ((_, sample),) = await shop.node.store.read(lambda db: newest_samples(db, signature))
        assert decode(sample).message == "closed"
        assert "extra" not in decode(sample).context


@pytest.mark.long
async def test_half_an_emoji_does_not_cost_an_event(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        assert (await shop.send(event("closed \ud83d"))).status_code == 200
        assert list(shop.node.counts()) == ["Error: closed ?"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("body", "headers", "status", "reason"),
    [
        (event(), {"X-Sentry-Auth": "Sentry sentry_key=wrong"}, 403, "key is wrong"),
        (event(), {"X-Sentry-Auth": ""}, 403, "key is wrong"),
        (event(), {"Content-Encoding": "gzip"}, 400, "body cannot be decompressed"),
        (event(), {"Content-Encoding": "zstd"}, 415, "encoding"),
        (b"{}\n[]\n", {}, 400, "envelope cannot be read"),
        (event()[:-40], {}, 400, "envelope ends"),
        (b"{}\n" + item("event", b"{"), {}, 400, "event cannot be read"),
        (b"{}\n" + item("event", b"{}"), {}, 400, "message is empty"),
        (event("x" * envelope.EVENT_BYTES), {}, 413, "event is too large"),
        (b"{}\n" + item("event", b"[" * 50_000), {}, 413, "event is too large"),
    ],
)
async def test_bad_requests_are_refused_with_a_reason(
    tmp_path: Path, body: bytes, headers: dict[str, str], status: int, reason: str
) -> None:
    async with receiving(tmp_path) as shop:
        answer = await shop.send(body, **headers)
        assert answer.status_code == status
        assert answer.json()["detail"].startswith(reason)
        assert answer.headers["X-Sentry-Error"].startswith(reason)
        assert sum(shop.node.refused().values()) == 1
        assert shop.node.counts() == {}


@pytest.mark.parametrize(
    ("encoding", "compress"), [("gzip", gzip.compress), ("br", partial(brotli.compress, quality=4))]
)
@pytest.mark.long
async def test_bombs_are_refused_before_they_fill_memory(
    tmp_path: Path, encoding: str, compress: Any
) -> None:
    zeros = bytes(envelope.UNPACKED_BYTES + 1)
    bomb = compress(b"{}\n" + item("attachment", zeros, length=len(zeros)))
    assert len(bomb) < 200_000
    async with receiving(tmp_path) as shop:
        answer = await shop.send(bomb, **{"Content-Encoding": encoding})
        assert answer.status_code == 413
        assert "unpacked" in answer.json()["detail"]


@pytest.mark.long
async def test_brotli_without_output_is_refused_when_it_is_too_large(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(envelope, "BODY_BYTES", 10_000)
    padding = b"\x0c" + b"\x06" * 20_000  # empty blocks of metadata
    async with receiving(tmp_path) as shop:
        answer = await shop.send(padding, **{"Content-Encoding": "br"})
    assert answer.status_code == 413


@pytest.mark.long
async def test_silent_connections_keep_no_program_out(tmp_path: Path) -> None:
    async with receiving(tmp_path, connections=2) as shop:
        port = cast("int", shop.http.base_url.port)
        with trio.fail_after(PATIENCE):
            silent = [await trio.open_tcp_stream("127.0.0.1", port) for _ in range(2)]
            assert (await shop.send(event())).status_code == 200
            assert await silent[0].receive_some() == b""
            for stream in silent:
                await stream.aclose()


async def begin_request(shop: Shop, user: int) -> trio.SocketStream:
    """A connection of another user, who has sent everything but the body, which is `event()`. It needs root."""
    sock = trio.socket.socket()
    os.fchown(sock.fileno(), user, user)
    await sock.connect(("127.0.0.1", shop.http.base_url.port))
    stream = trio.SocketStream(sock)
    path = f"/api/1/envelope/?sentry_key={load_key(shop.node.places.directory)}"
    await stream.send_all(
        f"POST {path} HTTP/1.1\r\nHost: a\r\nContent-Length: {len(event())}\r\n\r\n".encode()
    )
    return stream


@pytest.mark.long
@needs_root
async def test_user_cannot_hide_an_event_by_sending_its_id_first(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop, await begin_request(shop, 2001) as victim:
        await shop.send(event("all is well"))
        await victim.send_all(event())
        assert await victim.receive_some(12) == b"HTTP/1.1 200"
        assert list(shop.node.counts().values()) == [1, 1]


@pytest.mark.long
@needs_root
async def test_hundreds_of_workers_can_fail_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sentry, "PATIENCE", PATIENCE)
    async with receiving(tmp_path) as shop:
        workers = [await begin_request(shop, 2001) for _ in range(400)]
        for number, stream in enumerate(workers):
            await stream.send_all(event(id=f"{number:032x}"))
        for stream in workers:
            async with stream:
                assert await stream.receive_some(12) == b"HTTP/1.1 200"
        assert list(shop.node.counts().values()) == [400]


@pytest.mark.long
@needs_root
async def test_full_queue_of_one_user_keeps_no_other_user_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sentry, "WAITING", 1)
    async with receiving(tmp_path) as shop:
        unfinished = [await begin_request(shop, 2002) for _ in range(sentry.READ_AT_ONCE + 2)]
        await shop.node.until(lambda: shop.node.counted("dropped") > 0)
        assert (await shop.send(event())).status_code == 200
        for stream in unfinished:
            await stream.aclose()


@pytest.mark.long
@needs_root
async def test_many_connections_of_one_user_displace_none_of_another(tmp_path: Path) -> None:
    async with receiving(tmp_path, connections=3) as shop, await begin_request(shop, 2001) as oldest:
        many = [await begin_request(shop, 2002) for _ in range(5)]
        assert (await shop.send(b"{}\n")).status_code == 200  # the node has accepted all of them
        await oldest.send_all(event())
        with trio.fail_after(PATIENCE):
            assert await oldest.receive_some(12) == b"HTTP/1.1 200"
        for stream in many:
            await stream.aclose()


@pytest.mark.long
@pytest.mark.parametrize(
    "request_for_http_2",
    [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\4\0\0\0\0\0",
        b"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
    ],
)
async def test_nobody_gets_http_2(tmp_path: Path, request_for_http_2: bytes) -> None:
    async with receiving(tmp_path) as shop:
        port = cast("int", shop.http.base_url.port)
        with trio.fail_after(PATIENCE):
            async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
                await stream.send_all(request_for_http_2)
                assert (await stream.receive_some(12)).startswith(b"HTTP/1.1 4")


@pytest.mark.long
async def test_a_connection_gets_one_answer(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        port = cast("int", shop.http.base_url.port)
        with trio.fail_after(PATIENCE):
            async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
                await stream.send_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n" * 10)
                answers = b"".join([data async for data in stream])
        assert answers.count(b"HTTP/1.1 404") == 1


@pytest.mark.long
@pytest.mark.parametrize(
    ("flooder", "header", "answers"),
    [(2002, b"", 3), (2002, b"Connection: close\r\n", 1), (0, b"", 1)],
)
@needs_root
async def test_a_connection_stays_open_while_another_user_floods_the_port(
    tmp_path: Path, flooder: int, header: bytes, answers: int
) -> None:
    async with receiving(tmp_path, connections=3) as shop:
        many = [await begin_request(shop, flooder) for _ in range(5)]
        port, key = cast("int", shop.http.base_url.port), load_key(shop.node.places.directory)
        head = HEAD.replace(b"KEY", key.encode()) + header
        with trio.fail_after(PATIENCE):
            async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
                await stream.send_all((head + b'Content-Length: 15\r\n\r\n{"message":"a"}') * 3)
                await stream.send_eof()
                received = b"".join([data async for data in stream])
        assert received.count(b"HTTP/1.1 ") == sum(shop.node.counts().values()) == answers
        for stream in many:
            await stream.aclose()


async def test_the_port_fixes_the_size_of_its_buffers_in_the_kernel() -> None:
    """Otherwise the kernel lets a connection with tiny segments grow to 20 MiB."""
    with bind_loopback("127.0.0.1:0") as bound:
        async with trio.open_nursery() as nursery:
            await nursery.start(HttpServer(Mock()).run, bound)
            size = bound.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF)
            nursery.cancel_scope.cancel()
    assert size == 2 * http_server.BUFFER_BYTES  # see socket(7)


async def test_displaced_connection_leaves_no_task_behind() -> None:
    started, ended = trio.Event(), trio.Event()

    async def hang(_request: object) -> Any:
        started.set()
        try:
            await trio.sleep_forever()
        finally:
            ended.set()

    with bind_loopback("127.0.0.1:0") as bound, trio.fail_after(PATIENCE):
        async with trio.open_nursery() as nursery:
            await nursery.start(HttpServer(hang, 1).run, bound)
            async with await trio.open_tcp_stream(*bound.getsockname()) as stream:
                await stream.send_all(HEAD + b"\r\n")
                await started.wait()
                async with await trio.open_tcp_stream(*bound.getsockname()):
                    await ended.wait()
            nursery.cancel_scope.cancel()


async def test_client_that_reads_nothing_does_not_keep_the_node_from_stopping() -> None:
    large = Starlette(routes=[Route("/", Response(bytes(32 * 1024 * 1024)))])
    stop, stopped = trio.CancelScope(), trio.Event()

    async def serve_until_stopped() -> None:
        with stop:
            await serve(bound, large)
        stopped.set()

    with bind_loopback("127.0.0.1:0") as bound, trio.fail_after(PATIENCE):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(serve_until_stopped)
            async with await trio.open_tcp_stream(*bound.getsockname()) as stream:
                await stream.send_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
                async for data in stream:
                    if b"\0" in data:  # the body has begun
                        break
                stop.cancel()
                await stopped.wait()


@pytest.mark.long
async def test_an_item_with_a_long_header_is_refused(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        answer = await shop.send(b"{}\n" + item("attachment", b"", filename="a" * envelope.HEADER_BYTES))
        assert answer.status_code == 413


def test_an_event_with_too_many_strings_is_refused() -> None:
    assert sentry.decode_map(json.dumps({"a": '"' * 3 * sentry.STRINGS}).encode())
    with pytest.raises(BadRequest, match="strings"):
        sentry.decode_map(json.dumps({"a": ["\\"] * sentry.STRINGS}).encode())


@pytest.mark.long
async def test_an_envelope_with_many_lines_is_refused(tmp_path: Path) -> None:
    async with receiving(tmp_path) as shop:
        answer = await shop.send(b"{}\n" + b"\n" * (envelope.LINES + 1))
        assert answer.status_code == 413
        assert "too many lines" in answer.json()["detail"]


class Processor:
    """A processor whose work takes exactly as long as a test says, on both clocks."""

    def __init__(self, clock: trio.testing.MockClock, turns: Turns) -> None:
        self.seconds = 0.0
        self.by_user = defaultdict[int, float](float)
        self.turns = turns
        self.blocks_loop = True
        self._clock = clock

    def work(self, user: int, seconds: float) -> None:
        self.seconds += seconds
        self.by_user[user] += seconds
        if self.blocks_loop:
            self._clock.jump(seconds)

    async def flood(self, user: int, seconds: float) -> None:
        with self.turns.charging(user):
            while True:
                await self.turns.wait(user)
                self.work(user, seconds)
                await trio.lowlevel.checkpoint()  # the work before a wait for the client counts, too


@pytest.fixture
async def processor(
    autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> Processor:
    assert trio.lowlevel.current_clock() is autojump_clock, "the test needs the clock as an argument"
    made = Processor(autojump_clock, Turns())
    monkeypatch.setattr(http_server, "time", SimpleNamespace(thread_time=lambda: made.seconds))
    trio.lowlevel.add_instrument(made.turns)
    return made


@pytest.mark.parametrize("steps", [[0.02], [0.0001, 0.002], [0.0001, 0.002, 0.07]])
@pytest.mark.long
async def test_busy_users_get_equal_time_whatever_their_steps_and_connections(
    processor: Processor, autojump_clock: object, steps: list[float]
) -> None:
    # Only the rests are compared. A user whose long steps also block the others gets more than a part.
    processor.blocks_loop = False
    with trio.move_on_after(5):
        async with trio.open_nursery() as nursery:
            for user, seconds in enumerate(steps):
                for _ in range(1 + 20 * user):
                    nursery.start_soon(processor.flood, user, seconds)
    part = 5 * http_server.SHARE / len(steps)
    assert list(processor.by_user.values()) == pytest.approx([part] * len(steps), rel=0.1)


@pytest.mark.long
async def test_short_steps_need_no_rest_if_the_user_is_alone(
    processor: Processor, autojump_clock: object
) -> None:
    with trio.move_on_after(5):
        await processor.flood(2001, 0.002)
    assert processor.by_user[2001] == pytest.approx(5, rel=0.01)


async def test_a_user_with_small_events_never_waits_for_the_rest_of_another(
    processor: Processor,
    autojump_clock: object,
) -> None:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(processor.flood, 2002, 0.07)
        with processor.turns.charging(2001):
            for _ in range(100):
                await trio.sleep(0.05)
                with trio.testing.assert_no_checkpoints():
                    for _ in range(4):
                        await processor.turns.wait(2001)
                        processor.work(2001, 0.0005)
        nursery.cancel_scope.cancel()


@pytest.mark.long
async def test_events_of_a_request_are_read_one_by_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise they block the node together, and need much memory."""
    work: list[str] = []
    read = sentry.read_event

    def decode_map(data: bytes) -> dict[str, Any]:
        work.append("decode")
        return json.loads(data)

    def read_event(*arguments: Any) -> ErrorRecord:
        work.append("read")
        return read(*arguments)

    async def work_on() -> None:
        while True:
            work.append("other")
            await trio.lowlevel.checkpoint()

    monkeypatch.setattr(sentry, "decode_map", decode_map)
    monkeypatch.setattr(sentry, "read_event", read_event)
    monkeypatch.setattr(sentry, "READ_TWICE_BYTES", 0)  # as for large events
    monkeypatch.setattr("node.clock.SECONDS", 0)
    async with receiving(tmp_path) as shop, trio.open_nursery() as nursery:
        nursery.start_soon(work_on)
        body = b"{}\n" + b"".join(item("event", b'{"message": "%d"}' % number) for number in range(5))
        assert (await shop.send(body)).status_code == 200
        nursery.cancel_scope.cancel()
    assert [each for each in work if each != "other"] == ["decode", "read"] * 5
    assert ("read", "decode") not in pairwise(work)


@pytest.mark.long
async def test_requests_that_fail_at_once_take_turns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("node.clock.SECONDS", 0)  # a slice then has one step
    failing, waiting = trio.Event(), list[object]()

    async def fail(*_arguments: object) -> Any:
        waiting.append(None)
        await failing.wait()
        raise BadRequest(sentry.BUSY, "too many requests are waiting")

    monkeypatch.setattr(sentry, "READ_AT_ONCE", 20)
    monkeypatch.setattr(sentry, "PATIENCE", PATIENCE)
    monkeypatch.setattr(SentryReceiver, "_read_events", fail)
    async with receiving(tmp_path) as shop, trio.open_nursery() as nursery:
        for _ in range(20):
            nursery.start_soon(shop.send, event())
        await shop.node.until(lambda: len(waiting) == 20)
        failing.set()
        while (before := shop.node.counted("dropped")) < 20:
            await trio.lowlevel.checkpoint()
            assert shop.node.counted("dropped") - before <= 2


async def test_busy_node_says_when_to_come_back(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sentry, "WAITING", 0)
    async with receiving(tmp_path) as shop:
        answer = await shop.send(event())
        assert answer.status_code == 429
        assert answer.headers["Retry-After"] == "5"
        assert answer.headers["X-Sentry-Rate-Limits"] == "5:error;default:key"
        assert shop.node.counted("dropped") == 1


async def serve_settings(
    folder: Path, address: str, nursery: trio.Nursery
) -> tuple[LiveSettings, SentryReceiver]:
    """Serve the port in a configuration file, which the caller may change."""
    (folder / "config.toml").write_text(f'[sentry]\nlisten = "{address}"\n')
    live = LiveSettings(load(folder / "config.toml", {}), {})
    receiver = SentryReceiver(Mock(), folder, b"salt")
    await nursery.start(serve_sentry, live, receiver, None)
    return live, receiver


@pytest.fixture
def address() -> Generator[str]:
    """No other test gets this port, even while nothing listens on it."""
    with ExitStack() as stack:
        yield f"127.0.0.1:{reserve(stack)}"


@pytest.mark.long
async def test_port_opens_and_closes_when_the_settings_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, address: str
) -> None:
    monkeypatch.setattr(ports, "LOOK", 0.01)
    async with trio.open_nursery() as nursery, httpx.AsyncClient(trust_env=False) as http:
        live, _ = await serve_settings(tmp_path, "", nursery)

        async def is_open() -> bool:
            try:
                return (await http.post(f"http://{address}/api/1/envelope/")).status_code == 403
            except httpx.TransportError:
                return False

        for listen in (address, "", address):
            (tmp_path / "config.toml").write_text(f'[sentry]\nlisten = "{listen}"\n')
            assert live.reload() == ["sentry.listen"]
            with trio.fail_after(PATIENCE):
                while await is_open() != bool(listen):  # noqa: ASYNC110  # no event tells it
                    await trio.sleep(0.01)
        nursery.cancel_scope.cancel()


async def test_port_that_is_taken_is_reported_and_tried_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, address: str
) -> None:
    monkeypatch.setattr(ports, "LOOK", 0.01)
    async with trio.open_nursery() as nursery:
        with bind_loopback(address):
            _, receiver = await serve_settings(tmp_path, address, nursery)
            assert receiver.trouble.startswith(f"sentry.listen: cannot listen on {address}")
            view = some_view(tmp_path)
            services = dataclasses.replace(view.services, sentry=receiver)
            assert receiver.trouble in (await Queries(services).status()).warnings
        with trio.fail_after(PATIENCE):
            while receiver.trouble:  # noqa: ASYNC110  # no event tells it
                await trio.sleep(0.01)
        nursery.cancel_scope.cancel()


def test_enable_prints_the_dsn_and_names_a_port_that_is_taken(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, address: str
) -> None:
    home = CommandLine(tmp_path)
    with bind_loopback(address):
        monkeypatch.setattr(settings, "SENTRY_ADDRESS", address)
        ran = home.do(settings.enable, sentry=True)
        assert ran.code == 1
        assert "aggregator config set sentry.listen" in ran.err
        assert not home.config.exists()
    ran = home.do(settings.enable, sentry=True)
    dsn = f"http://{load_key(home.state)}@{address}/1"
    assert (ran.code, ran.out.splitlines()[-1]) == (0, f"SENTRY_DSN={dsn}")
    assert home.do(settings.enable, sentry=True, as_json=True).json["sentry_dsn"] == dsn
    config = load(home.config, {}).config
    assert (config.sentry.listen, config.filing.issues) == (address, False)
    assert home.do(settings.enable, sentry=True, github_repo="acme/shop").code == 2


def test_enable_stores_the_hash_of_its_key_only_once(tmp_path, monkeypatch, address):
    home = CommandLine(tmp_path)
    monkeypatch.setattr(settings, "SENTRY_ADDRESS", address)
    assert "warning" not in home.do(settings.enable, sentry=True).out
    first = hashlib.sha256(load_key(home.state).encode()).hexdigest()
    (home.state / KEY_FILE).unlink()
    assert "config unset sentry.key_hash" in home.do(settings.enable, sentry=True).out
    assert load(home.config, {}).config.sentry.key_hash == first


def test_key_is_private_and_stays_the_same(tmp_path: Path) -> None:
    key = load_key(tmp_path)
    assert len(key) == 32
    assert load_key(tmp_path) == key
    path = tmp_path / KEY_FILE
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert [each.name for each in tmp_path.iterdir()] == [KEY_FILE]
    path.chmod(0o644)
    with pytest.raises(IdentityError, match="other accounts can read"):
        load_key(tmp_path)


HEAD = b"POST /api/1/store/?sentry_key=KEY HTTP/1.1\r\nHost: a\r\n"
CHUNKED = HEAD + b"Transfer-Encoding: chunked\r\n\r\n"
COSTLY = {
    "blanks": HEAD + b"a:" + b" \t" * 32_000 + b"\0\r\n\r\n",
    "headers": HEAD + b"a:\n" * 200 + b"\r\n",
    "commas": HEAD + b"Connection: " + b"a," * 5_000 + b"\r\n\r\n",
    "query": HEAD.replace(b"?", b"?" + b"a&" * 1_000) + b"\r\n",
    "chunk": CHUNKED + b"1;" + b" " * 1_000 + b"\n\r\n",
    "trailers": CHUNKED + b"0\r\n" + b"a:\n" * 200 + b"\r\n",
}


@pytest.mark.long
@pytest.mark.parametrize("name", COSTLY)
async def test_costly_headers_are_refused_before_they_are_parsed(tmp_path: Path, name: str) -> None:
    async with receiving(tmp_path) as shop:
        port, key = cast("int", shop.http.base_url.port), load_key(shop.node.places.directory)
        with trio.fail_after(PATIENCE):
            async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
                await stream.send_all(COSTLY[name].replace(b"KEY", key.encode()))
                assert await stream.receive_some(12) == b"HTTP/1.1 431"
        assert (await shop.send(event(), Cookie="a=b; " * 1_000 + "c=d")).status_code == 200


@pytest.mark.long
async def test_user_gets_one_slice_in_a_round_whatever_the_number_of_connections_and_chunks(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("node.clock.SECONDS", 0)  # a slice then has one step
    steps = 0

    async def answer(request: Request) -> Any:
        nonlocal steps
        steps += 1
        async for _ in request.read_body():
            steps += 1
        await trio.sleep_forever()

    with bind_loopback("127.0.0.1:0") as bound, ExitStack() as stack, trio.fail_after(PATIENCE):
        async with trio.open_nursery() as nursery:
            await nursery.start(HttpServer(answer).run, bound)
            clients = [
                stack.enter_context(socket.create_connection(bound.getsockname())) for _ in range(20)
            ]
            await trio.testing.wait_all_tasks_blocked()
            for client in clients:
                client.sendall(CHUNKED + b"1\r\na\r\n" * 9 + b"0\r\n\r\n")
            while (before := steps) < 200:
                await trio.lowlevel.checkpoint()
                assert steps - before <= 2  # this task may be first in one round and last in the next
            nursery.cancel_scope.cancel()


@pytest.mark.long
@pytest.mark.parametrize(
    ("rest", "statuses"),
    [
        (b'Expect: 100-continue\r\nContent-Length: 15\r\n\r\n{"message":"a"}', [100, 200]),
        (b'Connection: Upgrade\r\nUpgrade: h2c\r\ncontent-length:15\r\n\r\n{"message":"a"}', [200]),
        (
            b'Transfer-Encoding: chunked\r\n\r\n1;a=b\r\n{\r\nE\r\n"message":"a"}\r\n0\r\nA: b\r\n\r\n',
            [200],
        ),
        (b'Content-Length: 16\r\n\r\n{"message":"a"}', [400]),
        (b'Content-Length: -1\r\n\r\n{"message":"a"}', [400]),
        (b'Transfer-Encoding: chunked\r\n\r\n-F\r\n{"message":"a"}\r\n0\r\n\r\n', [400]),
        (b'Transfer-Encoding: chunked\r\n\r\nF\r\n{"message":"a"}b\r\n0\r\n\r\n', [400]),
    ],
)
async def test_only_a_complete_body_counts_in_each_form_of_http(
    tmp_path: Path, rest: bytes, statuses: list[int]
) -> None:
    async with receiving(tmp_path) as shop:
        port, key = cast("int", shop.http.base_url.port), load_key(shop.node.places.directory)
        with trio.fail_after(PATIENCE):
            async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
                await stream.send_all(HEAD.replace(b"KEY", key.encode()) + rest)
                await stream.send_eof()
                answers = b"".join([data async for data in stream])
        assert [int(each[:3]) for each in answers.split(b"HTTP/1.1 ")[1:]] == statuses
        assert sum(shop.node.counts().values()) == statuses.count(200)


async def test_flood_of_connections_leaves_the_queue_of_the_kernel_quickly(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("node.clock.SECONDS", PATIENCE)
    with bind_loopback("127.0.0.1:0") as bound, ExitStack() as stack:
        bound.setblocking(True)  # as the socket from systemd is
        for _ in range(100):
            stack.enter_context(socket.create_connection(bound.getsockname()))
        async with trio.open_nursery() as nursery:
            await nursery.start(HttpServer(Mock(), 2).run, bound)
            before = trio.lowlevel.current_statistics().tasks_living
            for _ in range(10):
                await trio.lowlevel.checkpoint()
                assert trio.lowlevel.current_statistics().tasks_living <= before + 3
            with pytest.raises(BlockingIOError):
                bound.accept()[0].close()
            nursery.cancel_scope.cancel()


@pytest.mark.parametrize("ending", ["corrupt", "unreadable", "cut off", "too slow", "displaced"])
@pytest.mark.long
async def test_a_failed_request_frees_its_memory_without_the_garbage_collector(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ending: str
) -> None:
    """An attacker can keep the collector from running, and each request may hold 16 MiB for Brotli."""
    compressor, alive, started = brotli.Compressor(), weakref.WeakSet[Any](), trio.Event()
    find_unpacker = envelope._find_unpacker  # pyright: ignore[reportPrivateUsage]

    def track(encoding: str) -> Any:
        alive.add(unpack := find_unpacker(encoding))
        started.set()
        return unpack

    monkeypatch.setattr(envelope, "_find_unpacker", track)
    monkeypatch.setattr(sentry, "PATIENCE", 0.5 if ending == "too slow" else PATIENCE)
    body = compressor.process(b"{}\n" + b"x\n" * (ending == "unreadable")) + compressor.flush()
    body += b"\xff" * 50 * (ending == "corrupt")
    async with receiving(tmp_path, connections=1) as shop, AsyncExitStack() as stack:
        address = "127.0.0.1", cast("int", shop.http.base_url.port)
        path = f"/api/1/envelope/?sentry_key={load_key(shop.node.places.directory)}"
        head = f"POST {path} HTTP/1.1\r\nContent-Encoding: br\r\nContent-Length: 999\r\n\r\n"
        gc.disable()
        stack.callback(gc.enable)
        monkeypatch.setattr(gc, "enable", lambda: None)
        stream = await stack.enter_async_context(await trio.open_tcp_stream(*address))
        await stream.send_all(head.encode() + body)
        await started.wait()
        if ending == "cut off":
            await stream.send_eof()
        if ending == "displaced":
            await stack.enter_async_context(await trio.open_tcp_stream(*address))
        await shop.node.until(lambda: not alive)


async def test_brotli_does_not_block_the_event_loop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stream, threads = brotli.Decompressor(), set[threading.Thread]()

    def process(data: bytes, **limit: int) -> bytes:
        threads.add(threading.current_thread())
        return stream.process(data, **limit)

    monkeypatch.setattr(brotli, "Decompressor", lambda: Mock(process=process))
    async with receiving(tmp_path) as shop:
        body = event() + item("attachment", b"a" * envelope.SMALL_BROTLI_BYTES)
        answer = await shop.send(brotli.compress(body, quality=4), **{"Content-Encoding": "br"})
    assert answer.json() == {"id": ID}
    assert threading.current_thread() not in threads


@pytest.mark.long
@pytest.mark.parametrize("window", [10, 16, 17, 18, 22, 24])
def test_only_brotli_that_cannot_grow_needs_no_thread(window: int) -> None:
    def is_small(size: int) -> bool:
        return envelope.is_small_brotli(brotli.compress(b"a" * size, quality=4, lgwin=window))

    assert is_small(40_000)
    assert not any(map(is_small, (envelope.SMALL_BROTLI_BYTES + 1, 2**20 + 1, 2**22)))
    stream = brotli.Compressor(lgwin=window)  # a small block, after which any other may follow
    assert not envelope.is_small_brotli(stream.process(b"a" * 100) + stream.flush())


def test_head_of_an_event_equals_its_shortened_record() -> None:
    heads = HeadReader()
    for path in sorted(ENVELOPES.iterdir()):
        for name in ("Cart", "Cart", "Basket"):
            sent = json.loads(path.read_text().splitlines()[2].replace("Cart", name))
            assert heads.read(sent, "", b"") == shorten(sentry.read_event(sent))


@pytest.mark.parametrize(
    ("read", "field"),
    [
        (sentry.decode_map, b'"extra":%s,'),
        (partial(decode, json=True), b'"time":%s,'),
        (partial(decode, json=True), b'"context":{"a":[%s]},'),
    ],
)
@pytest.mark.slow
def test_number_that_is_hard_to_round_costs_about_as_much_as_others(read: Any, field: bytes) -> None:
    def measure(number: bytes) -> float:
        many = field % b",".join([number] * 5_000) if b"[" in field else field % number * 5_000
        call = partial(read, b'{%s"message":"a"}' % many)
        return min(timeit.repeat(call, timer=time.thread_time, number=1))

    assert measure(b"2.47032822920623272088e-324") < 10 * measure(b"2.47032822920623272088e-300")
