"""The events that wait for one endpoint, and the choice of those that its next message contains."""

from collections.abc import Iterable
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from aggregator.base.times import DAY
from aggregator.notify.batch import ROOM, Batch
from aggregator.notify.chat import EVENTS, rank_urgency
from aggregator.notify.events import Event
from aggregator.notify.routing import Route, chat_of
from aggregator.state.erasures import Erasures, milliseconds

BACKLOG = 500  # Beyond this many events, the least urgent ones are only counted.
NAMED = 100  # A chat gets a backlog up to this size in messages that name each event.
ERASED = "(erased)"


class Endpoint(NamedTuple):
    destination: str
    peer: str
    address: bytes = b""  # Only a chat of this machine has an address, which is a fingerprint.


class Letter(msgspec.Struct, frozen=True):
    event: Event
    user: int | None = None  # who reported a new error
    skipped: frozenset[bytes] = frozenset()  # fingerprints of addresses that get it under another name


class Queued(msgspec.Struct):
    letter: Letter
    since: float  # Unix seconds
    key: bytes  # The copies of an event in different queues have the same key.
    # Events never travel twice, so an event from another machine has no route. A route is not stored.
    route: Route | None = None

    def skip(self, addresses: Iterable[bytes]) -> Queued:
        """A copy that these addresses do not get."""
        return replace(self, letter=replace(self.letter, skipped=self.letter.skipped.union(addresses)))

    def erase_title(self, erasures: Erasures) -> None:
        """A title may have words from an erased sample. So may each line of a digest."""
        event, since = self.letter.event, milliseconds(self.since)
        if event.lines and max(erasures.cutoffs.values(), default=0) >= since:
            event = replace(event, lines=[])
        cutoff = max(erasures.find(service, event.group) for service in ("", *event.services))
        if event.title and cutoff >= since:
            event = replace(event, title=ERASED, text=event.text.replace(event.title, ERASED))
        self.letter = replace(self.letter, event=event)


class EventQueue(msgspec.Struct):
    """An event moves from `fresh` through `backlog` to `message`.

    The small limits of `fresh` turn a storm into one message. The large limit of `backlog` bridges an outage.
    """

    endpoint: Endpoint
    fresh: Batch[Queued] = msgspec.field(default_factory=Batch[Queued])
    backlog: list[Queued] = []
    message: list[Queued] = []  # These events are being sent.
    parts: int = 0  # A chat has accepted this many parts of `message`.
    omitted: int = 0  # The next message counts this many events that found no room.
    trouble: str = ""  # This is the reason why the last attempt failed.

    def __len__(self) -> int:
        return len(self.items)

    @property
    def items(self) -> list[Queued]:
        return self.message + self.backlog + self.fresh.items

    def adopt(self, item: Queued) -> None:
        """Add an event from another queue, unless this queue already has it."""
        if all(each.key != item.key for each in self.items):
            self.backlog.append(item)

    def expire(self, now: float) -> int:
        """Remove the events that have waited for a day, and return their number."""
        count = len(self)
        if all(now - each.since >= DAY for each in self.message):
            self.take_message()
        self.backlog = [each for each in self.backlog if now - each.since < DAY]
        return count - len(self)

    def fill_message(self) -> int:
        """Choose the events of the next attempt. Returns how many found no room in the backlog."""
        is_chat = chat_of(self.endpoint.destination) is not None
        has_short_backlog = 0 < len(self.backlog) <= NAMED
        room = EVENTS if is_chat and has_short_backlog else ROOM
        self._admit_fresh()
        if len(self.backlog) > room:
            self.backlog.sort(key=lambda each: (rank_urgency(each.letter.event), each.since))
        if not self.message:
            self.message, self.backlog = self.backlog[:room], self.backlog[room:]
        surplus = max(0, len(self) - BACKLOG)
        del self.backlog[len(self.backlog) - surplus :]
        self.omitted += surplus
        return surplus

    def postpone(self, trouble: str, parts: int) -> None:
        """Keep the events for another attempt. If a chat has accepted some `parts`, the message must not change."""
        self.trouble, self.parts = trouble, parts
        if not parts:
            self.backlog = self.take_message() + self.backlog

    def snapshot(self, may_repeat: bool) -> EventQueue:
        """The queue with which a restarted node continues. A retry does not change it, and so writes nothing."""
        if self.parts:
            return self
        interrupted = self.message if may_repeat else []
        return replace(self, message=[], backlog=interrupted + self.backlog)

    def take_message(self) -> list[Queued]:
        taken, self.message, self.parts = self.message, [], 0
        return taken

    def take_all(self) -> list[Queued]:
        self._admit_fresh()
        taken, self.backlog = self.take_message() + self.backlog, []
        return taken

    def take_omitted(self) -> int:
        taken, self.omitted = self.omitted, 0
        return taken

    def _admit_fresh(self) -> None:
        self.backlog += self.fresh.items
        self.omitted += self.fresh.omitted
        self.fresh = Batch()
