"""How a node becomes a member: `aggregator init` makes a fleet, `invite` writes an invitation, `join` uses it.

`init` writes the fleet file last. After a crash the node has no fleet yet, and the same command completes it.
"""

import secrets
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import msgspec
from msgspec.msgpack import encode
from msgspec.structs import replace

from aggregator import __version__
from aggregator.base.reason import Reason
from aggregator.base.text import rfc3339
from aggregator.cluster.handshake import PROTOCOL, Hello, decode_hello, read_refusal
from aggregator.cluster.invitation import ADDRESSES, Token, make_key, merge_keys, write_token
from aggregator.cluster.membership import (
    FLEET_KEY,
    Member,
    decode_member,
    invite,
    request_admission,
    vouch,
)
from aggregator.cluster.presence import is_too_old
from node.cluster.fleet_file import (
    KEY_NAME,
    NAME,
    FleetFile,
    fingerprint,
    load_fleet,
    load_fleet_key,
    read,
    save,
)
from node.identity import (
    MARKER_KEY,
    Identity,
    IdentityError,
    from_seed,
    load_or_make,
    load_or_make_marker_key,
    write_key,
)

SEED_BYTES = 32
# seconds that the first node's own invitation lasts, in case its clock is set back
OWN_INVITATION = 3_600.0
TEST_SECONDS = 10.0  # for one address; all are tested at once
ASK_SECONDS = 20.0  # A question to an address that passed the test takes ten round trips.
RETRIES = 5  # a second apart: a node that has just started admits nobody until it has synced
UNPROVED = "has not proved that it is a full node of this fleet"

# (address, protocol, question); raises an error without an answer
Ask = Callable[[str, str, bytes], Awaitable[bytes]]


class Tested(msgspec.Struct, frozen=True):
    """One address of the invitation."""

    address: str
    answered: bool
    why: str  # it did not answer


def make_fleet(directory: Path, node: Identity, name: str, length: int, now: float) -> FleetFile:
    """Make `node` the first member of a new fleet. Raises `IdentityError`."""
    key = load_or_make(directory / KEY_NAME, "fleet's key")
    marker = load_or_make_marker_key(directory / MARKER_KEY)
    own = from_seed(secrets.token_bytes(SEED_BYTES))
    invitation = invite(key.public, own.public, now + OWN_INVITATION, 1, key.sign)
    file = FleetFile(
        name=name,
        id=key.public,
        network_keys=[make_key(1, now, secrets.token_bytes(SEED_BYTES), key.sign)],
        marker=fingerprint(marker),
        length=length,
        member=vouch(request_admission(node.peer, invitation, own.sign), FLEET_KEY, now, key.sign),
    )
    save(directory, file)
    return file


def make_invitation(
    directory: Path,
    file: FleetFile,
    expires: float,
    uses: int,
    addresses: Sequence[str],
    *,
    light: bool = False,
) -> str:
    """A new invitation as a line of text, good until `expires` (Unix seconds). Raises `IdentityError`."""
    key = load_fleet_key(directory, file.id)
    seed = secrets.token_bytes(SEED_BYTES)
    token = Token(
        name=file.name,
        invitation=invite(file.id, from_seed(seed).public, expires, uses, key.sign, light=light),
        seed=seed,
        network_keys=[
            each if each.signature else make_key(each.generation, each.starts, each.secret, key.sign)
            for each in file.network_keys
        ],
        marker_key=None if light else load_or_make_marker_key(directory / MARKER_KEY),
        length=file.length,
        addresses=list(addresses)[:ADDRESSES],
        successions=file.successions,
    )
    return write_token(token, key.sign)


def check_joinable(directory: Path, token: Token, now: float) -> FleetFile | None:
    """Raise `IdentityError` if this state directory cannot join. Returns the fleet file if it is a member already."""
    path = directory / NAME
    before = read(path)
    if before is not None and before.id != token.fleet:
        raise IdentityError(
            f"{path}: this node is a member of another fleet ({before.name}): to leave that fleet, stop the node and "
            f"move {path} away"
        )
    if now > token.invitation.expires:
        raise IdentityError(
            f"the invitation expired at {rfc3339(token.invitation.expires)} by this machine's clock: ask for a new one "
            f"({_invite_command(token.light)}), or set the clock"
        )
    if token.light and (directory / KEY_NAME).exists():
        raise IdentityError(
            f"{directory / KEY_NAME}: a machine with a fleet's key cannot run a light node: "
            "move the file to a full node, or use an invitation without --light"
        )
    return before


