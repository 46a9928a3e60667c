"""When a light node calls. Times are seconds on a clock that never goes back."""

import math
from collections.abc import Callable
from enum import Enum, auto

from aggregator.cluster.light.repeats import SHORTEST_PAUSE, limit_pause

GATHER = 0.25  # at least, before a call: errors come in bursts
SPREAD = 1.0  # at most so much is added, because all workers may fail at once
SPACING = 2.5  # between two calls for new errors
STORM = 100  # new errors that do not wait, because the call may bring a pattern for them
STORM_SPACING = 0.5
REPEATS = float(SHORTEST_PAUSE)
IDLE = 900.0
FIRST_RETRY = 1.0
LAST_RETRY = 50.0  # while errors wait

Chance = Callable[[], float]  # random, from 0 up to 1


class CallResult(Enum):
    DONE = auto()
    UNFINISHED = auto()  # more pages wait than one call takes
    UNREACHABLE = auto()
    BUSY = auto()
    REJECTED = auto()

    @property
    def has_failed(self) -> bool:
        return self not in (CallResult.DONE, CallResult.UNFINISHED)


class CallSchedule:
    """The first call is due at once. `length`: seconds of a window."""

    def __init__(self, length: int, now: float, chance: Chance) -> None:
        self._length, self._period = length, min(REPEATS, length)
        self.repeat_pause = self._period  # seconds
        self._chance = chance
        self._began = -math.inf  # the last call
        self._planned = self._soon(now)  # the next call, unless an error occurs
        self._for_new = self._for_changes = self._for_repeats = math.inf
        self._not_before = -math.inf
        self._new = 0  # errors since the last call
        self._retry = self._repeat = 0.0  # the last pauses, which double

    @property
    def due(self) -> float:
        return max(
            self._not_before, min(self._planned, self._for_new, self._for_changes, self._for_repeats)
        )

    def on_new_error(self, now: float, count: int = 1) -> None:
        if self._for_new == math.inf:
            self._for_new = max(self._soon(now), self._began + SPACING)
        self._new += count
        if self._new >= STORM:
            self._for_new = min(self._for_new, max(now, self._began + STORM_SPACING))

    def on_change(self, now: float) -> None:
        """Plan a call within a minute, however large the fleet is."""
        if self._for_changes == math.inf:
            self._for_changes = max(self._soon(now), self._began + self._shorten(self._period))

    def on_repeat(self, now: float) -> None:
        """Plan a call for mere repeats."""
        if self._for_repeats == math.inf:
            self._for_repeats = max(self._soon(now), self._began + self._shorten(self.repeat_pause))

    def set_repeat_pause(self, seconds: int) -> None:
        """Take the value of a receipt. A receipt without one has the value 0."""
        self.repeat_pause = min(limit_pause(seconds), self._length)

    def on_call(self, now: float) -> None:
        """A call begins, and takes everything that has happened so far."""
        self._began, self._new = now, 0
        self._for_new = self._for_changes = self._for_repeats = math.inf

    def on_success(self, result: CallResult, now: float, *, needs_repeat: bool) -> None:
        self._retry, self._not_before = 0.0, -math.inf
        if result is CallResult.UNFINISHED:
            self._planned = now
            return
        self._repeat = _double(self._repeat, self.repeat_pause, IDLE) if needs_repeat else 0.0
        self._planned = now + self._shorten(self._repeat or IDLE)

    def on_failure(self, result: CallResult, now: float, *, errors_wait: bool) -> None:
        is_pressing = errors_wait and result is not CallResult.REJECTED
        self._retry = _double(self._retry, FIRST_RETRY, LAST_RETRY if is_pressing else IDLE)
        pause = self._shorten(self._retry, 0.5)
        self._planned = now + pause
        # If an idle call finds nobody, the first error still gets its attempt at once.
        if errors_wait or result is not CallResult.UNREACHABLE:
            self._not_before = now + min(pause, LAST_RETRY)

    def _soon(self, now: float) -> float:
        return now + GATHER + SPREAD * self._chance()

    def _shorten(self, seconds: float, share: float = 0.1) -> float:
        return seconds * (1 - share * self._chance())


def _double(last: float, least: float, most: float) -> float:
    return min(max(2 * last, least), most)
