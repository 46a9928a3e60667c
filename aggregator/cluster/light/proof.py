"""The proof of a light member, and the mark on its pages.

A light membership has the form of a full one, but the fleet key signs its invitation in another context. So no release
accepts it as a full membership. It is not a decision: it travels with the pages of its machine, and expires with them.
"""

from collections.abc import Sequence
from typing import Annotated

import msgspec

from aggregator.cluster.membership import Member, Roster
from aggregator.counts.page import Origin, PageKey
from aggregator.state import MACHINE_CHARS

LIGHT = "light-"  # the start of an incarnation

Number = Annotated[int, msgspec.Meta(ge=0, lt=2**53)]


class LightProof(msgspec.Struct, frozen=True, array_like=True):
    """It counts if `joined` is before any ban of its invitation or voucher, also after the invitation has expired.

    `lost` may be too high, because it includes pages whose receipt never arrived.
    """

    member: Member  # without a sig until a full node has vouched
    name: Annotated[str, msgspec.Meta(max_length=MACHINE_CHARS)] = ""  # of the host
    lost: Number = 0  # occurrences that expired before a full node had them
    version: Number = 0  # grows when another field than `member` changes
    erases: bool = False  # It obeys orders to erase. A proof that 0.2.0 stored may lack this field.

    def rank(self) -> tuple[float, int, int, str, bytes, bool]:
        """If a machine has two proofs, the higher rank wins."""
        return self.member.joined, self.version, self.lost, self.name, self.member.signature, self.erases


def is_light(key: PageKey) -> bool:
    return key.origin.incarnation.startswith(LIGHT)


def mark_light(key: PageKey) -> PageKey:
    """The key under which a light node signs a stored page. It may have written the page before it joined."""
    peer, incarnation = key.origin
    return key._replace(origin=Origin(peer, LIGHT + incarnation[len(LIGHT) :]))


def proves_full_member(peer: str, path: Sequence[Member], roster: Roster) -> bool:
    """Whether `path` leads from this peer to the fleet key. It is added to `roster`, so pass a new one."""
    return all(roster.add(each) is None for each in reversed(path)) and roster.why_not(peer) is None
