"""The patterns that a light node gets in its calls, on virtual time."""

import random

import pytest
import trio
from msgspec.structs import replace

from aggregator.cluster.light.excerpt import Edition, ExcerptRequest
from aggregator.cluster.light.messages import Receipt, pack, read_answer
from aggregator.grouping.patterns.statement import Statement
from aggregator.state import SharedState
from aggregator.state.patterns import Pattern
from node.cluster.light.pattern_offer import PatternOffer
from node.cluster.light.received_patterns import ReceivedPatterns
from node.store.role import clear_database
from node.store.store import put_value
from tests.integration.scripted_fleet import FLEET, ScriptedFleet
from tests.simulation.replaced import run_without_thread
from tests.unit.factories import name, seen

TYPED = Pattern("declined for user *")
LEARNED = Pattern("payment declined for user *", service="shop", frames="f", values=("anna",))
ERROR = Statement(name(1), name(1), "", "shop", "", "f", "payment declined for user ben")


@pytest.fixture
def fleet(tmp_path, monkeypatch):
    monkeypatch.setattr(trio.to_thread, "run_sync", run_without_thread)
    made = ScriptedFleet(tmp_path, 1)
    made.nodes[0].edition = Edition([TYPED])
    yield made
    made.store.db.close()


async def test_worker_gets_only_the_patterns_of_its_services_and_no_values(fleet, autojump_clock):
    others = (
        replace(LEARNED, service="bank"),
        replace(LEARNED, service=""),
        replace(TYPED, service="bank"),
    )
    fleet.nodes[0].edition = Edition([LEARNED, *others])
    async with fleet.running() as sender:
        assert not sender.patterns.book.patterns
        await fleet.counts.count([seen(1, service="shop")], {}, [])
        await sender.call_now()
        assert sender.patterns.book.patterns == (replace(LEARNED, values=()),)
        assert sender.patterns.find(ERROR).name == LEARNED.name


async def test_worker_hears_of_a_mute_and_of_a_split(fleet, autojump_clock):
    async with fleet.running() as sender:
        for edition, expected in (
            (Edition([TYPED], {name(1)}), None),
            (Edition([TYPED], {name(2)}), TYPED),
            (Edition([replace(TYPED, split=True)]), None),
        ):
            fleet.nodes[0].edition, before = edition, sender.patterns.book
            await sender.call_now()
            assert sender.patterns.find(ERROR) == expected
            assert sender.patterns.book is not before


@pytest.mark.long
@pytest.mark.parametrize("edition", [Edition([TYPED]), None])
async def test_restarted_worker_keeps_its_patterns_and_does_not_ask_again(
    fleet, autojump_clock, edition
):
    (node,) = fleet.nodes
    async with fleet.running():
        node.edition, node.requests = edition, []
    async with fleet.running() as sender:
        assert sender.patterns.find(ERROR) == TYPED
        assert [each.excerpt for each in node.requests] == [None]


@pytest.mark.parametrize("change", [clear_database, put_value("light_patterns", [1])])
async def test_patterns_end_with_another_fleet_another_role_or_damage(fleet, autojump_clock, change):
    async with fleet.running():
        assert ReceivedPatterns(fleet.store, FLEET.public).find(ERROR)
    assert not ReceivedPatterns(fleet.store, b"another").find(ERROR)
    await fleet.store.commit([change])
    assert not ReceivedPatterns(fleet.store, FLEET.public).find(ERROR)


async def test_storm_of_new_errors_calls_at_once(fleet, autojump_clock):
    async with fleet.running():
        began = trio.current_time()
        await fleet.report(*range(100))
        await trio.sleep(0.3)
        await fleet.report(*range(100, 200))
        await trio.sleep(10)
        assert fleet.dialled == pytest.approx([began, began + 0.5])


def test_node_that_has_not_synced_offers_nothing():
    assert PatternOffer(SharedState(), lambda: False).find_edition() is None


def test_pattern_of_another_service_is_no_news():
    held = Edition([TYPED]).answer(ExcerptRequest(["bank"]))
    assert Edition([TYPED, LEARNED]).answer(ExcerptRequest(["bank"], held.tag)) is None


@pytest.mark.long
def test_largest_excerpt_is_small_and_has_the_newest_pattern_and_all_mutes():
    draw = random.Random(1)
    patterns = [
        replace(LEARNED, text=draw.randbytes(200).hex(), values=(), at=at) for at in range(1_000)
    ]
    muted = set(map(name, range(20_000)))
    packed = pack(
        Receipt("", excerpt=Edition([*patterns, TYPED], muted).answer(ExcerptRequest(["shop"])))
    )
    assert len(packed) < 85_000
    excerpt = read_answer(packed).excerpt
    assert {TYPED, patterns[-1]} <= set(excerpt.patterns)
    assert all(map(excerpt.may_be_apart, muted))
    assert sum(excerpt.may_be_apart(name(each)) for each in range(20_000, 30_000)) < 50
