"""An invitation as it is handed over, and the private network key that it contains.

An invitation is one line of text with which machines join the fleet:

    ea1_ + base64url(MessagePack of a `Token` + signature of the fleet key over it)

An invitation with unlimited uses, or with an address that has no peer id, begins with `ea2_`. Its `Token` is a map,
which may grow: a reader ignores unknown fields, and asks for an upgrade if it cannot use the others. The first field
must stay `name`, because redaction recognises the line by it. A light invitation has `light` in place of `marker_key`.
If an address has no peer id, the field `addresses` is called `seeds`. Invitations stay in images for months, and light
nodes of every release read them, so both forms must stay.

It holds everything that a new node must know, also secrets: treat it like a password until it expires or is used up.
The signature covers every byte, so a damaged line is refused as a whole. White space is ignored, because terminals and
mail programs break long lines.

`aggregator rotate-key` makes the next network key. It names the moment from which all nodes use it, usually one hour
later. Until then members tell it to each other over encrypted streams, so that all of them switch together.
"""

import base64
from collections.abc import Callable, Iterable, Sequence
from typing import Annotated

import msgspec
from msgspec.structs import asdict, astuple, replace

from aggregator.base.text import UNREADABLE
from aggregator.cluster.membership import UNLIMITED, Invitation, Sign, Verify, unsigned

NETWORK_KEY = b"error-aggregator network key 1\0"
SUCCESSION = b"error-aggregator succession 1\0"
KEPT = 3  # the key in use, and the next ones if two operators make one at the same time

Key = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]


class Succession(msgspec.Struct, frozen=True, array_like=True):
    """One fleet key names the next. Only f80939c made these. The first key remains the id of the fleet."""

    old: Key
    new: Key
    signature: bytes


Successions = Annotated[list[Succession], msgspec.Meta(max_length=64)]


def find_fleet_keys(fleet: bytes, successions: Sequence[Succession], verify: Verify) -> list[bytes]:
    """The first key of a fleet, and all its genuine successors."""
    keys = [fleet]
    for key in keys:  # the list grows meanwhile
        for step in successions:
            is_next = step.old == key and step.new not in keys
            if is_next and verify(key, SUCCESSION + key + step.new, step.signature):
                keys.append(step.new)
    return keys


def trust_successors(fleet: bytes, successions: Sequence[Succession], verify: Verify) -> Verify:
    """Like `verify`, but each successor may sign in the place of the key `fleet`."""
    keys = find_fleet_keys(fleet, successions, verify)
    return lambda key, message, sig: any(
        verify(each, message, sig) for each in (keys if key == fleet else [key])
    )


class NetworkKey(msgspec.Struct, frozen=True, array_like=True, order=True):
    """One key, signed by the fleet key. Never shown. The greater one is newer."""

    generation: Annotated[int, msgspec.Meta(ge=1, le=2**31)]
    starts: Annotated[float, msgspec.Meta(ge=0, le=2**40)]  # Unix seconds from which all nodes use it
    secret: Key
    signature: Annotated[bytes, msgspec.Meta(max_length=64)] = b""

    def is_genuine(self, fleet: bytes, verify: Verify) -> bool:
        """Whether the fleet key signed it."""
        return verify(fleet, NETWORK_KEY + unsigned(self), self.signature)

    @property
    def psk(self) -> str:
        """The secret as 64 hex digits, for the network."""
        return self.secret.hex()

    def __repr__(self) -> str:
        return f"NetworkKey(generation={self.generation})"


# the newest first
NetworkKeys = Annotated[list[NetworkKey], msgspec.Meta(min_length=1, max_length=KEPT)]


def make_key(generation: int, starts: float, secret: bytes, sign: Sign) -> NetworkKey:
    """`sign` signs with the fleet key."""
    bare = NetworkKey(generation, float(starts), secret)
    return replace(bare, signature=sign(NETWORK_KEY + unsigned(bare)))


def merge_keys(keys: Iterable[NetworkKey], others: Iterable[NetworkKey]) -> list[NetworkKey]:
    """The newest of both, the newest first. The order of merging does not matter."""
    return sorted({*keys, *others}, reverse=True)[:KEPT]


def key_in_use(keys: Sequence[NetworkKey], now: float) -> NetworkKey:
    """The newest key that has started. `keys`: the newest first."""
    return next((key for key in keys if key.starts <= now), keys[-1])