def membership_for(node: Identity, token: Token, before: FleetFile | None) -> Member:
    """The membership of `node` if it used this invitation already, else a request to join."""
    if before and before.member.peer == node.peer and before.member.invitation == token.invitation:
        return before.member
    return request_admission(node.peer, token.invitation, from_seed(token.seed).sign)


async def ask_to_join(
    request: Member, length: int, addresses: Sequence[str], ask: Ask, *, needs_sync: bool = False
) -> Member:
    """The membership from the first node that admits this one, else `request`. Raises `IdentityError` if one refuses.

    If nobody answers now, the first member that the running node meets will admit it. With `needs_sync`, it is also
    an error if only nodes answer that this one would refuse because of their version.
    """
    question, too_old = encode(Hello(encode(request), __version__, length)), ""
    for address in addresses:
        try:
            answer = await ask(address, PROTOCOL, question)
        except Exception:  # noqa: S112  # whatever is wrong with this address, the next one may do
            continue
        if refusal := explain_refusal(read_refusal(answer)):
            raise refusal
        hello = decode_hello(answer)
        if needs_sync and hello and is_too_old(hello.version):
            too_old = hello.version
            continue
        member = decode_member(hello.member) if hello else None
        if member and member.admission == request.admission:
            return member
    if too_old:
        raise IdentityError(
            f"this machine did not join, because the fleet's version {too_old} is too old to share errors with "
            f"{__version__}: upgrade the fleet's full nodes, and then run `aggregator join` again"
        )
    return request


def _invite_command(light: bool) -> str:
    return "aggregator invite --light" if light else "aggregator invite"


def explain_refusal(reason: str, *, light: bool = False) -> IdentityError | None:
    """None if another attempt may succeed. `reason`: its name."""
    if reason not in Reason.__members__ or reason == Reason.NOT_LET_IN.name:
        return None
    text = f"the fleet refused this node: it {Reason[reason].value}"
    if reason != Reason.OTHER_PROTOCOL.name:  # that reason names its own remedy
        text += f"; ask for a new invitation ({_invite_command(light)})"
    return IdentityError(text)


def draft_fleet(
    token: Token, member: Member, seeds: Sequence[str], before: FleetFile | None
) -> FleetFile:
    return FleetFile(
        name=token.name,
        id=token.fleet,
        network_keys=merge_keys(token.network_keys, before.network_keys if before else ()),
        marker=fingerprint(token.marker_key) if token.marker_key else b"",
        length=token.length,
        seeds=list(seeds),
        member=member,
        successions=token.successions,
        port=before.port if before else 0,
        light=token.light,
        path=before.path if before and before.member == member else [],
    )


def save_fleet(
    directory: Path, token: Token, member: Member, seeds: Sequence[str], now: float
) -> FleetFile:
    """Write the files of a node that will join when it runs. Raises `IdentityError`."""
    file = draft_fleet(token, member, seeds, read(directory / NAME))
    return write_fleet(directory, token, file, now)


def write_fleet(directory: Path, token: Token, file: FleetFile, now: float) -> FleetFile:
    """Write the fleet file, and the marker key of its role. Raises `IdentityError`."""
    if before := check_joinable(directory, token, now):  # a running node may have learned a key
        file = replace(file, network_keys=merge_keys(file.network_keys, before.network_keys))
    reason = file.why_not()
    if reason is not None:
        raise IdentityError(f"this node cannot join: it {reason.value}; ask for a new invitation")
    if token.marker_key:
        write_key(directory / MARKER_KEY, token.marker_key, "marker key")
    save(directory, file)
    if token.light:
        (directory / MARKER_KEY).unlink(missing_ok=True)
    return file


def own_fleet(directory: Path, node: Identity) -> FleetFile:
    """The fleet of this node. Raises `IdentityError` if it has none."""
    file = load_fleet(directory, node.peer)
    if file is None:
        raise IdentityError(
            f"{directory / NAME}: this node is not in a fleet: `aggregator init` starts one, `aggregator join` joins "
            "one"
        )
    return file
