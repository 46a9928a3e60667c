"""The network as the rest of the node sees it: messages to all, questions to one, and who is there.

    Network ──▶ open_stack (host) ──▶ Overlay (whom to be linked with) ── Dialler
       │              │                   └── PeerExchange (who else is there) ── AddressBook (on disk)
       ├── publish, messages ◀── GuardedPubsub
       └── request ── Questions, handle ── Answers, handle_light ── LightCallers

A message is a hint that may be lost, doubled or late. Nodes agree because they also sync over streams. If the library
fails, everything below this file is built anew.
"""

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, cast

import structlog
import trio
from libp2p.custom_types import TProtocol
from libp2p.network.health.ping_probe import ping_connection

from node.cluster import NetworkError
from node.cluster.network import discovery
from node.cluster.network.addressbook import SAVE_SECONDS, AddressBook
from node.cluster.network.call import find_node
from node.cluster.network.frames import MAX_PAYLOAD, Handler
from node.cluster.network.host import TOPIC, Stack, check_port, open_stack
from node.cluster.network.light_callers import LightCallers
from node.cluster.network.links import Links, PeerLink, Rule, accept_all
from node.cluster.network.named_seeds import NamedSeed
from node.cluster.network.overlay import Dialler, Overlay
from node.cluster.network.requests import STRANGER_PAYLOAD, Answers, Questions
from node.cluster.network.settings import (
    NetworkSettings,
    NetworkStatistics,
    describe,
    hush,
    key_pair,
    peer_id_of,
)
from node.cluster.network.workarounds.patches import check_version
from node.cluster.network.workarounds.pubsub import MAX_MESSAGE

# messages waiting for a neighbour at which publishing waits; well below the queue's end
HIGH_WATER = 256
FLUSH_SECONDS = 0.05  # what left a queue is on the wire by then
REJECTIONS = 3  # dials in a row; a node that stops causes one
PING_SECONDS = 10.0
REBUILD_SECONDS = 1.0  # between the end of a stack and the next one
OTHER_PORT = (
    "so the node uses another port, which other machines may not reach: "
    "stop the program that uses the port or change network.listen, and restart the node"
)

log = structlog.get_logger("network")


