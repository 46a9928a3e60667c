"""A failed job as a record, and which failed jobs are one error.

An error is a workflow file with a failing test, or else with a key line without its values. Many tests that fail for
one reason are named after that reason. A failed assertion is no such reason, because most of them look alike.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Literal, NamedTuple

import msgspec

from aggregator.base import limits
from aggregator.ci.logs.analyze import FailedTest
from aggregator.ci.logs.packages import Installed
from aggregator.ci.runs import short_hash, without_matrix
from aggregator.ci.states.shared import SEVERITY
from aggregator.output.docker import find_failed_command
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_for_signature, redact_text
from aggregator.signature import sign
from aggregator.signature.cause import CI_FINGERPRINT
from aggregator.signature.message import make_template
from aggregator.state.ci import CiError, SinceGreen, service_of

TESTS = 50  # that a record names
_TEST = "test "  # begins the cause of an error that is named after a test
_IDS = re.compile(r"/actions/runs/(\d{1,20})(?:/job/(\d{1,20}))?\Z")
_ASSERTION = re.compile(r"assert|\bexpect|\bwant\b|\bshould\b|not equal|!=", re.IGNORECASE)
_LABELS = re.compile(r"^(?:\W|(?:FAILED|FAIL|ERROR|E)\b)+")
_DURATION = re.compile(r"\s*[(\[][\d.]+ ?m?s[)\]]")
_WORD = re.compile(r"(?<![<\w])\w")
_NAME = re.compile(r"""['"`]((?!tmp)[A-Za-z_:.-]{2,80})['"`]""")
_NUMBER = re.compile(r"\b[\da-f]{7,}\b|\d[\d.]*")
_POSITION = re.compile(r"(?<=\w)(?::\d+){1,2}\b|\(\d+,\d+\)")
_BARE_POSITION = re.compile(r" *+\d++:\d++ ")
_RUNNER = re.compile(r"(?i)\b(?:ubuntu|macos|windows)-(?:latest|\d)[\w.-]*")
_OFFERED = re.compile(r" \(from versions: .*")  # pip lists other ones for each Python, and each week
# What differs in the name of one test between the jobs of a matrix, or after lines were added above it.
_VARYING = re.compile(
    r"(?<=[\w)])\[.*\]$|(?<=\w)\(\w+: .*\)$"  # parameters
    r"|^\[[^\]]+\] \u203a |:\d+:\d+(?= \u203a)| \(line \d+\)"  # browser and position
)
_OLD_UNITTEST = re.compile(r"^(\w+) \(([\w.]+\.[A-Z]\w*)\)$")  # before Python 3.11


