"""One error in a running log."""

from typing import NamedTuple

from aggregator.output.log_line import Level
from aggregator.output.traces import Trace


class Finding(NamedTuple):
    number: int  # of its first line, counted from 1
    last: int  # the number of its last line
    message: str  # of the log line; empty for a stack trace that no such line announces
    level: Level
    trace: Trace | None
    logs: list[str]  # earlier lines of its source, which must pass `remove_data`, and then its own lines
    own: int = 1  # how many of `logs` are its own
    source: str = ""  # as its wrappers name it
    process: str = ""  # as its logger names it
    head: str = ""  # the beginning of its first line with all wrappers, which may name a host and a time
    type: str = ""  # a phrase that names an error without a stack trace, such as `Slurm job crashed`
    is_kill: bool = False  # A scheduler has killed the job.
