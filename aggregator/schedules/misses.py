"""A run that did not come: when it counts as missed, which node says so, and its error."""

from collections.abc import Collection, Sequence
from functools import lru_cache
from hashlib import blake2b

import msgspec
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.base.text import rfc3339
from aggregator.counts.history import History
from aggregator.counts.tally import Total
from aggregator.records.record import ErrorRecord
from aggregator.schedules.plans import MOST_JOBS, Expected, describe_plan, expect
from aggregator.signature import sign
from aggregator.signature.cause import JOB_FINGERPRINT
from aggregator.state import SharedState, kinds
from aggregator.state.jobs import Miss, MissingMachines, ScheduledJob

SEVERITY = "high"
# seconds in which check-ins and counts from spools, light nodes and neighbours reach a node
PATIENCE = 120
ALTERNATING = 2 * 86_400  # seconds for which a job with two schedules shows a warning
MACHINES_IN_TITLE = 3


def expect_next(job: ScheduledJob) -> Expected | None:
    """None: the job never had a usable schedule."""
    found = expect(job.plan, job.seen, job.run.seconds)
    return None if isinstance(found, str) else found


def find_problem(job: ScheduledJob) -> str:
    """Why its latest schedule cannot be used or trusted, or an empty text."""
    found = expect(job.latest_plan, job.seen, job.run.seconds)
    if isinstance(found, str):
        return found
    if job.alternated > max(job.removed, job.seen - ALTERNATING):
        return (
            f"its runs alternate with the schedule {describe_plan(job.former)!r}, "
            "so one command may hide another: give each its own --name"
        )
    return ""


def find_miss(job: ScheduledJob, now: float) -> Miss | None:
    """A miss that the job's entry does not have yet."""
    if job.is_late or job.missing or not job.is_watched:
        return None
    expected = expect_next(job)
    if expected is None or int(now) <= expected.deadline:
        return None
    return Miss(job.seen, expected.at, expected.deadline, int(now))


def is_counted(miss: Miss, group: str, history: History) -> bool:
    summary = history.summary(group)
    return summary is not None and summary.last >= miss.deadline


def choose_judge(filers: Sequence[str], online: Collection[str]) -> str:
    """The first filer. Without one, any node that all agree on."""
    return filers[0] if filers else min(online)


def group_of(job: ScheduledJob) -> str:
    return _sign(_fingerprint(job))


def group_of_missing(job: ScheduledJob) -> str:
    """The name of the error about the job's missing machines."""
    return group_of(replace(job, missing=MissingMachines()))


def list_missing(missing: MissingMachines, most: int = MACHINES_IN_TITLE) -> str:
    """Return a text such as `web2 and web3`, or `web2, web3, web4 and 5 more`."""
    words = list(missing.names[:most])
    if missing.total > len(words):
        words.append(f"{missing.total - len(words)} more")
    if len(words) < 2:
        return "".join(words)
    return f"{', '.join(words[:-1])} and {words[-1]}"


def with_machine_names(title: str, group: str, shared: SharedState) -> str:
    """Counts keep the title of their first occurrence, so the names of missing machines come from the shared state."""
    job = shared.read(kinds.JOB_MISSING, group)
    if not job or not job.missing:
        return title
    return f"{job.name} did not run on {list_missing(job.missing)}: {record_of(job).message}"


def record_of(job: ScheduledJob) -> ErrorRecord:
    facts = {
        "name": job.name,
        "schedule": describe_plan(job.plan),
        "expected": rfc3339(job.miss.expected),
    }
    if job.run.ended:
        facts |= {"last_run": rfc3339(job.run.ended), "last_machine": job.run.machine}
    if job.missing:
        facts["missing"] = list_missing(job.missing, most=len(job.missing.names))
    of = f" of {job.service}" if job.service not in ("", job.name) else ""
    within = f" ({job.environment})" if job.environment else ""
    return ErrorRecord(
        type=f"{job.name} did not run{' on some machines' if job.missing else ''}",
        message=f"scheduled job{of}{within}",
        severity=SEVERITY,
        service=job.service,
        environment=job.environment,
        fingerprint=list(_fingerprint(job)),
        context={"job": facts},
    )


def total_of_miss(job: ScheduledJob) -> Total:
    """The total of a job that was late for longer than the history lasts."""
    at, severity = job.miss.noticed, limits.SEVERITIES.index(SEVERITY)
    return Total(
        1, at, at, severity, sign(record_of(job)).title, "", frozenset(), {job.service: 1}, {}, ()
    )


def _fingerprint(job: ScheduledJob) -> tuple[str, ...]:
    digest = blake2b(msgspec.json.encode([job.service, job.name, job.environment]), digest_size=8)
    fingerprint = JOB_FINGERPRINT, digest.hexdigest()
    return (*fingerprint, "machines") if job.missing else fingerprint


@lru_cache(maxsize=2 * MOST_JOBS)
def _sign(fingerprint: tuple[str, ...]) -> str:
    return sign(ErrorRecord(message="", fingerprint=list(fingerprint))).group