PREFIX = "ea1_"
CONTEXT = b"error-aggregator invitation token 1\0"
PREFIX_2 = "ea2_"
CONTEXTS = {PREFIX: CONTEXT, PREFIX_2: b"error-aggregator invitation token 2\0"}
PREFIXES = tuple(CONTEXTS)
ADDRESSES = 8
USES = 1_000  # of a limited invitation, at most
SIGNATURE_BYTES = 64
NEWER = "a newer version created it: upgrade this machine"


class BadToken(ValueError):
    """An invitation is refused; the text says why and what to do, without any part of the invitation."""


class Token(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True, kw_only=True):
    """The content of an invitation. Never shown."""

    name: Annotated[str, msgspec.Meta(max_length=64)]  # of the fleet, for people
    invitation: Invitation
    seed: Key  # private half of the invitation's key
    network_keys: NetworkKeys
    marker_key: Key | None  # a light node gets none
    length: Annotated[int, msgspec.Meta(ge=1, le=86_400)]  # seconds of a window
    addresses: Annotated[list[str], msgspec.Meta(max_length=ADDRESSES)]
    successions: Successions = []  # An `ea1_` invitation omits this field if it is empty.

    @property
    def fleet(self) -> bytes:
        return self.invitation.fleet

    @property
    def light(self) -> bool:
        return self.marker_key is None

    def __repr__(self) -> str:
        return f"Token(fleet={self.fleet.hex()[:8]})"


def write_token(token: Token, sign: Sign) -> str:
    """The line of text; `sign` signs with the fleet key."""
    has_names = not all("/p2p/" in each for each in token.addresses)
    if token.invitation.uses == UNLIMITED or has_names:
        prefix, content = PREFIX_2, asdict(token)
        if token.light:
            del content["marker_key"]
            content["light"] = True
        if has_names:
            content["seeds"] = content.pop("addresses")
    else:
        prefix, content = PREFIX, token if token.successions else astuple(token)[:-1]
    body = msgspec.msgpack.encode(content)
    return prefix + base64.urlsafe_b64encode(body + sign(CONTEXTS[prefix] + body)).decode().rstrip("=")


def read_token(text: str, verify: Verify, is_address: Callable[[str], bool]) -> Token:
    """The token in `text`. `is_address`: whether a text is the address of a node. Raises `BadToken`."""
    text = "".join(text.split())
    prefix, encoded = text[: len(PREFIX)], text[len(PREFIX) :]
    if prefix not in PREFIXES:
        raise _unknown(NEWER if text.startswith("ea") else f"it must begin with {' or '.join(PREFIXES)}")
    try:
        standard = encoded.replace("-", "+").replace(
            "_", "/"
        )  # With `altchars`, Python 3.15 warns of "/".
        data = base64.b64decode(standard + "=" * (-len(standard) % 4), validate=True)
    except ValueError:
        raise _damaged("it is not base64url") from None
    body = data[:-SIGNATURE_BYTES]
    signature = data[-SIGNATURE_BYTES:]
    try:
        token = msgspec.msgpack.decode(body, type=Token) if prefix == PREFIX else _decode_map(body)
    except UNREADABLE:
        raise _damaged("its content is invalid") from None
    if token is None:
        raise _unknown(NEWER)
    verify = trust_successors(token.fleet, token.successions, verify)
    if not verify(token.fleet, CONTEXTS[prefix] + body, signature):
        raise _damaged("it is not correctly signed")
    genuine = all(each.is_genuine(token.fleet, verify) for each in token.network_keys)
    has_uses = 1 <= token.invitation.uses <= USES or token.invitation.uses == UNLIMITED
    if not genuine or not token.invitation.is_genuine(verify, light=token.light) or not has_uses:
        raise _damaged("a part of it is not correctly signed")
    if not all(map(is_address, token.addresses)):
        raise _damaged("it contains an invalid address")
    return token


def _decode_map(body: bytes) -> Token | None:
    """None if its form is unknown. Raises one of `UNREADABLE` if it is not MessagePack."""
    try:
        given: dict[str, object] = {
            "successions": [],
            **msgspec.msgpack.decode(body, type=dict[str, object]),
        }
        if ("marker_key" in given) == (given.get("light") is True):
            return None
        given.setdefault("addresses", given.get("seeds"))
        fields = [given.get(name) for name in Token.__struct_fields__]
        return msgspec.convert(fields, Token, builtin_types=[bytes])
    except msgspec.ValidationError:
        return None


def _unknown(hint: str) -> BadToken:
    return BadToken(f"this version cannot read the invitation ({hint})")


def _damaged(why: str) -> BadToken:
    return BadToken(
        f"the invitation is damaged or cut off ({why}): copy the whole invitation, or ask for a new one"
    )
