"""Membership: chains of cryptographic signatures from the fleet key, and bans."""

import random

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base.reason import Reason
from aggregator.cluster.membership import NEVER, Bans, Member, Roster, check_member
from node.identity import verify, verify_key
from tests.unit.people import DAY, FLEET, GUEST, NOW, asking, invitation, key, member, roster

ENCODED = msgspec.msgpack.encode(member("alice"))
OTHER = key("other guest")
MANY = invitation(uses=9)


def believed(*members: Member, bans: Bans | None = None) -> Roster:
    """A roster that accepts every cryptographic signature, which is fast."""
    made = Roster(FLEET.public, _any, _any)
    made.set_bans(bans or {})
    for each in members:
        made.add(each)
    return made


def _any(*_: object) -> bool:
    return True


def unsigned(name: str, joined: float, voucher: str) -> Member:
    return Member(peer(name), MANY, b"", peer(voucher) if voucher else "", joined, b"s")


def peer(name: str) -> str:
    return key(name).peer


def test_node_with_a_valid_chain_is_a_member() -> None:
    made = roster()
    assert made.why_not(peer("alice")) is Reason.NOT_A_MEMBER
    assert made.add(member("alice")) is None
    assert made.why_not(peer("alice")) is None
    assert made.member(peer("alice")) == member("alice")


@pytest.mark.long
@given(st.integers(0, len(ENCODED) - 1), st.integers(1, 255))
def test_no_byte_of_a_chain_can_be_changed(place: int, change: int) -> None:
    data = bytearray(ENCODED)
    data[place] ^= change
    try:
        changed = msgspec.msgpack.decode(bytes(data), type=Member)
    except msgspec.DecodeError, UnicodeDecodeError:
        return
    assert check_member(changed, FLEET.public, verify_key, verify) is not None


def test_invalid_chain_is_refused_with_the_reason() -> None:
    alice, replace = member("alice"), msgspec.structs.replace
    cases = [
        (member("alice", by=invitation(key("other fleet"))), Reason.OTHER_FLEET),
        (member("alice", by=invitation(uses=2), guest=OTHER), Reason.FORGED),
        (member("alice", by=replace(invitation(), uses=9)), Reason.FORGED),
        (member("alice", by=replace(invitation(), expires=NOW * 2)), Reason.FORGED),
        (replace(alice, peer=peer("mallory")), Reason.FORGED),
        (replace(alice, joined=NOW - 5), Reason.FORGED),
        (replace(alice, voucher=peer("bob")), Reason.FORGED),
        (asking("alice"), Reason.NOT_LET_IN),
        (member("alice", NOW + DAY + 1), Reason.INVITATION_EXPIRED),
        (member("alice", float("nan")), Reason.INVITATION_EXPIRED),
        (member("alice", -1.0), Reason.INVITATION_EXPIRED),
    ]
    for chain, reason in cases:
        assert roster().add(chain) is reason


def test_a_node_with_only_an_invitation_cannot_admit_itself() -> None:
    by_itself = member("mallory", 0.0, MANY, voucher="mallory")
    by_a_friend = member("mallory", 0.0, MANY, voucher="friend")
    made = roster(by_itself, by_a_friend, member("friend", 0.0, MANY, voucher="mallory"))
    assert made.why_not(peer("mallory")) is made.why_not(peer("friend")) is Reason.NOT_A_MEMBER


def test_both_nodes_that_used_an_invitation_for_one_stay_members() -> None:
    """Each half of a divided fleet admits one node with it."""
    once = invitation(guest=OTHER)
    made = roster(
        member("alice", by=MANY), member("bob", by=MANY), member("carol", NOW + 5, once, OTHER, "alice")
    )
    made.add(member("dave", NOW, once, OTHER, "bob"))
    assert made.why_not(peer("carol")) is made.why_not(peer("dave")) is None
    assert made.uses(OTHER.public) == 2


PEOPLE = ("alice", "bob", "carol", "dave", "mallory")
chains = st.lists(
    st.builds(
        unsigned,
        st.sampled_from(PEOPLE),
        st.integers(1, 6).map(NOW.__add__),
        st.sampled_from(("", "", *PEOPLE)),
    ),
    max_size=10,
)
banned = st.dictionaries(
    st.sampled_from([*map(peer, PEOPLE), GUEST.public.hex()]), st.integers(1, 6).map(NOW.__add__)
)


