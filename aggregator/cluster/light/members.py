"""Checks the proofs of light members on a full node. Memory keeps nothing about them."""

from collections.abc import Callable, Iterable, Sequence

import msgspec
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.cluster.light.proof import LightProof, is_light
from aggregator.cluster.membership import NEVER, Roster, check_member
from aggregator.counts.page import Content
from aggregator.state.light import LightArchive, LightMachine

_decode = msgspec.msgpack.Decoder(LightProof).decode


class LightMembers:
    """`find_roster` returns the full members, with the bans of now."""

    def __init__(self, archive: LightArchive, find_roster: Callable[[], Roster]) -> None:
        self._archive, self._find_roster = archive, find_roster

    def proofs(self, peers: Iterable[str]) -> list[LightProof]:
        return [read_proof(each) for each in self._archive.find(peers)]

    def check(self, proof: LightProof) -> LightMachine | Reason:
        """The machine by its newest proof, or why this proof is not genuine. The machine may be banned."""
        stored = next(iter(self.proofs([proof.member.peer])), None)
        if stored is None or stored.member != proof.member:
            roster = self._find_roster()
            if reason := check_member(
                proof.member, roster.fleet, roster.verify, roster.verify_peer, light=True
            ):
                return reason
        if not proof.name.isprintable():
            proof = replace(proof, name="")
        # A membership that never counted must not hide one that does.
        machines = [describe(each) for each in sorted({proof, stored or proof}, key=LightProof.rank)]
        return next(filter(self.counts_until, reversed(machines)), machines[-1])

    def counts_until(self, machine: LightMachine) -> float:
        """The start of its ban: earlier windows count. 0 if it never was a member."""
        roster = self._find_roster()
        by_invitation = roster.bans.get(machine.invitation.hex(), NEVER)
        if machine.joined >= min(by_invitation, roster.counts_until(machine.voucher)):
            return 0.0
        return min(by_invitation, roster.bans.get(machine.peer, NEVER))

    def find_ends(self, peers: Iterable[str]) -> dict[str, float]:
        """`counts_until` of the light machines among these peers."""
        return {each.peer: self.counts_until(each) for each in self._archive.find(peers)}


def read_proof(machine: LightMachine) -> LightProof:
    return _decode(machine.proof)


def describe(proof: LightProof) -> LightMachine:
    """A machine without pages."""
    member, data = proof.member, msgspec.msgpack.encode(proof)
    return LightMachine(
        member.peer,
        proof.name,
        member.invitation.key,
        member.voucher,
        member.joined,
        0,
        0.0,
        proof.lost,
        data,
    )


def find_authors(machines: Iterable[LightMachine], pages: Sequence[Content]) -> list[LightMachine]:
    """The machines that wrote some of these pages, each with its newest window and error."""
    known, authors = {each.peer: each for each in machines}, dict[str, LightMachine]()
    for page, tallies in pages:
        if is_light(page.key):
            peer = page.key.origin.peer
            machine = authors.get(peer, known[peer])
            authors[peer] = machine._replace(
                window=max(machine.window, page.key.window),
                last_error=max([machine.last_error, *(each.last for each in tallies)]),
            )
    return list(authors.values())
