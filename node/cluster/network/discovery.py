"""How a node that knows one address finds the rest of the fleet.

Each node asks a new neighbour where it listens and whom it knows, and asks again every half minute. On the local
network, nodes also find each other by multicast, which is off by default.
"""

import hashlib
import random
import secrets
from collections import deque
from collections.abc import Awaitable, Callable

import msgspec
import structlog
import trio
from libp2p.discovery.mdns import PeerBroadcaster
from libp2p.host.basic_host import BasicHost
from zeroconf import (
    DNSOutgoing,  # pyright: ignore[reportPrivateImportUsage]
    DNSQuestion,  # pyright: ignore[reportPrivateImportUsage]
    DNSText,  # pyright: ignore[reportPrivateImportUsage]
    RecordUpdate,
    RecordUpdateListener,
    ServiceInfo,
    Zeroconf,
)

from node.cluster import NetworkError
from node.cluster.network.addressbook import AddressBook
from node.cluster.network.links import Links
from node.cluster.network.settings import host_and_port
from node.config.values import checked, multiaddr_of, split_peer

PROTOCOL = "/error-aggregator/peers/1"
MOST_TOLD = 32  # peers in an answer
DEADLINE = 5.0  # seconds for an answer
LOOK_SECONDS = 0.5  # between two looks for new neighbours
MOST_FOUND = 100  # addresses found by multicast between two looks; the others are found again
FEW_PEERS = 8  # an address book with fewer takes announcements of unknown peers, too
ASK_SECONDS = 600.0  # the longest pause between two questions by multicast
TYPE_PTR, CLASS_IN = 12, 1  # of DNS

log = structlog.get_logger("network")

Request = Callable[[str, str, bytes, float], Awaitable[bytes]]


class Peer(msgspec.Struct, frozen=True):
    id: str
    addresses: list[str]


class Addresses(msgspec.Struct, frozen=True, omit_defaults=True):
    """Where the sender listens and, in an answer, whom it knows."""

    addresses: list[str]
    peers: list[Peer] = []


class PeerExchange:
    """Only members are believed. Others could fill the address book."""

    def __init__(self, book: AddressBook, links: Links, own_addresses: Callable[[], list[str]]) -> None:
        self._book = book
        self._links = links
        self._own_addresses = own_addresses

    async def run(self, request: Request, every: float) -> None:
        """Until cancelled: ask each member as soon as it is linked, and then every `every` seconds."""
        ask_at: dict[str, float] = {}
        async with trio.open_nursery() as nursery:
            while True:
                now = trio.current_time()
                members = {link.peer_id for link in self._links.members()}
                for peer_id in members:
                    if now >= ask_at.get(peer_id, 0.0):
                        ask_at[peer_id] = now + every
                        nursery.start_soon(self._ask, request, peer_id)
                for departed in ask_at.keys() - members:
                    del ask_at[departed]
                await trio.sleep(min(LOOK_SECONDS, every))

    async def answer(self, peer_id: str, asked: bytes) -> bytes:
        """The handler of PROTOCOL."""
        if self._links.is_member(peer_id):
            self._learn(peer_id, asked)
        known = self._book.proven({link.peer_id for link in self._links.all()})
        known.pop(peer_id, None)
        peers = [Peer(each, [address]) for each, address in known.items()]
        random.shuffle(peers)
        return msgspec.json.encode(Addresses(self._own_addresses(), peers[:MOST_TOLD]))

    async def _ask(self, request: Request, peer_id: str) -> None:
        question = msgspec.json.encode(Addresses(self._own_addresses()))
        try:
            answer = await request(peer_id, PROTOCOL, question, DEADLINE)
            self._learn(peer_id, answer)
        except (NetworkError, msgspec.DecodeError) as error:
            log.debug("peer exchange failed", peer=peer_id, reason=str(error))

    def _learn(self, peer_id: str, data: bytes) -> None:
        message = msgspec.json.decode(data, type=Addresses)
        remotes = {link.peer_id: link.address for link in self._links.all()}
        remote = remotes.get(peer_id, "")
        for peer in (Peer(peer_id, message.addresses), *message.peers):
            for address in reversed(peer.addresses):  # the best comes first, also in the book
                usable = dialable(address, remote)
                if usable:
                    self._book.learn(peer.id, [usable])