def standing(made: Roster) -> list[object]:
    return [(made.why_not(peer(each)), made.counts_until(peer(each))) for each in PEOPLE]


@pytest.mark.long
@given(chains, banned, st.randoms(use_true_random=False))
def test_the_order_of_chains_and_bans_does_not_matter(
    some: list[Member], bans: dict[str, float], shuffler: random.Random
) -> None:
    shuffled = [*some, *some[:3]]
    shuffler.shuffle(shuffled)
    half = len(shuffled) // 2
    other = believed(*shuffled[:half])
    other.set_bans(bans)
    for each in shuffled[half:]:
        other.add(each)
    assert standing(believed(*some, bans=bans)) == standing(other)


@pytest.mark.long
@given(chains, st.builds(unsigned, st.sampled_from(PEOPLE), st.just(NOW), st.sampled_from(PEOPLE)))
def test_additional_chain_ends_no_membership(some: list[Member], one_more: Member) -> None:
    before = {name for name in PEOPLE if believed(*some).why_not(peer(name)) is None}
    assert before <= {name for name in PEOPLE if believed(*some, one_more).why_not(peer(name)) is None}


@pytest.mark.long
@given(chains)
def test_chain_of_a_member_is_accepted_by_a_node_without_other_members(some: list[Member]) -> None:
    made = believed(*some)
    for name in PEOPLE:
        path = made.path(peer(name))
        assert bool(path) == (made.why_not(peer(name)) is None)
        newcomer = believed()
        for each in reversed(path):
            assert newcomer.is_vouched(each)
            assert newcomer.add(each) is None
        assert newcomer.why_not(peer(name)) == made.why_not(peer(name))


def test_a_peer_or_its_invitation_can_be_banned() -> None:
    for subject in (peer("alice"), GUEST.public.hex()):
        made = roster(member("alice"))
        made.set_bans({subject: NOW + 5})
        assert made.why_not(peer("alice")) is Reason.BANNED
        assert made.counts_until(peer("alice")) == NOW + 5
        made.set_bans({peer("bob"): NOW})
        assert made.counts_until(peer("alice")) == NEVER


def test_nodes_that_a_banned_member_admitted_before_the_ban_stay_members() -> None:
    made = roster(member("alice", by=MANY), member("bob", NOW + 1, MANY, voucher="alice"))
    made.add(member("carol", NOW + 7, MANY, voucher="alice"))
    made.set_bans({peer("alice"): NOW + 5})
    assert (made.why_not(peer("bob")), made.counts_until(peer("bob"))) == (None, NEVER)
    assert (made.why_not(peer("carol")), made.counts_until(peer("carol"))) == (Reason.BANNED, 0.0)
    made.set_bans({})
    assert made.why_not(peer("carol")) is None, "the ban was lifted"


def test_a_second_invitation_outlives_the_ban_of_the_first_but_not_that_of_the_peer() -> None:
    made = roster(member("bob"), member("bob", NOW + 2, invitation(guest=OTHER), OTHER))
    first, second = GUEST.public.hex(), OTHER.public.hex()
    for bans, until in (
        ({first: NOW + 1}, NEVER),
        ({first: NOW + 1, peer("bob"): NOW + 9}, NOW + 9),
        ({first: NOW + 1, second: NOW + 7}, NOW + 7),
    ):
        made.set_bans(bans)
        assert made.counts_until(peer("bob")) == until


@pytest.mark.long
def test_the_signatures_of_each_membership_are_checked_once() -> None:
    calls = 0

    def counted(*_: object) -> bool:
        nonlocal calls
        calls += 1
        return True

    made = Roster(FLEET.public, counted, counted)
    some = [msgspec.structs.replace(member("alice", by=MANY), peer=f"p{n}") for n in range(300)]
    for each in (*some, *some):
        made.add(each)
        assert made.why_not(each.peer) is None
    assert calls == 2 * len(some) + 1  # they share one invitation
