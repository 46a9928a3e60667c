"""Questions to other nodes and answers to theirs, over streams that stay open.

A stream carries one question and its answer, then the next one, so neighbours that talk every two seconds negotiate
once. A question is sent at most once. Any error resets its stream and nothing else.
"""

from collections import Counter
from contextlib import nullcontext

import structlog
import trio
from libp2p.abc import INetStream
from libp2p.custom_types import StreamHandlerFn, TProtocol
from libp2p.host.basic_host import BasicHost
from libp2p.network.stream.exceptions import StreamError

from node.cluster import NetworkError
from node.cluster.network.frames import (
    MAX_PAYLOAD,
    ByteStream,
    Handler,
    Status,
    exchange_frames,
    read_frame,
    write_frame,
)
from node.cluster.network.links import Links
from node.cluster.network.settings import NetworkStatistics, describe, library_id

STRANGER_PAYLOAD = 64 * 1024  # bytes; a peer that is not a member yet only says hello
STREAMS_PER_PEER = 16
# the asking side; above the pause of peer exchange, and well below the next one
KEPT_IDLE_SECONDS = 40.0
IDLE_SECONDS = 60.0  # the answering side
ANSWER_SECONDS = 30.0

log = structlog.get_logger("network")


async def reset_stream(stream: INetStream) -> None:
    """Tell the other side not to wait, even while this one is being cancelled."""
    with trio.move_on_after(1, shield=True):
        await stream.reset()


class Questions:
    """The asking side."""

    def __init__(self) -> None:
        # By peer and protocol: a stream for the next question, and since when it is idle.
        self._idle: dict[tuple[str, str], tuple[INetStream, float]] = {}

    async def ask(
        self,
        host: BasicHost,
        peer_id: str,
        protocol: str,
        payload: bytes,
        deadline: float,
        most: int = MAX_PAYLOAD,
    ) -> bytes:
        """The peer's answer, within `deadline` seconds and `most` bytes. Raises NetworkError."""
        key = peer_id, protocol
        try:
            with trio.fail_after(deadline):
                stream = await self._take_idle(key)
                if stream is None:
                    stream = await host.new_stream(library_id(peer_id), [TProtocol(protocol)])
                answer = await _exchange(stream, payload, most)
                if key in self._idle:
                    await reset_stream(stream)  # another question was faster
                else:
                    self._idle[key] = stream, trio.current_time()
        except trio.TooSlowError:
            raise NetworkError(f"{protocol}: no answer within {deadline:g} s") from None
        except Exception as error:
            # The library raises whatever the network and the peer make of it.
            raise NetworkError(f"{protocol}: {describe(error.__cause__ or error)}") from error
        return answer

    async def _take_idle(self, key: tuple[str, str]) -> INetStream | None:
        closed = [each for each, (stream, _) in self._idle.items() if stream.muxed_conn.is_closed]
        for each in closed:
            del self._idle[each]
        if key not in self._idle:
            return None
        stream, since = self._idle.pop(key)
        if trio.current_time() - since < KEPT_IDLE_SECONDS:
            return stream
        await reset_stream(stream)  # a connection has room for 256 streams that nobody has closed
        return None


async def _exchange(stream: INetStream, question: bytes, most: int) -> bytes:
    try:
        return await exchange_frames(stream, question, most)
    except BaseException:
        await reset_stream(stream)
        raise


class Answers:
    """The answering side."""

    def __init__(self, links: Links, statistics: NetworkStatistics) -> None:
        self._links = links
        self._statistics = statistics
        self._streams: Counter[str] = Counter()  # open ones, by peer
        self._strangers = trio.Lock()

    def serve(self, protocol: str, handler: Handler) -> StreamHandlerFn:
        """Make the function that the library calls for each stream. An exception resets that stream."""

        async def answer_all(stream: INetStream) -> None:
            peer_id = str(stream.muxed_conn.peer_id)
            if self._streams[peer_id] >= STREAMS_PER_PEER:
                self._statistics.reject("too many streams", peer_id)
                await reset_stream(stream)
                return
            self._streams[peer_id] += 1
            try:
                while await self._answer_next(stream, peer_id, protocol, handler):
                    pass
            finally:
                self._streams -= Counter([peer_id])
            await stream.close()

        return answer_all

    async def _answer_next(
        self, stream: INetStream, peer_id: str, protocol: str, handler: Handler
    ) -> bool:
        """Whether there was a question before the peer ended the stream or was silent for too long."""
        is_member = self._links.is_member(peer_id)
        most = MAX_PAYLOAD if is_member else STRANGER_PAYLOAD
        try:
            with trio.fail_after(IDLE_SECONDS):
                _, question = await read_frame(stream, most)
        except StreamError, EOFError, trio.TooSlowError:
            return False

        async def handle_in_turn(peer_id: str, question: bytes) -> bytes:
            # A stranger's hello costs a check of signatures. Many at once would make programs wait.
            async with nullcontext() if is_member else self._strangers:
                return await handler(peer_id, question)

        await answer_question(stream, peer_id, protocol, handle_in_turn, question)
        return True


async def answer_question(
    stream: ByteStream, peer_id: str, protocol: str, handler: Handler, question: bytes
) -> None:
    """Write the handler's answer. Raises `trio.TooSlowError`, and the errors of the stream."""
    with trio.fail_after(ANSWER_SECONDS):
        try:
            status, answer = Status.OK, await handler(peer_id, question)
        except Exception as error:
            # The reason stays here. The peer learns only that there is no answer.
            log.warning("request failed", peer=peer_id, protocol=protocol, reason=repr(error))
            status, answer = Status.FAILED, b""
        await write_frame(stream, status, answer)
