"""A limit on the number of events within a sliding period."""

from collections import deque


class SlidingLimit:
    """Times are seconds on a clock that never steps back."""

    def __init__(self, most: int, period: float) -> None:
        self._times = deque[float](maxlen=most)
        self._period = period

    def seconds_to_wait(self, now: float) -> float:
        """It is 0 if a further event is allowed now."""
        if len(self._times) != self._times.maxlen:
            return 0.0
        return max(self._times[0] + self._period - now, 0.0)

    def record(self, now: float) -> None:
        self._times.append(now)
