"""The order and the rate of messages from a node to all others."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.cluster.messages import BadMessage, Message, PageMessage, StateMessage, decode, encode
from aggregator.cluster.outbox import FLEET_RATE, Outbox, RateLimit
from aggregator.counts.page import Origin, Page, PageKey, write_body
from aggregator.state import Decision, Fact, FactKey, IssueState
from tests.unit.factories import name, tally


def test_all_nodes_together_keep_to_the_rate_of_the_fleet_and_have_equal_shares() -> None:
    for nodes in (1, 8, 30, 200):
        draw, seconds = random.Random(nodes), 100
        limits, sent = [RateLimit() for _ in range(nodes)], [0] * nodes
        for step in range(4 * seconds):
            for node, limit in enumerate(limits):
                sent[node] += limit.take(step / 4, nodes, draw.random())
        share = min(1.0, FLEET_RATE / nodes) * seconds
        assert sum(sent) <= nodes * (share + 2)
        assert min(sent) >= 0.7 * share


def test_node_can_send_at_once_after_a_pause() -> None:
    for nodes in (3, 200):
        limit = RateLimit()
        while limit.take(0.0, nodes, 1.0):
            pass
        assert limit.take(100.0, nodes, 1.0)


def make_page(number: int, size: int = 1) -> Page:
    body = write_body([tally(n, title="x" * 100) for n in range(size)])
    return Page(PageKey(Origin("alice", "r" * 16), 900, number), 1, body, b"s" * 64)


def outbox_of(*pages: Page) -> Outbox:
    """An outbox in which all these pages wait."""
    outbox = Outbox({page.key: page for page in pages}.get)
    for page in pages:
        outbox.add_page(page.key)
    return outbox


def take_all(outbox: Outbox) -> list[Message]:
    out: list[Message] = []
    while (data := outbox.take()) is not None:
        out.append(decode(data))
    assert len(outbox) == 0
    return out


def test_shared_state_is_sent_before_pages() -> None:
    outbox = outbox_of(*map(make_page, range(3)))
    outbox.add_state([(FactKey("acme/app", name(1)), Fact(IssueState.FILED, 1.0, 7))], [])
    assert [type(message) for message in take_all(outbox)] == [StateMessage, PageMessage]


def test_entries_that_another_node_has_sent_are_not_repeated() -> None:
    outbox = outbox_of()
    facts = [(FactKey("acme/app", name(n)), Fact(IssueState.FILED, 1.0, n)) for n in (1, 2)]
    decisions = [Decision("mute", name(n), {}, n, "alice") for n in (1, 2)]
    outbox.add_state(facts, decisions)
    older = (facts[1][0], Fact(IssueState.PENDING, 1.0))
    outbox.discard_state([facts[0], older], [decisions[0], Decision("mute", name(2), {}, 1, "bob")])
    assert take_all(outbox) == [StateMessage([facts[1]], [decisions[1]])]


def test_a_page_that_changes_often_is_sent_once() -> None:
    page = make_page(0)
    outbox = outbox_of(page, page, page)
    assert take_all(outbox) == [PageMessage([page])]


def test_every_message_fits_and_nothing_is_left_behind() -> None:
    pages = [make_page(n, size=40) for n in range(50)]
    outbox = outbox_of(*pages)
    outbox.add_state(
        [], [Decision("mute", name(n), {"until": "forever"}, 1, "alice") for n in range(1000)]
    )
    messages = take_all(outbox)
    assert [
        p for message in messages if isinstance(message, PageMessage) for p in message.pages
    ] == pages
    decisions = [
        d.subject for message in messages if isinstance(message, StateMessage) for d in message.decisions
    ]
    assert decisions == [name(n) for n in range(1000)]


def test_a_page_too_large_for_a_message_is_left_to_sync() -> None:
    assert take_all(outbox_of(Page(make_page(0).key, 1, b"x" * 20_000, b"s"))) == []


@pytest.mark.long
@given(st.binary(max_size=300))
def test_received_bytes_are_a_message_or_refused_with_a_reason(data: bytes) -> None:
    try:
        message = decode(data)
    except BadMessage:
        return
    assert decode(encode(message)) == message
