"""A large fleet slows the repeats of a light node, and nothing else. The tests run on virtual time."""

from itertools import pairwise

import pytest
import trio

from aggregator.cluster.light.repeats import CRITICAL, RepeatFilter
from aggregator.state.check_ins import CheckIn
from tests.unit.factories import seen, tally


def ask_for_pause(fleet, seconds):
    for node in fleet.nodes:
        node.receipt["repeat_pause"] = seconds
    return fleet


async def count(fleet, **fields):
    await fleet.counts.count([seen(1, **{"release": "1.0", "environment": "prod", **fields})], {}, [])


@pytest.mark.long
@pytest.mark.parametrize(
    ("asked", "length", "pause"),
    [(0, 900, 60), (-5, 900, 60), (120, 900, 120), (300, 900, 300), (10**12, 900, 300), (300, 100, 100)],
)
async def test_repeats_wait_as_the_receipt_asks_within_limits(
    autojump_clock, make_fleet, asked, length, pause
):
    fleet = ask_for_pause(make_fleet(1, length), asked)
    async with fleet.running() as sender:
        for _ in range(100):
            await count(fleet)
            await trio.sleep(pause / 10)
        await trio.sleep(pause)
    assert sender.repeat_pause == pause
    assert fleet.count_delivered() == 100
    assert all(0.9 * pause <= later - earlier <= pause for earlier, later in pairwise(fleet.dialled))


@pytest.mark.long
@pytest.mark.parametrize(
    ("fields", "delivered"),
    [({}, 1), ({"severity": CRITICAL}, 3), ({"release": "1.1"}, 3), ({"environment": "staging"}, 3)],
)
async def test_only_mere_repeats_wait_longer_than_a_minute(
    autojump_clock, make_fleet, fields, delivered
):
    fleet = ask_for_pause(make_fleet(), 300)
    async with fleet.running():
        await count(fleet)
        await trio.sleep(5)
        await count(fleet)
        await count(fleet, **fields)
        await trio.sleep(60)
    assert fleet.count_delivered() == delivered


async def test_new_error_check_in_and_stop_do_not_wait_for_the_pause(autojump_clock, make_fleet):
    fleet = ask_for_pause(make_fleet(), 300)
    async with fleet.running() as sender:
        for number in (1, 2):
            await fleet.report(1, number + 1)
            await trio.sleep(5)
            assert fleet.count_delivered() == 2 * number
        await sender.check_ins.record([CheckIn("shop", "backup", "", "ok", int(fleet.now()))])
        await trio.sleep(5)
        assert not sender.check_ins
        await fleet.report(1)
    await sender.finish(trio.current_time() + 1)
    assert fleet.count_delivered() == 5


async def test_pause_ends_when_the_fleet_has_shrunk(autojump_clock, make_fleet):
    fleet = ask_for_pause(make_fleet(), 300)
    async with fleet.running() as sender:
        ask_for_pause(fleet, 60)
        assert sender.repeat_pause == 300
        await sender.call_now()
    assert sender.repeat_pause == 60


def test_repeat_in_the_next_window_is_no_news_but_a_return_after_a_silent_window_is():
    repeats, known = RepeatFilter(), tally(1, releases={"1.0": 1})
    assert repeats.has_news(0, [known])
    assert not repeats.has_news(900, [known])
    assert repeats.has_news(1800, [tally(2)])
    assert repeats.has_news(2700, [known])


def test_critical_error_is_news_whenever_it_has_occurred_again():
    repeats = RepeatFilter()
    for window, critical, other, is_news in [
        (0, 1, 1, True),
        (0, 1, 2, False),
        (0, 2, 2, True),
        (900, 1, 1, True),
    ]:
        assert (
            repeats.has_news(window, [tally(1, critical, severity=CRITICAL), tally(2, other)]) == is_news
        )
