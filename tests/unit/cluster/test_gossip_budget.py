"""The gossip budget of a fleet, in virtual time."""

import pytest

from aggregator.cluster.budget import EXTRA_TURNS
from aggregator.cluster.messages import PageMessage, StateMessage, decode
from aggregator.cluster.outbox import FLEET_RATE
from aggregator.counts.page import Content, read_body
from aggregator.state import Decision, Fact, FactKey, IssueState
from tests.unit.factories import name, seen
from tests.unit.machines import BusyMachine

LARGE = 200


def send(machine: BusyMachine, now: float, nodes: int = LARGE) -> list[Content]:
    messages = map(decode, machine.budget.take(now, nodes))
    pages = [page for each in messages if isinstance(each, PageMessage) for page in each.pages]
    return [(page, read_body(page.body)) for page in pages]


def after_turn(peer: str = "alice") -> BusyMachine:
    machine = BusyMachine(peer)
    machine.count([seen(0)], 0)
    assert send(machine, 0)
    return machine


@pytest.mark.long
def test_200_busy_machines_keep_to_the_budget_and_send_every_count_within_100_seconds() -> None:
    seconds, versions = 1_200, 0  # with a change of the window
    for number in range(LARGE):
        machine, counted, heard = BusyMachine(str(number)), list[int](), dict[int, int]()
        for now in range(seconds + 101):
            if now < seconds and now % 10 == number % 10:
                machine.count([seen(1)], now)
                counted.append(now)
            heard |= {page.key.window: tallies[0].count for page, tallies in send(machine, now)}
            assert all(now - at < 100 for at in counted[sum(heard.values()) :][:1])
        assert machine.budget.is_idle
        versions += machine.versions
    assert versions / seconds < FLEET_RATE / 7


def test_fleet_of_any_size_signs_few_versions() -> None:
    for nodes in (50, 200, 2_000):
        machine, seconds = after_turn(), 800
        for now in range(seconds):
            machine.count([seen(1)], now)
            send(machine, now, nodes)
        assert nodes * machine.versions / seconds < 4


def test_small_fleet_sends_every_change_at_once() -> None:
    for nodes in (1, 8, 20):
        machine = BusyMachine("alice")
        for now in range(0, 100, 2):
            machine.count([seen(1)], now)
            assert send(machine, now, nodes)


def test_change_waits_for_no_turn_after_a_silence_at_a_stop_or_when_the_fleet_has_shrunk() -> None:
    silent, stopping, deserted = machines = [after_turn() for _ in range(3)]
    for machine in machines:
        machine.count([seen(0)], 1)
        assert not send(machine, 1)
    stopping.budget.lift()
    assert send(silent, 100)
    assert send(stopping, 2)
    assert send(deserted, 2, nodes=3)


def test_new_error_leads_the_one_message_of_a_turn_and_sync_gets_all_pages() -> None:
    machine = after_turn()
    machine.count(map(seen, range(1_000)), 1, new={name(999)})
    (message,) = map(decode, machine.budget.take(4, LARGE))
    assert isinstance(message, PageMessage)
    assert name(999) in {tally.signature for tally in read_body(message.pages[0].body)}
    assert not machine.unsigned
    assert machine.budget.is_idle


@pytest.mark.long
def test_few_machines_take_an_extra_turn_for_an_error_that_all_get_at_once() -> None:
    machines = [after_turn(str(number)) for number in range(LARGE)]
    for machine in machines:
        machine.count([seen(1)], 10, new={name(1)})
    sent = 0
    for step in range(40):
        pages = [page for machine in machines for page in send(machine, 10 + step / 4)]
        sent += len(pages)
        for machine in machines:
            machine.budget.on_received(pages)
    assert 1 <= sent < LARGE / 8
    assert sum(len(send(machine, 100)) for machine in machines) == LARGE - sent


@pytest.mark.long
def test_endless_new_errors_at_most_double_the_turns() -> None:
    machine, turns = after_turn(), 0
    for now in range(1, 900):
        machine.count([seen(now)], now, new={name(now)})
        turns += len(machine.budget.take(now, LARGE))
    assert 10 <= turns <= 2 * 10 + EXTRA_TURNS


def test_large_fleet_does_not_gossip_the_entries_that_every_node_works_out() -> None:
    facts = [(FactKey("acme/app", name(state)), Fact(state, 1.0)) for state in IssueState]
    decisions = [
        Decision("outage", name(1), {}, 1, "alice"),
        Decision("mute", name(2), None, 1, "bob"),
        Decision("mute", name(3), None, 2, "alice"),
        Decision("panic", "fleet", "stop", 1, "alice"),
    ]
    for nodes, skipped in ((20, 0), (LARGE, 2)):
        budget = after_turn().budget
        budget.add_state(facts, decisions, nodes)
        (data,) = budget.take(1, nodes)
        assert decode(data) == StateMessage(facts[skipped:], decisions[skipped:])


def test_large_fleet_gossips_a_learned_pattern_but_leaves_its_members_to_sync() -> None:
    merges = [Decision("merge", f"p1-0 {name(each)}", True, 1, "") for each in range(1_000)]
    urgent = [
        Decision("pattern", "p1-0", {"text": "a *"}, 1, ""),
        Decision("merge", "a b", True, 1, "alice"),
    ]
    budget = after_turn().budget
    budget.add_state([], merges + urgent, LARGE)
    assert list(map(decode, budget.take(1, LARGE))) == [StateMessage([], urgent)]
