"""A failed job as a record, and which failed jobs are one error.

An error is a workflow file with a failing test, or else with a key line without its values. Many tests that fail for
one reason are named after that reason. A failed assertion is no such reason, because most of them look alike.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Literal, NamedTuple

import msgspec

from aggregator import limits
from aggregator.ci.runs import short_hash, without_matrix
from aggregator.ci.shared import SEVERITY, service_of
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_for_signature, redact_text
from aggregator.signature import sign
from aggregator.signature.cause import CI_FINGERPRINT
from aggregator.signature.message import make_template
from aggregator.state.ci import CiError

TESTS = 50  # that a record names
_ASSERTION = re.compile(r"assert|\bexpect|\bwant\b|\bshould\b|not equal|!=", re.IGNORECASE)
_LABELS = re.compile(r"^(?:\W|(?:FAILED|FAIL|ERROR|E)\b)+")
_DURATION = re.compile(r"\s*[(\[][\d.]+ ?m?s[)\]]")
_WORD = re.compile(r"(?<![<\w])\w")
_NAME = re.compile(r"""['"`]((?!tmp)[A-Za-z_:.-]{2,80})['"`]""")
_POSITION = re.compile(r"(?<=\w)(?::\d+){1,2}\b|\(\d+,\d+\)")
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


class JobFailure(NamedTuple):
    id: int  # of the job; 0: the run had no failed job
    job: FailedJob
    message: str  # the best key line, or our own words
    excerpt: str = ""
    reason: str = ""  # why its first test failed


def failed_job_of(record: ErrorRecord) -> FailedJob | None:
    """None: the record does not come from CI."""
    try:
        return msgspec.convert(record.context.get("ci"), FailedJob)
    except msgspec.ValidationError:
        return None


def make_records(failures: Sequence[JobFailure], known: Mapping[str, CiError]) -> list[ErrorRecord]:
    """One record for each failed job of an attempt. `known`: by group."""
    reasons = [_reason_of(each) for each in failures]
    tests_by_reason = dict[str, set[str]]()
    for failure, reason in zip(failures, reasons, strict=True):
        tests_by_reason.setdefault(reason, set()).update(_tests_of(failure))
    records: list[ErrorRecord] = []
    for failure, reason in zip(failures, reasons, strict=True):
        is_shared = len(tests_by_reason[reason]) > 1 and reason and not _ASSERTION.search(reason)
        if failure.job.tests and not is_shared:
            records.append(_choose_test(failure, known))
        else:
            step = failure.job.step if failure.job.key_lines and not reason else ""
            records.append(_record(failure, reason or _place_of(failure.job), step))
    return records


def _choose_test(failure: JobFailure, known: Mapping[str, CiError]) -> ErrorRecord:
    """A test that is broken already keeps its issue. A flaky one must not hide the others."""

    def rank(record: ErrorRecord) -> tuple[bool, bool]:
        error = known.get(sign(record).group)
        return (error.is_flaky, not error.is_open) if error else (False, True)

    return min(
        (_record(failure, f"test {test}", test.rpartition("::")[2]) for test in _tests_of(failure)),
        key=rank,
    )


def _tests_of(failure: JobFailure) -> list[str]:
    """Without parameters, and the same on every operating system."""
    names = (_VARYING.sub("", test).replace("\\", "/") for test in failure.job.tests)
    return sorted({_OLD_UNITTEST.sub(r"\1 (\2.\1)", name) for name in names})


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
    name = job.name if subject in message else redact_text(subject)
    parts = [CI_FINGERPRINT, job.repository, job.workflow, cause]
    return ErrorRecord(
        type=f"{name} failed",
        message=message,
        severity=SEVERITY,
        service=service_of(job.repository),
        fingerprint=[_shorten(part) for part in parts],
        logs=failure.excerpt.split("\n") if failure.excerpt else [],
        context={"ci": msgspec.json.decode(msgspec.json.encode(job))},
    ).cut()


def _shorten(part: str) -> str:
    return part if len(part) <= limits.NAME_CHARS else f"{part[:200]} {short_hash(part, 12)}"
