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

A sig covers its context below, followed by the canonical array with empty bytes in place of its own last sig.
That of an admission covers [peer id, invitation with its sig].
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from itertools import chain

import msgspec
from msgspec.msgpack import encode
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.text import UNREADABLE
from aggregator.counts.page import VerifyPeer
from aggregator.state import Decision
from aggregator.state.archive import MachineArchive, MemberSummary

INVITATION = b"error-aggregator invitation 1\0"
LIGHT_INVITATION = b"error-aggregator light invitation 1\0"
ADMISSION = b"error-aggregator admission 1\0"
MEMBERSHIP = b"error-aggregator member 1\0"
BAN = b"error-aggregator ban 1\0"
MEMBER_KIND, BAN_KIND = "member", "ban"  # of decisions
LATEST = 2**40  # Unix seconds
FLEET_KEY = ""  # in place of a voucher's peer id: the fleet key itself
UNLIMITED = 2**31  # uses of an invitation
NEVER = float("inf")
VERSIONS = 2**53 - 1  # the highest version of a decision
DEPTH = 64  # memberships from the fleet key to a member, at most
CACHED = 4_096  # peers in the memory of a roster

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

    def is_genuine(self, verify: Verify, *, light: bool = False) -> bool:
        """Whether the fleet key that it names signed it for this role."""
        return verify(self.fleet, _invitation(self, light), self.signature)


class Member(msgspec.Struct, frozen=True, array_like=True):
    """A membership. Without a signature: a node that has an invitation and has not joined yet."""

    peer: str
    invitation: Invitation
    admission: bytes  # signature by the invitation's key
    voucher: str = FLEET_KEY  # peer id of the member that admitted it
    joined: float = 0.0  # Unix seconds, on the voucher's clock
    signature: bytes = b""  # by the voucher


def invite(
    fleet: bytes, key: bytes, expires: float, uses: int, sign: Sign, *, light: bool = False
) -> Invitation:
    """Make an invitation; `sign` signs with the fleet key."""
    bare = Invitation(fleet, key, expires, uses)
    return replace(bare, signature=sign(_invitation(bare, light)))


def request_admission(peer: str, invitation: Invitation, sign: Sign) -> Member:
    """Make the request with which a new node joins; `sign` signs with the invitation's key."""
    return Member(peer, invitation, sign(_admission(peer, invitation)))


def vouch(request: Member, voucher: str, now: float, sign: Sign) -> Member:
    """Make a member; `sign` signs with the key of `voucher`."""
    bare = replace(request, voucher=voucher, joined=now, signature=b"")
    return replace(bare, signature=sign(MEMBERSHIP + unsigned(bare)))


def check_request(
    request: Member, fleet: bytes, verify: Verify, *, light: bool = False
) -> Reason | None:
    """Why this node has no invitation to this fleet; None if it has one."""
    invitation = request.invitation
    # An invitation of f80939c may name a successor of the fleet key, which `verify` then accepts in its place.
    if invitation.fleet != fleet and not verify(
        fleet, _invitation(invitation, light), invitation.signature
    ):
        return Reason.OTHER_FLEET
    message = _admission(request.peer, invitation)
    genuine = invitation.is_genuine(verify, light=light) and verify(
        invitation.key, message, request.admission
    )
    return None if genuine else Reason.FORGED


def check_member(
    member: Member, fleet: bytes, verify: Verify, verify_peer: VerifyPeer, *, light: bool = False
) -> Reason | None:
    """Why a signature or a time in this membership is wrong; None if all are right. The voucher may be anybody."""
    reason = check_request(member, fleet, verify, light=light)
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
    """The decision that makes a member known to all nodes. If a voucher made two, the earlier one wins.

    Its subject is `<peer id> <invitation's key in hex> <voucher>`, without the last space for the fleet key. Its
    value is the encoded `Member`, and its version is `VERSIONS` minus the Unix millisecond of `joined`.
    """
    subject = f"{member.peer} {member.invitation.key.hex()} {member.voucher}".rstrip()
    version = VERSIONS - int(member.joined * 1000)
    return Decision(MEMBER_KIND, subject, encode(member), version, member.voucher)


def find_members(decisions: Iterable[Decision]) -> list[Member]:
    found = (decode_member(each.value) for each in decisions if each.kind == MEMBER_KIND)
    return [member for member in found if member]


