"""Remembers the full nodes that have ignored one part of a request, because their version does not know it."""

from collections.abc import Sequence

from aggregator.cluster.light.contacts import Contacts

OLD_NODES = 1_024  # This many are remembered.


class OldNodes:
    def __init__(self) -> None:
        self._peers: list[str] = []  # The node that was called last comes last.

    def __contains__(self, peer: str) -> bool:
        return peer in self._peers

    def add(self, peer: str) -> None:
        self.discard(peer)
        self._peers = [*self._peers, peer][-OLD_NODES:]

    def discard(self, peer: str) -> None:
        self._peers = [each for each in self._peers if each != peer]

    def put_last(self, addresses: Sequence[str], contacts: Contacts) -> list[str]:
        """The old nodes take turns, because any of them may be upgraded."""
        ranks = {peer: rank for rank, peer in enumerate(self._peers, 1)}
        return sorted(addresses, key=lambda address: ranks.get(contacts.addresses[address].peer, 0))
