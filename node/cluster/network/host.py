"""One libp2p stack: host, pubsub and router, built in the one order that has no gap.

    build ─▶ work-arounds ─▶ run without listening ─▶ services ─▶ subscribe ─▶ listen ─▶ (the overlay dials).

A peer that reaches a listener before the pubsub service runs would end the host, so the listener comes last.
"""

import errno
import socket
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import cast

import trio
from libp2p import new_host
from libp2p.crypto.keys import KeyPair
from libp2p.crypto.x25519 import create_new_key_pair
from libp2p.custom_types import TProtocol
from libp2p.host.basic_host import BasicHost
from libp2p.identity.identify_push.identify_push import ID_PUSH
from libp2p.network.config import ConnectionConfig, RetryConfig
from libp2p.network.swarm import Swarm
from libp2p.security.noise.transport import PROTOCOL_ID as NOISE
from libp2p.security.noise.transport import Transport as Noise
from libp2p.stream_muxer.yamux.yamux import PROTOCOL_ID as YAMUX
from libp2p.stream_muxer.yamux.yamux import Yamux
from libp2p.tools.anyio_service import background_trio_service
from multiaddr import Multiaddr

from node.cluster import NetworkError
from node.cluster.network.batching import BatchingRouter
from node.cluster.network.light_callers import LightCallers
from node.cluster.network.links import CONNECTIONS_PER_PEER, Links, close_all
from node.cluster.network.settings import NetworkSettings, NetworkStatistics
from node.cluster.network.workarounds.pubsub import GuardedPubsub
from node.cluster.network.workarounds.swarm import GuardedSwarm
from node.cluster.network.workarounds.tcp import KnownTcp, known_tcp
from node.config.values import host_and_port

TOPIC = "error-aggregator/1"
DEGREE_HIGH = 128  # more than there are links: a pruned neighbour would get neither messages nor hints
CLOSE_SECONDS = 2.0
HANDSHAKE_SECONDS = 10.0  # The listener needs four round trips after the caller has shown the key.


@dataclass(frozen=True, slots=True)
class Stack:
    """A running stack. It is only ever replaced as a whole."""

    host: BasicHost
    swarm: Swarm
    pubsub: GuardedPubsub

    def longest_queue(self) -> int:
        """How many messages wait for the slowest neighbour."""
        return max(map(len, self.pubsub.peer_queues.values()), default=0)

    def listening(self) -> tuple[str, ...]:
        return tuple(str(address) for address in self.host.get_transport_addrs())

    def in_pubsub(self) -> set[str]:
        return {str(peer_id) for peer_id in self.pubsub.peers}

    def is_alive(self) -> bool:
        """A service can end without an exception that anybody sees."""
        return self.swarm.get_manager().is_running and self.pubsub.get_manager().is_running


@asynccontextmanager
async def open_stack(
    settings: NetworkSettings,
    keys: KeyPair,
    listen: Sequence[str],
    links: Links,
    inbox: trio.MemorySendChannel[tuple[str, bytes]],
    statistics: NetworkStatistics,
    *,
    callers: LightCallers | None = None,
) -> AsyncGenerator[Stack]:
    """Run a stack that listens on all of `listen`. Raises NetworkError if it cannot."""
    host = build_host(settings, keys)
    swarm = swarm_of(host)
    GuardedSwarm.guard(swarm, links, statistics, callers)
    router = _build_router(settings)
    pubsub = GuardedPubsub(host, router, links, inbox, statistics)
    links.swarm = swarm
    try:
        async with running(host), background_trio_service(pubsub), background_trio_service(router):
            await pubsub.wait_until_ready()
            pubsub.set_topic_validator(TOPIC, pubsub.is_valid, is_async_validator=False)
            await pubsub.subscribe(TOPIC)
            try:
                for address in listen:
                    check_port(address)  # all of them first, because `::` takes the port of 0.0.0.0, too
                for address in listen:
                    if not await swarm.listen(Multiaddr(address)):
                        raise NetworkError(f"cannot listen on {address}")
                yield Stack(host, swarm, pubsub)
            finally:
                # The goodbye to the peers needs the services.
                await _close_connections(swarm)
    finally:
        links.swarm = None