class FailedJob(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The entry `ci` in the context of a record."""

    repository: str = ""
    workflow: str  # path of its file
    name: str = ""  # of the workflow
    job: str = ""  # with the values of its matrix; empty: the run had no failed job
    step: str = ""
    command: str = ""
    kind: Literal["failure", "timeout", "invalid", "no-log"] = "failure"
    category: str = ""
    advice: str = ""
    key_lines: tuple[str, ...] = msgspec.field(default=(), name="clues")  # redaction hides a "key"
    tests: tuple[str, ...] = ()
    branch: str = ""
    commit: str = ""
    url: str = ""
    seconds: int = 0  # that the job took
    earlier_seconds: tuple[int, ...] = ()  # that it took in the last green runs; only after a time-out
    fix: bool = True  # these two as in `Analysis`
    style_report: tuple[str, ...] = ()
    stack_traces: tuple[str, ...] = ()  # from `PytestTraces`
    title: str = ""  # of a manual run that has one of its own
    runner: str = ""  # as in `Job`
    since_green: SinceGreen | None = None


class JobFailure(NamedTuple):
    id: int  # of the job; 0: the run had no failed job
    job: FailedJob
    message: str  # the best key line, or our own words
    excerpt: str = ""
    reason: str = ""  # why its first test failed
    failed_tests: tuple[FailedTest, ...] = ()  # these two as in `Analysis`
    has_more_tests: bool = False
    installed: Installed = Installed()


def is_superseded(record: ErrorRecord, error: CiError) -> bool:
    """Whether the error has a newer failure than this one. Ids grow, and a re-run gives its jobs new ones."""
    job = failed_job_of(record)
    ids = _IDS.search(job.url) if job else None
    if ids is None:
        return False
    first = min((each for each, _ in error.jobs), default=0)
    return int(ids[1]) < error.run or 0 < int(ids[2] or 0) < first


def key_line_of(record: ErrorRecord) -> str:
    """A second line of the message only serves the title."""
    return record.message.partition("\n")[0]


def failed_job_of(record: ErrorRecord) -> FailedJob | None:
    """None: the record does not come from CI."""
    try:
        return msgspec.convert(record.context.get("ci"), FailedJob)
    except msgspec.ValidationError:
        return None


def with_since_green(record: ErrorRecord, since: SinceGreen) -> ErrorRecord:
    """Fixes without a node have no shared state, so they read the comparison from the record."""
    if not since.packages and not since.is_same_commit:
        return record
    job = record.context["ci"] | {"since_green": msgspec.json.decode(msgspec.json.encode(since))}
    return msgspec.structs.replace(record, context={"ci": job})


def make_records(failures: Sequence[JobFailure], known: Mapping[str, CiError]) -> list[ErrorRecord]:
    """One record for each failed job of an attempt; `owners` may split a job. `known`: by group."""

    def rank(record: ErrorRecord) -> tuple[bool, bool]:
        error = known.get(sign(record).group)
        return (error.is_flaky, not error.is_open) if error else (False, True)

    return [
        min(
            (
                name_failure(failure, cause)
                for cause in (causes if causes[0].startswith(_TEST) else causes[:1])
            ),
            key=rank,
        )
        for failure, causes in zip(failures, find_causes(failures), strict=True)
    ]


def find_causes(failures: Sequence[JobFailure]) -> list[list[str]]:
    """For each failed job of an attempt: the texts that may name its error, the best first."""
    reasons = [mask_reason(each) for each in failures]
    tests_by_reason = dict[str, set[str]]()
    for failure, reason in zip(failures, reasons, strict=True):
        tests_by_reason.setdefault(reason, set()).update(_tests_of(failure))
    causes: list[list[str]] = []
    for failure, reason in zip(failures, reasons, strict=True):
        is_shared = (
            len(tests_by_reason[reason]) > 1 and reason and not _ASSERTION.search(_reason_of(failure))
        )
        tests = [cause_of_test(each) for each in _tests_of(failure)]
        causes.append([reason, *tests] if is_shared else tests or [reason or _place_of(failure.job)])
    return causes


def name_failure(failure: JobFailure, cause: str) -> ErrorRecord:
    job = failure.job
    if job.tests and cause.startswith(_TEST):
        return _record(failure, cause, bare_test(job.tests[0]).rpartition("::")[2])
    return _record(failure, cause, job.step if job.key_lines and not _reason_of(failure) else "")


def fingerprint_of(repository: str, workflow: str, cause: str) -> list[str]:
    return [_shorten(part) for part in (CI_FINGERPRINT, repository, workflow, cause)]


def cause_of_test(bare: str) -> str:
    return _shorten(_TEST + bare)


def mask_reason(failure: JobFailure) -> str:
    return _shorten(_reason_of(failure))


def bare_test(name: str) -> str:
    """Without parameters, and the same on every operating system."""
    return _OLD_UNITTEST.sub(
        r"\1 (\2.\1)", _VARYING.sub("", name[: limits.NAME_CHARS]).replace("\\", "/")
    )


def _tests_of(failure: JobFailure) -> list[str]:
    return sorted(set(map(bare_test, failure.job.tests)))


def _reason_of(failure: JobFailure) -> str:
    """The key line without tests, positions and values; empty if nothing is left."""
    job = failure.job
    if not job.key_lines or job.kind != "failure" or job.category == "killed":
        return ""
    line = _OFFERED.sub("", failure.reason if job.tests else job.key_lines[0])
    for test in sorted(job.tests, key=len, reverse=True):
        line = line.replace(test, "")
    for values in re.findall(r" \(([^)]*)", job.job):
        for value in values.split(", "):
            if "-" in value and len(value) > 3:  # `ubuntu-latest`; the template masks versions
                line = line.replace(value, "0")
    line = _LABELS.sub("", _POSITION.sub("", _DURATION.sub("", line))).replace("\\", "/")
    line = redact_for_signature(line)
    if job.category == "docker_build" and (command := find_failed_command(line)):
        return f"RUN {_NUMBER.sub('0', command)}"  # a template would mask all of it
    template = make_template(line) if line else ""
    if not _WORD.search(template):  # such as the bare name of a file
        return ""
    # Code does not change between two runs as data does, so a quoted name tells causes apart.
    return " ".join([template, *(name for name in _NAME.findall(line) if name not in template)])


def _place_of(job: FailedJob) -> str:
    step = "" if job.kind == "timeout" else make_template(job.step)  # time ends in any step
    return f"{job.kind} {make_template(_RUNNER.sub('0', without_matrix(job.job)))} {step}"


def _record(failure: JobFailure, cause: str, subject: str) -> ErrorRecord:
    """`subject`: the test or step that the title names, unless the key line does."""
    job, message = failure.job, re.sub(f"{_DURATION.pattern}$", "", failure.message)
    if (
        not job.tests
        and job.key_lines
        and (job.category == "no_output" or message.startswith("[warn] "))
    ):
        subject = job.step  # the line is only a command or a file
    name = job.name if subject in message else redact_text(subject)
    return ErrorRecord(
        type=f"{name} failed",
        message="\n".join(filter(None, [message, _find_sequel(failure)])),
        severity=SEVERITY,
        service=service_of(job.repository),
        fingerprint=fingerprint_of(job.repository, job.workflow, cause),
        logs=failure.excerpt.split("\n") if failure.excerpt else [],
        context={"ci": msgspec.json.decode(msgspec.json.encode(job))},
    ).cut()


def _find_sequel(failure: JobFailure) -> str:
    """The reason or the file that the key line lacks. The title shows both."""
    job, line = failure.job, failure.message
    if job.kind != "failure" or job.category == "killed":
        return ""
    if job.tests and failure.reason not in line:
        after = _line_after(failure.reason, failure.excerpt)
        return f"{failure.reason}, {after}" if after.startswith("Received") else failure.reason
    if _BARE_POSITION.match(line):  # ESLint names the file once, above its problems
        above = failure.excerpt.partition(line)[0].rstrip().split("\n")
        heading = next((each for each in reversed(above) if not _BARE_POSITION.match(each)), "")
        return heading if "." in heading and " " not in heading else ""
    after = _line_after(line, failure.excerpt)
    return after if line.endswith(":") or after.startswith("--> ") else ""


def _line_after(line: str, excerpt: str) -> str:
    return excerpt.partition(f"{line}\n")[2].partition("\n")[0].strip(" \t…")


def _shorten(part: str) -> str:
    return part if len(part) <= limits.NAME_CHARS else f"{part[:200]} {short_hash(part, 12)}"
