"""Membership: short chains of signatures that every node can check offline, and bans.

    fleet key signs: invitation (its own key, expiry, number of uses)
    invitation key signs: admission (a peer id)
    a member or the fleet key signs: member (the admission, and when the node joined)

`aggregator init` makes the fleet key, and admits the first node with it. An invitation is a key pair: the fleet key
signs the public half, and a machine that has the private half may ask to join. So the fleet key need not be near.
The first member that a new node meets checks expiry and uses by its own clock. Then it signs the membership: it is the
voucher of the new node.

A membership counts if its voucher is the fleet key, or a member that was not banned at that time. One more membership
never ends another one; only a ban does. So all nodes agree, whatever the order in which they hear of members.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from itertools import chain

import msgspec
from msgspec.msgpack import encode
from msgspec.structs import replace

from aggregator.counts.page import VerifyPeer
from aggregator.reason import Reason
from aggregator.state import Decision
from aggregator.text import UNREADABLE

INVITATION = b"error-aggregator invitation 1\0"
ADMISSION = b"error-aggregator admission 1\0"
MEMBERSHIP = b"error-aggregator member 1\0"
BAN = b"error-aggregator ban 1\0"
MEMBER_KIND, BAN_KIND = "member", "ban"  # of decisions
LATEST = 2**40  # Unix seconds
FLEET_KEY = ""  # in place of a voucher's peer id: the fleet key itself
NEVER = float("inf")
VERSIONS = 2**53 - 1  # the highest version of a decision
DEPTH = 64  # memberships from the fleet key to a member, at most

Verify = Callable[[bytes, bytes, bytes], bool]  # (key, message, signature)
Sign = Callable[[bytes], bytes]
# start of each ban (Unix seconds) by peer id, or by key of an invitation in hex
Bans = Mapping[str, float]


class Invitation(msgspec.Struct, frozen=True, array_like=True):
    """The part of an invitation that everybody may see, signed by the fleet key."""

    fleet: bytes  # public key, 32 bytes
    key: bytes  # public key of the invitation, 32 bytes
    expires: float  # Unix seconds
    uses: int
    signature: bytes = b""

    def is_genuine(self, verify: Verify) -> bool:
        """Whether the fleet key that it names signed it."""
        return verify(self.fleet, INVITATION + unsigned(self), self.signature)


class Member(msgspec.Struct, frozen=True, array_like=True):
    """A membership. Without a signature: a node that has an invitation and has not joined yet."""

    peer: str
    invitation: Invitation
    admission: bytes  # signature by the invitation's key
    voucher: str = FLEET_KEY  # peer id of the member that admitted it
    joined: float = 0.0  # Unix seconds, on the voucher's clock
    signature: bytes = b""  # by the voucher


def invite(fleet: bytes, key: bytes, expires: float, uses: int, sign: Sign) -> Invitation:
    """Make an invitation; `sign` signs with the fleet key."""
    bare = Invitation(fleet, key, expires, uses)
    return replace(bare, signature=sign(INVITATION + unsigned(bare)))


def request_admission(peer: str, invitation: Invitation, sign: Sign) -> Member:
    """Make the request with which a new node joins; `sign` signs with the invitation's key."""
    return Member(peer, invitation, sign(_admission(peer, invitation)))


def vouch(request: Member, voucher: str, now: float, sign: Sign) -> Member:
    """Make a member; `sign` signs with the key of `voucher`."""
    bare = replace(request, voucher=voucher, joined=now, signature=b"")
    return replace(bare, signature=sign(MEMBERSHIP + unsigned(bare)))


def check_request(request: Member, fleet: bytes, verify: Verify) -> Reason | None:
    """Why this node has no invitation to this fleet; None if it has one."""
    invitation = request.invitation
    # An invitation of f80939c may name a successor of the fleet key, which `verify` then accepts in its place.
    if invitation.fleet != fleet and not verify(
        fleet, INVITATION + unsigned(invitation), invitation.signature
    ):
        return Reason.OTHER_FLEET
    message = _admission(request.peer, invitation)
    genuine = invitation.is_genuine(verify) and verify(invitation.key, message, request.admission)
    return None if genuine else Reason.FORGED


def check_member(member: Member, fleet: bytes, verify: Verify, verify_peer: VerifyPeer) -> Reason | None:
    """Why a signature or a time in this membership is wrong; None if all are right. The voucher may be anybody."""
    reason = check_request(member, fleet, verify)
    if reason is not None:
        return reason
    if not member.signature:
        return Reason.NOT_LET_IN
    if not 0 <= member.joined <= min(member.invitation.expires, LATEST):  # NaN fails, too
        return Reason.INVITATION_EXPIRED
    message = MEMBERSHIP + unsigned(member)
    if member.voucher == FLEET_KEY:
        genuine = verify(fleet, message, member.signature)
    else:
        genuine = verify_peer(member.voucher, message, member.signature)
    return None if genuine else Reason.FORGED


def decode_member(value: object) -> Member | None:
    """The membership in a decision or a handshake; None if it cannot be read."""
    if not isinstance(value, bytes):
        return None
    try:
        return msgspec.msgpack.decode(value, type=Member)
    except UNREADABLE:
        return None


def member_decision(member: Member) -> Decision:
    """The decision that makes a member known to all nodes. If a voucher made two, the earlier one wins."""
    subject = f"{member.peer} {member.invitation.key.hex()} {member.voucher}".rstrip()
    version = VERSIONS - int(member.joined * 1000)
    return Decision(MEMBER_KIND, subject, encode(member), version, member.voucher)


