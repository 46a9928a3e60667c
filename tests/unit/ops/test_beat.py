"""Periodic tasks wake together."""

import pytest
import trio

from node.clock import wait_beat
from node.rest import wait_or_rest, wake_loops


async def test_tasks_that_start_apart_share_their_wake_ups(autojump_clock):
    woke = set()

    async def look(start, period):
        await trio.sleep(start)
        while trio.current_time() < 10:
            await wait_beat(period)
            woke.add(round(trio.current_time(), 6))

    async with trio.open_nursery() as nursery:
        for start, period in ((0.1, 0.5), (0.37, 0.5), (0.9, 1.0), (1.23, 2.0)):
            nursery.start_soon(look, start, period)
    assert woke == {number / 2 for number in range(1, 21)}


async def test_rounding_neither_repeats_nor_skips_a_beat(autojump_clock):
    for _ in range(100):
        await wait_beat(0.1)
    assert trio.current_time() == pytest.approx(10)


async def test_idle_loop_rests_and_returns_to_its_beat_when_work_arrives(autojump_clock, nursery):
    looks = []

    async def look():
        while True:
            await wait_or_rest(1.0)
            looks.append(round(trio.current_time(), 6))

    nursery.start_soon(look)
    await trio.sleep(20.5)
    wake_loops()
    await trio.sleep(20)
    assert looks == [*range(1, 11), 15, 20, *range(21, 32), 35, 40]
