"""Lists and removes scheduled jobs. Every full node knows all of them."""

from typing import TYPE_CHECKING

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.base.text import plural, rfc3339
from aggregator.counts.tally import counted_name
from aggregator.issues.due.rare_jobs import find_job_errors
from aggregator.notify.misses import is_silenced
from aggregator.schedules.misses import expect_next, find_problem, group_of, list_missing
from aggregator.schedules.plans import MOST_JOBS, Expected, describe_plan
from aggregator.state import canonical
from aggregator.state.job_machines import MachineState
from aggregator.state.jobs import ScheduledJob
from node.api.errors.index import UnknownNameError
from node.api.reader import Reader
from node.api.refusals import BadRequestError
from node.api.schemas.jobs import JobList, JobRemoval, JobRow
from node.api.services import Services
from node.api.words.answers import NAME, job_label
from node.clock import run_in_slices

if TYPE_CHECKING:
    from node.tasks.schedules import ScheduleService

FULL = (
    f"the fleet watches {MOST_JOBS:,} jobs, and ignores further ones. "
    "To fix it: run `aggregator jobs remove NAME`, and keep dates and ids out of --name"
)
SHORTEST = len("s1-0000")  # start of an error's name


class JobQueries(Reader):
    async def jobs(self) -> JobList:
        listed, schedules = await run_in_slices(list_jobs(self._services)), self._services.schedules
        failed = {
            row.group: job
            for row in listed.jobs
            if row.result == "failed" and schedules and (job := schedules.jobs.get(row.group))
        }
        errors = await run_in_slices(find_job_errors(list(failed.values()), self._known))
        names = {group: errors.get(job, "") for group, job in failed.items()}
        return replace(
            listed, jobs=[replace(row, error=names.get(row.group, "")) for row in listed.jobs]
        )


def list_jobs(services: Services) -> Slowly[JobList]:
    schedules, rows = services.schedules, list[JobRow]()
    if schedules is None:
        return JobList([])
    for group, job in list(schedules.jobs.items()):
        yield
        is_listed = job.is_late if job.missing else job.is_watched
        if is_listed:
            rows.append((yield from _make_row(group, job, services)))
    rows.sort(key=lambda row: (row.state != "late", not row.problem, job_label(row)))
    return JobList(rows, "" if schedules.room else FULL)


def find_job_problems(services: Services) -> Slowly[list[str]]:
    """For `status`. A job without any schedule is none: its failed runs still count."""
    listed = yield from list_jobs(services)
    late = [row for row in listed.jobs if row.state == "late" and not row.muted]
    bad = [row for row in listed.jobs if row.problem and row.schedule]
    problems = [listed.warning] if listed.warning else []
    if late:
        problems.append(f"{_name_jobs(late)} late. To fix it: see the last run in `aggregator jobs`")
    if bad:
        problems.append(
            f"{_name_jobs(bad)} sending a bad schedule. To fix it: correct it as `aggregator jobs` explains"
        )
    return problems


async def remove_job(services: Services, asked: JobRemoval) -> JobRow:
    """Raises `UnknownNameError`, `BadRequestError` and `StoreError`."""
    found = [row for row in (await run_in_slices(list_jobs(services))).jobs if _matches(row, asked)]
    if not found or services.schedules is None:
        raise UnknownNameError(f"no job matches {asked.name!r}: `aggregator jobs` lists them")
    if len(found) > 1:
        choices = "; ".join(f"{row.group[:NAME]} for {job_label(row)}" for row in found[:3])
        raise BadRequestError(
            f"{len(found):,} jobs have this name: add --service or --environment, or write {choices}"
        )
    row = found[0]
    if row.missing or asked.machine is not None:
        return await _remove_machines(services.schedules, row, asked.machine)
    await services.schedules.remove(row.group)
    return row


async def _remove_machines(schedules: ScheduleService, row: JobRow, name: str | None) -> JobRow:
    """Remove the machine with this name from the row's job. Without a name, remove all missing machines."""
    group = group_of(ScheduledJob(row.service, row.name, row.environment))
    machines = schedules.machines_of(group) if group in schedules.jobs else []
    if name is None:
        missing = {each.name for each in machines if each.state is MachineState.MISSING}
        await schedules.drop_machines(group, missing)
        return row
    if not any(each.name == name for each in machines):
        raise UnknownNameError(
            f"no machine named {name!r} has run {row.name}: `aggregator jobs` names the missing machines"
        )
    await schedules.drop_machines(group, {name})
    return replace(row, missing=name)


def _matches(row: JobRow, asked: JobRemoval) -> bool:
    names = (asked.name, counted_name(asked.name), counted_name(asked.name.removeprefix("./")))
    is_named = (row.name in names and not row.missing) or job_label(row) == asked.name
    wanted = ((asked.service, row.service), (asked.environment, row.environment))
    return (is_named or (len(asked.name) >= SHORTEST and row.group.startswith(asked.name))) and all(
        given is None or counted_name(given) == own for given, own in wanted
    )


def _name_jobs(rows: list[JobRow]) -> str:
    first, others = job_label(rows[0]), len(rows) - 1
    return f"{first} and {plural(others, 'other job')} are" if others else f"the job {first} is"


def _make_row(group: str, job: ScheduledJob, services: Services) -> Slowly[JobRow]:
    expected, now, known = expect_next(job), int(services.context.clock.now()), services.known
    if job.missing:
        expected = Expected(job.miss.expected, job.miss.deadline)
    if job.is_late or (expected and now > expected.deadline):
        state = "late"
    elif expected:
        state = "due" if now >= expected.at else "on time"
    else:
        state = "unwatched"
    policy = services.context.settings.policy
    return JobRow(
        name=job.name,
        service=job.service,
        environment=job.environment,
        group=group,
        state=state,
        schedule=describe_plan(job.plan if expected else job.latest_plan),
        problem=find_problem(job),
        last_run=rfc3339(job.run.ended) if job.run.ended else None,
        result=job.run.result or "started",
        seconds=job.run.seconds,
        machine=job.run.machine,
        next_run=rfc3339(expected.at) if expected else None,
        deadline=rfc3339(expected.deadline) if expected else None,
        counted=job.is_late and group in known.ledger.summaries,
        muted=bool(job.turn) and (yield from is_silenced(canonical(known.shared, group), known, policy)),
        missing=list_missing(job.missing) if job.missing else "",
    )
