"""The text of an issue about a missed run. Only its status line and the machines in its title are written again."""

import re

from aggregator.base.text import code_span, dated_time
from aggregator.issues.bundles import Bundle
from aggregator.issues.task import FilingSettings
from aggregator.issues.text.footer import MUTE_CHARS, finish_body
from aggregator.issues.text.heading import TITLE_CHARS, short
from aggregator.issues.text.issue_status import with_line
from aggregator.redact import redact_public
from aggregator.schedules.misses import list_missing
from aggregator.schedules.plans import describe_plan
from aggregator.state.jobs import ScheduledJob

_SHOWN = re.compile(r"<!-- error-aggregator-job turn=(\d{1,15}) -->")
_NAMED = re.compile(r"(?<= did not run on )[^\s:,]++(?:(?:,| and) (?:\d+ more|[^\s:,]++))*+")


def body(bundle: Bundle, job: ScheduledJob, settings: FilingSettings) -> str:
    # A new issue is open. If the job is back already, that turn is still to be made.
    status = _status_line(job, job.edition if job.is_late else 1)
    facts = {"Job": job.name, "Service": job.service, "Environment": job.environment}
    remove = f"aggregator jobs remove {bundle.group[:MUTE_CHARS]}"
    if job.missing:
        advice = (
            f"If these machines should no longer run the job, run `{remove}`. "
            "To remove only one of them, add `--machine NAME`."
        )
        closing = "and closes it when each of these machines has run the job again."
    else:
        advice = f"If the job no longer exists, run `{remove}`."
        closing = "and closes it when the next run ends."
    details = [
        "\n".join(f"- {label}: {_code(text)}" for label, text in facts.items() if text),
        "Check that its machine and the node there are running, that cron or its timer still starts it, "
        f"and that no run hangs. {advice}",
    ]
    return finish_body(bundle, settings, [status], details, closing)


def read_turn(body: str) -> int | None:
    shown = _SHOWN.search(body)
    return int(shown[1]) if shown else None


def with_status(body: str, job: ScheduledJob) -> str:
    return with_line(body, _SHOWN, _status_line(job, job.edition))


def rename(title: str, job: ScheduledJob) -> str | None:
    """The issue's title with the machines that are missing now. None if it stays as it is."""
    if not job.missing:
        return None
    names = redact_public(list_missing(job.missing))
    renamed = short(_NAMED.sub(lambda _: names, title, count=1), TITLE_CHARS)
    return None if renamed == title else renamed


def _status_line(job: ScheduledJob, turn: int) -> str:
    return f"{describe_state(job)} <!-- error-aggregator-job turn={turn} -->"


def describe_state(job: ScheduledJob) -> str:
    name, miss, last = _code(job.name), job.miss, _describe_run(job)
    if job.missing:
        machines = _code(list_missing(job.missing, len(job.missing.names)))
        if not job.is_late:
            return f"**Back:** no machine is missing. {name} runs again on {machines}, or is no longer expected there."
        return (
            f"**Late:** {name} did not run on {machines}, although other machines ran it. "
            f"On {_code(job.run.machine)}, its last run ended at {_time(job.run.ended)}, "
            f"and the next was expected at {_time(miss.expected)}."
        )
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