class Roster:
    """All memberships that are genuine, and which of them count now."""

    def __init__(self, fleet: bytes, verify: Verify, verify_peer: VerifyPeer) -> None:
        self.fleet = fleet
        self.verify = verify
        self.verify_peer = verify_peer
        self.bans: Bans = {}
        self._known: dict[str, list[Member]] = {}  # by peer
        self._valid: dict[str, list[Member]] = {}  # by peer, in the order in which they became valid
        self._waiting: list[Member] = []  # for their vouchers

    def add(self, member: Member) -> Reason | None:
        """Add a membership, which counts as soon as its voucher is a member. Returns why it is refused, or None."""
        if member in self._known.get(member.peer, ()):
            return None
        reason = check_member(member, self.fleet, self.verify, self.verify_peer)
        if reason is None:
            self._known.setdefault(member.peer, []).append(member)
            self._waiting.append(member)
            self._validate()
        return reason

    def set_bans(self, bans: Bans) -> None:
        """Use these bans from now on. Pass a new object if they have changed."""
        if bans is self.bans:
            return
        self.bans = bans
        self._valid = {}
        self._waiting = [member for known in self._known.values() for member in known]
        self._validate()

    def is_vouched(self, member: Member) -> bool:
        return member.voucher == FLEET_KEY or member.voucher in self._valid

    def member(self, peer: str) -> Member | None:
        """The newest membership of this peer, if possible one that counts."""
        known = self._valid.get(peer) or self._known.get(peer, ())
        return max(known, key=lambda each: each.joined, default=None)

    def members(self) -> list[Member]:
        """One membership of every known peer, also of banned ones."""
        return [member for member in map(self.member, self._known) if member]

    def admitted(self, request: Member) -> Member | None:
        """The membership that this peer got by this invitation; None if it has not joined with it."""
        for member in self._valid.get(request.peer, ()):
            if member.invitation == request.invitation:
                return member
        return None

    def uses(self, key: bytes) -> int:
        """How many peers joined with an invitation."""
        members = chain.from_iterable(self._valid.values())
        return len({member.peer for member in members if member.invitation.key == key})

    def find_surplus(self) -> list[str]:
        """The peers that joined with an invitation after it was used up. Banned ones do not count."""
        used, surplus = Counter[bytes](), list[str]()
        members = (self.member(peer) for peer in self._valid if self.why_not(peer) is None)
        for member in sorted(filter(None, members), key=lambda each: each.joined):
            used[member.invitation.key] += 1
            if used[member.invitation.key] > member.invitation.uses:
                surplus.append(member.peer)
        return surplus

    def path(self, peer: str) -> list[Member]:
        """The memberships from this peer's to one that the fleet key signed; empty if the peer is not a member."""
        path: list[Member] = []
        while peer in self._valid:
            path.append(self._valid[peer][0])  # its voucher became a member earlier, so this ends
            peer = path[-1].voucher
        return path

    def why_not(self, peer: str) -> Reason | None:
        """Why this peer is not a member now; None if it is one."""
        if peer in self._valid:
            return Reason.BANNED if self.counts_until(peer) < NEVER else None
        was_vouched = any(self.is_vouched(each) for each in self._known.get(peer, ()))
        return Reason.BANNED if was_vouched else Reason.NOT_A_MEMBER

    def counts_until(self, peer: str) -> float:
        """The start of this peer's ban: its windows before that count. 0 if it never was a member.

        A ban of an invitation concerns only peers that joined with no other one.
        """
        if peer not in self._valid:
            return 0.0
        by_invitation = max(map(self._end_of_invitation, self._valid[peer]))
        return min(self.bans.get(peer, NEVER), by_invitation)

    def _end_of_invitation(self, member: Member) -> float:
        return self.bans.get(member.invitation.key.hex(), NEVER)

    def _validate(self) -> None:
        """Find the memberships that count now. Each may be the voucher of others, so repeat."""
        while valid := [member for member in self._waiting if self._is_valid(member)]:
            self._waiting = [member for member in self._waiting if member not in valid]
            for member in valid:
                self._valid.setdefault(member.peer, []).append(member)

    def _is_valid(self, member: Member) -> bool:
        if member.joined >= self._end_of_invitation(member):
            return False
        if member.voucher == FLEET_KEY:
            return True
        return member.voucher in self._valid and member.joined < self.counts_until(member.voucher)


def sign_ban(decision: Decision, fleet: bytes, sign: Sign) -> Decision:
    """Sign a ban, or its end, with the fleet key: no member may ban others, or end its own ban.

    The value of `decision` is the start of the ban (Unix seconds), or None. The version is signed, too, so that nobody
    can repeat an old ban.
    """
    signature = sign(_ban(decision, decision.value))
    return replace(decision, value=[decision.value, fleet, signature])


def check_ban(decision: Decision, fleet: bytes, verify: Verify) -> Reason | None:
    """Why a ban does not count; None if the fleet key signed it."""
    match decision.value:
        case [int() | None as start, bytes() as signer, bytes() as signature]:
            # the signer differs from `fleet` if it is a successor of that key
            genuine = all(verify(key, _ban(decision, start), signature) for key in {fleet, signer})
            return None if genuine else Reason.FORGED
        case _:
            return Reason.FORGED


def find_bans(decisions: Iterable[Decision]) -> Bans:
    starts = {decision.subject: decision.value[0] for decision in decisions}
    return {subject: start for subject, start in starts.items() if start is not None}


def _ban(decision: Decision, start: int | None) -> bytes:
    return BAN + encode((decision.subject, start, decision.version, decision.origin))


def _admission(peer: str, invitation: Invitation) -> bytes:
    return ADMISSION + encode((peer, invitation))


def unsigned(value: msgspec.Struct) -> bytes:
    """The bytes that the `signature` of `value` covers."""
    return encode(replace(value, signature=b""))
