"""Remembers which affected users the node knows, because a record names only the user of its first occurrence."""

from __future__ import annotations

from aggregator.base.user_bit import bit_of
from aggregator.client.build import hash_user

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Hashable

ERRORS = 1_024  # Beyond this many errors, all users are forgotten.
# The node has a bitmap for each window. The library does not know its length, so it begins again every minute.
PERIOD_SECONDS = 60


class SentUsers:
    """Any thread may use this. A race only sends a user once more."""

    def __init__(self) -> None:
        self._period = 0.0
        self._bitmaps: dict[int, int] = {}  # by the hash of the error

    def add(self, error: Hashable, user: object, now: float) -> int:
        """Return the bit of `user` if it is new for this error, and otherwise 0. `now` is in Unix seconds."""
        if now // PERIOD_SECONDS != self._period or len(self._bitmaps) > ERRORS:
            self._period, self._bitmaps = now // PERIOD_SECONDS, {}
        key, bit = hash(error), _find_bit(user)
        known = self._bitmaps.get(key, 0)
        self._bitmaps[key] = known | bit
        return bit & ~known


def _find_bit(user: object) -> int:
    try:
        return bit_of(hash_user(user))
    except Exception:  # The error matters more than its user.
        return 0
