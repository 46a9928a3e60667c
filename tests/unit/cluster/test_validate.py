"""Which pages and decisions of other nodes a node accepts."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base.reason import Reason
from aggregator.cluster.membership import Roster, member_decision
from aggregator.cluster.replica import Refusal, check_decision, validate_page
from aggregator.counts.page import FUTURE, Page, write_body
from aggregator.counts.tally import Tally
from aggregator.state import Decision, SharedState
from tests.unit.factories import name, tally
from tests.unit.people import FLEET, LENGTH, NOW, WINDOW, ban, key, member, page, roster, sign

ALICE = roster(member("alice"))
HORIZON = WINDOW - 50 * LENGTH
replace = msgspec.structs.replace


def validate(some: Page, members: Roster = ALICE) -> list[Tally] | Refusal:
    return validate_page(some, members, LENGTH, HORIZON, NOW)


def test_the_page_of_a_member_is_accepted_and_others_are_refused_with_the_reason() -> None:
    good = page("alice")
    assert validate(good) == [tally(1, 5)]
    odd_window = replace(good, key=good.key._replace(window=WINDOW + 1))
    cases = [
        (page("alice", HORIZON - LENGTH), Reason.BELOW_HORIZON),
        (page("alice", WINDOW + int(FUTURE) + LENGTH), Reason.IN_THE_FUTURE),
        (page("mallory"), Reason.NOT_A_MEMBER),
        (page("alice", signer="mallory"), Reason.BAD_PAGE),
        (sign(odd_window, "alice"), Reason.BAD_PAGE),
        (replace(good, sequence=2), Reason.BAD_PAGE),
        (replace(good, body=write_body([tally(1, 6)])), Reason.BAD_PAGE),
        (sign(replace(good, body=b"\xc1"), "alice"), Reason.BAD_PAGE),
    ]
    for bad, reason in cases:
        result = validate(bad)
        assert isinstance(result, Refusal)
        assert result.reason is reason


def test_windows_before_a_ban_still_count() -> None:
    banned = roster(member("alice"))
    banned.set_bans({key("alice").peer: float(WINDOW)})
    assert validate(page("alice", WINDOW - LENGTH), banned) == [tally(1, 5)]
    assert validate(page("alice", WINDOW), banned) == Refusal(Reason.BANNED)


GOOD = page("alice")


@pytest.mark.long
@given(st.integers(0, 10_000), st.integers(0, 255))
def test_no_altered_byte_is_accepted(place: int, value: int) -> None:
    data = bytearray(msgspec.msgpack.encode(GOOD))
    data[place % len(data)] = value
    try:
        altered = msgspec.msgpack.decode(bytes(data), type=Page)
    except msgspec.DecodeError, UnicodeDecodeError:
        return
    assert altered == GOOD or isinstance(validate(altered), Refusal)


def test_a_decision_that_is_too_long_is_refused() -> None:
    assert (
        check_decision(Decision("x", "y", "v" * 5_000, 1, "mallory"), ALICE, NOW) is Reason.BAD_MESSAGE
    )
    assert check_decision(member_decision(member("bob")), roster(), NOW) is None


def test_every_decision_can_be_changed_although_another_has_a_high_version() -> None:
    state, highest = SharedState(), int((NOW + FUTURE) * 1000)
    for version, reason in (
        (2**53 - 1, Reason.IN_THE_FUTURE),
        (highest + 1, Reason.IN_THE_FUTURE),
        (highest, None),
    ):
        decision = Decision("mute", name(1), None, version, "mallory")
        assert check_decision(decision, ALICE, NOW) is reason
    state.put_decision(Decision("mute", name(1), None, highest, "mallory"))
    newer = state.decide("mute", name(1), {"until": "forever"}, "alice")
    assert check_decision(newer, ALICE, NOW + 1) is None


def test_a_membership_with_an_impossible_time_is_refused() -> None:
    for joined in (float("nan"), float("inf"), -1.0, 1e300):
        chain = msgspec.msgpack.encode(replace(member("bob"), joined=joined))
        decision = replace(member_decision(member("bob")), value=chain)
        assert check_decision(decision, roster(), NOW) is Reason.FORGED


def test_only_the_fleet_key_bans_and_ends_a_ban() -> None:
    bob, start = key("bob").peer, int(NOW)
    assert check_decision(ban(bob, start), ALICE, NOW) is None
    ended = ban(bob, None)
    assert check_decision(ended, ALICE, NOW) is None
    forged = [
        Decision("ban", bob, start, 1, "mallory"),
        Decision("ban", bob, None, 1, "mallory"),
        Decision("ban", bob, [start, FLEET.public, b"x" * 64], 1, "mallory"),
        ban(bob, start, fleet=key("mallory")),
        replace(ended, version=9),
        replace(ended, origin="zzz"),
        replace(ban("carol", start), subject=bob),
        replace(ended, value=[start, *ended.value[1:]]),
    ]
    for decision in forged:
        assert check_decision(decision, ALICE, NOW) is Reason.FORGED
