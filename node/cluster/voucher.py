"""Keeps the chains of vouchers short.

The chain of a new member is one longer than that of its voucher, and has at most `DEPTH` links. If each generation of
machines admitted the next one, a fleet would soon admit nobody. So a new machine asks the member with the shortest
chain first. And a machine with the fleet key, which names itself in its invitations, always has the shortest one.

The question is empty. The answer is an integer: the number of memberships from that member to the fleet key.
"""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec
import trio
from msgspec.structs import replace

from aggregator.base.text import UNREADABLE
from aggregator.cluster.membership import DEPTH, FLEET_KEY, vouch
from aggregator.cluster.replica import Replica
from node.cluster.fleet_file import FleetFile, load_fleet_key
from node.cluster.join import Ask
from node.identity import IdentityError

PROTOCOL = "/error-aggregator/depth/1"
USUAL = 2  # stands for the depth of a node that does not tell it
DEADLINE = 10.0  # All answers must arrive within so many seconds. Each takes ten round trips.


async def answer_depth(replica: Replica, _peer: str, _question: bytes) -> bytes:
    return msgspec.msgpack.encode(len(replica.roster.path(replica.peer)) or DEPTH)


async def rank_vouchers(addresses: Sequence[str], ask: Ask) -> list[str]:
    """The addresses, the one with the shortest chain first. Equal ones keep their order."""
    depths = dict.fromkeys(addresses, USUAL)
    if len({address.rpartition("/")[2] for address in addresses}) > 1:
        with trio.move_on_after(DEADLINE):
            async with trio.open_nursery() as nursery:
                for address in addresses:
                    nursery.start_soon(_ask_depth, address, ask, depths)
    return sorted(addresses, key=depths.__getitem__)


async def _ask_depth(address: str, ask: Ask, depths: dict[str, int]) -> None:
    with suppress(OSError, *UNREADABLE):
        depths[address] = msgspec.msgpack.decode(await ask(address, PROTOCOL, b""), type=int)


def shorten_chain(directory: Path, file: FleetFile) -> FleetFile:
    """If the fleet key was copied to this member, that key vouches for it. Every start signs the same bytes."""
    if file.member.voucher == FLEET_KEY:
        return file
    try:
        key = load_fleet_key(directory, file.id)
    except IdentityError:
        return file
    return replace(file, member=vouch(file.member, FLEET_KEY, file.member.joined, key.sign))
