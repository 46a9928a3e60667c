"""A search passes through 200 nodes whose links are imitated."""

from collections import Counter
from functools import partial
from random import Random
from types import SimpleNamespace

import pytest
import trio

from aggregator.occurrences.findings import Findings, Question
from aggregator.occurrences.occurrence import Heading
from node.cluster.occurrences import OccurrenceSearch


class Fleet:
    def __init__(self, size=200, frozen=(), round_trip=lambda _one, _other: 0.0):
        self.round_trip = round_trip
        self.links = {f"{n:03}": set() for n in range(size)}
        self.frozen, self.searched, self.requests, self.random = frozen, Counter(), 0, Random(1)
        for peer in self.links:
            for other in self.random.sample(sorted(self.links.keys() - {peer}), 4):
                self.links[peer].add(other)
                self.links[other].add(peer)
        self.nodes = {peer: self.make_node(peer) for peer in self.links}

    def make_node(self, peer):
        async def find(question):
            self.searched[peer] += 1
            heading = Heading(int(peer), "s1", "s1", "shop", 0, peer, "", "", 1, "no flour", "")
            if question.opened:
                return (
                    Findings(headings=[heading], body=b"body")
                    if question.opened == heading.id
                    else Findings()
                )
            return Findings(headings=[heading], matching={"s1": 1})

        network = SimpleNamespace(
            request=partial(self.request, peer), round_trip=partial(self.round_trip, peer)
        )
        node = OccurrenceSearch(peer, network, lambda: sorted(self.links[peer]))
        node.serve(find)
        return node

    async def request(self, sender, peer, _protocol, data, seconds):
        self.requests += 1
        with trio.move_on_after(seconds):
            await trio.sleep(60 if peer in self.frozen else self.random.uniform(0.01, 0.1))
            await trio.sleep(3 * self.round_trip(sender, peer))
            return await self.nodes[peer].handle("", data)
        raise OSError("no answer")


@pytest.mark.long
async def test_each_node_is_searched_once_and_frozen_ones_hide_no_others(autojump_clock):
    fleet = Fleet(frozen=("007", "050"))
    found = await fleet.nodes["000"].ask(Question(), everywhere=True)
    assert fleet.links.keys() - set(found.answered) == {"007", "050"}
    assert (found.matching, set(fleet.searched.values())) == ({"s1": 198}, {1})
    assert [each.id for each in found.headings] == list(range(199, 99, -1))
    assert trio.current_time() < 3
    assert fleet.requests < 1_500


@pytest.mark.long
async def test_opened_occurrence_waits_for_no_frozen_node(autojump_clock):
    fleet = Fleet(frozen=("007",))
    assert (await fleet.nodes["000"].ask(Question(opened=123), everywhere=True)).body == b"body"
    assert trio.current_time() < 1


async def test_page_of_an_error_asks_only_the_neighbours(autojump_clock):
    fleet = Fleet()
    found = await fleet.nodes["000"].ask(Question(), everywhere=False)
    assert set(found.answered) == {"000", *fleet.links["000"]}


@pytest.mark.long
@pytest.mark.parametrize("seconds", [0.3, 0.8])
@pytest.mark.parametrize("everywhere", [False, True])
async def test_fleet_on_two_continents_misses_only_its_frozen_node(autojump_clock, seconds, everywhere):
    fleet = Fleet(30, ("007",), lambda one, other: seconds * ((int(one) + int(other)) % 2))
    found = await fleet.nodes["000"].ask(Question(), everywhere=everywhere)
    expected = set(fleet.links) if everywhere else {"000", *fleet.links["000"]}
    assert set(found.answered) == expected - {"007"}
    assert trio.current_time() <= 8


async def test_far_neighbour_does_not_prolong_the_wait_for_a_frozen_one_nearby(autojump_clock):
    fleet = Fleet(5, ("001",), lambda _, other: 0.4 if other == "002" else 0.0)
    found = await fleet.nodes["000"].ask(Question(), everywhere=False)
    assert fleet.links.keys() - set(found.answered) == {"001"}
    assert trio.current_time() < 1.4
