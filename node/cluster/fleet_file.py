"""The fleet file: everything that this node must know to be a member of its fleet.

`fleet.json` is in the state directory (mode 0600). It holds the fleet's id, its network keys, the length of a window,
addresses of other nodes, and this node's membership. Without the file the node runs alone. The marker key has its own
file, because a node without a fleet has one, too. The fleet file holds the fingerprint of that key: with a wrong marker
key this node would file known issues again.

`fleet.key` is the private fleet key. It is only on the machine where `aggregator init` ran. It makes invitations, bans
and new network keys; a node runs without it.
"""

import hashlib
from pathlib import Path
from typing import Annotated

import msgspec
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.text import UNREADABLE
from aggregator.cluster.invitation import (
    Key,
    NetworkKey,
    NetworkKeys,
    Successions,
    find_fleet_keys,
    key_in_use,
    merge_keys,
    trust_successors,
)
from aggregator.cluster.membership import Member, Roster, Verify, check_member, check_request
from node.identity import (
    MARKER_KEY,
    Identity,
    IdentityError,
    load,
    load_or_make_marker_key,
    verify,
    verify_key,
    write_key,
)
from node.upgrade.fleet import upgrade_fleet_file

NAME = "fleet.json"
KEY_NAME = "fleet.key"
NODE_KEY = "key"  # of this node, beside the fleet file
FINGERPRINT = b"error-aggregator marker key\0"
RESTORE = "restore the file, or move it away and join again"


class FleetFile(msgspec.Struct, frozen=True, kw_only=True):
    """The content of the file. Secrets are never shown."""

    name: str  # for people
    id: Key  # the public fleet key
    network_keys: NetworkKeys
    marker: bytes  # fingerprint of the marker key
    length: Annotated[int, msgspec.Meta(ge=1, le=86_400)]  # seconds of a window
    seeds: list[str] = []  # addresses of other nodes: /ip4/…/tcp/…/p2p/<peer id>
    member: Member  # this node's membership; without a signature until it has joined
    successions: Successions = []
    port: int = 0  # replaces the port in the default of `network.listen`
    light: bool = False  # then `marker` is empty
    path: list[Member] = []  # of a light member: the memberships from its voucher to the fleet key

    @property
    def verify_key(self) -> Verify:
        return trust_successors(self.id, self.successions, verify_key)

    def roster(self) -> Roster:
        """A new roster, with this node if the fleet key admitted it."""
        roster = Roster(self.id, self.verify_key, verify)
        roster.add(self.member)
        return roster

    def psk(self, now: float) -> str:
        return key_in_use(self.network_keys, now).psk

    def why_not(self) -> Reason | None:
        """Why this node can neither be a member nor join; None if it can."""
        if self.member.signature:
            return check_member(self.member, self.id, self.verify_key, verify, light=self.light)
        return check_request(self.member, self.id, self.verify_key, light=self.light)

    def __repr__(self) -> str:
        return f"FleetFile({self.name}, {self.id.hex()[:8]})"


def load_fleet(directory: Path, peer: str) -> FleetFile | None:
    """The fleet of the node `peer`; None if it runs alone. Raises `IdentityError`."""
    path = directory / NAME
    file = read(path)
    if file is None:
        return None
    reason = file.why_not()
    if reason:
        raise IdentityError(f"{path}: the membership in it cannot be used ({reason.value}): {RESTORE}")
    signed = [key for key in file.network_keys if key.signature]  # see `upgrade_fleet_file`
    if not all(key.is_genuine(file.id, file.verify_key) for key in signed):
        raise IdentityError(
            f"{path}: a network key in it is not signed with this fleet's key: {RESTORE}"
        )
    if file.member.peer != peer:
        raise IdentityError(
            f"{path}: belongs to the node {file.member.peer}, but this node is {peer} "
            "(its key was replaced, or the file was copied): "
            f"restore {directory / NODE_KEY}, or move {path} away and join again"
        )
    if file.light:
        return file
    marker_path = directory / MARKER_KEY
    copy = "copy the file from another node in the fleet, or join again with a new invitation"
    if not marker_path.exists():
        raise IdentityError(f"{marker_path}: is missing: {copy}")
    marker = load_or_make_marker_key(marker_path)
    if file.marker != fingerprint(marker):
        raise IdentityError(
            f"{marker_path}: is not this fleet's marker key, so the node would create duplicate issues: {copy}"
        )
    return file


def read(path: Path) -> FleetFile | None:
    """The file at `path`; None if there is none. Raises `IdentityError`."""
    try:
        mode = path.stat().st_mode
        data = path.read_bytes()
    except FileNotFoundError:
        return None
    except OSError as error:
        raise IdentityError(f"{path}: cannot be read ({error.strerror}): check its owner") from None
    if mode & 0o077:
        raise IdentityError(
            f"{path}: other accounts can read the fleet's keys (mode {mode & 0o777:04o}): chmod 600 {path}"
        )
    try:
        return msgspec.json.decode(upgrade_fleet_file(data), type=FleetFile)
    except UNREADABLE as error:
        raise IdentityError(f"{path}: is damaged ({error}): {RESTORE}") from None


def save(directory: Path, file: FleetFile) -> None:
    """Replace the file as a whole. Raises `IdentityError`; then the old one stays."""
    write_key(directory / NAME, msgspec.json.format(msgspec.json.encode(file)), "fleet file")


def save_keys(directory: Path, keys: list[NetworkKey]) -> None:
    """Add network keys. Raises `IdentityError`."""
    file = read(directory / NAME)  # `aggregator join` may have changed it since the node started
    if file:
        save(directory, replace(file, network_keys=merge_keys(file.network_keys, keys)))


def load_fleet_key(directory: Path, fleet: bytes) -> Identity:
    """The private fleet key. Raises `IdentityError` if it is not here, or is the key of another fleet."""
    path = directory / KEY_NAME
    try:
        key = load(path, "fleet's key")
    except FileNotFoundError:
        raise IdentityError(
            f"{path}: is missing: run this on the machine where `aggregator init` ran, or copy the file from there"
        ) from None
    file = read(directory / NAME)
    if key.public not in find_fleet_keys(fleet, file.successions if file else (), verify_key):
        raise IdentityError(
            f"{path}: belongs to another fleet: run this on your fleet's first machine, or copy the file from there"
        )
    return key


def fingerprint(marker: bytes) -> bytes:
    return hashlib.blake2b(FINGERPRINT + marker, digest_size=16).digest()
