"""Limits of the form "so many at once, then one in each period"."""


class Allowance:
    """It begins full. Times are seconds."""

    __slots__ = ("_at_once", "_full_at", "_period")

    def __init__(self, at_once: float, period: float) -> None:
        self._at_once, self._period = at_once, period
        self._full_at = float("-inf")

    def left(self, now: float) -> float:
        """Below 0 if more was spent than it had."""
        return self._at_once - max(0.0, self._full_at - now) / self._period

    def spend(self, amount: float, now: float) -> None:
        self._full_at = max(self._full_at, now) + amount * self._period

    def when_left(self, amount: float) -> float:
        """The time from which it has this amount."""
        return self._full_at - (self._at_once - amount) * self._period
