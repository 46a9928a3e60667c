"""The one event of a missed run. It takes the place of those about its new error and its issue."""

from collections.abc import Container

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.base.text import clock_time
from aggregator.issues.due.verdict import judge
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.notify.events import FILED, FIRST, REGRESSION, Event, describe, harmless
from aggregator.schedules.misses import list_missing
from aggregator.state.jobs import ScheduledJob

SILENCED = (Reason.MUTED, Reason.NOT_PLANNED)


def is_silenced(group: str, known: Knowledge, policy: Policy) -> Slowly[bool]:
    return (yield from judge(group, known, policy))[0].reason in SILENCED


def choose_kind(is_repeat: bool, has_issue: bool, wanted: Container[str]) -> str:
    """A kind of its own would not reach users who have listed their events."""
    if is_repeat:
        return REGRESSION
    return FILED if has_issue and FIRST not in wanted else FIRST


def describe_miss(event: Event, job: ScheduledJob, known: Knowledge) -> Slowly[Event]:
    """The event names the job's machine, not the one that counted the miss."""
    missing = job.missing
    names = missing.names if missing else [job.run.machine]
    machines = [harmless(name) for name in names if name]
    where = [harmless(list_missing(missing))] if missing else machines
    expected = f"missed run of {clock_time(job.miss.expected, job.miss.noticed)} UTC"
    event = replace(event, text=" on ".join([expected, *where]), reason=Reason.JOB_LATE.name)
    return replace(
        (yield from describe(event, known, since=job.miss.expected)),
        machines=machines,
        machine_count=missing.total if missing else len(machines),
    )
