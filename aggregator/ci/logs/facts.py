"""What the record of a failed CI job tells the fixers."""

import msgspec

from aggregator.records.record import ErrorRecord
from aggregator.state.ci import SinceGreen


class JobFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The value of `ci` in the context of the record."""

    workflow: str  # the path of its file
    job: str = ""  # as GitHub shows it, with matrix values
    step: str = ""
    command: str = ""
    category: str = ""
    branch: str = ""
    kind: str = "failure"  # or timeout, invalid, no-log
    key_lines: tuple[str, ...] = msgspec.field(default=(), name="clues")  # redaction hides a "key"
    seconds: float = 0
    earlier_seconds: tuple[float, ...] = ()  # how long the job took in recent green runs
    fix: bool = True  # False: a pattern of the operator forbids a pull request
    style_report: tuple[str, ...] = ()
    since_green: SinceGreen | None = None
    stack_traces: tuple[str, ...] = ()  # from `PytestTraces`

    @property
    def message(self) -> str:
        return self.key_lines[0] if self.key_lines else ""


def read_facts(record: ErrorRecord) -> JobFacts | None:
    """None: the record is not about a CI job."""
    try:
        return msgspec.convert(record.context.get("ci"), JobFacts)
    except msgspec.ValidationError:
        return None
