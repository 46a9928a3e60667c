"""`aggregator jobs` lists the scheduled jobs, and `jobs remove` ends the watch of one."""

from node.api.schemas.jobs import JobList, JobRemoval, JobRow
from node.api.words.answers import NAME, ago, job_label, job_problem, next_text, safe
from node.cli.command import Answer, Cli
from node.cli.tables import table, wrap

NO_JOBS = "No job is watched. To watch one: aggregator exec --every 1d -- ./backup.sh"
COLUMNS = ("STATE", "LAST RUN", "RESULT", "NEXT RUN", "JOB")


def jobs(cli: Cli) -> Answer:
    return Answer(cli.node.jobs(), jobs_text)


def remove(
    cli: Cli, name: str, service: str | None, environment: str | None, machine: str | None
) -> Answer:
    return Answer(cli.node.remove_job(JobRemoval(name, service, environment, machine)), removed_text)


def removed_text(row: JobRow) -> str:
    if row.missing:
        return f"Removed {safe(job_label(row))}. If it runs there three times in a row, it is expected again."
    return f"Removed {safe(job_label(row))}. If it runs again, it is watched again."


def jobs_text(found: JobList) -> str:
    rows = found.jobs
    colours = ["high" if row.state == "late" else "" for row in rows]
    notes = [job_problem(row) for row in rows if row.problem]
    notes += [_late_text(row) for row in rows if row.counted and not row.muted]
    notes += [
        f"Why {job_label(row)} failed: aggregator show {row.error[:NAME]}" for row in rows if row.error
    ]
    notes += [f"Warning: {found.warning}"] if found.warning else []
    lines = "\n".join("\n  ".join(wrap(safe(note), 2)) for note in notes)
    return f"{table(COLUMNS, map(_cells, rows), NO_JOBS, colours)}\n\n{lines}".rstrip()


def _late_text(row: JobRow) -> str:
    if row.missing:
        group = row.group[:NAME]
        return (
            f"{job_label(row)} is late: aggregator show {group}. "
            f"If it should no longer run there: aggregator jobs remove {group}"
        )
    where = f"last ran on {row.machine}" if row.machine else "is late"
    return f"{job_label(row)} {where}: aggregator show {row.group[:NAME]}"


def _cells(row: JobRow) -> list[str]:
    state = "late, muted" if row.muted and row.state == "late" else row.state
    job = f"{job_label(row)}: {row.schedule}" if row.schedule else job_label(row)
    return [state, ago(row.last_run or "") or "-", row.result, next_text(row), job]
