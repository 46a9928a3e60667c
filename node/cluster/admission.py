"""The steps of a new machine: find the invitation in a text, test its addresses, and ask a member for admission."""

import re
import time
from collections.abc import Sequence
from itertools import accumulate, islice

import msgspec
import trio

from aggregator.cluster.invitation import PREFIXES, BadToken, Token, key_in_use, read_token
from aggregator.cluster.membership import Member
from node.cluster.join import ask_to_join
from node.cluster.voucher import rank_vouchers
from node.config.values import split_peer
from node.identity import Identity, verify_key

TEST_SECONDS = 10.0  # for one address; all are tested at once
RETRIES = 5  # a second apart: a node that has just started admits nobody until it has synced
INPUT_BYTES = 64 * 1024
PIECES = 500  # into which a mail program may have cut an invitation


class Tested(msgspec.Struct, frozen=True):
    """One address of the invitation."""

    address: str
    answered: bool
    why: str  # it did not answer


def read_invitation(text: str) -> Token:
    """Raises `BadToken`."""
    errors: list[BadToken] = []
    for candidate in find_invitations(text) or [text]:
        try:
            return read_token(candidate, verify_key, lambda each: split_peer(each) is not None)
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


async def ask_members(request: Member, token: Token, node: Identity, tested: Sequence[Tested]) -> Member:
    """Join through one of the nodes that answered. Raises `IdentityError` if it refuses."""
    from node.cluster.network import ask_address

    async def ask(address: str, protocol: str, question: bytes) -> bytes:
        key = node.private_bytes()
        return await ask_address(address, psk_of(token), key, TEST_SECONDS, protocol, question)

    answered = await rank_vouchers([each.address for each in tested if each.answered], ask)
    member = await ask_to_join(request, token.length, answered, ask)
    for _ in range(RETRIES):
        if member.signature or not answered:
            break
        await trio.sleep(1)
        member = await ask_to_join(request, token.length, answered, ask)
    return member


def psk_of(token: Token) -> str:
    return key_in_use(token.network_keys, time.time()).psk
