"""Puts each event into the queues of its endpoints, and moves it if an endpoint fails or is removed."""

from collections.abc import Callable, Iterable, Sequence

from aggregator.notify.events import Event
from aggregator.notify.queue import Endpoint, EventQueue, Queued
from aggregator.notify.routing import CHAT, Directory, Leg, Offer, list_addresses


class Dispatcher:
    """`is_wanted` says whether the targets of this machine get an event."""

    def __init__(self, me: str, is_wanted: Callable[[Event], bool]) -> None:
        self.queues: dict[Endpoint, EventQueue] = {}
        self.offer: Offer = {}  # The queues of this machine belong to these settings.
        self.dropped = 0  # events that found no room in some queue
        self._me, self._is_wanted = me, is_wanted

    def put(self, item: Queued, legs: Sequence[Leg], omitted: int = 0) -> bool:
        """Returns whether any queue wants the event. Another machine had no room for `omitted` further events."""
        had_room: list[bool] = []
        for queue, copy in self._find_queues(item, legs):
            queue.fresh.omitted += omitted
            had_room.append(queue.fresh.put(copy, item.letter.event.kind, item.letter.user))
        self.dropped += not all(had_room)
        return bool(had_room)

    def restore(self, queues: Iterable[EventQueue], offer: Offer) -> None:
        """Continue with stored queues. They also get the events that came while the node was starting."""
        for stored in queues:
            for item in self._open(stored.endpoint).take_all():
                stored.adopt(item)
            self.queues[stored.endpoint] = stored
        self.offer = offer

    def follow_settings(self, directory: Directory) -> list[tuple[EventQueue, int]]:
        """Empty the queues of removed addresses. Returns each with the number of events that no queue took."""
        before, self.offer = self.offer, directory.offers.get(self._me, {})
        losses: list[tuple[EventQueue, int]] = []
        for (destination, peer, address), queue in list(self.queues.items()):
            if peer != self._me or address in list_addresses(self.offer, destination):
                continue
            # The other addresses that the chat had until now have their own copies of these events.
            others = set(before.get(destination, ())) - {address}
            items = [each.skip(others) for each in queue.take_all()]
            if destination not in self.offer:
                losses.append((queue, len(self.reroute(queue, items, directory))))
                continue
            for item in items:
                self._move(queue, item, [Leg(destination, peer)])
        return losses

    def reroute(self, source: EventQueue, items: Iterable[Queued], directory: Directory) -> list[Queued]:
        """Move events to another machine or to the default chat. Returns the events that have no such way."""
        failed = Leg(source.endpoint.destination, source.endpoint.peer)
        remaining: list[Queued] = []
        for item in items:
            legs: list[Leg] = []
            if item.route:
                item.route.fail(failed)
                legs = item.route.plan(directory)
            self._move(source, item, legs)
            if not any(leg.destination in (failed.destination, CHAT) for leg in legs):
                remaining.append(item)
        return remaining

    def _move(self, source: EventQueue, item: Queued, legs: Sequence[Leg]) -> None:
        for queue, copy in self._find_queues(item, legs):
            queue.adopt(copy)
            queue.omitted += source.take_omitted()

    def _find_queues(self, item: Queued, legs: Sequence[Leg]) -> list[tuple[EventQueue, Queued]]:
        """The queues that get the event, each with its own copy."""
        found: list[tuple[EventQueue, Queued]] = []
        for leg in legs:
            for address in self._choose_addresses(item, leg):
                queue = self._open(Endpoint(leg.destination, leg.peer, address))
                found.append((queue, item.skip(leg.skipped)))
        return found

    def _choose_addresses(self, item: Queued, leg: Leg) -> list[bytes]:
        """The machine that has a destination decides which addresses get which kinds of events."""
        if leg.peer != self._me:
            return [b""]
        if not self._is_wanted(item.letter.event):
            return []
        skipped = item.letter.skipped | leg.skipped
        return [each for each in list_addresses(self.offer, leg.destination) if each not in skipped]

    def _open(self, endpoint: Endpoint) -> EventQueue:
        return self.queues.setdefault(endpoint, EventQueue(endpoint))