@asynccontextmanager
async def running(host: BasicHost) -> AsyncGenerator[None]:
    """Run a host that listens nowhere, and leave no socket of it open."""
    swarm = swarm_of(host)
    try:
        async with host.run(listen_addrs=[]):
            try:
                yield
            finally:
                await _close_connections(swarm)
    finally:
        for transport in known_tcp(swarm):
            transport.close_all()


async def _close_connections(swarm: Swarm) -> None:
    """The library leaves connections and listeners open when it is cancelled."""
    with trio.move_on_after(CLOSE_SECONDS, shield=True):
        await close_all([*swarm.get_connections(), *swarm.listeners.values()])


def check_port(address: str, *, may_be_taken: bool = False) -> None:
    """Raise NetworkError if this node cannot listen there. The library would share the port with another process."""
    host, port = host_and_port(address)
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError as error:
            if may_be_taken and error.errno == errno.EADDRINUSE:
                return
            hint = "choose another address under network.listen, or stop the program that uses it"
            raise NetworkError(f"cannot listen on {address}: {error.strerror}; {hint}") from error


def build_host(settings: NetworkSettings, keys: KeyPair) -> BasicHost:
    """A host that does nothing yet."""
    host = new_host(
        key_pair=keys,
        muxer_opt={TProtocol(YAMUX): Yamux},
        # By default the library would also accept plain text.
        sec_opt={NOISE: Noise(keys, noise_privkey=create_new_key_pair().private_key)},
        psk=settings.psk or None,
        connection_config=_connection_config(settings),
        transports=[KnownTcp()],
        disable_identify_address_discovery=True,
    )
    # peers would fill the memory with what they say about themselves
    host.remove_stream_handler(ID_PUSH)
    swarm = swarm_of(cast("BasicHost", host))
    swarm.retry_config = RetryConfig(max_retries=0)  # the overlay decides when to dial again
    return cast("BasicHost", host)


def swarm_of(host: BasicHost) -> Swarm:
    """The part of a host that owns its connections."""
    return cast("Swarm", host.get_network())


def _connection_config(settings: NetworkSettings) -> ConnectionConfig:
    most = 4 * settings.max_links * CONNECTIONS_PER_PEER  # links and guests, of members and of strangers
    return ConnectionConfig(
        max_connections=most,
        high_watermark=most,
        low_watermark=0,
        min_connections=0,
        max_connections_per_peer=CONNECTIONS_PER_PEER,
        dial_timeout=3,
        inbound_upgrade_timeout=HANDSHAKE_SECONDS,
        outbound_upgrade_timeout=HANDSHAKE_SECONDS,
        inbound_stream_protocol_negotiation_timeout=5,
        outbound_stream_protocol_negotiation_timeout=5,
        # The only thing that notices a peer which is frozen or whose machine is gone.
        enable_health_monitoring=True,
        health_initial_delay=settings.ping_every,
        health_warmup_window=2,
        health_check_interval=settings.ping_every,
        ping_timeout=settings.ping_deadline,
        abort_connection_on_ping_failure=True,
        record_ping_latency_in_peerstore=False,  # the library never forgets a peer there
        # It would also replace slow connections by new ones, at addresses that are not ours to choose: never.
        min_health_threshold=0.0,
        min_ping_success_rate=0.0,
        max_ping_latency=float("inf"),
        max_failed_streams=2**31,
    )


def _build_router(settings: NetworkSettings) -> BatchingRouter:
    return BatchingRouter(
        settings.read_delay,
        protocols=[TProtocol("/meshsub/1.1.0")],  # 1.2 costs more than it saves
        degree=6,
        degree_low=4,
        degree_high=DEGREE_HIGH,
        gossip_window=3,
        gossip_history=5,
        do_px=False,
        adaptive_gossip_enabled=False,
        spam_protection_enabled=False,  # it counts our own messages and drops all above ten a second
        eclipse_protection_enabled=False,
        prune_back_off=5,
        unsubscribe_back_off=1,
    )
