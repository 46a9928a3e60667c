"""What the record of a failed CI job tells the fixers."""

import msgspec

from aggregator.records.record import ErrorRecord


class JobFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The value of `ci` in the context of the record."""

    workflow: str  # the path of its file
    job: str = ""  # as GitHub shows it, with matrix values
    step: str = ""
    command: str = ""
    category: str = ""
    branch: str = ""
    timed_out: bool = False
    green_seconds: tuple[float, ...] = ()  # how long the job took in recent green runs
    flaky: bool = False
    fix: bool = True  # False: a pattern of the operator forbids a pull request
    style_report: tuple[str, ...] = ()


def read_facts(record: ErrorRecord) -> JobFacts | None:
    """None: the record is not about a CI job."""
    try:
        return msgspec.convert(record.context.get("ci"), JobFacts)
    except msgspec.ValidationError:
        return None
