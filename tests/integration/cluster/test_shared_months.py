"""Monthly counts outlive the daily history and the machines, and count nothing twice."""

import pytest

from aggregator.counts.months import count_by_month
from node.cluster.months import EVERY
from tests.integration.counted import DAY, HOUR, Counted
from tests.integration.kit import FakeClock
from tests.unit.factories import name

NOON = 20_000.0 * DAY + 12 * HOUR  # This is 4 October 2024.
OCTOBER = 2024 * 12 + 9


@pytest.fixture
async def pair():
    clock = FakeClock(NOON)
    return clock, await Counted(clock).start(), await Counted(clock).start()


def monthly(node, error=1):
    return count_by_month(node.ledger.archive.months([name(error)]))


async def test_counts_stay_for_thirteen_months_without_using_memory(pair):
    clock, node, _ = pair
    await node.hear("a", 5, service="shop", releases={"1.0": 5})
    clock.time += 40 * DAY
    await node.hear("a", 2, service="shop", releases={"1.1": 2})
    for day, counts in ((400, {OCTOBER: 5, OCTOBER + 1: 2}), (430, {OCTOBER + 1: 2}), (460, {})):
        clock.time = NOON + day * DAY
        await node.expire()
        await node.start()
        assert (monthly(node), node.ledger.summaries) == (counts, {})
    assert node.ledger.list_sightings() == []


async def test_a_new_node_fetches_months_and_releases_once(pair, monkeypatch):
    monkeypatch.setattr("aggregator.cluster.months.ROWS", 7)
    clock, old, new = pair
    await old.hear("a", 2, range(30), service="shop", releases={"1.0": 2})
    clock.time += 100 * DAY
    await old.expire()
    await new.fetch_from(old)
    assert [monthly(new, error) for error in range(30)] == [{OCTOBER: 2}] * 30
    assert [(each.release, each.first) for each in new.ledger.list_sightings()] == [("1.0", NOON)]
    clock.time += EVERY
    before = new.exchange.counts["month_bytes"]
    await new.fetch_from(old)
    assert new.exchange.counts["month_bytes"] - before < before / 4


async def test_a_day_that_is_fetched_and_written_again_counts_once(pair):
    clock, fleet, lone = pair
    await fleet.hear("a", 100)
    await lone.hear("a", 60)
    clock.time += DAY
    await lone.hear("b", 1)
    for _ in range(3):
        clock.time += 3 * DAY
        for node, other in ((lone, fleet), (fleet, lone)):
            await node.expire()
            await node.fetch_from(other)
        assert monthly(fleet) == monthly(lone) == {OCTOBER: 101}


async def test_a_node_with_only_monthly_counts_hands_them_over_when_it_stops(pair):
    clock, old, new = pair
    await new.fetch_from(old)
    await old.hear("a", 7)
    clock.time += 50 * DAY
    await old.expire()
    old.neighbours.append(new)
    await old.exchange.hand_over(float("inf"))
    assert monthly(new) == {OCTOBER: 7}


async def test_a_full_table_evicts_single_occurrences_and_then_the_oldest_rows(pair, monkeypatch):
    clock, node, _ = pair
    await node.hear("a", 2, [1])
    clock.time += 31 * DAY
    await node.hear("a", 1, [2])
    await node.hear("b", 2, [3])
    for limit, left in ((3, [1, 2, 3]), (2, [1, 3]), (1, [3])):
        monkeypatch.setattr("node.store.months.MONTH_ROWS", limit)
        clock.time += 31 * DAY
        await node.expire()
        assert [error for error in (1, 2, 3) if monthly(node, error)] == left
