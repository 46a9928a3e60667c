"""Which node files issues for a repository.

Every node ranks the candidates of a repository by the same hash (rendezvous hashing). So all nodes compute the same
order without votes, and the repositories of a fleet spread over its nodes. Only the first candidate files.

The ranks only save requests. The claim on GitHub prevents duplicates, so it does no harm if two nodes both
believe to be first.
"""

import hashlib
from collections.abc import Container, Iterable

from aggregator.base.reason import Reason
from aggregator.issues.task import Outcome


def ranked(repository: str, candidates: Iterable[str]) -> list[str]:
    """Peer ids, the first candidate first."""

    def weight(peer: str) -> bytes:
        return hashlib.blake2b(f"{repository.lower()}\0{peer}".encode(), digest_size=16).digest()

    return sorted(candidates, key=weight, reverse=True)


# Outcomes that tell something about the token and the repository, and not about one issue or one moment.
LASTING = frozenset(
    {
        Reason.BAD_CREDENTIALS,
        Reason.FORBIDDEN,
        Reason.REPOSITORY_MISSING,
        Reason.REPOSITORY_PUBLIC,
        Reason.ISSUES_OFF,
        Reason.CLAIM_REFUSED,
    }
)
UNABLE = LASTING | {Reason.GITHUB_AWAY}  # another node may reach GitHub
ABLE = frozenset({Reason.CREATED, Reason.UPDATED, Reason.REOPENED})
# A look at an issue that needs nothing shows that GitHub answers this token again, but not that the token may write.
ANSWERED = frozenset(
    {
        Reason.UP_TO_DATE,
        Reason.CLOSED_QUIET,
        Reason.CI_GREEN,
        Reason.CI_FLAKY,
        Reason.JOB_ENDED,
        Reason.OLD_RELEASE,
        Reason.FOUND,
        Reason.CAP_REACHED,
        Reason.SHARE_REACHED,
    }
)
ENDS_WITH_ANSWER = frozenset({Reason.GITHUB_AWAY, Reason.BAD_CREDENTIALS})
# These do not depend on the token.
SAME_FOR_ALL = frozenset({Reason.GITHUB_AWAY, Reason.ISSUES_OFF, Reason.REPOSITORY_PUBLIC})

SHORTEST = 30.0  # seconds that a node stands back at least: enough for the next candidate to file
LONGEST = 300.0  # seconds; a fault that was repaired no longer matters at the next of two usual bundles


class Troubles:
    """The repositories in which this node could not file, in lower case. Only in memory: a new process tries again.

    Nobody asks GitHub in advance whether a node may file. The first candidate finds out by filing. If it fails, it
    stands back for a while, so that the next candidate becomes the first.
    """

    def __init__(self) -> None:
        self.known: dict[str, Reason] = {}  # until a run of filing shows that it is over
        self._until: dict[str, float] = {}  # how long this node stands back, on the elapsed clock

    def learn(self, outcomes: Iterable[Outcome], interval: float, elapsed: float) -> dict[str, Reason]:
        """Take in the outcomes of a run of filing; the last of each repository counts. Returns the new troubles.

        `interval`: between two bundles, in seconds.
        """
        last: dict[str, Reason] = {}
        for outcome in outcomes:
            repository = outcome.repository.lower()
            if outcome.reason in UNABLE | ABLE:
                last[repository] = outcome.reason
            elif outcome.reason in ANSWERED and self.known.get(repository) in ENDS_WITH_ANSWER:
                last.setdefault(repository, outcome.reason)
        new: dict[str, Reason] = {}
        for repository, reason in last.items():
            if reason not in UNABLE:
                self.known.pop(repository, None)
                continue
            if self.known.get(repository) is not reason:
                new[repository] = reason
            self.known[repository] = reason
            self._until[repository] = elapsed + min(LONGEST, max(SHORTEST, interval))
        return new

    def why_not(self, repository: str, elapsed: float) -> Reason | None:
        """Why this node stands back from a repository now; None: it does not."""
        name = repository.lower()
        return self.known.get(name) if elapsed < self._until.get(name, 0.0) else None

    def stop_standing_back(self, taken: Container[str], elapsed: float) -> None:
        """An operator has asked for a run. Another node files for the repositories in `taken`, so these must wait."""
        for name, until in self._until.items():
            if name not in taken:
                self._until[name] = min(until, elapsed)

    def forget_outage(self, repository: str, interval: float, elapsed: float) -> None:
        """Another node files. If this one did not have to take over at the last tick, the outage is over."""
        name = repository.lower()
        if self.known.get(name) in SAME_FOR_ALL and elapsed > self._until[name] + interval:
            del self.known[name]

    def clear(self) -> None:
        """Token or settings have changed."""
        self.known.clear()
