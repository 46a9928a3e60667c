"""Lets the periodic loops of an idle node rest, and wakes them when their work arrives.

A loop may rest only if every event that gives it urgent work calls `wake_loops`. These events are a write to the
database, a change of links, settings or network keys, and a neighbour whose data differs. A loop that detects a
dead filer or a missed job gets no such event, so it must use `wait_beat` instead.
"""

import trio

from node.clock import until_beat, wait_beat

AWAKE_SECONDS = (
    10.0  # Loops keep their usual period for this long after an event, because more work often follows.
)
RESTING_PERIOD = 4.0  # This is a multiple of the usual periods, so that all loops still wake together.


class _Loops:
    def __init__(self) -> None:
        self.awake_until = trio.current_time() + AWAKE_SECONDS
        self.resting = trio.lowlevel.ParkingLot()


_loops = trio.lowlevel.RunVar[_Loops]("loops")


def wake_loops() -> None:
    """Return all resting loops to their usual period. Call this in the thread of the event loop."""
    loops = _get_loops()
    loops.awake_until = trio.current_time() + AWAKE_SECONDS
    loops.resting.unpark_all()


async def wait_or_rest(period: float, resting_period: float = RESTING_PERIOD) -> None:
    """Wait like `wait_beat`, but use `resting_period` while the node is idle.

    A woken loop continues at its next usual beat, so it is exactly as quick as a loop that never rests.
    """
    loops = _get_loops()
    if resting_period > period and trio.current_time() >= loops.awake_until:
        with trio.move_on_after(until_beat(resting_period)) as rest:
            await loops.resting.park()
        if rest.cancelled_caught:
            return
    await wait_beat(period)


def _get_loops() -> _Loops:
    try:
        return _loops.get()
    except LookupError:
        _loops.set(_Loops())
        return _loops.get()
