"""The light machines that have pages on this node. A row expires with the last page of its machine."""

from collections.abc import Iterable
from typing import NamedTuple


class LightMachine(NamedTuple):
    """The times are Unix seconds."""

    peer: str
    name: str  # of the host; may be empty
    invitation: bytes  # its key
    voucher: str
    joined: float
    window: int  # of its newest page
    last_error: float  # 0: none
    lost: int  # occurrences that expired before a full node had them
    proof: bytes  # MessagePack


class LightTotals(NamedTuple):
    machines: int = 0
    with_errors: int = 0
    last_error: float = 0.0
    lost: int = 0


class LightArchive:
    """An archive without machines. `node/store/light.py` has a disk."""

    def find(self, peers: Iterable[str]) -> Iterable[LightMachine]:
        return ()

    def like(self, text: str) -> Iterable[LightMachine]:
        """At least the machines whose host name (in any case), peer id or invitation (in hex) contains `text`."""
        return ()

    def latest(self, most: int) -> list[LightMachine]:
        """The latest error first."""
        return []

    def after(self, peer: str) -> list[LightMachine]:
        """The next machines by peer id, a bounded number. Empty at the end."""
        return []

    def count_busy(self, since: float) -> int:
        """The number of machines that had an error at this time or later."""
        return 0

    def totals(self) -> LightTotals:
        return LightTotals()
