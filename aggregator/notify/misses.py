"""The one event of a missed run. It takes the place of those about its new error and its issue."""

from collections.abc import Container

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.base.text import clock_time
from aggregator.issues.due.verdict import judge
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.notify.events import FILED, FIRST, REGRESSION, Event, describe, harmless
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
    machines = [harmless(job.run.machine)] if job.run.machine else []
    if job.missing:
        machines = [harmless(each) for each in job.missing.names]
    expected = f"missed run of {clock_time(job.miss.expected, job.miss.noticed)} UTC"
    text = (
        expected if job.missing else " on ".join([expected, *machines])
    )  # The title names missing ones.
    event = replace(event, text=text, reason=Reason.JOB_LATE.name)
    return replace(
        (yield from describe(event, known, since=job.miss.expected)),
        machines=machines,
        machine_count=job.missing.total if job.missing else len(machines),
    )
