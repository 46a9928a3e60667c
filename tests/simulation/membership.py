"""The fleet of the simulation. Hashes replace cryptographic signatures. The rules for signing are the real ones."""

import hashlib
from collections.abc import Callable

from msgspec.structs import replace

from aggregator.cluster.invitation import make_key
from aggregator.cluster.membership import FLEET_KEY, Roster, invite, request_admission, vouch
from node.cluster.fleet_file import FleetFile
from node.identity import Identity as RealIdentity


def sign_as(name: bytes) -> Callable[[bytes], bytes]:
    return lambda message: hashlib.sha256(name + b"\0" + message).digest()


def verify(key: bytes, message: bytes, signature: bytes) -> bool:
    return sign_as(key)(message) == signature


def verify_peer(peer: str, message: bytes, signature: bytes) -> bool:
    return verify(peer.encode(), message, signature)


FLEET = b"f" * 32
INVITATION = invite(FLEET, b"i" * 32, 1e12, 100_000, sign_as(FLEET))
UNLIMITED = invite(FLEET, b"u" * 32, 1e12, 2**31, sign_as(FLEET))  # its members can retire
LIGHT = invite(FLEET, b"l" * 32, 1e12, 2**31, sign_as(FLEET), light=True)
NETWORK_KEY = make_key(1, 0.0, b"n" * 32, sign_as(FLEET))


class Identity(RealIdentity):
    def __init__(self, peer: str) -> None:
        self.peer = peer

    def sign(self, message: bytes) -> bytes:
        return sign_as(self.peer.encode())(message)

    def private_bytes(self) -> bytes:
        return b""


class SimulatedFile(FleetFile, frozen=True, kw_only=True):
    def roster(self) -> Roster:
        roster = Roster(self.id, verify, verify_peer)
        roster.add(self.member)
        return roster


def fleet_file(peer: str, length: int, is_newcomer: bool = False) -> FleetFile:
    """A newcomer has only an invitation, so a neighbour must admit it."""
    invitation = UNLIMITED if is_newcomer else INVITATION
    request = request_admission(peer, invitation, sign_as(invitation.key))
    member = request if is_newcomer else vouch(request, FLEET_KEY, 0.0, sign_as(FLEET))
    keys = [NETWORK_KEY]
    return SimulatedFile(
        name="simulated", id=FLEET, network_keys=keys, marker=b"", length=length, member=member
    )


def light_file(peer: str, length: int, seeds: list[str]) -> FleetFile:
    request = request_admission(peer, LIGHT, sign_as(LIGHT.key))
    return replace(fleet_file(peer, length), member=request, seeds=seeds, light=True)
