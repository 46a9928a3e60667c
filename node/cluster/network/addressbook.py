"""Where other nodes are, kept on disk, so that a node finds its fleet again when every seed is dead.

An address is proven when this node has reached that very peer there. The file is a cache: if it cannot be read, the
node begins with its seeds.
"""

import random
import time
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path

import msgspec
import structlog
import trio

from node.config.values import checked, is_peer_id
from node.identity import IdentityError, write_key
from node.rest import LONG_REST, wait_or_rest, wake_loops
from node.upgrade.fleet import upgrade_address_book

BOOK_NAME = "addresses.json"  # in the state directory
MOST_PEERS = 1000
MOST_GONE = (
    64  # peers that have left or do not answer; the parts of a split fleet meet again through them
)
ADDRESSES_PER_PEER = 4
SAVE_SECONDS = 5.0  # between two looks whether there is something to save
GIVE_UP_FAILURES = 20  # in a row; at the longest pause these are more than three minutes

log = structlog.get_logger("network")


@dataclass(slots=True)
class KnownPeer:
    addresses: list[str] = field(default_factory=list[str])  # the best first
    reached: float = 0.0  # Unix seconds of the last successful dial; 0: never
    failures: int = 0  # dials since the last link that held
    dials: int = 0  # since the last link that lasted long
    rejections: int = 0  # dials in a row that something answered, but not with our network key
    dial_at: float = 0.0  # not to be dialled before, on trio's clock
    reasons: set[str] = field(default_factory=set[str])  # why dials have failed since the last success


class _Row(msgspec.Struct, frozen=True):
    id: str
    addresses: list[str]
    reached: float


class AddressBook:
    def __init__(self, path: Path, own_id: str, seeds: tuple[str, ...] = ()) -> None:
        self.peers: dict[str, KnownPeer] = {}
        self.absent: set[str] = set()  # peers that have left the fleet, and may never return
        self._path = path
        self._own_id = own_id
        self._saved = b""
        self._seeds: dict[str, list[str]] = {}
        self._named: dict[str, str] = {}  # by seed without a peer id: the peer that answered there last
        for seed in seeds:
            address, _, peer_id = seed.partition("/p2p/")
            if peer_id and peer_id != own_id:
                self._seeds.setdefault(peer_id, []).append(address)
                self.peers[peer_id] = KnownPeer()

    def is_seed(self, peer_id: str) -> bool:
        return peer_id in self._seeds or peer_id in self._named.values()

    def set_named_seed(self, name: str, peer_id: str, address: str) -> None:
        """This peer answered at `address`, one of the addresses of a seed that is only a name."""
        self._named[name] = peer_id
        self.learn(peer_id, [address])  # makes room
        self.reached(peer_id, address)

    def most_reachable(self, count: int) -> list[str]:
        """The peers that most likely answer a dial: those reached last, then the seeds."""

        def rank(peer_id: str) -> tuple[bool, float, bool]:
            is_seed = self.is_seed(peer_id)
            return is_seed or peer_id not in self.absent, self.peers[peer_id].reached, is_seed

        return sorted(self.peers, key=rank, reverse=True)[:count]

    def addresses(self, peer_id: str) -> list[str]:
        """All addresses to try, the best first."""
        return _unique(self.peers[peer_id].addresses, self._seeds.get(peer_id, []))

    def next_addresses(self, peer_id: str) -> list[str]:
        """The addresses for a dial. Every second dial shuffles them, because the best may be a bad relay."""
        addresses, peer = self.addresses(peer_id), self.peers[peer_id]
        peer.dials += 1
        return addresses if peer.dials % 2 else random.sample(addresses, len(addresses))

    def learn(self, peer_id: str, addresses: list[str]) -> None:
        """Add what a node said about a peer. Addresses that cannot be dialled are left out."""
        if peer_id == self._own_id or not is_peer_id(peer_id):
            return
        good = [address for address in addresses if checked(address)]
        if not good:
            return
        if peer_id not in self.peers and len(self.peers) >= MOST_PEERS:
            others = self.peers.keys() - self._seeds.keys()
            oldest = min(others, key=lambda each: (each not in self.absent, self.peers[each].reached))
            del self.peers[oldest]
        if peer_id not in self.peers:
            wake_loops()  # The overlay may want to dial it.
        peer = self.peers.setdefault(peer_id, KnownPeer())
        proven = peer.addresses[:1] if peer.reached else []
        peer.addresses = _unique(proven, good, peer.addresses)[:ADDRESSES_PER_PEER]

    def reached(self, peer_id: str, address: str) -> None:
        """This node dialled `address` and found the peer."""
        peer = self.peers.setdefault(peer_id, KnownPeer())
        peer.addresses = _unique([address], peer.addresses)[:ADDRESSES_PER_PEER]
        peer.reached = time.time()
        peer.reasons.clear()

    def forget_lost(self, peer_id: str) -> None:
        """Forget a peer that was never reached after many dials, unless it is a seed."""
        peer = self.peers.get(peer_id)
        if (
            peer
            and peer.failures >= GIVE_UP_FAILURES
            and not peer.reached
            and peer_id not in self._seeds
        ):
            del self.peers[peer_id]

    def forget_gone(self, in_use: set[str]) -> None:
        """Forget peers that seem gone, except those reached last, the seeds, and those `in_use`."""
        gone = list(filter(self._seems_gone, self.peers.keys() - self._seeds.keys() - in_use))
        gone.sort(key=lambda each: (each not in self.absent, self.peers[each].reached), reverse=True)
        for peer_id in gone[MOST_GONE:]:
            del self.peers[peer_id]

    def _seems_gone(self, peer_id: str) -> bool:
        return peer_id in self.absent or bool(self.peers[peer_id].reasons)

    def proven(self, linked: set[str]) -> dict[str, str]:
        """The best address of each peer that was reached or is linked. Invented and old addresses do not travel."""
        found: dict[str, str] = {}
        for peer_id, peer in self.peers.items():
            if peer.addresses and (
                peer_id in linked or (peer.reached and not self._seems_gone(peer_id))
            ):
                found[peer_id] = peer.addresses[0]
        return found

    def load(self) -> None:
        try:
            content = msgspec.json.decode(self._path.read_bytes())
            rows = msgspec.convert(upgrade_address_book(content), list[_Row])
        except FileNotFoundError:
            return
        except (OSError, msgspec.DecodeError) as error:
            log.warning("could not read the address book; starting with the seeds", reason=str(error))
            return
        for row in rows:
            self.learn(row.id, row.addresses)
            if row.id in self.peers:
                self.peers[row.id].reached = row.reached

    def save(self) -> None:
        """Write the file if something has changed. Only this user can read it."""
        peers = self.peers.copy()  # this runs in a thread, and the node goes on learning
        rows = [_Row(peer_id, peer.addresses, peer.reached) for peer_id, peer in peers.items()]
        data = msgspec.json.encode(rows)
        if data == self._saved:
            return
        try:
            write_key(self._path, data, "address book")
            self._saved = data
        except IdentityError as error:
            log.warning("could not save the address book", reason=str(error))

    async def keep_saved(self) -> None:
        """Save now and then, until cancelled."""
        while True:
            await wait_or_rest(SAVE_SECONDS, LONG_REST)
            await trio.to_thread.run_sync(self.save)


def _unique(*lists: list[str]) -> list[str]:
    return list(dict.fromkeys(chain(*lists)))
