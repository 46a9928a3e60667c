"""A light node carries what no full node has taken, and each occurrence arrives once."""

import random
from collections import Counter

import pytest
import trio

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.base.times import DAY, HOUR
from aggregator.cluster.light.messages import Busy
from aggregator.counts.page import read_body
from node.store import StoreError
from node.store.database import Trouble
from tests.unit.factories import name, seen


async def fail(fleet, count=1, number=1, **more):
    await fleet.counts.count([seen(number, count, first=fleet.now(), last=fleet.now(), **more)], {}, [])


async def pass_days(fleet, sender, days):
    for _ in range(days):
        fleet.skew += DAY
        await sender.expire()
        await fleet.counts.expire(fleet.now(), fleet.config.retention)


def list_delivered(node):
    return [tally for page in node.pages.values() for tally in read_body(page.body)]


def count_locally(fleet):
    signatures = list(fleet.counts.ledger.summaries)
    earlier = finish(fleet.counts.history.total(signatures))
    return sum(map(fleet.counts.ledger.count, signatures)) + (earlier.count if earlier else 0)


async def test_remainder_keeps_its_time_release_and_environment(autojump_clock, make_fleet):
    fleet = make_fleet()
    [node] = fleet.nodes
    async with fleet.running() as sender:
        await fail(fleet, 2, release="1.0", environment="staging")
        await sender.call_now()
        node.fault, friday = "down", fleet.now()
        await fail(fleet, 4, release="1.0", environment="production")
        await fail(fleet, 3, release="1.1", environment="production")
        await pass_days(fleet, sender, 3)
        assert (sender.status().waiting, count_locally(fleet)) == (7, 9)
        node.fault = ""
        await fail(fleet, 1, release="1.2")
        await sender.call_now()
        assert (sender.status().waiting, sender.status().lost) == (0, 0)
    found = [
        (each.releases, each.environments, each.last <= friday + 1) for each in list_delivered(node)
    ]
    assert sorted(found, key=str) == [
        ({"1.0": 2}, {"staging": 2}, True),
        ({"1.0": 4}, {"production": 4}, True),
        ({"1.1": 3}, {"production": 3}, True),
        ({"1.2": 1}, {}, False),
    ]


@pytest.mark.parametrize(("days", "delivered", "lost"), [(28, 5, 0), (31, 0, 5)])
async def test_remainder_is_carried_for_29_days(autojump_clock, make_fleet, days, delivered, lost):
    fleet = make_fleet()
    async with fleet.running() as sender:
        fleet.nodes[0].fault = "down"
        await fail(fleet, 5)
        await pass_days(fleet, sender, days)
        fleet.nodes[0].fault = ""
        await sender.call_now()
        assert (fleet.count_delivered(), sender.status().lost) == (delivered, lost)


async def test_machine_that_wakes_up_carries_its_errors_before_it_calls(autojump_clock, make_fleet):
    fleet = make_fleet()
    async with fleet.running() as sender:
        await fail(fleet, 5)
        fleet.skew += 3 * DAY
        await sender.call_now()
    assert [
        (key.window > fleet.now() - HOUR)
        for key, page in fleet.nodes[0].pages.items()
        if read_body(page.body)
    ] == [True]


@pytest.mark.parametrize("answer", ["busy", "too old"])
async def test_page_that_a_full_node_has_declined_is_carried(autojump_clock, make_fleet, answer):
    fleet = make_fleet()
    [node] = fleet.nodes
    async with fleet.running() as sender:
        node.declines, node.refuses = (
            (Busy(), None) if answer == "busy" else (None, Reason.BELOW_HORIZON)
        )
        await fail(fleet, 5)
        await sender.call_now()
        assert sender.status().trouble
        await pass_days(fleet, sender, 2)
        node.declines = node.refuses = None
        await sender.call_now()
        assert (fleet.count_delivered(), sender.status().lost) == (5, 0)


async def test_kill_before_the_receipt_does_not_carry_what_the_full_node_has(autojump_clock, make_fleet):
    fleet = make_fleet()
    [node] = fleet.nodes
    answer, disk = node.answer, []

    def answer_and_kill(request, length):
        disk.append(fleet.store.db.serialize())
        return answer(request, length)

    async with fleet.running() as sender:
        await fail(fleet, 5)
        node.answer = answer_and_kill
        await sender.call_now()
    fleet.store.db.deserialize(disk[0])
    fleet.skew += 3 * DAY
    async with fleet.running() as sender:
        await sender.call_now()
    assert fleet.count_delivered() == 5


async def test_node_starts_on_a_full_disk_and_carries_its_errors_later(
    autojump_clock, make_fleet, monkeypatch
):
    async def refuse(_operations):
        await trio.lowlevel.checkpoint()
        raise StoreError(Trouble.FULL, fleet.store.path)

    fleet = make_fleet()
    async with fleet.running():
        await fail(fleet, 5)
    fleet.skew, fleet.nodes[0].fault = 3 * DAY, "down"
    with monkeypatch.context() as patch:
        patch.setattr(fleet.store, "commit", refuse)
        async with fleet.running() as sender:
            patch.undo()
            fleet.nodes[0].fault = ""
            await sender.call_now()
    assert fleet.count_delivered() == 5


async def test_errors_from_before_a_join_move_to_a_window_of_the_fleet(autojump_clock, make_fleet):
    fleet = make_fleet(length=7)
    fleet.nodes[0].fault = "down"
    async with fleet.running():
        await fail(fleet, 5)
    fleet.length, fleet.nodes[0].fault = 900, ""
    fleet.edit_file(length=900)
    async with fleet.running() as sender:
        assert (fleet.count_delivered(), sender.status().lost) == (5, 0)


@pytest.mark.parametrize("seed", range(4))
async def test_each_occurrence_arrives_once_among_outages_and_kills(autojump_clock, make_fleet, seed):
    fleet, chance, reported = make_fleet(), random.Random(seed), Counter()
    [node] = fleet.nodes
    for _ in range(6):
        async with fleet.running() as sender:
            for _ in range(4):
                node.fault = chance.choice(["", "down", "down", "dead"])
                number, release, count = chance.randrange(3), chance.choice("abc"), chance.randint(1, 9)
                await fail(fleet, count, number, release=release)
                reported[name(number), release] += count
                await sender.call_now()
                await pass_days(fleet, sender, chance.choice([0, 0, 1]))
        fleet.skew += chance.choice([0, 0, 2 * DAY])
    node.fault = ""
    async with fleet.running() as sender:
        await sender.call_now()
        assert (sender.status().lost, sender.status().waiting, count_locally(fleet)) == (
            0,
            0,
            reported.total(),
        )
    delivered = Counter()
    for tally in list_delivered(node):
        delivered.update(
            {(tally.signature, release): count for release, count in tally.releases.items()}
        )
    assert delivered == reported
