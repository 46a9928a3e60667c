"""The text of an issue about a missed run. Only its status line is written again."""

import re

from aggregator.base.text import code_span, dated_time
from aggregator.issues.bundles import Bundle
from aggregator.issues.task import FilingSettings
from aggregator.issues.text.footer import MUTE_CHARS, finish_body
from aggregator.issues.text.issue_status import with_line
from aggregator.redact import redact_public
from aggregator.schedules.misses import list_missing
from aggregator.schedules.plans import describe_plan
from aggregator.state.jobs import MissingMachines, ScheduledJob

_SHOWN = re.compile(r"<!-- error-aggregator-job turn=(\d{1,15}) -->")


def body(bundle: Bundle, job: ScheduledJob, settings: FilingSettings) -> str:
    # A new issue is open. If the job is back already, that turn is still to be made.
    status = _status_line(job, job.edition if job.is_late else 1)
    facts = {"Job": job.name, "Service": job.service, "Environment": job.environment}
    remove = f"aggregator jobs remove {bundle.group[:MUTE_CHARS]}"
    obsolete = (
        "these machines should no longer run the job" if job.missing else "the job no longer exists"
    )
    details = [
        "\n".join(f"- {label}: {_code(text)}" for label, text in facts.items() if text),
        "Check that its machine and the node there are running, that cron or its timer still starts it, "
        f"and that no run hangs. If {obsolete}, run `{remove}`.",
    ]
    end = "no machine is missing" if job.missing else "the next run ends"
    return finish_body(bundle, settings, [status], details, f"and closes it when {end}.")


def read_turn(body: str) -> int | None:
    shown = _SHOWN.search(body)
    return int(shown[1]) if shown else None


def with_status(body: str, job: ScheduledJob) -> str:
    return with_line(body, _SHOWN, _status_line(job, job.edition))


def _status_line(job: ScheduledJob, turn: int) -> str:
    return f"{describe_state(job)} <!-- error-aggregator-job turn={turn} -->"


def _describe_missing(job: ScheduledJob, missing: MissingMachines) -> str:
    name, machines = _code(job.name), _code(list_missing(missing, most=len(missing.names)))
    if not job.is_late:
        return f"**Back:** {name} runs again on {machines}, or is no longer expected there."
    return (
        f"**Late:** {name} did not run on {machines}, although other machines ran it. "
        f"On {_code(job.run.machine)}, its last run ended at {_time(job.run.ended)}."
    )


def describe_state(job: ScheduledJob) -> str:
    if job.missing:
        return _describe_missing(job, job.missing)
    name, miss, last = _code(job.name), job.miss, _describe_run(job)
    if job.is_late:
        return (
            f"**Late:** {name} was expected at {_time(miss.expected)}, and no run had ended by "
            f"{_time(miss.deadline)}. Its schedule is {_code(describe_plan(job.plan))}. {last}"
        )
    missed = f" It had missed the run of {_time(miss.expected)}." if miss.expected else ""
    if job.is_watched:
        return f"**Back:** {name} runs again. {last}{missed}"
    return f"**Removed:** {name} is no longer watched. {last}{missed}"


def _describe_run(job: ScheduledJob) -> str:
    run = job.run
    if not run.ended:
        return f"A run started at {_time(job.started)}, but none has ended."
    where = f" on {_code(run.machine)}" if run.machine else ""
    return (
        f"Its last run {'succeeded' if run.result == 'ok' else 'failed'} at {_time(run.ended)}{where}."
    )


def _time(seconds: int) -> str:
    return f"{dated_time(seconds)} UTC"


def _code(text: str) -> str:
    return code_span(redact_public(text))
