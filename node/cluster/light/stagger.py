"""Overlapping attempts to call a full node.

A dead or frozen node shows only by a timeout, and a new error cannot wait for that. To call all nodes at once would
multiply their work. So the next attempt starts when the last one fails or is late, and the late one goes on.
"""

import math
from collections.abc import Awaitable, Callable, Sequence

import trio

HEAD_START = 0.5  # seconds for an attempt to connect before the next one starts
ALL_STARTED = 1.5  # seconds in which all attempts after the second one start, however many they are
PATIENCE = (
    1.5  # seconds for an answer until another node gets the pages, too; it doubles, in case all are slow
)
PAUSES = (1.5, 3.0)  # seconds until failed attempts are repeated, while others hang

Attempt = Callable[[], Awaitable[bool]]  # returns whether it succeeded


class Stagger:
    def __init__(self) -> None:
        self._speaker: trio.lowlevel.Task | None = None  # the attempt that has the turn
        self._turn_ends = -math.inf
        self._turn_freed = trio.Event()
        self._patience = PATIENCE

    async def run(self, list_attempts: Callable[[], Sequence[Attempt]]) -> None:
        """Return when one attempt has succeeded or all have failed.

        While some hang, `list_attempts` is called again: a node that was busy or starting may be ready by then.
        """
        async with trio.open_nursery() as nursery:
            ends = await self._start(nursery, list_attempts())
            for pause in PAUSES:
                with trio.move_on_after(pause):
                    for ended in ends:
                        await ended.wait()
                    return
                ends += await self._start(nursery, list_attempts())

    async def take_turn(self) -> None:
        """An attempt calls this once it is connected. It waits while another one makes progress."""
        await self._wait_free()
        if self._speaker:
            self._patience *= 2
        self._speaker = trio.lowlevel.current_task()
        self.on_progress()

    def on_progress(self) -> None:
        if self._speaker is trio.lowlevel.current_task():
            self._turn_ends = trio.current_time() + self._patience

    async def _start(self, nursery: trio.Nursery, attempts: Sequence[Attempt]) -> list[trio.Event]:
        ends, gap = list[trio.Event](), HEAD_START
        for attempt in attempts:
            await self._wait_free()
            ends.append(trio.Event())
            nursery.start_soon(self._attempt, attempt, ends[-1], nursery.cancel_scope)
            with trio.move_on_after(gap):
                await ends[-1].wait()
            gap = min(HEAD_START, ALL_STARTED / len(attempts))
        return ends

    async def _attempt(self, attempt: Attempt, ended: trio.Event, everything: trio.CancelScope) -> None:
        if await attempt():
            everything.cancel()
            return
        ended.set()
        if self._speaker is trio.lowlevel.current_task():
            self._turn_freed.set()
            self._speaker, self._turn_ends, self._turn_freed = None, -math.inf, trio.Event()

    async def _wait_free(self) -> None:
        while trio.current_time() < self._turn_ends:
            with trio.move_on_at(self._turn_ends):
                await self._turn_freed.wait()
