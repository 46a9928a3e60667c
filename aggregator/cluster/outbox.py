"""The messages that wait to be sent to all other nodes, and the rate at which this node may send.

The outbox first sends entries of the shared state, because they keep other nodes from working for nothing. Then it
sends pages in the order in which they changed. A page that changes again before it is sent keeps its place and is sent
once. So a storm costs as many messages as one error. If a message gets lost, sync brings its content.
`budget.py` decides when a changed page gets here.

Presence does not wait here, because a node that has much to tell must not seem to be away.
"""

from collections.abc import Callable, Iterable

import msgspec
from msgspec.structs import replace

from aggregator.cluster.messages import (
    MESSAGE_BYTES,
    PageMessage,
    Presence,
    StateEntry,
    encode,
    entry_name,
    pack_state,
)
from aggregator.counts.page import Page, PageKey
from aggregator.state import Decision, Fact, FactKey

FLEET_RATE = 20.0  # messages a second, of all nodes together
SHORTEST = 1.0  # seconds from one message of a node to its next, on average; longer above 20 nodes
BURST = 1.0  # seconds of silence that a node may make up for: in a small fleet, two messages at once
LATER = 0.001  # seconds between two presences of one moment
ROOM = MESSAGE_BYTES - 256  # bytes for content in one message


class RateLimit:
    """Says when this node may send its next message."""

    def __init__(self) -> None:
        self._next = float("-inf")

    def take(self, now: float, nodes: int, jitter: float) -> bool:
        """Whether one of `nodes` may send a message now; if so, the message counts as sent.

        `now` is in seconds, on a clock that never steps back. `jitter` is a random number from 0 to 1.
        """
        if now < self._next:
            return False
        pause = max(SHORTEST, nodes / FLEET_RATE) * (0.8 + 0.4 * jitter)
        self._next = max(self._next, now - BURST) + pause
        return True


class Outbox:
    """`find_page` returns the present, signed version of an own page, or None."""

    def __init__(self, find_page: Callable[[PageKey], Page | None]) -> None:
        self._find_page = find_page
        self._pages: dict[PageKey, None] = {}
        self._state: dict[tuple[object, ...], StateEntry] = {}
        self._last_presence = 0.0

    def __len__(self) -> int:
        return len(self._pages) + len(self._state)

    def add_page(self, key: PageKey) -> None:
        self._pages.setdefault(key)

    def put_first(self, keys: Iterable[PageKey]) -> None:
        self._pages = dict.fromkeys(keys) | self._pages

    def add_state(self, facts: Iterable[tuple[FactKey, Fact]], decisions: Iterable[Decision]) -> None:
        for entry in (*facts, *decisions):
            self._state[entry_name(entry)] = entry

    def discard_state(
        self, facts: Iterable[tuple[FactKey, Fact]], decisions: Iterable[Decision]
    ) -> None:
        """This node or another one has sent these entries, so they need no further message."""
        for entry in (*facts, *decisions):
            if self._state.get(entry_name(entry)) == entry:
                del self._state[entry_name(entry)]

    def encode_presence(self, presence: Presence) -> bytes:
        """The message of a presence, to be sent at once.

        Its time always grows, even if the clock was set back. Otherwise the others would ignore it.
        """
        self._last_presence = max(presence.at, self._last_presence + LATER)
        ahead = round(self._last_presence - presence.at)
        return encode(replace(presence, at=self._last_presence, ahead=ahead))

    def take(self) -> bytes | None:
        """The next message; None if there is nothing to send."""
        if self._state:
            message = pack_state(self._state.values(), ROOM)
            self.discard_state(message.facts, message.decisions)
        else:
            message = self._take_pages()
        return encode(message) if message else None

    def drain_pages(self) -> bytes | None:
        """One message with the first pages. The others are left to sync."""
        message = self._take_pages()
        self._pages.clear()
        return encode(message) if message else None

    def _take_pages(self) -> PageMessage | None:
        """As many pages as fit. Sync brings those that are larger than a message."""
        pages: list[Page] = []
        room = ROOM
        for key in list(self._pages):
            page = self._find_page(key)
            size = len(msgspec.msgpack.encode(page)) if page else 0
            if pages and size > room:
                break
            del self._pages[key]
            if page and size <= ROOM:
                pages.append(page)
                room -= size
        return PageMessage(pages) if pages else None
