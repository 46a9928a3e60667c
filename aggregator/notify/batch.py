"""The events that wait for one destination. If it is full, new errors give way to all other events."""

import msgspec

from aggregator.notify.events import FIRST

ROOM = 50  # events in one notification
# new errors that one user reported; less than half, because a user can also report as the unknown user
ROOM_OF_USER = 20


class Batch[T](msgspec.Struct):
    items: list[T] = []
    omitted: int = 0  # events that found no room
    _kinds: list[str] = []  # of the items
    _places: dict[int, int] = {}  # new errors by user

    def put(self, item: T, kind: str, user: int | None) -> bool:
        """Returns False if this event or another one was left out. `user`: who reported a new error."""
        if user is not None:
            self._places[user] = self._places.get(user, 0) + 1
            if self._places[user] > ROOM_OF_USER:
                self.omitted += 1
                return False
        self.items.append(item)
        self._kinds.append(kind)
        if len(self.items) <= ROOM:
            return True
        self.omitted += 1
        least = self._kinds.index(FIRST) if kind != FIRST and FIRST in self._kinds else -1
        del self._kinds[least], self.items[least]
        return False
