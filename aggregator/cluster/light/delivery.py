"""Which of a light node's pages the full nodes have, and which a call must bring.

A version of a page is *unsent* until one full node has it with its samples. It is *uncopied* until a receipt says that
a neighbour has both, too. Then it is settled. To repeat a page is harmless, so a lost receipt costs only time.
`remainder` explains what happens to a page that no full node takes in time.
"""

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping

import msgspec

from aggregator.base.reason import Reason
from aggregator.cluster.light.messages import REQUEST_BYTES
from aggregator.cluster.light.remainder import Offered, as_offered
from aggregator.counts.page import (
    INCARNATION_CHARS,
    Content,
    Origin,
    Page,
    PageKey,
    window_at,
    write_body,
)
from aggregator.counts.tally import MAX_COUNT, Tally

SIGN_OF_LIFE = "0" * INCARNATION_CHARS  # the incarnation of the empty page, which is not stored
SIGN_EVERY = 12 * 3_600  # seconds
HOLDERS = 4  # of one page; the earliest is forgotten


class PageProgress(msgspec.Struct, array_like=True):
    sequence: int = 0  # of the newest version
    count: int = 0  # occurrences in it
    held: int = 0  # of those, on a full node or counted as lost
    copied: int = 0  # of those, on two full nodes or counted as lost
    sent: int = 0  # the sequence that a full node has with its samples
    holders: tuple[Origin, ...] = ()  # of that version; empty once it is copied
    missing: frozenset[str] = frozenset()  # signatures whose wanted samples were not stored yet
    has_late_sample: bool = False
    refusal: str = ""  # the name of the reason for which it waits
    offered: tuple[
        Offered, ...
    ] = ()  # the newest version that a full node may have, even without a receipt

    @property
    def has_remainder(self) -> bool:
        """If more is held than offered, the offer is forgotten, and nobody knows which occurrences are missing."""
        return self.held <= sum(each.occurrences for each in self.offered) < self.count

    @property
    def is_unsent(self) -> bool:
        return self.sent < self.sequence or self.has_late_sample


