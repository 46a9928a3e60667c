"""Which nodes are present, which can file, and when a node knows enough to file."""

import pickle

import msgspec
import pytest

from aggregator import __version__
from aggregator.cluster.messages import Presence, decode
from aggregator.cluster.outbox import Outbox
from aggregator.cluster.presence import (
    ABSENT,
    PULSE,
    SHORTEST,
    TOO_OLD_MEMORY,
    FirstSync,
    Peers,
    is_too_old,
    period,
    pulse_of,
)


def presence(at: float = 1.0, incarnation: str = "r", **changes: object) -> Presence:
    base = Presence(incarnation=incarnation, at=at, version="1", synced=True, candidate=["Acme/App"])
    return msgspec.structs.replace(base, **changes)


def test_silent_node_is_away_and_stopped_node_has_left() -> None:
    peers = Peers()
    peers.receive("alice", presence(), 0.0)
    peers.receive("bob", presence(leaving=True), 0.0)
    assert [peers.state(each, 1.0) for each in ("alice", "bob", "carol")] == ["here", "left", "unknown"]
    assert peers.state("alice", 4 * period(3)) == "away"


def test_presence_is_sent_more_often_only_with_a_short_takeover_age() -> None:
    for takeover_age, pulse in ((600.0, PULSE), (20.0, PULSE), (8.0, 2.0), (1.0, SHORTEST)):
        assert pulse_of(takeover_age) == period(3, pulse) == pulse
        assert period(400, pulse) == 100.0
        peers = Peers(pulse)
        peers.receive("alice", presence(), 0.0)
        assert [peers.state("alice", 3 * pulse), peers.state("alice", 3 * pulse + 0.1)] == [
            "here",
            "away",
        ]


@pytest.mark.long
def test_former_machines_are_forgotten() -> None:
    peers = Peers()
    for number in range(3 * ABSENT):
        now = 10.0 * number
        peers.receive("alice", presence(now), now)
        peers.receive(f"worker {number}", presence(leaving=number % 2 == 0), now)
        assert peers.count_here(now + 6) == len(peers.here(now + 6))
        assert peers.state("alice", now) == "here"
    assert len(peers.seen) <= ABSENT + 2
    assert pickle.dumps(peers.twins).count(b"worker") < 10


def test_candidates_are_present_synced_and_permitted_to_file() -> None:
    peers = Peers()
    peers.receive("alice", presence(), 0.0)
    peers.receive("bob", presence(synced=False), 0.0)
    peers.receive("carol", presence(candidate=[]), 0.0)
    assert peers.candidates("acme/app", 1.0) == ["alice"]
    assert peers.candidates("acme/app", 1000.0) == []


def test_a_late_message_of_a_former_process_is_ignored() -> None:
    peers = Peers()
    for second in range(0, 60, 5):
        peers.receive("alice", presence(100.0 + second, "old"), float(second))
    for second in range(60, 120, 5):
        peers.receive("alice", presence(100.0 + second, "new"), float(second))
    assert not peers.receive("alice", presence(156.0, "old", leaving=True), 116.0)
    assert not peers.receive("alice", presence(110.0, "older"), 116.0)
    assert peers.candidates("acme/app", 116.0) == ["alice"]


def test_restarted_node_with_a_slow_clock_counts_when_its_old_process_is_away() -> None:
    peers = Peers()
    peers.receive("alice", presence(10_000.0, "old"), 0.0)
    seconds = range(5, 30, 5)
    received = [peers.receive("alice", presence(100.0 + each, "new"), float(each)) for each in seconds]
    assert received == [False, False, False, True, True]
    assert peers.state("alice", 26.0) == "here"


def test_node_whose_clock_is_set_back_stays_present() -> None:
    outbox, peers = Outbox(lambda _key: None), Peers()
    for number, at in enumerate((1000.0, 4000.0, 1000.0, 1001.0)):
        sent = decode(outbox.encode_presence(presence(at)))
        assert isinstance(sent, Presence)
        assert peers.receive("alice", sent, number * period(2))
    assert peers.state("alice", 4 * period(2)) == "here"


def test_a_node_may_file_when_it_has_synced_or_waited_long_enough() -> None:
    cases = [  # has a neighbour, has synced, seconds since the start, can file
        (False, False, 59.0, False),
        (False, False, 60.0, True),
        (True, False, 60.0, False),
        (True, True, 1.0, True),
        (True, False, 120.0, True),
    ]
    for has_neighbour, synced, seconds, done in cases:
        first_sync = FirstSync(1000.0)
        if has_neighbour:
            first_sync.on_neighbour()
        if synced:
            first_sync.on_complete(1000.5, 1001.0)
        for second in range(0, int(seconds), 30):
            first_sync.is_done(1000.0 + second)
        assert first_sync.is_done(1000.0 + seconds) is done


def test_after_a_sleep_a_node_syncs_again_with_a_comparison_that_began_later() -> None:
    first_sync = FirstSync(0.0)
    first_sync.on_neighbour()
    first_sync.on_complete(0.0, 1.0)
    for second in range(0, 600, 30):
        assert first_sync.is_done(float(second))
    woke = 570.0 + FirstSync.SLEPT + 1
    assert not first_sync.is_done(woke)
    first_sync.on_complete(569.0, woke + 1)
    assert not first_sync.is_done(woke + 1)
    first_sync.on_complete(woke + 1, woke + 2)
    assert first_sync.is_done(woke + 2)


def test_only_a_release_before_the_oldest_one_is_too_old() -> None:
    assert all(map(is_too_old, ["0.1.0", "0.9.0", "0.36.7"]))
    assert not any(
        map(is_too_old, [__version__, "0.37.0", "0.100.0", "1.0.0", "javascript", "9" * 9000])
    )


def test_node_that_is_too_old_is_never_there_and_is_reported_until_its_upgrade() -> None:
    peers, current = Peers(), presence(2.0)
    assert not peers.receive("bob", presence(version="0.28.0"), 0.0)
    assert (peers.here(0.0), peers.seen, peers.candidates("acme/app", 0.0)) == ({}, {}, [])
    assert peers.find_too_old(0.0) == {"bob": ("0.28.0", 0.0)}
    assert peers.receive("bob", current, 1.0)
    assert (peers.find_too_old(1.0), peers.candidates("acme/app", 1.0)) == ({}, ["bob"])


def test_node_that_is_too_old_is_no_longer_reported_after_its_goodbye_or_a_long_silence() -> None:
    peers = Peers()
    for peer in ("bob", "carol"):
        peers.note_version(peer, "0.25.0", 0.0)
    peers.receive("bob", presence(version="0.25.0", leaving=True), 1.0)
    assert peers.find_too_old(TOO_OLD_MEMORY) == {"carol": ("0.25.0", 0.0)}
    assert peers.find_too_old(TOO_OLD_MEMORY + 1) == {}
