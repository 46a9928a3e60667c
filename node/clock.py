"""The clocks of a node, and how long a task may compute before others have their turn."""

import gc
import math
import time
from collections import deque
from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Protocol

import trio

from aggregator.base.steps import Slowly

SECONDS = 0.003  # A slice lasts this long, which is far less than the delay that other clients tolerate.
# seconds of CPU time that a slice has in any case, because the system may stop the process meanwhile
LEAST = 0.001
PAUSE = 0.001  # seconds between two slices; without it, a commit waits for Python's lock after each statement
WAKE_UP = 0.0002  # seconds in which a waiting thread wakes up
LONG = 0.01  # seconds of CPU time; only a large step makes a slice longer
SHARE = 0.05  # An account is heavy above this share of the time. It allows hundreds of records a second.
LONGEST_DEBT = 1.0  # An idle account stops being heavy after at most this many seconds.
NEXT_REQUEST = 0.1  # seconds after an HTTP request in which the node expects another one
KEPT = 60  # seconds for which a delay is shown


class Clock(Protocol):
    """An argument, so that a test decides what time it is. Waits use trio's clock."""

    def now(self) -> float:
        """Wall time, Unix seconds. May step in either direction."""
        ...

    def elapsed(self) -> float:
        """Seconds since some fixed moment. Never goes back, and continues while the machine sleeps."""
        ...


class SystemClock:
    def now(self) -> float:
        return time.time()

    def elapsed(self) -> float:
        return time.clock_gettime(time.CLOCK_BOOTTIME)


def until_beat(period: float) -> float:
    """Seconds until the next multiple of `period` on trio's clock. A beat that is almost there is skipped."""
    margin = period / 100
    return period + margin - (trio.current_time() + margin) % period


async def wait_beat(period: float) -> None:
    """The pause of a periodic look. To wake the process costs more than most looks, so they all wake together."""
    await trio.sleep(until_beat(period))


class Slice:
    """Begins now. Work in small steps until it `is_over`, then await something."""

    __slots__ = ("_cpu", "_end")

    def __init__(self) -> None:
        self._end = time.perf_counter() + SECONDS
        self._cpu = time.thread_time() + LEAST

    def is_over(self) -> bool:
        return time.perf_counter() >= self._end and time.thread_time() >= self._cpu

    def take(self, steps: Slowly[object]) -> None:
        """Take steps until the slice is over, but at least one. Raises `StopIteration` after the last step."""
        next(steps)
        while not self.is_over():
            next(steps)


class Load:
    """The CPU time that the node spends on each account. An account that takes more than `SHARE` of the time is heavy.

    After a long step, all work for heavy accounts takes a break, so that no answer waits for two such steps.
    """

    def __init__(self) -> None:
        self._break_end = self._requests_end = self._last_step = 0.0
        # For each account, this is the time at which its CPU usage will have fallen back to `SHARE`.
        self._paid_at: dict[int, float] = {}

    def add(self, user: int, seconds: float) -> None:
        now = time.monotonic()
        paid_at = max(self._paid_at.get(user, now), now) + seconds / SHARE
        self._paid_at[user] = min(paid_at, now + LONGEST_DEBT)

    def on_request(self) -> None:
        self._requests_end = time.monotonic() + NEXT_REQUEST

    async def pause_for_requests(self) -> None:
        """Call this after a step. An SDK waits for each answer, so its requests get as much time as the step took."""
        if self._last_step > PAUSE and time.monotonic() < self._requests_end:
            await trio.sleep(min(self._last_step, LONG))

    def is_heavy(self, user: int) -> bool:
        """An account may exceed its share by one slice before it counts as heavy."""
        return self._paid_at.get(user, 0.0) - time.monotonic() > SECONDS / SHARE

    @property
    def break_left(self) -> float:
        """Seconds."""
        return max(0.0, self._break_end - time.monotonic())

    @contextmanager
    def step(self, user: int | None = None) -> Generator[None]:
        """The block must not await. If it is long, a break of half its length follows, which leaves time for others."""
        began = time.thread_time()
        gc.disable()  # the short-lived lists and maps of a large record would trigger full collections
        try:
            yield
        finally:
            gc.enable()
            spent = self._last_step = time.thread_time() - began
            if user is not None:
                self.add(user, spent)
            if spent > LONG:
                self._break_end = time.monotonic() + spent / 2


async def run_in_slices[T](steps: Slowly[T]) -> T:
    """Take all `steps`, with pauses between slices. Returns their result.

    After a long slice, the pause lasts as long as the slice, because an answer needs several rounds of the event loop.
    """
    while True:
        began, pause = time.thread_time(), PAUSE
        try:
            Slice().take(steps)
        except StopIteration as end:
            pause = 0
            return end.value
        finally:
            spent = time.thread_time() - began
            await trio.sleep(spent if spent > LONG else pause)


class YieldToThreads(trio.abc.Instrument):
    """Lets threads run while the event loop never waits.

    Such a loop releases Python's lock in each round, but takes it back before another thread wakes up. That thread then
    never asks for its turn, and a commit can take a second.
    """

    def __init__(self) -> None:
        self._busy_since: float | None = None

    def before_io_wait(self, timeout: float) -> None:
        if timeout > 0:
            self._busy_since = None
        elif self._busy_since is None:
            self._busy_since = time.monotonic()
        elif time.monotonic() - self._busy_since > PAUSE:
            time.sleep(WAKE_UP)
            self._busy_since = None


class LoopDelay(trio.abc.Instrument):
    """Measures how late the event loop is. Any code that computes for too long shows here first.

    It times each round of the loop instead of setting a timer, so it never wakes an idle node.
    """

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        self._due = math.inf  # The loop should reach its next step by this time.
        self._seen: deque[tuple[int, float]] = deque(maxlen=KEPT)  # the longest delay of each second

    @property
    def worst(self) -> float:
        """Seconds, within the last minute."""
        since = self._now() - KEPT
        return max((delay for second, delay in self._seen if second >= since), default=0.0)

    async def run(self) -> None:
        """Measure until cancelled."""
        trio.lowlevel.add_instrument(self)
        try:
            await trio.sleep_forever()
        finally:
            trio.lowlevel.remove_instrument(self)

    def before_io_wait(self, timeout: float) -> None:
        self._expect_step(timeout)

    def after_io_wait(self, timeout: float) -> None:
        self._expect_step(0.0)

    def _expect_step(self, seconds: float) -> None:
        now = self._now()
        delay, self._due = now - self._due, now + seconds
        if delay > PAUSE:
            if self._seen and self._seen[-1][0] == int(now):
                delay = max(delay, self._seen.pop()[1])
            self._seen.append((int(now), delay))