def dialable(address: str, remote: str) -> str | None:
    """The address as this node can dial it, or None. `remote`: the address of the peer that told it."""
    if checked(address) is None or not remote:
        return None
    host, port = host_and_port(address)
    remote_host, _ = host_and_port(remote)
    if host in ("0.0.0.0", "::"):  # noqa: S104 - compared, not bound
        # A node that listens everywhere does not know its address, but its neighbour does.
        return multiaddr_of(f"{remote_host}:{port}")
    if is_loopback(host) and not is_loopback(remote_host):
        return None
    return address


def is_loopback(host: str) -> bool:
    return host in ("localhost", "::1") or host.startswith("127.")


class Multicast(RecordUpdateListener):
    """Announces this node, and collects the announcements of others. Start and stop it in a thread, because it blocks.

    We do not use the listener of libp2p: it keeps every name that a stranger invents, and waits 18 s for each one.
    """

    def __init__(self, host: BasicHost, service: str) -> None:
        self.found = deque[str](maxlen=MOST_FOUND)  # addresses that end with a peer id
        self._service = service
        self._zeroconf = Zeroconf()
        self._zeroconf.add_listener(self, None)
        name = f"{secrets.token_hex(16)}.{service}"
        self._sender = PeerBroadcaster(self._zeroconf, service, name, str(host.get_id()), 0, host=host)
        self._sender.register()

    def ask(self) -> None:
        """Ask the other nodes to announce themselves."""
        query = DNSOutgoing(flags=0)
        query.add_question(DNSQuestion(self._service, TYPE_PTR, CLASS_IN))
        self._zeroconf.send(query)

    def async_update_records(self, zc: Zeroconf, now: float, records: list[RecordUpdate]) -> None:
        """The thread of zeroconf calls this for each packet."""
        for record in (each.new for each in records):
            if isinstance(record, DNSText) and record.ttl and record.name.endswith(self._service):
                info = ServiceInfo(self._service, self._service, properties=record.text)
                self.found.extend(filter(None, info.decoded_properties.values()))

    def stop(self) -> None:
        self._sender.unregister()
        self._zeroconf.close()


def learn_announced(
    book: AddressBook, is_member: Callable[[str], bool], peer_id: str, addresses: list[str]
) -> None:
    """Invented peers would keep this node busy dialling. But a new node knows no member, so it takes a few."""
    if is_member(peer_id) or len(book.peers) < FEW_PEERS:
        book.learn(peer_id, addresses)


async def search_local_network(host: BasicHost, realm: str, book: AddressBook, links: Links) -> None:
    """Announce this node and learn where others are, until cancelled. Nodes see only those of their own realm."""
    name = hashlib.sha256(b"mdns " + realm.encode()).hexdigest()
    service = f"_p2p-{name[:8]}._udp.local."
    try:
        multicast = await trio.to_thread.run_sync(Multicast, host, service)
    except OSError as error:
        log.warning(
            "cannot look for nodes on the local network",
            reason=str(error),
            remedy="set network.mdns = false",
        )
        return
    ask_at, pause = 0.0, 1.0
    try:
        while True:
            if trio.current_time() >= ask_at:
                multicast.ask()
                ask_at, pause = trio.current_time() + pause, min(2 * pause, ASK_SECONDS)
            for _ in range(len(multicast.found)):
                if found := split_peer(multicast.found.pop()):
                    address, peer_id = found
                    learn_announced(book, links.is_member, peer_id, [address])
            await trio.sleep(LOOK_SECONDS)
    finally:
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(multicast.stop)