class Roster:
    """All memberships that are genuine, and which of them count now.

    They are read from the archive when somebody asks. Their sigs were checked before they were stored.
    """

    def __init__(self, fleet: bytes, verify: Verify, verify_peer: VerifyPeer) -> None:
        self.fleet = fleet
        self.verify: Verify = lru_cache(maxsize=64)(verify)  # many members share an invitation
        self.verify_peer = verify_peer
        self.bans: Bans = {}
        self.lacking: set[str] = set()  # vouchers whose proofs could make another peer a member
        self._archive = MachineArchive()
        self._unstored: dict[str, list[Member]] = {}  # by peer
        # A cache, by peer, in the order in which they became valid. It has the vouchers of each peer, too.
        self._counting: dict[str, list[Member]] = {}
        self._vouchers: set[str] = set()  # of the peers in the cache

    def read_from(self, archive: MachineArchive) -> None:
        self._archive = archive
        archive.set_fleet(self.fleet, self.belongs)
        archive.on_change(self._on_stored)
        for peer in list(self._unstored):
            self._on_stored(peer)
        self._clear_cache()

    def belongs(self, decision: Decision) -> bool:
        """Whether a stored membership or ban is of this fleet. Only one that names another key is checked again."""
        if decision.kind == BAN_KIND:
            is_ours = self.fleet in (decision.value or ())
            return is_ours or check_ban(decision, self.fleet, self.verify) is None
        member = decode_member(decision.value)
        return member is not None and (
            member.invitation.fleet == self.fleet
            or check_member(member, self.fleet, self.verify, self.verify_peer) is None
        )

    def add(self, member: Member) -> Reason | None:
        """Add a membership, which counts as soon as its voucher is a member. Returns why it is refused, or None."""
        if member in self._known(member.peer):
            return None
        reason = check_member(member, self.fleet, self.verify, self.verify_peer)
        if reason is None:
            self._unstored.setdefault(member.peer, []).append(member)
            self._on_stored(member.peer)
        return reason

    def set_bans(self, bans: Bans) -> None:
        """Use these bans from now on. Pass a new object if they have changed."""
        if bans is not self.bans:
            self.bans = bans
            self._clear_cache()

    # One peer.

    def is_vouched(self, member: Member) -> bool:
        return member.voucher == FLEET_KEY or bool(self._valid(member.voucher))

    def member(self, peer: str) -> Member | None:
        """The newest membership of this peer, if possible one that counts."""
        return max(self._valid(peer) or self._known(peer), key=lambda each: each.joined, default=None)

    def admitted(self, request: Member) -> Member | None:
        """The membership that this peer got by this invitation; None if it has not joined with it."""
        for member in self._valid(request.peer):
            if member.invitation == request.invitation:
                return member
        return None

    def path(self, peer: str) -> list[Member]:
        """The memberships from this peer's to one that the fleet key signed; empty if the peer is not a member."""
        path = self._valid(peer)[:1]
        while path and path[-1].voucher != FLEET_KEY:
            path.append(self._counting[path[-1].voucher][0])  # it became a member earlier, so this ends
        return path

    def why_not(self, peer: str) -> Reason | None:
        """Why this peer is not a member now; None if it is one."""
        if self._valid(peer):
            return Reason.BANNED if self.bans and self.counts_until(peer) < NEVER else None
        was_vouched = any(self.is_vouched(each) for each in self._known(peer))
        return Reason.BANNED if was_vouched else Reason.NOT_A_MEMBER

    def counts_until(self, peer: str) -> float:
        """The start of this peer's ban: its windows before that count. 0 if it never was a member.

        A ban of an invitation concerns only peers that joined with no other one.
        """
        by_invitation = max(map(self._end_of_invitation, self._valid(peer)), default=0.0)
        return min(self.bans.get(peer, NEVER), by_invitation)

    # Many peers.

    def find_ends(self, peers: Iterable[str]) -> dict[str, float]:
        """`counts_until` of those of these peers for which it is not `NEVER`. Reads few memberships."""
        doubtful, vouchers = set(peers), {FLEET_KEY: NEVER}
        for peer, invitation, voucher, joined in self._archive.admissions(list(doubtful)):
            if voucher not in vouchers:
                vouchers[voucher] = self.counts_until(voucher)
            if (
                joined < vouchers[voucher]
                and peer not in self.bans
                and invitation.hex() not in self.bans
            ):
                doubtful.discard(peer)
        return {peer: end for peer in sorted(doubtful) if (end := self.counts_until(peer)) < NEVER}

    def note_lacking(self, peers: Iterable[str]) -> None:
        """Add to `lacking` the vouchers that these peers need."""
        for peer in peers:
            self._valid(peer)

    def note_vouchers(self, members: Iterable[Member]) -> None:
        """Add to `lacking` the unknown vouchers of these light members."""
        self.lacking.update([each.voucher for each in members if not self.is_vouched(each)])

    def latest(self, also: Iterable[str] = (), *, only: bool = False) -> dict[str, MemberSummary]:
        """A bounded number of members with the latest signs of life, and those in `also`, or `only` those.

        Banned ones count, too.
        """
        found = {} if only else {each.peer: each for each in self._archive.latest()}
        others = {*also, *self._unstored}.difference(found)
        found |= {each.peer: each for each in self._archive.summaries(others)}
        for peer, members in self._unstored.items():
            found.setdefault(peer, MemberSummary(peer, max(each.joined for each in members), 0, 0, 0))
        return found

    def count_members(self) -> int:
        """Former and banned ones count, too."""
        unindexed = len(self._unstored) - len(self._archive.summaries(self._unstored))
        return self._archive.count_members() + unindexed

    def members(self) -> list[Member]:
        """One membership of each of the `latest` members."""
        return [member for member in map(self.member, self.latest()) if member]

    def search(self, text: str) -> dict[str, set[str]]:
        """The peer ids and invitations (in hex) that begin or end with `text`, each with its members."""
        unstored = filter(None, map(self.member, self._unstored))
        found: dict[str, set[str]] = {}
        for peer, key in chain(
            ((each.peer, each.invitation) for each in self._archive.admissions_like(text)),
            ((each.peer, each.invitation.key) for each in unstored),
        ):
            for name in (peer, key.hex()):
                if name.startswith(text) or name.endswith(text):
                    found.setdefault(name, set()).add(peer)
        return found

    def uses(self, key: bytes) -> int:
        """How many peers joined with an invitation."""
        members = chain.from_iterable(map(self._valid, self._invited(key)))
        return len({member.peer for member in members if member.invitation.key == key})

    def is_used_up(self, invitation: Invitation) -> bool:
        key, uses = invitation.key, invitation.uses
        return uses < UNLIMITED and len(self._invited(key)) >= uses and self.uses(key) >= uses

    def find_surplus(self) -> list[str]:
        """The peers that joined with an invitation after it was used up. Banned ones do not count."""
        used, surplus = Counter[bytes](), list[str]()
        peers = set(self._unstored).union(*map(self._archive.invited, self._archive.overused()))
        members = (self.member(peer) for peer in sorted(peers) if self.why_not(peer) is None)
        for member in sorted(filter(None, members), key=lambda each: each.joined):
            used[member.invitation.key] += 1
            if used[member.invitation.key] > member.invitation.uses:
                surplus.append(member.peer)
        return surplus

    def _invited(self, key: bytes) -> set[str]:
        """At least the peers with this invitation."""
        return self._archive.invited(key).union(self._unstored)

    # The cache.

    def _known(self, peer: str) -> list[Member]:
        return [*find_members(self._archive.proof(peer)), *self._unstored.get(peer, ())]

    def _on_stored(self, peer: str) -> None:
        if peer in self._unstored:
            stored = find_members(self._archive.proof(peer))
            joined = {(each.invitation.key, each.voucher): each.joined for each in stored}
            rest = self._unstored.pop(peer)
            if rest := [m for m in rest if m.joined < joined.get((m.invitation.key, m.voucher), NEVER)]:
                self._unstored[peer] = rest
        self._counting.pop(peer, None)
        if peer in self._vouchers:
            self._clear_cache()
        self.lacking.discard(peer)

    def _clear_cache(self) -> None:
        self._counting.clear()
        self._vouchers.clear()
        if len(self.lacking) > CACHED:
            self.lacking.clear()

    def _valid(self, peer: str) -> list[Member]:
        if peer not in self._counting:
            if len(self._counting) >= CACHED:
                self._clear_cache()
            self._validate(peer)
        return self._counting[peer]

    def _validate(self, peer: str) -> None:
        """Find the memberships of a peer and its vouchers that count now. Each may make others count, so repeat."""
        waiting: list[Member] = []
        peers = [peer]
        for each in peers:
            if each not in self._counting:
                self._counting[each] = []
                known = sorted(
                    self._known(each), key=lambda member: (-member.joined, not member.voucher)
                )
                waiting += known
                peers += [member.voucher for member in known if member.voucher != FLEET_KEY]
        self._vouchers.update(peers[1:])
        waiting.reverse()  # vouchers first; of two memberships of one moment, that by the fleet key
        while member := next(filter(self._is_valid, waiting), None):
            waiting.remove(member)
            self._counting[member.peer].append(member)
        for member in waiting:
            is_banned = member.voucher in self.bans or member.joined >= self._end_of_invitation(member)
            if not is_banned:
                self.lacking.add(member.voucher)
        self.lacking.difference_update(each for each in peers if self.counts_until(each) == NEVER)

    def _end_of_invitation(self, member: Member) -> float:
        return self.bans.get(member.invitation.key.hex(), NEVER)

    def _is_valid(self, member: Member) -> bool:
        if member.joined >= self._end_of_invitation(member):
            return False
        return member.voucher == FLEET_KEY or member.joined < self.counts_until(member.voucher)


def sign_ban(decision: Decision, fleet: bytes, sign: Sign) -> Decision:
    """Sign a ban, or its end, with the fleet key: no member may ban others, or end its own ban.

    The value of `decision` is the start of the ban (Unix seconds), or None. The version is signed, too, so that nobody
    can repeat an old ban.

    The new value is [start, key, sig]. The sig covers `BAN` and the canonical [subject, start, version, origin].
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


def _invitation(invitation: Invitation, light: bool) -> bytes:
    return (LIGHT_INVITATION if light else INVITATION) + unsigned(invitation)


def _admission(peer: str, invitation: Invitation) -> bytes:
    return ADMISSION + encode((peer, invitation))


def unsigned(value: msgspec.Struct) -> bytes:
    """The bytes that the `signature` of `value` covers."""
    return encode(replace(value, signature=b""))
