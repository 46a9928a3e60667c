"""The recent changes of this node, in order. A neighbour reads only the changes after its cursor.

The log is in memory. When it is full it drops the oldest change, and a neighbour that is further behind compares
digests. An item that changes again moves to the end of the log.
"""

from collections import OrderedDict
from itertools import takewhile

from aggregator.cluster.messages import StateEntry, entry_name
from aggregator.counts.page import PageKey

KEPT = 8_192  # changes


class Wanted(str):
    """The peer id of a machine that is current on a neighbour, although it may have retired here."""

    __slots__ = ()


Change = PageKey | StateEntry | str  # text: the peer id of a machine


class Changes:
    def __init__(self) -> None:
        self.last = 0  # number of the latest change
        self._dropped = 0  # number of the latest change that is gone
        self._log: OrderedDict[object, tuple[int, Change]] = OrderedDict()

    def add_page(self, key: PageKey) -> None:
        self._add(key, key)

    def add_entry(self, entry: StateEntry) -> None:
        self._add(entry_name(entry), entry)

    def add_machine(self, peer: str) -> None:
        self._add((type(peer), peer), peer)

    def _add(self, name: object, change: Change) -> None:
        self.last += 1
        self._log[name] = self.last, change
        self._log.move_to_end(name)
        if len(self._log) > KEPT:
            _, (self._dropped, _) = self._log.popitem(last=False)

    def since(self, cursor: int) -> list[tuple[int, Change]] | None:
        """The later changes with their numbers, the oldest first. None if some are gone."""
        if not self._dropped <= cursor <= self.last:
            return None
        return list(takewhile(lambda each: each[0] > cursor, reversed(self._log.values())))[::-1]
