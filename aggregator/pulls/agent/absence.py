"""A model that cannot be reached has not failed to fix anything, so the error gets further attempts.

If a model's server is off from Monday noon on, the error is tried every hour until Tuesday noon, and then once a day.
The record of the pull request holds the times, so a restart or another filer keeps this schedule.
"""

from aggregator.issues.listing import DAY
from aggregator.state import PullRecord
from aggregator.state.pull import Absence

_HOUR = 3600


def note_absence(before: PullRecord | None, now: float) -> Absence:
    """The times after one more attempt that reached no model. `before` is the record from before that attempt."""
    return Absence(before.absence.since if before and before.absence else int(now), int(now))


def has_lasted_a_day(absence: Absence) -> bool:
    return absence.tried - absence.since >= DAY


def is_retry_due(absence: Absence, now: float) -> bool:
    return now - absence.tried >= (DAY if has_lasted_a_day(absence) else _HOUR)
