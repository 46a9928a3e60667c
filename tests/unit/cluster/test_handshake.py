"""Admission: a member admits new nodes or refuses them with a reason."""

from collections.abc import Sequence

import msgspec

from aggregator.base.reason import Reason
from aggregator.cluster.handshake import Hello, admit
from aggregator.cluster.membership import Member
from aggregator.cluster.replica import Refusal, Replica
from node.identity import verify_key
from tests.unit.people import GUEST, LENGTH, NOW, asking, ban, invitation, key, member, replica

MANY = invitation(expires=NOW + 100, uses=9)


def show(
    there: Replica, chain: Member, path: Sequence[Member] = (), now: float = NOW
) -> Member | Refusal:
    """The answer of `there` to a node that presents this chain."""
    encoded = [msgspec.msgpack.encode(each) for each in path]
    return admit(there, chain.peer, Hello(msgspec.msgpack.encode(chain), "1", LENGTH, path=encoded), now)


def founder() -> Replica:
    return replica("alice", member("alice", by=invitation(guest=key("own")), guest=key("own")))


def test_the_first_member_that_a_new_node_meets_admits_it_and_then_it_admits_others() -> None:
    alice, bob, carol = founder(), replica("bob"), replica("carol")
    first = show(alice, asking("bob", MANY))
    assert isinstance(first, Member)
    for each in (alice, bob, carol):
        assert show(each, first, alice.roster.path(alice.peer)) == first
    second = show(bob, asking("carol", MANY), now=NOW + 1)
    assert isinstance(second, Member)
    for each in (carol, replica("dave")):
        assert show(each, second, bob.roster.path(bob.peer)) == second


def test_node_that_is_not_yet_a_member_admits_no_other() -> None:
    assert show(replica("bob"), asking("carol", MANY)) == Refusal(Reason.NOT_LET_IN)


def test_invitation_admits_its_number_of_nodes_once_each_until_it_expires() -> None:
    alice, two = founder(), invitation(expires=NOW + 100, uses=2)
    assert show(alice, asking("bob", two)) == show(alice, asking("bob", two), now=NOW + 50)
    assert isinstance(show(alice, asking("carol", two), now=NOW + 1), Member)
    assert show(alice, asking("dave", two), now=NOW + 2) == Refusal(Reason.USED_UP)
    assert show(alice, asking("dave", MANY), now=NOW + 101) == Refusal(Reason.INVITATION_EXPIRED)
    stolen = msgspec.structs.replace(asking("dave", MANY), peer=key("mallory").peer)
    assert show(alice, stolen) == Refusal(Reason.FORGED)


def test_second_machine_with_a_single_use_invitation_is_named_until_it_is_banned() -> None:
    alice, once = founder(), invitation(expires=NOW + 100, uses=1)
    assert isinstance(show(alice, asking("bob", once)), Member)
    assert alice.roster.find_surplus() == []
    second = show(founder(), asking("mallory", once), now=NOW + 1)
    assert isinstance(second, Member)
    assert show(alice, second) == second
    assert alice.roster.find_surplus() == [second.peer]
    alice.state.put_decision(ban(second.peer, int(NOW) + 2))
    assert alice.roster.find_surplus() == []


def test_a_banned_invitation_and_a_banned_peer_are_not_admitted() -> None:
    for subject in (key("bob").peer, GUEST.public.hex()):
        alice = founder()
        alice.state.put_decision(ban(subject, int(NOW)))
        assert show(alice, asking("bob", MANY)) == Refusal(Reason.BANNED)


def test_banned_member_cannot_add_members_even_with_an_earlier_time() -> None:
    alice = founder()
    assert isinstance(show(alice, asking("bob", MANY)), Member)
    honest = member("carol", by=MANY, voucher="bob", joined=NOW + 1)
    assert show(alice, honest) == honest
    alice.state.put_decision(ban(key("bob").peer, int(NOW) + 10))
    invented = [member(f"s{n}", by=MANY, voucher="bob", joined=NOW + 5 * n) for n in range(5)]
    assert isinstance(show(alice, invented[0], invented[1:]), Refusal)
    assert len(alice.roster.members()) == 3
    assert show(alice, honest) == honest
    later = member("dave", by=MANY, voucher="carol", joined=NOW + 20)
    assert show(alice, later, alice.roster.path(honest.peer)) == later


def test_a_node_with_another_protocol_or_window_is_refused_with_that_reason() -> None:
    bob = key("bob").peer
    hello = Hello(msgspec.msgpack.encode(asking("bob")), "1", LENGTH)
    for changes, reason in (
        ({"protocol": 99}, Reason.OTHER_PROTOCOL),
        ({"length": 7}, Reason.OTHER_WINDOW),
    ):
        refusal = admit(founder(), bob, msgspec.structs.replace(hello, **changes), NOW)
        assert isinstance(refusal, Refusal)
        assert refusal.reason is reason
    assert admit(founder(), bob, None, NOW) == Refusal(Reason.BAD_MESSAGE)


def say_hello(there: Replica, chain: Member, version: str) -> Member | Refusal:
    return admit(there, chain.peer, Hello(msgspec.msgpack.encode(chain), version, LENGTH), NOW)


def test_old_node_is_refused_without_using_up_its_invitation_and_joins_after_its_upgrade() -> None:
    alice = founder()
    refusal = Refusal(Reason.OTHER_PROTOCOL, "its version 0.36.0 is too old")
    assert say_hello(alice, asking("bob"), "0.36.0") == refusal
    assert not alice.roster.is_used_up(invitation())
    assert isinstance(say_hello(alice, asking("bob"), "0.37.0"), Member)


def test_old_member_is_refused_but_known_and_a_ban_is_the_more_important_reason() -> None:
    alice, bob = founder(), member("bob")
    assert say_hello(alice, bob, "0.25.0").reason is Reason.OTHER_PROTOCOL
    assert alice.is_member(bob.peer)
    alice.state.put_decision(ban(bob.peer, int(NOW) + 1))
    assert say_hello(alice, bob, "0.25.0").reason is Reason.BANNED


def test_chains_of_a_stranger_are_not_stored() -> None:
    alice = founder()
    strangers = [member(f"s{n}", by=MANY, voucher=f"s{n + 1}") for n in range(5)]
    assert show(alice, strangers[0], strangers[1:]) == Refusal(Reason.NOT_A_MEMBER)
    assert [each.peer for each in alice.roster.members()] == [alice.peer]


def test_a_stranger_cannot_make_a_node_check_many_signatures() -> None:
    """It has an old invitation, so its own part of each chain is genuine."""
    for signature in (b"", b"forged"):
        alice, checks = founder(), list[bytes]()

        def count(key: bytes, message: bytes, signature: bytes, checks: list[bytes] = checks) -> bool:
            checks.append(signature)
            return verify_key(key, message, signature)

        alice.roster.verify = count
        path = [msgspec.structs.replace(asking(f"s{n}", MANY), signature=signature) for n in range(64)]
        stolen = msgspec.structs.replace(asking("dave", MANY), peer=key("mallory").peer)
        assert show(alice, stolen, path) == Refusal(Reason.FORGED)
        assert len(checks) <= 3