class Network:
    """One node's network. Make it, say what it answers, then `await nursery.start(network.run)`."""

    def __init__(self, settings: NetworkSettings, private_key: bytes, address_book: Path) -> None:
        """`private_key`: an Ed25519 seed. Raises NetworkError if another version of libp2p is installed."""
        check_version()
        self.stack: Stack | None = None  # None while it is built; only for this folder and its tests
        self.trouble = ""  # says that the node does not listen on its configured port
        self._settings = settings
        self._keys = key_pair(private_key)
        self.peer_id = peer_id_of(self._keys)
        self._listen = settings.listen
        self._statistics = NetworkStatistics()
        # (peer id of the author, data) of others' messages.
        self._inbox, self.messages = trio.open_memory_channel[tuple[str, bytes]](settings.message_buffer)
        self._links = Links(self.peer_id, settings.max_links)
        self._book = AddressBook(address_book, self.peer_id, settings.seeds)
        names = [seed for seed in settings.seeds if "/p2p/" not in seed]
        self._names = [NamedSeed(name, settings, self._book, self._links) for name in names]
        self._dialler = Dialler(settings, self.peer_id, self._book, self._links)
        self._overlay: Overlay | None = None
        self._exchange = discovery.PeerExchange(self._book, self._links, self._own_addresses)
        self._questions = Questions()
        self._answers = Answers(self._links, self._statistics)
        self._callers = LightCallers(self._statistics)
        self._handlers: dict[str, Handler] = {discovery.PROTOCOL: self._exchange.answer}

    @property
    def addresses(self) -> list[str]:
        """Where others can reach this node, with its peer id. Empty while the network is down."""
        return [f"{address}/p2p/{self.peer_id}" for address in self._own_addresses()]

    @property
    def others(self) -> list[str]:
        """The best known address of each other node, with its peer id; seeds first.

        Seeds that are only a name come last and without a peer id, as long as no node answers there.
        """
        known = [f"{self._book.addresses(peer)[0]}/p2p/{peer}" for peer in self._book.peers]
        return known + [seed.name for seed in self._names if seed.is_unanswered]

    def accept(self, may_link: Rule, is_member: Rule = accept_all) -> None:
        """Both get a peer id and must not wait. A peer that may not be linked any more is cut within a second.

        Only members hear messages and are heard. They find a place however many others are linked.
        """
        self._links.set_rules(may_link, is_member)

    def set_absent(self, peers: set[str]) -> None:
        """These peers have left. The node rarely dials them, and does not pass on their addresses."""
        self._book.absent = peers

    def meets_other_key(self) -> bool:
        """Whether something keeps answering at a member's address, but not with this node's network key.

        The address of a machine that has left may belong to a stranger now, so it counts only if it is a seed.
        """
        book = self._book
        return any(seed.rejections >= REJECTIONS for seed in self._names) or any(
            peer.rejections >= REJECTIONS and (name not in book.absent or book.is_seed(name))
            for name, peer in book.peers.items()
        )

    def hurry(self) -> None:
        """This node stops soon. From now on it dials at once whenever it has no link, and asks to keep it."""
        self._dialler.hurry()
        self._exchange.hurry()
        for seed in self._names:
            seed.hurry()

    def set_key(self, psk: str) -> None:
        """Use another network key for new connections. Links that are up stay up."""
        self._settings = replace(self._settings, psk=psk)
        if self.stack is not None:
            self.stack.swarm.psk = psk

    def handle(self, protocol: str, handler: Handler) -> None:
        """Answer questions of `protocol` by `handler(peer id, question)`. If it raises, the peer learns only that."""
        self._handlers[protocol] = handler
        if self.stack is not None:
            serve = self._answers.serve(protocol, handler)
            self.stack.host.set_stream_handler(TProtocol(protocol), serve)

    def handle_light(self, handler: Handler) -> None:
        """Answer the requests of light nodes, up to 128 at once. Anybody who has the network key can call."""
        self._callers.set_handler(handler)

    async def publish(self, data: bytes) -> None:
        """Tell all members, at most 32 KiB. Waits a little for slow neighbours, and counts what it cannot send."""
        if len(data) > MAX_MESSAGE:
            raise NetworkError(f"the message has {len(data)} bytes: at most {MAX_MESSAGE}")
        with trio.move_on_after(self._settings.publish_deadline):
            # The library's queues tell nobody that they shrink, so look again.
            while self.stack is None or self.stack.longest_queue() >= HIGH_WATER:  # noqa: ASYNC110
                await trio.sleep(0.01)
        try:
            if self.stack is None:
                raise NetworkError("the network is down")
            await self.stack.pubsub.publish(TOPIC, data)
        except Exception as error:  # the stack may die at any moment
            self._statistics.dropped += 1
            log.debug("message dropped", reason=describe(error))
        await trio.lowlevel.checkpoint()

    async def flush(self) -> None:
        """Wait until the neighbours have read all messages. Set a deadline, because a frozen one never does."""
        while self.stack is not None and self.stack.longest_queue():  # noqa: ASYNC110
            await trio.sleep(0.01)
        await trio.sleep(FLUSH_SECONDS)
        # A busy neighbour drops unread messages when the connection closes. It answers a ping after it has read them.
        async with trio.open_nursery() as nursery:
            for link in self._links.members():
                for connection in self._links.connections_of(link.peer_id):
                    nursery.start_soon(partial(ping_connection, connection, ping_timeout=PING_SECONDS))

    async def request(self, peer: str, protocol: str, payload: bytes, deadline: float) -> bytes:
        """The answer of a connected peer, at most 1 MiB each way, within `deadline` seconds. Raises NetworkError.

        The question is sent at most once. After an error the peer may have got it.
        """
        if self.stack is None:
            raise NetworkError("the network is down")
        most = MAX_PAYLOAD if self._links.is_member(peer) else STRANGER_PAYLOAD
        return await self._questions.ask(self.stack.host, peer, protocol, payload, deadline, most)

    def round_trip(self, peer: str) -> float:
        """The seconds to a neighbour and back, or 0 if they are unknown. Yamux measures them twice a minute."""
        connections = self._links.connections_of(peer)
        return max((cast("Any", each.muxed_conn).rtt() for each in connections), default=0.0)

    def peers(self) -> list[PeerLink]:
        return self._links.all()

    async def disconnect(self, peer_id: str) -> None:
        """Cut a peer off and do not dial it for a minute. To keep it away, do not `accept` it."""
        if self._overlay is not None:
            await self._overlay.disconnect(peer_id, "requested by this node")

    def statistics(self) -> NetworkStatistics:
        inbox = self.messages.statistics()
        return replace(
            self._statistics,
            dials=self._dialler.outcomes.copy(),
            links=len(self._links.all()),
            calls=self._callers.calls,
            longest_queue=self.stack.longest_queue() if self.stack else 0,
            messages_waiting=inbox.current_buffer_used,
        )

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run until cancelled; started when it listens. Raises NetworkError if it cannot listen."""
        hush()
        for address in self._listen:
            check_port(address, may_be_taken=True)
        await trio.to_thread.run_sync(self._book.load)
        listens = trio.Event()
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._keep_running, listens)
                await listens.wait()
                task_status.started()
        finally:
            with trio.move_on_after(SAVE_SECONDS, shield=True):
                await trio.to_thread.run_sync(self._book.save)

    async def _keep_running(self, listens: trio.Event) -> None:
        while True:
            try:
                await self._run_stack(listens)
            except* Exception as group:
                if not listens.is_set() and group.subgroup(NetworkError):
                    if self.trouble:
                        raise  # the node waits for its first start, so its operator must hear of it
                    # Any user can take the port first. From another port, the node still reaches its fleet.
                    self.trouble = f"cannot listen on {', '.join(self._listen)}, {OTHER_PORT}"
                    self._listen = tuple(map(_with_free_port, self._listen))
                log.warning(
                    "network failed",
                    reason=describe(group),
                    remedy=self.trouble or "the node restarts its networking automatically",
                )
            await trio.sleep(REBUILD_SECONDS)
            self._statistics.rebuilt += 1

    async def _run_stack(self, listens: trio.Event) -> None:
        settings = self._settings
        async with open_stack(
            settings,
            self._keys,
            self._listen,
            self._links,
            self._inbox,
            self._statistics,
            callers=self._callers,
        ) as stack:
            self._listen = stack.listening()  # port 0 has become a free port
            self._overlay = Overlay(settings, stack, self._dialler, self._links)
            self.stack = stack
            try:
                for protocol, handler in self._handlers.items():
                    self.handle(protocol, handler)
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._overlay.run)
                    nursery.start_soon(self._exchange.run, self.request, settings.exchange_every)
                    nursery.start_soon(self._book.keep_saved)
                    for seed in self._names:
                        nursery.start_soon(seed.run, self._find_node)
                    if settings.mdns:
                        nursery.start_soon(
                            discovery.search_local_network,
                            discovery.Multicast(settings.realm, lambda: self._settings.psk or ""),
                            lambda: self.addresses,
                            self._book,
                            self._links,
                        )
                    listens.set()
            finally:
                self.stack = self._overlay = None

    async def _find_node(self, name: str) -> tuple[str, str]:
        key = self._keys.private_key.to_bytes()
        return await find_node(name, self._settings.psk, key, self._settings.dial_deadline)

    def _own_addresses(self) -> list[str]:
        if self._settings.announce:
            # msgspec encodes no subclass of str
            return [str(address) for address in self._settings.announce]
        if self.stack is None:
            return []
        return list(self._listen)


def _with_free_port(address: str) -> str:
    return f"{address.partition('/tcp/')[0]}/tcp/0"
