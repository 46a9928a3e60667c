"""The steps of a new machine: find the invitation in a text, test its addresses, and ask a member for admission."""

import re
import time
from collections.abc import Sequence
from itertools import accumulate, islice

import trio
from msgspec.structs import replace

from aggregator.cluster.handshake import Hello, decode_hello
from aggregator.cluster.invitation import (
    PREFIXES,
    BadToken,
    Token,
    key_in_use,
    read_token,
    trust_successors,
)
from aggregator.cluster.light.proof import proves_full_member
from aggregator.cluster.membership import Member, Roster, decode_member
from node.cluster import NetworkError
from node.cluster.fleet_file import FleetFile
from node.cluster.join import (
    ASK_SECONDS,
    RETRIES,
    TEST_SECONDS,
    UNPROVED,
    Tested,
    ask_to_join,
    draft_fleet,
    membership_for,
)
from node.cluster.libp2p_install import require_libp2p
from node.config.values import is_seed, split_peer
from node.identity import Identity, verify, verify_key

INPUT_BYTES = 64 * 1024
PIECES = 500  # into which a mail program may have cut an invitation


def read_invitation(text: str) -> Token:
    """Raises `BadToken`."""
    errors: list[BadToken] = []
    for candidate in find_invitations(text) or [text]:
        try:
            return read_token(candidate, verify_key, is_seed)
        except BadToken as error:
            errors.append(error)
    raise errors[-1]


def find_invitations(text: str) -> list[str]:
    """The possible invitations in a mail or chat message, which may wrap and quote it.

    The words after an invitation look like more of its lines, so only its signature tells where it ends.
    """
    starts = re.finditer(rf"(?:{'|'.join(PREFIXES)})(?=[\w-]{{8}})", text)
    found: list[str] = []
    for start in islice(starts, 3):
        found += accumulate(re.findall(r"[A-Za-z0-9_-]+", text[start.start() :])[:PIECES])
    return found


async def ask_fleet(
    token: Token, node: Identity, before: FleetFile | None, *, needs_sync: bool = False
) -> tuple[FleetFile, list[Tested]]:
    """The new fleet file, whose membership has no sig if nobody admits the node now, and the tested addresses.

    Raises `IdentityError` if the fleet refuses the node, and `SetupError` if a full node lacks libp2p.

    With `needs_sync`, a full node does not join through nodes that are too old. A node that joins by itself must do so
    anyway, because it may be the replacement of those nodes.
    """
    others = [each for each in token.addresses if not each.endswith(node.peer)]
    file = draft_fleet(token, membership_for(node, token, before), others, before)
    if token.light:
        from node.cluster.light.admission import call_full_nodes

        file, tested = await call_full_nodes(file, node)
    else:
        require_libp2p()
        tested = await test_addresses(token, node)
        if not file.member.signature:
            strangers: set[str] = set()
            member = await ask_members(
                file.member, token, node, tested, strangers, needs_sync=needs_sync
            )
            file = replace(file, member=member)
            tested = [
                Tested(each.address, False, f"{each.address} {UNPROVED}")
                if each.address in strangers
                else each
                for each in tested
            ]
    answered = {each.address for each in tested if each.answered}
    return replace(file, seeds=sorted(file.seeds, key=lambda each: each not in answered)), tested


async def test_addresses(token: Token, node: Identity) -> list[Tested]:
    """Test all addresses of the invitation at once, except those of this node."""
    from node.cluster.network import test_address

    errors: dict[str, str | None] = {}

    async def test(address: str) -> None:
        errors[address] = await test_address(address, psk_of(token), node.private_bytes(), TEST_SECONDS)

    others = [each for each in token.addresses if not each.endswith(node.peer)]
    async with trio.open_nursery() as nursery:
        for address in others:
            nursery.start_soon(test, address)
    return [Tested(each, errors[each] is None, errors[each] or "") for each in others]


async def ask_members(
    request: Member,
    token: Token,
    node: Identity,
    tested: Sequence[Tested],
    strangers: set[str] | None = None,
    *,
    needs_sync: bool = False,
) -> Member:
    """Join through one of the nodes that answered. Raises `IdentityError` if it refuses.

    `strangers` gets the DNS names at which the last answer came from a node without a membership.
    """
    from node.cluster.network import ask_address
    from node.cluster.network.call import find_node
    from node.cluster.voucher import rank_vouchers

    unproved = set[str]() if strangers is None else strangers

    async def ask(address: str, protocol: str, question: bytes) -> bytes:
        dial = psk_of(token), node.private_bytes(), ASK_SECONDS
        if split_peer(address):  # the fleet key has signed this peer id
            return await ask_address(address, *dial, protocol, question)
        found, peer = await find_node(address, *dial)
        answer = await ask_address(f"{found}/p2p/{peer}", *dial, protocol, question)
        hello = decode_hello(answer)
        if hello and not _shows_membership(peer, hello, token):
            unproved.add(address)
            raise NetworkError(f"{address} {UNPROVED}")
        unproved.discard(address)
        return answer

    answered = await rank_vouchers([each.address for each in tested if each.answered], ask)
    member = await ask_to_join(request, token.length, answered, ask, needs_sync=needs_sync)
    for _ in range(RETRIES):
        if member.signature or not answered:
            break
        await trio.sleep(1)
        member = await ask_to_join(request, token.length, answered, ask, needs_sync=needs_sync)
    return member


def _shows_membership(peer: str, hello: Hello, token: Token) -> bool:
    roster = Roster(token.fleet, trust_successors(token.fleet, token.successions, verify_key), verify)
    path = filter(None, map(decode_member, (hello.chain, *hello.path)))
    return proves_full_member(peer, list(path), roster)


def psk_of(token: Token) -> str:
    return key_in_use(token.network_keys, time.time()).psk
