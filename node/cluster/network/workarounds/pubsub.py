"""Pubsub that loses no messages, repeats none, and survives bad ones."""

import time
from typing import Any, cast

import trio
from libp2p.abc import INetStream
from libp2p.host.basic_host import BasicHost
from libp2p.peer.id import ID
from libp2p.pubsub.pb import rpc_pb2
from libp2p.pubsub.pubsub import Pubsub
from libp2p.pubsub.rpc_queue import RpcQueue

from node.cluster.network.batching import BatchingRouter
from node.cluster.network.links import Links
from node.cluster.network.settings import NetworkStatistics, describe
from node.rest import wake_loops

MAX_MESSAGE = 32 * 1024  # bytes; with its envelope it must fit links that deliver tiny segments
QUEUE_MESSAGES = 1024  # for a neighbour
REMEMBER_SECONDS = 120  # how long the id of a message is known
LOOK_SECONDS = 0.1  # between two looks at whether a peer has become a member


class GuardedPubsub(Pubsub):
    """Messages go straight to `inbox`. The library's own subscriptions hold 32 and drop the rest."""

    def __init__(
        self,
        host: BasicHost,
        router: BatchingRouter,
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
        self.batching = router
        self.stream_opened_at = float(
            "-inf"
        )  # This is the latest stream in either direction, on trio's clock.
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
        self._on_new_stream()
        await super().continuously_read_stream(stream)

    async def push_msg(self, msg_forwarder: ID, msg: rpc_pb2.Message) -> None:
        """A message whose key cannot be parsed would end the whole host."""
        self.batching.on_received(msg_forwarder, msg)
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
            self._on_new_stream()

    def _on_new_stream(self) -> None:
        self.stream_opened_at = trio.current_time()
        wake_loops()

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
