"""A program logs an exception, and then raises another one from it. Both stack traces tell of one failure.

The library marks the exception itself. From outside, only its type, message and frames can identify it.
"""

from collections import deque
from collections.abc import Hashable, Sequence

from aggregator.output.raised import Raised

RECENT = 256  # exceptions that may still be wrapped; older ones are forgotten


class RecentFailures:
    def __init__(self) -> None:
        self._hashes = deque[int](maxlen=RECENT)

    def add(self, chain: Sequence[Hashable], source: Hashable = None) -> bool:
        """Note an exception, followed by its causes. Returns False if it only wraps one that was added before.

        Each exception stands for one wrapper at most.
        """
        if not chain:
            return True
        own, *causes = [hash((source, *chain[start:])) for start in range(len(chain))]
        known = next((cause for cause in causes if cause in self._hashes), None)
        if known is not None:
            self._hashes.remove(known)
        self._hashes.append(own)
        return known is None


def list_causes(raised: Raised | None) -> list[Hashable]:
    """The chain for `RecentFailures`. It ends before an exception without frames, and before a group."""
    chain: list[Hashable] = []
    while raised and raised.frames and "member" not in (links := dict(raised.children)):
        chain.append(hash((raised.type, raised.message, *raised.frames)))
        raised = links.get("cause")
    return chain
