"""Logs as GitHub's runner writes them, and the records of failed jobs."""

import re
from pathlib import Path

from aggregator.base.steps import finish
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.failures import describe_job
from aggregator.ci.logs.record import FailedJob, JobFailure, make_records
from aggregator.ci.runs import Job, Run
from aggregator.records.sample import redact_in_steps

WORKFLOW = ".github/workflows/ci.yml"
RUN = Run(
    repository="acme/shop", id=1, number=1, path=WORKFLOW, name="CI", branch="main",
    commit="f" * 40, conclusion="failure", started=0, ended=60,
)  # fmt: skip
TEXT = (Path(__file__).parent / "data" / "ci" / "noisy-jobs.txt").read_text(encoding="utf-8")
JOBS = dict(job.split(": ", 1) for job in TEXT.split("§ ")[1:])


def expand_job(name):
    """The command and the output of a noisy job. `»` marks each decisive line."""
    command, *lines = JOBS[name].splitlines()
    output = []
    for line in lines:
        times, text = re.fullmatch(r"(?:\*(\d+) )?(.*)", line).groups("1")
        output += [text.replace("{n}", str(n)).replace("¶", "\n") for n in range(int(times))]
    return command, "\n".join(output)


def step(command, output="", status=1, time="03:04:05"):
    script = command.split("\n")
    lines = [f"##[group]Run {script[0]}", *(f"\x1b[36;1m{line}\x1b[0m" for line in script)]
    lines += ["shell: /usr/bin/bash -e {0}", "##[endgroup]", *output.splitlines()]
    lines += [f"##[error]Process completed with exit code {status}."] if status else []
    return "".join(f"2026-01-02T{time}.1234567Z {line}\n" for line in lines)


def analyze(log, **options):
    analyzer = Analyzer(**options)
    analyzer.feed(log.encode() if isinstance(log, str) else log)
    return analyzer.finish()


def failed_job(command, output, job="test", **more):
    found = analyze(step(command, output))
    facts = FailedJob(
        workflow=WORKFLOW,
        job=job,
        step=found.step,
        command=found.command,
        category=found.category,
        key_lines=tuple(line.text for line in found.key_lines),
        style_report=found.style_report,
        **more,
    )
    (record,) = make_records([JobFailure(1, facts, facts.key_lines[0], found.excerpt)], {})
    return finish(redact_in_steps(record, {}))


def record_of(command, output, run=RUN):
    """The record of a job with one step, as the filer makes it."""
    failure = describe_job(run, Job(1, "test", "failure"), analyze(step(command, output)))
    return finish(redact_in_steps(make_records([failure], {})[0], {}))


INSTALLERS = ("pip", "uv-pip", "uv-sync", "poetry")
CHANGED_PACKAGES = [
    "acme-money 1.0.0 → 1.0.0.post1",
    "tax-rules 1.0.0 → 2.0.0",
    "zones 1.0.0 → 4.10.0.84",
]


def install_step(installer, colour):
    """The output of pip, uv 0.14 or Poetry 2.5 for 100 generated wheels, without downloads and warnings.

    Between `green` and `red`, three of the wheels and the project `storefront` got new versions.
    """
    path = Path(__file__).parent / "data" / "installers" / f"{installer}-{colour}.txt"
    return step("make install", path.read_text(encoding="utf-8"), status=0)
