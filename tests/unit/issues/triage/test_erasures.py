"""Cut-offs, and what an order to erase covers."""

from itertools import permutations
from types import SimpleNamespace

import msgspec

from aggregator.grouping.patterns.members import record_pattern
from aggregator.grouping.patterns.splitting import plan_split
from aggregator.issues.triage import erasing
from aggregator.records.stamp import DAY_MS, date_lines, select_lines
from aggregator.state import Fact, FactKey, IssueState, SharedState
from aggregator.state.erasures import EVERYTHING, OFFERED, ErasureOffer, Erasures, scope_of_error
from aggregator.state.lookups import erasures_of, patterns_of
from aggregator.state.patterns import Pattern

ALL = erasing.Extent({EVERYTHING}, [], set())


def order(shared, cutoff, peer="zoe", extent=ALL):
    changes = erasing.order_erasure(extent, cutoff, shared)
    decisions = [erasing.set_rank(shared, shared.decide(*each, peer)) for each in changes]
    assert all(map(shared.put_decision, decisions))
    return decisions


def test_latest_cutoff_wins_in_any_order():
    busy = SharedState()
    for decisions in permutations(
        [*order(busy, 10), *order(busy, 20), *order(SharedState(), 30, "ann")]
    ):
        shared = SharedState()
        for each in decisions:
            shared.put_decision(each)
        assert erasures_of(shared).find("shop") == 30


def test_cutoff_covers_clocks_that_are_ahead_and_never_goes_back():
    assert Erasures().choose_cutoff(100, [5]) == 100_000
    assert Erasures().choose_cutoff(100, [400_000, DAY_MS]) == 400_000
    assert Erasures({EVERYTHING: 900_000}).choose_cutoff(100) == 900_001


def test_offer_to_light_nodes_is_bounded_and_loses_no_order():
    numbers = range(1, 2 * OFFERED)
    offer = Erasures({EVERYTHING: 5} | {scope_of_error(str(each)): each for each in numbers}).offer
    received = Erasures(msgspec.msgpack.decode(msgspec.msgpack.encode(offer), type=ErasureOffer).cutoffs)
    assert all(received.find("shop", str(each)) >= each for each in numbers)
    assert received.offer.tag == offer.tag


def test_pattern_loses_its_values_but_a_split_elsewhere_still_wins():
    shared, pattern = SharedState(), Pattern("no card for *", frames="f", values=("erna",))
    shared.put_decision(record_pattern(pattern))
    split = shared.decide(*plan_split(shared, pattern.name).changes[0], "ann")
    order(shared, 10)
    assert patterns_of(shared)[pattern.name].values == ()
    assert shared.is_news(split)


def test_outage_covers_its_members_with_their_merges_issues_and_pull_requests():
    shared = SharedState()
    for change in [
        ("outage", "a", {"cause": "ab", "since": 1}),
        ("merge", "a b", True),
        ("pull", "b o/r", {"state": "draft", "number": 8}),
        ("pull", "other o/r", {"state": "draft", "number": 9}),
    ]:
        shared.put_decision(shared.decide(*change, "ann"))
    for number, key in enumerate([("o/r", "c1-ab"), ("o/r", "b", 1), ("o/s", "b"), ("o/r", "other")], 1):
        shared.put_fact(FactKey(*key), Fact(IssueState.FILED, 1, number))
    ledger = SimpleNamespace(all_signatures_of=lambda group: [f"{group}-1"])
    for name in ("c1-ab", "b"):
        extent = erasing.extent_of_errors([name], SimpleNamespace(shared=shared, ledger=ledger))
        assert extent.scopes == set(map(scope_of_error, ("a", "a-1", "b", "b-1")))
        assert erasing.find_quoting_issues(extent, shared) == [("o/r", 1), ("o/r", 2), ("o/s", 3)]
        assert erasing.find_quoting_pulls(extent, shared) == [("o/r", 8)]


def test_log_lines_are_dated_across_midnight():
    lines = ["no clock", "23:59:59.000 INFO old", "00:00:01.000 INFO new", "00:00:02.001 ERROR"]
    assert date_lines(lines, DAY_MS + 2_000) == DAY_MS - 1_000
    assert select_lines(lines, DAY_MS + 2_000, DAY_MS) == lines[2:]
