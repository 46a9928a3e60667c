"""Finds the errors that have reached their threshold while this node was off, or just before it stopped.

A run judges the lookback. If a machine is switched off on Friday, minutes after an error's third occurrence, Monday's
lookback is empty. So after a long stop, the node also judges every earlier lookback that no run has seen.
"""

from collections.abc import Sequence

from aggregator.base.steps import Slowly
from aggregator.base.times import HOUR
from aggregator.counts.tally import Tally, Total
from aggregator.issues.due.thresholds import Threshold, find_thresholds
from aggregator.knowledge.deploys.releases import find_spans
from aggregator.knowledge.totals import Knowledge, Policy, known_total, read_stored_sample, signatures_of
from aggregator.signature.extensions import is_from_extension
from aggregator.state.outages import is_outage

LONG_STOP = HOUR
CATCHING_UP = HOUR  # For this long after a stop, other nodes may still bring counts from before it.


class Overdue:
    """`stored` is the value of `judged_until` from before the start, or 0. `lookback` is in seconds."""

    def __init__(self, known: Knowledge, stored: float, lookback: float, now: float) -> None:
        # Without a stored time, the last run is assumed shortly before the newest occurrence.
        assumed = max((each.last - LONG_STOP for each in known.ledger.summaries.values()), default=now)
        self.judged_until = self._last_run = stored or assumed  # Unix seconds
        self._known, self._lookback = known, lookback
        self._catches_up_until = 0.0

    def begin_run(self, now: float) -> set[str]:
        """Return the groups that have occurred since the last run before a long stop."""
        if now - self._last_run > LONG_STOP:
            self._catches_up_until = now + CATCHING_UP
        self._last_run = now
        if now > self._catches_up_until:
            self.judged_until = now
            return set()
        return {
            each.group for each in self._known.ledger.summaries.values() if each.last > self.judged_until
        }

    def has_reached_threshold(self, group: str, repository: str, policy: Policy) -> Slowly[bool]:
        """Whether a canonical group had reached a threshold at any time since `judged_until`."""
        known, services = self._known, policy.routed_to(repository)
        if is_outage(group):  # An outage has no threshold.
            return False
        signatures = signatures_of(group, known)
        for each in (yield from find_thresholds(signatures, known, policy, services, ever=True)):
            if not each.missing and (yield from self._is_reached(each, signatures)):
                # The daily counts have lost the mark of an error that a browser extension raised.
                total = yield from known_total(group, known, services)
                sample = total and read_stored_sample(total, known)
                return not (sample and is_from_extension(sample))
        return False

    def _is_reached(self, threshold: Threshold, signatures: Sequence[str]) -> Slowly[bool]:
        ledger, history, _ = self._known
        spans = [span.counts for span in find_spans(signatures, ledger, history, threshold.counts)]
        for end in {span.last for span in spans if span.last > self.judged_until}:
            yield
            if _count_between(spans, end - self._lookback, end) >= threshold.needed:
                return True
        return False


def _count_between(spans: Sequence[Tally | Total], start: float, end: float) -> int:
    """A lower bound. Of a day that begins earlier or ends later, only the last or first occurrence has a known time."""
    count = 0
    for span in spans:
        inside = (start < span.first <= end) + (start < span.last <= end)
        count += span.count if inside == 2 else inside
    return count
