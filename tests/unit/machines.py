"""Imitated machines, which count with the real writer and gossip within the real budget."""

import random
from collections.abc import Callable, Container, Iterable

from aggregator.cluster.budget import Budget
from aggregator.cluster.outbox import Outbox
from aggregator.counts.page import Origin, Page, PageKey
from aggregator.counts.tally import Seen
from aggregator.counts.writer import PageWriter
from tests.unit.people import INCARNATION, LENGTH


class BusyMachine:
    def __init__(self, peer: str, sign: Callable[[Page], Page] = lambda page: page) -> None:
        self.peer = peer
        self.signed: dict[PageKey, Page] = {}  # the versions that sync would spread
        self.unsigned: dict[PageKey, Page] = {}
        self.versions = 0  # that it has signed
        self.outbox = Outbox(self.signed.get)
        self.budget = Budget(peer, self.outbox, self.sign_changed, random.Random(peer).random)
        self._writer = PageWriter(Origin(peer, INCARNATION), LENGTH)
        self._sign = sign

    def count(self, errors: Iterable[Seen], now: float, new: Container[str] = ()) -> None:
        """`new`: the signatures that the fleet does not know."""
        for page, tallies in self._writer.write(errors, now, lambda each: each not in new):
            self.unsigned[page.key] = page
            self.budget.on_change()
            if found := {each.signature: page.key for each in tallies if each.signature in new}:
                self.budget.on_new_errors(found, now)

    def sign_changed(self) -> None:
        for key, page in self.unsigned.items():
            self.signed[key] = self._sign(page)
            self.outbox.add_page(key)
            self.versions += 1
        self.unsigned.clear()
