"""A model that cannot be reached has not failed to fix anything, so the error gets further attempts.

If a model's server is off from Monday noon on, the error is tried every hour until Tuesday noon, and then once a day.
The times are in the shared state, so a restart or another filer keeps this schedule.
"""

from aggregator.base.times import DAY, HOUR
from aggregator.github.calls import Steps, save_decision
from aggregator.state import SharedState, kinds
from aggregator.state.fixes import Absence


def read_absence(shared: SharedState, group: str, repository: str) -> Absence | None:
    """None unless the last attempt at this error has reached no model."""
    return shared.read(kinds.MODEL_AWAY, group, repository)


def record_absence(group: str, repository: str, before: Absence | None, now: float) -> Steps[Absence]:
    """One more attempt has reached no model. `before` has the times of the attempts before it."""
    absence = Absence(before.since if before else int(now), int(now))
    yield from save_decision(kinds.MODEL_AWAY, group, repository, value=absence)
    return absence


def forget_absence(shared: SharedState, group: str, repository: str) -> Steps[None]:
    if read_absence(shared, group, repository):
        yield from save_decision(kinds.MODEL_AWAY, group, repository, value=None)


def has_lasted_a_day(absence: Absence) -> bool:
    return absence.tried - absence.since >= DAY


def is_retry_due(absence: Absence, now: float) -> bool:
    return now - absence.tried >= (DAY if has_lasted_a_day(absence) else HOUR)
