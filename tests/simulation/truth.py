"""The true history of every record. The checks compare the counts with it.

A client *reports* a record, a node *commits* it into one version of one page, and then *acknowledges* it. If a disk is
lost or restored, records that were on no other disk may be lost. Records that were committed but not acknowledged may
be sent and counted again. Both exceptions are noted when they happen, and no others are permitted.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import product
from typing import NamedTuple

from aggregator.counts.page import PageKey
from aggregator.state.patterns import is_pattern
from tests.noisy import signature_of
from tests.simulation.mistakes import DIRECT, OUTER, Call, sign_call
from tests.simulation.plan import FAULTY_FUNCTIONS, NOISY_USERS

# All messages of the noisy statement count as this one error. Its number is negative, so no other error can have it.
NOISE = "-1"
NOISY_SIGNATURES = frozenset(map(signature_of, range(NOISY_USERS)))
# The callers of faulty functions have real signatures. Each counts as an error with a number from 800 on.
CALLS = {
    sign_call(Call(*each)): Call(*each)
    for each in product(range(FAULTY_FUNCTIONS), range(len(DIRECT)), range(len(OUTER)))
}
_CALL_ERRORS = {name: f"{number:032x}" for number, name in enumerate(CALLS, 800)}


class Commit(NamedTuple):
    """A record is in this page from this version on."""

    key: PageKey
    sequence: int


def error_of(name: str) -> str:
    """The error of a signature or group, whatever its version."""
    if is_pattern(name) or name in NOISY_SIGNATURES:
        return NOISE
    return _CALL_ERRORS.get(name, name[3:])


class Truth:
    """The records by their uid."""

    def __init__(self) -> None:
        self.records: dict[str, tuple[str, int]] = {}  # error, count
        self.numbers: dict[tuple[bytes, int], str] = {}  # uids by session and number
        self.commits: dict[str, list[Commit]] = {}
        self.acked: set[str] = set()
        self.doubtful: set[str] = set()  # committed but not acknowledged when a disk was lost
        self.gone: set[tuple[str, Commit]] = set()  # on no other disk when one was lost, or banned
        self.orders: set[tuple[str, str]] = set()  # kind and subject of the mutes and bans on any disk
        # committed occurrences by error: the most that a node may count
        self.total: Counter[str] = Counter()

    def reported(self, uid: str, signature: str, count: int) -> None:
        self.records[uid] = error_of(signature), count

    def committed(self, uid: str, pages: Mapping[str, Commit]) -> None:
        """`pages`: by signature."""
        error, count = self.records[uid]
        (commit,) = {each for signature, each in pages.items() if error_of(signature) == error}
        self.commits.setdefault(uid, []).append(commit)
        self.total[error] += count

    def acknowledged(self, uid: str) -> None:
        assert uid in self.commits, f"{uid} was acknowledged but is not counted"
        self.acked.add(uid)

    def disk_lost(self, left: Iterable[Mapping[PageKey, int]], horizon: int = 0) -> None:
        """A disk was lost or restored. `left`: the versions on all disks that still exist.

        Windows below `horizon` are history, which the loss of one disk must not change.
        """
        best: dict[PageKey, int] = {}
        for versions in left:
            for key, sequence in versions.items():
                best[key] = max(sequence, best.get(key, 0))
        for uid, commits in self.commits.items():
            self.gone |= {
                (uid, c) for c in commits if c.key.window >= horizon and c.sequence > best.get(c.key, 0)
            }
            if uid not in self.acked:
                self.doubtful.add(uid)

    def banned(self, peer: str, start: int) -> None:
        for uid, commits in self.commits.items():
            self.gone |= {
                (uid, c) for c in commits if c.key.origin.peer == peer and c.key.window >= start
            }

    def expected(self, versions: Mapping[PageKey, int]) -> Counter[str]:
        """The counts that these page versions must contain. Raises `AssertionError` for lost or repeated ones."""
        out: Counter[str] = Counter()
        for uid, (error, count) in self.records.items():
            commits = self.commits.get(uid, [])
            there = [c for c in commits if versions.get(c.key, 0) >= c.sequence]
            if uid in self.acked and not there:
                lost = bool(commits) and all((uid, c) in self.gone for c in commits)
                assert lost, f"{uid} was acknowledged but is not counted"
            assert len(there) <= 1 or uid in self.doubtful, f"{uid} is counted {len(there)} times"
            out[error] += count * len(there)
        return +out
