"""Remembers that GitHub keeps refusing new issues, and with which words.

The outcomes of the last run are not enough. A run that only waits sends no request, so its outcomes lack GitHub's
words. And one run cannot tell a passing fault from one that returns at every attempt.
"""

from collections.abc import Container, Iterable, Sequence
from typing import NamedTuple

from aggregator.base.reason import Reason
from aggregator.issues.creating.election import LASTING, UNABLE
from aggregator.issues.task import Outcome

# GitHub would give the same answer again, so these count at once.
_CERTAIN = LASTING | {Reason.REJECTED, Reason.GONE, Reason.LOCKED}
# These usually pass, so they count only after several attempts in a row.
_PASSING = frozenset({Reason.RATE_LIMITED, Reason.GITHUB_AWAY, Reason.OUTCOME_UNKNOWN})
_ATTEMPTS = 3
_LOST_ATTEMPTS = 2  # After a lost answer, the next attempt waits for ten minutes.

_Place = tuple[str, str]  # repository and group


class Refusal(NamedTuple):
    repository: str  # lower case
    reason: str  # name
    text: str  # GitHub's own words, redacted


class _Attempts(NamedTuple):
    last: Outcome
    number: int = 0
    blocked_until: float = 0.0  # Until this elapsed time, a rate limit keeps the node from sending.

    @property
    def is_lasting(self) -> bool:
        needed = _LOST_ATTEMPTS if self.last.reason is Reason.OUTCOME_UNKNOWN else _ATTEMPTS
        return self.last.reason in _CERTAIN or self.number >= needed


class Refusals:
    """The failed attempts of the errors that wait for their issue. A new process starts without any."""

    def __init__(self) -> None:
        self._attempts: dict[_Place, _Attempts] = {}

    def learn(self, outcomes: Sequence[Outcome], due: Container[_Place], elapsed: float) -> None:
        """Take in the outcomes of a run. `due` has the errors that still wait afterwards."""
        progressing = {each.repository for each in outcomes if each.reason is Reason.CREATED}
        for outcome in outcomes:
            place = outcome.repository, outcome.group
            is_limited = outcome.reason is Reason.RATE_LIMITED
            is_only_slow = is_limited and outcome.repository in progressing
            if outcome.reason not in _CERTAIN | _PASSING or is_only_slow:
                self._attempts.pop(place, None)
                continue
            before = self._attempts.get(place, _Attempts(outcome))
            if outcome.text and elapsed >= before.blocked_until:
                blocked_until = elapsed + outcome.again if is_limited else 0.0
                self._attempts[place] = _Attempts(outcome, before.number + 1, blocked_until)
        self._attempts = {place: each for place, each in self._attempts.items() if place in due}

    def list_lasting(self) -> list[Refusal]:
        """One refusal for each repository and reason."""
        texts = {
            (each.last.repository.lower(), each.last.reason.name): each.last.text
            for each in self._attempts.values()
            if each.is_lasting
        }
        return [
            Refusal(repository, reason, text) for (repository, reason), text in sorted(texts.items())
        ]

    def restate(self, outcomes: Iterable[Outcome]) -> list[Outcome]:
        """The outcomes for notifications, in which each lasting refusal is a failure with GitHub's words."""
        restated: list[Outcome] = []
        for outcome in outcomes:
            attempts = self._attempts.get((outcome.repository, outcome.group))
            if attempts and attempts.is_lasting:
                reason = attempts.last.reason if attempts.last.reason in UNABLE else Reason.REJECTED
                restated.append(outcome._replace(reason=reason, text=attempts.last.text))
            else:
                restated.append(outcome)
        return restated
