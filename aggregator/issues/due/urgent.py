"""Finds the critical errors whose issue should be created or reopened before the next tick."""

from collections.abc import Callable

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.issues.due.allowance import CRITICAL
from aggregator.issues.due.schedule import Place
from aggregator.issues.due.verdict import Verdict, judge
from aggregator.issues.life.returns import judge_progress
from aggregator.issues.rules.counting import counted_in
from aggregator.knowledge.totals import Knowledge, Policy, known_brief
from aggregator.state import canonical
from aggregator.state.outages import outage_of

LOOK = 15.0  # seconds between two looks
# Seconds for which an error waits all the same. Meanwhile its stack trace arrives, and an outage or pattern can form.
GATHER = 30.0


class UrgentErrors:
    """An error gets one try between two ticks, so one that a limit holds back costs no further requests."""

    def __init__(self, known: Knowledge) -> None:
        self._known = known
        self._changed = set(known.ledger.signatures())
        self._found: dict[Place, float] = {}  # when, in elapsed seconds
        self._tried = set[Place]()
        self._looked: float | None = None
        known.ledger.on_change(self._on_counted)

    def _on_counted(self, signature: str) -> None:
        self._changed.add(signature)

    def on_tick(self) -> None:
        self._tried.clear()

    def take(
        self, policy: Policy, window: int, elapsed: float, why_not_filer: Callable[[str], Reason | None]
    ) -> Slowly[set[str]]:
        """The canonical groups that this node files now. It keeps those of other filers, because it may take over."""
        if self._looked is not None and elapsed - self._looked < LOOK:
            return set()
        self._looked, found = elapsed, dict[Place, float]()
        for group in sorted((yield from self._take_critical())):
            for verdict in (yield from judge(group, self._known, policy)):
                place = verdict.repository, group
                if place not in self._tried and (
                    yield from self._is_urgent(group, verdict, policy, window)
                ):
                    found[place] = self._found.get(place, elapsed)
        ripe = {
            place
            for place, since in found.items()
            if elapsed - since >= GATHER and not why_not_filer(place[0])
        }
        self._found = found
        self._tried |= ripe
        return {group for _, group in ripe}

    def _take_critical(self) -> Slowly[set[str]]:
        """The groups that have changed or were found before, and their outages."""
        ledger, _, shared = self._known
        changed, self._changed = self._changed, set[str]()
        groups = {canonical(shared, group) for _, group in self._found}
        for signature in changed:
            yield
            error = ledger.summaries.get(signature)
            if error and any(kind.severity == CRITICAL for kind in error.recent):
                groups.add(canonical(shared, error.group))
        return groups | {outage_of(shared, group) or group for group in groups}

    def _is_urgent(self, group: str, verdict: Verdict, policy: Policy, window: int) -> Slowly[bool]:
        known, repository = self._known, verdict.repository
        if verdict.state == "filed":
            progress = yield from judge_progress(group, repository, known, policy, policy.grace, window)
            if progress.reason is not Reason.REOPENING:
                return False
        elif verdict.state != "due":
            return False
        total = yield from known_brief(group, known, counted_in(repository, known.shared, policy))
        return total is not None and total.severity == CRITICAL
