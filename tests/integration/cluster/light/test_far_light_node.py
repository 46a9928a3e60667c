"""A light node whose full nodes are far away, on virtual time."""

import pytest
import trio
from structlog.testing import capture_logs

from aggregator.occurrences.occurrence import Heading, Occurrence

TRACES = "stopping with stack traces that no full node has confirmed"
OCCURRENCES = "stopping with occurrences that a search will not find"


class Occurrences:
    """Stands in for the store of occurrences."""

    def __init__(self, count=1):
        heading = Heading(1, "s1", "s1", "shop", 0, "worker", "", "", 1, "no flour", "")
        self.unsent = [Occurrence(heading, {}, [], b"body")] * count

    async def count_unsent(self):
        return len(self.unsent)

    async def put_back(self, taken):
        self.unsent += taken

    async def take_unsent(self, most, _size):
        taken, self.unsent = self.unsent[:most], self.unsent[most:]
        return taken


@pytest.fixture
def far_fleet(make_fleet):
    def make(*round_trips):
        fleet = make_fleet(len(round_trips))
        for node, seconds in zip(fleet.nodes, round_trips, strict=True):
            node.round_trip, node.receipt["occurrences"] = seconds, 100
        return fleet

    return make


async def stop(sender, seconds=10.0):
    """Returns the warnings."""
    with capture_logs() as log:
        await sender.finish(trio.current_time() + seconds)
    return [line["event"] for line in log if line["log_level"] == "warning"]


async def count_reachable(fleet, sender):
    """The number of full nodes that count as reachable, after each of 20 calls."""
    counts = []
    for number in range(20):
        await fleet.report(number)
        await trio.sleep(300)
        counts.append(sender.status().reachable)
    return counts


def count_occurrences(fleet):
    return sum(len(request.occurrences) for node in fleet.nodes for request in node.requests)


@pytest.mark.long
@pytest.mark.parametrize("round_trips", [(0.3, 0.3, 0.3), (0.8, 0.8, 0.8), (0, 0.3, 0.8)])
async def test_full_node_that_loses_the_race_counts_as_reachable(autojump_clock, far_fleet, round_trips):
    fleet = far_fleet(*round_trips)
    async with fleet.running() as sender:
        assert set(await count_reachable(fleet, sender)) == {3}
    assert sum(node.count_versions() for node in fleet.nodes) == fleet.count_delivered() == 20


@pytest.mark.long
@pytest.mark.parametrize(("fault", "round_trip"), [("dead", 0.8), ("frozen", 0)])
async def test_broken_node_counts_as_silent_until_it_answers(
    autojump_clock, far_fleet, fault, round_trip
):
    fleet = far_fleet(0, round_trip)
    async with fleet.running() as sender:
        fleet.nodes[1].fault = fault
        assert (await count_reachable(fleet, sender))[-1] == 1
        fleet.nodes[1].fault = ""
        await trio.sleep(3_600)
        assert (await count_reachable(fleet, sender))[-1] == 2


@pytest.mark.parametrize(
    ("seconds", "delivered", "warnings"),
    [
        (2.5, (0, 0, 0), ["stopping with errors that no full node has", TRACES, OCCURRENCES]),
        (3.2, (1, 0, 0), [TRACES, OCCURRENCES]),
        (3.9, (1, 1, 0), [OCCURRENCES]),
        (10, (1, 1, 1), []),
    ],
)
async def test_stop_warns_unless_count_stack_trace_and_occurrence_were_delivered(
    autojump_clock, far_fleet, seconds, delivered, warnings
):
    fleet = far_fleet(0.7)
    async with fleet.running() as sender:
        sender.hand_over(Occurrences())
    await fleet.report(1)
    assert await stop(sender, seconds) == warnings
    assert (fleet.count_delivered(), len(fleet.nodes[0].samples), count_occurrences(fleet)) == delivered


async def test_stop_delivers_occurrences_whose_counts_have_gone_ahead(autojump_clock, far_fleet):
    fleet = far_fleet(0.7)
    async with fleet.running() as sender:
        await fleet.report(1)
        await sender.call_now()
    sender.hand_over(Occurrences())
    assert (await stop(sender), count_occurrences(fleet)) == ([], 1)


async def test_stop_sends_the_occurrences_again_whose_upload_it_has_interrupted(
    autojump_clock, far_fleet
):
    fleet, occurrences = far_fleet(0.7), Occurrences(90)
    async with fleet.running() as sender:
        sender.hand_over(occurrences)
        await fleet.report(1)
        while occurrences.unsent:  # noqa: ASYNC110 - the time is virtual
            await trio.sleep(0.1)
    assert count_occurrences(fleet) == 0
    assert (await stop(sender), count_occurrences(fleet)) == ([], 90)


@pytest.mark.parametrize(("seconds", "left"), [(3.2, 500), (10, 400)])
async def test_stop_counts_the_occurrences_left_and_blames_no_node_that_answers(
    autojump_clock, far_fleet, seconds, left
):
    fleet = far_fleet(0.7)
    async with fleet.running() as sender:
        sender.hand_over(Occurrences(500))
    await fleet.report(1)
    with capture_logs() as log:
        await sender.finish(trio.current_time() + seconds)
    assert (log[-1]["event"], log[-1]["occurrences"]) == (OCCURRENCES, left)
    assert "no full node answers" not in str(log)


async def test_full_node_that_takes_no_occurrences_causes_no_warning(autojump_clock, make_fleet):
    fleet = make_fleet()
    async with fleet.running() as sender:
        sender.hand_over(Occurrences())
    await fleet.report(1)
    assert (await stop(sender), count_occurrences(fleet)) == ([], 0)


@pytest.mark.long
async def test_attempt_that_fails_does_not_interrupt_the_occurrences_of_another(
    autojump_clock, far_fleet
):
    for tenths in range(8, 18):
        fleet = far_fleet(0.7, tenths / 10)
        fleet.nodes[1].fault = "down"
        async with fleet.running(wait=30) as sender:
            sender.hand_over(Occurrences())
        await fleet.report(1)
        assert (await stop(sender), count_occurrences(fleet)) == ([], 1)
