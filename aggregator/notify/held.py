"""Postpones the notification about a new error while it is held. If it is released, it is announced after all."""

from collections.abc import Iterable

from aggregator.base.steps import Slowly
from aggregator.issues.due.verdict import find_hold
from aggregator.issues.life.endings import last_seen
from aggregator.knowledge.totals import Knowledge, Policy, signatures_of

MOST = 1_000  # errors that wait; further held errors are not announced when they are released
LOOK = 60.0  # seconds between two looks at a held error that has not occurred again


class HeldErrors:
    """It keeps the waiting errors only in memory, for as long as they are within the lookback."""

    def __init__(self, known: Knowledge) -> None:
        self._known = known
        self._waiting: dict[str, tuple[float, float]] = {}  # the last occurrence and the last look

    def take(self, new: Iterable[str], policy: Policy, now: float) -> Slowly[list[str]]:
        """Return the `new` groups that are not held, and the earlier ones that were released."""
        known, announced = self._known, list[str]()
        for group in dict.fromkeys([*self._waiting, *new]):
            yield
            signatures = signatures_of(group, known)
            last, before = last_seen(signatures, known), self._waiting.pop(group, None)
            if before and not any(each in known.ledger for each in signatures):
                continue
            if before and before[0] == last and abs(now - before[1]) < LOOK:
                self._waiting[group] = before
            elif not (yield from find_hold(group, known, policy)):
                announced.append(group)
            elif len(self._waiting) < MOST:
                self._waiting[group] = last, now
        return announced
