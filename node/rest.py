"""Lets the periodic loops of an idle node rest, and wakes them when their work arrives.

Waking the process costs more than most loops do, so resting loops share the beat on which the node reads its spool.

A loop may rest only if every event that gives it urgent work calls `wake_loops`. These events are a write to the
database, a reload, a change of links, network keys or presences, a new peer to dial, a neighbour whose data differs,
and a machine that is about to count as away. A loop whose urgent work depends on time alone, such as a missed job or
the next dial, uses `wait_beat` for as long as it has such work.
"""

import trio

from node.clock import until_beat, wait_beat

# Loops keep their usual period for this long after an event, because more work often follows.
AWAKE_SECONDS = 10.0
RESTING_PERIOD = 5.0  # seconds
LONG_REST = 30.0  # A loop may rest for this many seconds if events announce all of its work.


class _Loops:
    def __init__(self) -> None:
        self.awake_until = trio.current_time() + AWAKE_SECONDS
        self.resting = trio.lowlevel.ParkingLot()


_loops = trio.lowlevel.RunVar[_Loops]("loops")


def wake_loops() -> None:
    """Return all resting loops to their usual period. Outside of the event loop, this does nothing."""
    if not trio.lowlevel.in_trio_run():
        return
    loops = _get_loops()
    loops.awake_until = trio.current_time() + AWAKE_SECONDS
    loops.resting.unpark_all()


async def wait_or_rest(period: float, resting_period: float = RESTING_PERIOD) -> None:
    """Wait like `wait_beat`, but use `resting_period` while the node is idle.

    A woken loop continues at its next usual beat, so it is exactly as quick as a loop that never rests.
    """
    if resting_period <= period or not await rest_while_idle(resting_period):
        await wait_beat(period)


async def rest_while_idle(resting_period: float = RESTING_PERIOD) -> bool:
    """Wait for the next resting beat, and return True. Return False as soon as the node is awake."""
    loops = _get_loops()
    if trio.current_time() < loops.awake_until:
        return False
    with trio.move_on_after(until_beat(resting_period)) as rest:
        await loops.resting.park()
    return rest.cancelled_caught


def _get_loops() -> _Loops:
    try:
        return _loops.get()
    except LookupError:
        _loops.set(_Loops())
        return _loops.get()
