"""Whom a light node calls, and with which network key. Times are Unix seconds."""

from collections.abc import Container, Iterable, Sequence

import msgspec

from aggregator.cluster.invitation import NetworkKey, key_in_use
from aggregator.cluster.light.schedule import Chance
from aggregator.counts.page import CLOCK_ERROR

LEARNED = 24  # addresses besides the seeds; those in the last receipt stay, then those that answered
FIRST_REST = 60.0  # seconds in which an address that failed or was busy comes last; it doubles
LAST_REST = 3_600.0
FORGET_AFTER = 8  # failures in a row of an address that the full nodes no longer name


class Contact(msgspec.Struct, array_like=True):
    peer: str = ""  # empty for a DNS name that has never answered
    is_seed: bool = False
    has_answered: bool = False  # at the last attempt
    failures: int = 0  # in a row; a busy node fails, too
    failed_at: float = 0.0

    def is_resting(self, now: float) -> bool:
        rest = min(FIRST_REST * 2 ** min(self.failures - 1, 16), LAST_REST)
        return self.failures > 0 and 0 <= now - self.failed_at < rest


class Contacts(msgspec.Struct):
    addresses: dict[str, Contact] = {}
    generation: int = 0  # of the newest network key that has worked

    def set_seeds(self, seeds: Sequence[str]) -> None:
        learned = {address: each for address, each in self.addresses.items() if not each.is_seed}
        self.addresses = learned | {address: self._find(address) for address in seeds}
        for address in seeds:
            self.addresses[address].is_seed = True

    def learn(self, addresses: Iterable[str]) -> None:
        named = {address: self._find(address) for address in addresses}
        self.addresses = named | {
            address: each
            for address, each in self.addresses.items()
            if each.is_seed or each.has_answered or each.failures < FORGET_AFTER
        }
        learned = [(address, each) for address, each in self.addresses.items() if not each.is_seed]
        learned.sort(key=lambda pair: (pair[0] not in named, not pair[1].has_answered, pair[1].failures))
        for address, _ in learned[LEARNED:]:
            del self.addresses[address]

    def _find(self, address: str) -> Contact:
        return self.addresses.get(address) or Contact(peer_in(address))

    def on_answer(self, address: str, peer: str, key: NetworkKey) -> None:
        self.generation = max(self.generation, key.generation)
        if each := self.addresses.get(address):
            each.peer, each.has_answered, each.failures = peer, True, 0

    def on_failure(self, address: str, now: float, *, has_answered: bool = False) -> None:
        if each := self.addresses.get(address):
            each.has_answered, each.failures, each.failed_at = has_answered, each.failures + 1, now

    def order(self, avoid: Container[str], now: float, chance: Chance) -> list[str]:
        """All addresses, in the order in which to try them. `avoid`: peers that are of less use.

        The first belongs to a random node, which spreads the calls and finds nodes that are new or back.
        Those that answered follow, so a bad first choice costs little.
        """
        lots = {each.peer or address: chance() for address, each in self.addresses.items()}

        def by_lot(address: str) -> tuple[float, ...]:
            each = self.addresses[address]
            lot = lots[each.peer or address]
            return each.is_resting(now), each.peer in avoid, lot, not each.has_answered, each.failures

        def by_record(address: str) -> tuple[bool, int]:
            each = self.addresses[address]
            return not each.has_answered, each.failures

        drawn = sorted(self.addresses, key=by_lot)
        return drawn[:1] + sorted(drawn[1:], key=by_record)

    def order_keys(self, keys: Sequence[NetworkKey], now: float) -> list[NetworkKey]:
        """The keys to try, the likeliest first: either clock may be wrong. `keys`: the newest first.

        A replaced key may be stolen, so it is given up once all full nodes must have switched.
        """
        worked = next((key for key in keys if key.generation <= self.generation), keys[-1])
        first = max(worked, key_in_use(keys, now))
        oldest = min(worked, key_in_use(keys, now - CLOCK_ERROR))
        return [first, *(key for key in keys if key != first and key >= oldest)]

    def count_nodes(self) -> int:
        return _count_nodes(list(self.addresses.values()))

    def count_reachable(self) -> int:
        """Nodes that answered, or were not tried."""
        contacts = self.addresses.values()
        failed = {each.peer for each in contacts if each.failures}
        return _count_nodes([each for each in contacts if each.has_answered or each.peer not in failed])


def peer_in(address: str) -> str:
    """Empty if it names none."""
    return address.partition("/p2p/")[2]


def _count_nodes(contacts: Sequence[Contact]) -> int:
    """A DNS name without a peer id probably leads to one of the other nodes."""
    return len({each.peer for each in contacts if each.peer}) or len(contacts)