class Deliveries(msgspec.Struct):
    """It has one entry for each stored page, and one for the sign of life."""

    peer: str
    pages: dict[PageKey, PageProgress] = {}
    # For the proof.
    name: str = ""
    lost: int = 0
    version: int = 1
    erases: bool = False

    # Events on this machine

    def on_start(self, name: str, now: float, erases: bool = False) -> None:
        if (name, erases) != (self.name, self.erases):
            self.name, self.erases = name, erases
            self._change_proof(now)
        for each in self.pages.values():
            each.has_late_sample |= bool(each.missing)  # it may have been stored just before a crash

    def on_page(self, page: Page, tallies: Iterable[Tally]) -> None:
        progress = self.pages.setdefault(page.key, PageProgress())
        if page.sequence > progress.sequence:
            progress.sequence, progress.count = page.sequence, _count(tallies)

    def on_samples(self, signatures: Collection[str]) -> bool:
        """Returns whether a full node waits for one of them. In a burst, samples are stored after their pages."""
        late = [each for each in self.pages.values() if not each.missing.isdisjoint(signatures)]
        for each in late:
            each.has_late_sample = True
        return bool(late)

    def expire(self, horizon: int, stored: Container[int], length: int, now: float) -> None:
        """Give up the pages that cannot count any more. `stored`: the windows that the database still has.

        An entry stays as long as its page, so that a restart does not count the loss again.
        """
        for key in list(self.pages):
            is_old = key.window < horizon
            is_gone = is_old if is_sign_of_life(key) else key.window not in stored
            if is_old or is_gone or key.window % length:  # before the join, the length may have differed
                self.give_up(key, now)
            if is_gone:
                del self.pages[key]
            elif key.window < now - 2 * length and self.pages[key].held == self.pages[key].count:
                self.pages[
                    key
                ].offered = ()  # The page is complete, and each call would store this again.

    def list_overdue(self, before: float, length: int, now: float) -> list[PageKey]:
        """The pages whose remainder must move to the present window, because full nodes will not take them."""
        return [
            key
            for key, each in self.pages.items()
            if each.has_remainder
            and key.window != window_at(now, length)
            and (key.window < before or key.window % length or each.refusal == Reason.BELOW_HORIZON.name)
        ]

    def give_up(self, key: PageKey, now: float) -> None:
        old = self.pages[key]
        if old.count > old.held:
            self.lost = min(self.lost + old.count - old.held, MAX_COUNT - 1)
            self._change_proof(now)
        self.pages[key] = PageProgress(old.sequence, old.count, old.count, old.count, old.sequence)

    def on_admitted_again(self, now: float) -> None:
        """A ban of its voucher had voided the membership, so the full nodes have removed its pages."""
        self._change_proof(now)
        for each in self.pages.values():
            each.sent = 0

    def _change_proof(self, now: float) -> None:
        self.version = max(self.version + 1, int(now))  # so it also grows if the database was lost

    # The sign of life. A proof travels only with a changed page, so the sequence is the proof's version.

    def renew_sign_of_life(self, now: float, length: int) -> None:
        key = PageKey(Origin(self.peer, SIGN_OF_LIFE), window_at(now, length), 0)
        if old := next(filter(is_sign_of_life, self.pages), None):
            if self.pages[old].sequence == self.version and 0 <= key.window - old.window < SIGN_EVERY:
                return
            del self.pages[old]
        self.pages[key] = PageProgress(self.version)

    def make_sign_of_life(self, key: PageKey) -> Page:
        return Page(key, self.pages[key].sequence, write_body([]))

    # A call

    def choose(self, holder: Origin | None = None, *, can_copy: bool = False) -> list[PageKey]:
        """The pages for the next request: unsent, uncopied, then refused ones, each with the newest first.

        The arguments come from the call's last receipt. They tell whether it is of use to repeat a page.
        """

        def is_due(each: PageProgress) -> bool:
            is_other = holder is not None and holder not in each.holders
            return each.is_unsent or (bool(each.holders) and (can_copy or is_other))

        due = [(key, each) for key, each in self.pages.items() if is_due(each)]
        due.sort(key=lambda pair: (bool(pair[1].refusal), not pair[1].is_unsent, -pair[0].window))
        return [key for key, _ in due]

    def on_offer(self, pages: Iterable[Content]) -> dict[PageKey, tuple[Offered, ...]]:
        """Store the deliveries before the pages are sent. Returns the earlier offers, for `take_back`."""
        earlier: dict[PageKey, tuple[Offered, ...]] = {}
        for page, tallies in pages:
            progress = self.pages[page.key]
            earlier[page.key], progress.offered = progress.offered, as_offered(tallies)
        return earlier

    def take_back(self, earlier: Mapping[PageKey, tuple[Offered, ...]]) -> None:
        """The full node has answered that it did not take these pages."""
        for key in earlier.keys() & self.pages.keys():
            self.pages[key].offered = earlier[key]

    def on_refused(self, key: PageKey, reason: str, now: float) -> None:
        if key not in self.pages:  # it expired during the call
            return
        if reason == Reason.BELOW_HORIZON.name and not self.pages[key].has_remainder:
            self.give_up(key, now)
        else:
            self.pages[key].refusal = reason

    def on_accepted(self, page: Page, tallies: Iterable[Tally], missing: Iterable[str]) -> None:
        """A full node has the page. It wants samples of the `missing` signatures, which are not stored yet."""
        if each := self.pages.get(page.key):
            each.held, each.missing, each.refusal = (
                max(each.held, _count(tallies)),
                frozenset(missing),
                "",
            )
            if each.has_late_sample:
                each.sent, each.has_late_sample = 0, False

    def on_delivered(
        self, page: Page, tallies: Iterable[Tally], holder: Origin, *, copied: bool
    ) -> None:
        """`holder` has the page and the samples that it wanted."""
        each = self.pages.get(page.key)
        if each is None or page.sequence < each.sent:
            return
        if copied:
            each.holders, each.copied = (), max(each.copied, _count(tallies))
        elif page.sequence > each.sent:
            each.holders = (holder,)
        elif each.holders and holder not in each.holders:
            each.holders = (*each.holders, holder)[-HOLDERS:]
        each.sent = page.sequence

    # Questions

    def count_waiting(self) -> int:
        """Occurrences that no full node has."""
        return sum(each.count - each.held for each in self.pages.values())

    def count_uncopied(self) -> int:
        """Occurrences that a full node has, but could not copy."""
        return sum(each.held - each.copied for each in self.pages.values())

    def has_unsent_errors(self) -> bool:
        """Refused pages do not count."""
        return any(each.count and each.is_unsent and not each.refusal for each in self.pages.values())

    def has_unsent_loss(self) -> bool:
        sent = (each.sent for key, each in self.pages.items() if is_sign_of_life(key))
        return self.lost > 0 and self.version not in sent

    def needs_repeat(self) -> bool:
        return any(each.refusal or (each.count and each.holders) for each in self.pages.values())

    def find_holders(self) -> set[str]:
        """The peers that have uncopied errors."""
        return {peer for each in self.pages.values() if each.count for peer, _ in each.holders}

    def find_refusal(self) -> str:
        """The name of a reason for which a page waits; empty if none does."""
        return next((each.refusal for each in self.pages.values() if each.refusal), "")


def is_sign_of_life(key: PageKey) -> bool:
    return key.origin.incarnation == SIGN_OF_LIFE


def fill_requests[T](items: Iterable[T], most: int, size_of: Callable[[T], int]) -> Iterator[list[T]]:
    """Lists of at most `most` items and `REQUEST_BYTES`. An item that fits no request is left out."""
    some, used = list[T](), 0
    for item in items:
        size = size_of(item)
        if size > REQUEST_BYTES:
            continue
        if len(some) == most or used + size > REQUEST_BYTES:
            yield some
            some, used = [], 0
        some.append(item)
        used += size
    if some:
        yield some


def _count(tallies: Iterable[Tally]) -> int:
    return sum(tally.count for tally in tallies)
