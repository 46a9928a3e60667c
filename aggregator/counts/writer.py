"""Writes the pages of this node, and divides their counters among accounts (`user`) and services.

A place holds one tally, the counter of one error. Each account has a quota (`ROOM`) of about 4,000 places. A storm in
one service leaves part of the quota to the account's other services, and the last quarter is reserved for errors that
are critical or were seen before. A quarter of the used quota is refilled in each window. The refill is much smaller if
the account's counts need more memory than the fleet has left, and more than a fair share of half of `MEMORY`.

The pages of a window hold twice that quota. An account gets no further place once it has as many places as remain free,
so a storm takes about half of the places that other accounts have left. Errors without a place are counted in one
overflow tally, which is shown but never gets an issue. See docs/internals/design.md#how-accounts-share-a-node.

Late occurrences get a place of their own for each release. Otherwise Friday's errors of release 1.0 would share a tally
with Monday's errors of 1.1, and nobody could tell which release has failed after the fix.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping

from msgspec.structs import replace

from aggregator.base import limits
from aggregator.counts.page import (
    FUTURE,
    PAGES,
    TALLIES,
    Content,
    Origin,
    Page,
    PageKey,
    window_at,
    write_body,
)
from aggregator.counts.tally import OTHER, OTHERS, Key, Seen, Tally, add, is_late

PER_PAGE = 32  # tallies: then a page usually fits one gossip message
PLACES = PAGES * TALLIES - 1  # All accounts share these places in a window. The overflow has one more.
ROOM = PLACES // 2  # This is the quota of one account.
RESERVED = ROOM // 4  # This part of the quota is reserved for critical and known errors.
# For critical and known errors, an account may take this multiple of the free places.
URGENT_SHARE = 1.25
SERVICE_SHARE = 12  # A service may take this multiple of the quota that it leaves to other services.
REFILL = 0.25  # This share of the used quota is refilled in each window.
LEAST_REFILL = 50  # Each window refills at least this many places, so fewer errors never overflow.
MEMORY = 1_280 * 2**20  # bytes for the counts of the fleet
STEEPNESS = 8  # An account that needs twice the allowed memory gets 1/256 of the refill.
# Beyond this many services per signature, account and window, further services are counted together.
SERVICES = 32
# Beyond this many signatures per group, account and window, further signatures count under the group's name.
MEMBERS = 8
# So many places of a window may keep late occurrences apart. They use no quota, which different errors need more.
LANES = 1_024
CRITICAL = limits.SEVERITIES.index("critical")
OVERFLOW = "o1-"  # begins the name of the tally for errors without room
OVERFLOW_NAME = OVERFLOW + "0" * 32

Memory = Mapping[tuple[str, int], int]
# Late occurrences are told apart by their release. All other occurrences have the lane None.
Lane = str | None


class PageWriter:
    """Writes the pages of one incarnation. If a page cannot be committed, go on with a new incarnation."""

    def __init__(self, origin: Origin, length: int) -> None:
        self.origin = origin
        self._length = length
        self._window = 0
        self._pages = defaultdict[int, dict[Key, Tally]](dict)  # by number
        self._sequences = Counter[int]()  # by number of the page
        self._places: dict[Key, dict[Lane, int]] = {}  # the number of the page of each tally
        self._services = Counter[tuple[str, int]]()  # of each signature and user
        self._members = Counter[tuple[str, int]]()  # of each group and user
        self._users = Counter[int]()  # places of each user in this window
        self._used = Counter[tuple[int, str | None]]()  # room, by user and service; None: all services

    def is_ahead_of(self, now: float) -> bool:
        """Whether the clock was far ahead when this wrote last. Other nodes refuse such pages for now."""
        return window_at(now, self._length) + FUTURE < self._window

    def begins_window(self, now: float) -> bool:
        """Whether the next `write` begins a window. Only then it needs `memory`."""
        return window_at(now, self._length) > self._window

    def write(
        self,
        batch: Iterable[Seen],
        now: float,
        known: Callable[[str], bool],
        memory: Memory | None = None,
    ) -> list[Content]:
        """Count `batch`. Returns the pages that changed.

        `known`: whether a signature was seen before. `memory`: see `Ledger`.
        """
        window = window_at(now, self._length)
        if self.begins_window(now):  # if the clock was set back a little, the last window goes on
            self._refill((window - self._window) // self._length, memory or {})
            self._begin(window)
        # Without occurrences, it only raises the severity of a tally that exists.
        changed = {
            self._count(seen, known)
            for seen in batch
            if seen.count or None in self._places.get((seen.signature, seen.service, seen.user), ())
        }
        return [self._page(number) for number in sorted(changed)]

    def _refill(self, windows: int, memory: Memory) -> None:
        allowed = max(MEMORY - sum(memory.values()), _fair_share(MEMORY / 2, memory.values()))
        used = self._used.copy()
        for (user, service), count in used.items():
            excess = max(memory.get((self.origin.peer, user), 0) / allowed, 1)
            least = LEAST_REFILL / max(used[user, None], LEAST_REFILL / REFILL)
            self._used[user, service] = int(
                count * (1 - max(REFILL / excess**STEEPNESS, least)) ** windows
            )
        self._used = +self._used  # without zeros

    def _begin(self, window: int) -> None:
        self._window = window
        self._pages.clear()
        self._places.clear()
        self._sequences.clear()
        self._services.clear()
        self._members.clear()
        self._users.clear()

    def _count(self, seen: Seen, known: Callable[[str], bool]) -> int:
        """Add occurrences to their tally. Returns the number of its page."""
        key = seen.signature, seen.service, seen.user
        if key not in self._places:
            if self._services[seen.signature, seen.user] >= SERVICES and seen.service != OTHER:
                together = replace(seen, service=OTHER, samples=())
                return self._count(together, known)
            member = seen.group, seen.user
            if seen.signature != seen.group and self._members[member] >= MEMBERS:
                together = replace(seen, signature=seen.group, samples=())
                return self._count(together, known)
            if not self._has_room(seen, known):
                return self._count(_overflow(seen), known)
            self._places[key] = {}
            self._services[seen.signature, seen.user] += 1
            self._members[member] += 1
            self._used.update([(seen.user, None), (seen.user, seen.service)])
        number = self._find_place(key, seen)
        page = self._pages[number]
        page[key] = add(page.get(key), seen)
        return number

    def _find_place(self, key: Key, seen: Seen) -> int:
        """Returns the number of the page. An error without room for a further lane uses its last lane."""
        lanes = self._places[key]
        lane = seen.release if is_late(seen, self._window) and seen.signature != OVERFLOW_NAME else None
        if lane in lanes:
            return lanes[lane]
        taken = self._users.total()
        if not lanes or (taken < PLACES and taken - len(self._places) < LANES):
            self._take_place(key, lane)
        return next(reversed(lanes.values()))

    def _has_room(self, seen: Seen, known: Callable[[str], bool]) -> bool:
        if seen.signature == OVERFLOW_NAME:
            return True
        free, left = PLACES - self._users.total(), ROOM - self._used[seen.user, None]
        if seen.severity == CRITICAL or known(seen.signature):
            return left > 0 and self._users[seen.user] < URGENT_SHARE * free
        has_share = self._used[seen.user, seen.service] < SERVICE_SHARE * (left - RESERVED)
        return has_share and self._users[seen.user] < free

    def _take_place(self, key: Key, lane: Lane) -> None:
        """A page must not have the same key twice, so further lanes of an error go to the following pages."""
        _, _, user = key
        start = self._users.total() // PER_PAGE
        for number in ((start + step) % PAGES for step in range(PAGES)):
            if key not in self._pages[number] and len(self._pages[number]) < TALLIES:
                self._places[key][lane] = number
                self._users[user] += 1
                return

    def _page(self, number: int) -> Content:
        self._sequences[number] += 1
        tallies = list(self._pages[number].values())
        key = PageKey(self.origin, self._window, number)
        return Page(key, self._sequences[number], write_body(tallies)), tallies


def _fair_share(supply: float, demands: Iterable[int]) -> float:
    """The largest share, if small demands are met in full and large demands divide the rest equally."""
    ascending = sorted(demands)
    for met, demand in enumerate(ascending):
        share = supply / (len(ascending) - met)
        if demand >= share:
            return share
        supply -= demand
    return supply + max(ascending, default=0)


def _overflow(seen: Seen) -> Seen:
    return Seen(
        signature=OVERFLOW_NAME,
        group=OVERFLOW_NAME,
        title="Overflow: too many different errors to count separately",
        related_key="",
        count=seen.count,
        first=seen.first,
        last=seen.last,
        severity=seen.severity,
        user=OTHERS,
    )
