"""Writes the pages of this node.

A node tells about 4,000 errors apart in a window. Nobody can take all of this room. A user gets at most three times
the free room, and a service at most three times the room that its user may still take. So a storm always leaves
room for other services and users. Errors that are critical or were seen before may take almost all of it. If other
users have taken the room, each user still gets 500 places, and the pages become larger. Errors without room are
counted in one tally, which is shown and never filed.
"""

from collections import Counter
from collections.abc import Callable, Iterable

from msgspec.structs import replace

from aggregator import limits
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
from aggregator.counts.tally import OTHER, OTHERS, Key, Seen, Tally, add

PER_PAGE = 32  # tallies: then a page usually fits one gossip message
ROOM = PAGES * PER_PAGE - 1  # errors of one window; one place is for the overflow
GUARANTEED = 500  # errors of each user in a window
EXTRA = PAGES * (TALLIES - PER_PAGE)  # places beyond `ROOM`, which only the guarantee gives
SHARE = 3  # times what is free
URGENT_SHARE = 11  # the same for errors that are critical or were seen before: a sender can choose both
RESERVED = ROOM // 32  # errors that are critical or were seen before may take all but this
# of what a user had in a window counts in the next one, so that a storm of hours needs less memory
KEPT = 0.75
SERVICES = 32  # of one signature and user in a window; further ones are counted together
MEMBERS = 8  # signatures of one group and user in a window; further ones are counted under the name of the group
CRITICAL = limits.SEVERITIES.index("critical")
OVERFLOW = "o1-"  # begins the name of the tally for errors without room
OVERFLOW_NAME = OVERFLOW + "0" * 32


class PageWriter:
    """Writes the pages of one incarnation. If a page cannot be committed, go on with a new incarnation."""

    def __init__(self, origin: Origin, length: int) -> None:
        self.origin = origin
        self._length = length
        self._window = 0
        self._pages: list[dict[Key, Tally]] = []
        self._sequences = Counter[int]()  # by number of the page
        self._places: dict[Key, int] = {}  # the number of the page of each tally
        self._services = Counter[tuple[str, int]]()  # of each signature and user
        self._members = Counter[tuple[str, int]]()  # of each group and user
        self._users = Counter[int]()  # places of each user in this window alone
        self._extra = 0  # places that the guarantee has given in this window
        # places of all: (), a user: (uid,), a service: (uid, name)
        self._taken = Counter[tuple[int | str, ...]]()

    def is_ahead_of(self, now: float) -> bool:
        """Whether the clock was far ahead when this wrote last. Other nodes refuse such pages for now."""
        return window_at(now, self._length) + FUTURE < self._window

    def write(self, batch: Iterable[Seen], now: float, known: Callable[[str], bool]) -> list[Content]:
        """Count `batch`. Returns the pages that changed. `known`: whether a signature was seen before."""
        window = window_at(now, self._length)
        if window > self._window:  # if the clock was set back a little, the last window goes on
            self._begin(window)
        changed = {self._count(seen, known) for seen in batch}
        return [self._page(number) for number in sorted(changed)]

    def _begin(self, window: int) -> None:
        windows = (window - self._window) // self._length
        for who, count in list(self._taken.items()):
            self._taken[who] = int(count * KEPT**windows)
        self._taken = +self._taken  # without zeros
        self._window = window
        self._pages, self._places = [], {}
        self._sequences.clear()
        self._services.clear()
        self._members.clear()
        self._users.clear()
        self._extra = 0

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
            if self._has_room(seen, known):
                self._taken.update([(), (seen.user,), (seen.user, seen.service)])
            elif self._is_guaranteed(seen.user):
                self._extra += 1
            else:
                return self._count(_overflow(seen), known)
            self._take_place(key)
            self._members[member] += 1
        number = self._places[key]
        page = self._pages[number]
        page[key] = add(page.get(key), seen)
        return number

    def _has_room(self, seen: Seen, known: Callable[[str], bool]) -> bool:
        if seen.signature == OVERFLOW_NAME:
            return True
        free = ROOM - self._taken[()]
        has_share = free > RESERVED and self._taken[seen.user,] < URGENT_SHARE * free
        if has_share and (seen.severity == CRITICAL or known(seen.signature)):
            return True
        left = SHARE * free - self._taken[seen.user,]
        return self._taken[seen.user, seen.service] < SHARE * left

    def _is_guaranteed(self, user: int) -> bool:
        """The guarantee protects a user from others. It gives no more room to the storm of a single user."""
        others = self._taken[()] - self._taken[user,]
        return self._users[user] < GUARANTEED <= others and self._extra < EXTRA

    def _take_place(self, key: Key) -> None:
        signature, _, user = key
        number = len(self._places) // PER_PAGE % PAGES
        if number == len(self._pages):
            self._pages.append({})
        self._places[key] = number
        self._services[signature, user] += 1
        self._users[user] += 1

    def _page(self, number: int) -> Content:
        self._sequences[number] += 1
        tallies = list(self._pages[number].values())
        key = PageKey(self.origin, self._window, number)
        return Page(key, self._sequences[number], write_body(tallies)), tallies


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
