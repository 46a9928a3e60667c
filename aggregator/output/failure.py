"""Reads the end of a failed command: its reason, its stack trace, and the lines that may be shown.

Standard output may be data, as in `pg_dump > file`. So only stack traces and failure messages are taken from it.
"""

import re
from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from aggregator.output.javascript import find_thrown
from aggregator.output.log_line import read_log_line
from aggregator.output.noise import says_error, says_problem
from aggregator.output.prefixes import remove_prefix
from aggregator.output.reason import ERROR, PLAIN, WARNING, Reason, find_reason, weigh
from aggregator.output.runners import find_failed_test
from aggregator.output.traces import LATER_LINES, Trace, find_last_trace

OUTPUT_LINES = 200  # at the end of standard output, in which a line that is marked as an error counts
LAST_LINES = 3  # in which any sentence about an error counts

# Compilers and linters: `a.c:3:1: error: …`, `a.ts(3,1): error TS2322`, `a.py:3:1: F401`, `  3:1  error  …`.
_DIAGNOSTIC = re.compile(
    r"^(?:\S{1,255}[\d)](?::| -) (?:(?:fatal )?error\b|[A-Z]{1,4}\d{3,4}\b)| {1,9}\d{1,9}:\d{1,9} {1,9}error "
    r"|[A-Z]{1,4}\d{3,4} (?:\[\*\] )?[A-Z`]|error\[|FAIL(?:ED|URE)?\b|[\w.]{1,99}(?:Error|Exception): "
    r"|(?:PHP )?Parse error: |(?:Failed to|Unable to|Could not|Cannot) [^\t,;|]++$)"
)
# Formatters and linters name the files that they can repair. The fixer for code style reads these lines.
_STYLE = re.compile(
    r"^(?:[Ww]ould reformat|unformatted: | {0,9}--> |\[warn\] )|would be reformatted|`--fix`"
)
_DATA = re.compile(
    r"""^(?:[{(<"']|\[[\[{"]|-- |INSERT |COPY |CREATE |\s{1,99}")|[\x00-\x1f]|[^\s\d][,;|]\S|\d[,;|][^\s\d]| \| """
)


class Failure(NamedTuple):
    reason: str  # empty if the command gave none
    trace: Trace | None
    logs: list[str]


def read_failure(errors: Sequence[str], output: Sequence[str] = ()) -> Failure:
    """`errors` and `output` are the last clean lines of standard error and standard output."""
    reason, trace = find_reason(errors), _find_trace(errors)
    test, _ = find_failed_test(errors)
    if test and not (trace and trace.raised.frames and trace.raised.message and _is_last(trace, errors)):
        return Failure(test, None, list(errors))
    if trace and trace.is_secondary and trace.raised.type != "ChildFailedError":
        # The program ended with a message, and Python complained afterwards.
        above = errors[: trace.numbers[0]]
        if above and above[-1].startswith("Exception ignored"):
            first = next(n for n, line in enumerate(above) if line.startswith("Exception ignored"))
            earlier = read_failure(above[:first], output)
            if earlier.reason:
                return earlier._replace(logs=[*earlier.logs, *errors[first:]])
    if trace:
        return Failure(reason.text, trace, list(errors))
    test, shown = find_failed_test(output)
    if test:
        return Failure(test, None, [*errors, *shown])
    if reason.weight == ERROR:
        return Failure(reason.text, None, list(errors))
    return _read_output(output, reason, errors)


def read_mixed(lines: Sequence[str]) -> Failure:
    """The same for a command whose two outputs are one stream. Any line may be standard output."""
    failure = read_failure(lines)
    test, shown = find_failed_test(lines)
    if failure.trace or test:
        return failure._replace(logs=failure.trace.lines if failure.trace else shown)
    if failure.reason and failure.reason == find_thrown(lines):
        return failure._replace(logs=[failure.reason])
    words = [line for line in lines[-OUTPUT_LINES:] if not _is_data(line)]
    reason, style = read_failure(words).reason, _find_style_report(words)
    logs = [
        line
        for line in words
        if line in style
        or says_error(line)
        or weigh(line).weight == WARNING
        or (reason and reason in line)
    ]
    return Failure(reason, None, logs)


def _read_output(output: Sequence[str], said: Reason, errors: Sequence[str]) -> Failure:
    """`said` is the best that standard error has."""
    trace = _find_trace(output, is_running=True)
    if trace and trace.raised.frames:
        return Failure(said.text or trace.raised.type, trace, [*errors, *trace.lines])
    # A command that explains itself on standard error is overruled only by its very last words.
    last = [line for line in output if line.strip()][
        -(LATER_LINES if said.weight >= PLAIN else OUTPUT_LINES) :
    ]
    messages = [
        line
        for index, line in enumerate(last)
        if _is_message(line, said.weight < PLAIN and len(last) - index <= LAST_LINES)
    ]
    reason = find_reason(messages)
    kept = {*messages, *_find_style_report(last)}
    is_better = reason.weight > said.weight
    return Failure(
        reason.text if is_better else said.text, None, [*errors, *filter(kept.__contains__, last)]
    )


def _find_style_report(lines: Sequence[str]) -> set[str]:
    """ESLint names a file in the line above its findings."""
    files = {
        line for line, below in pairwise(lines) if line.startswith("/") and _DIAGNOSTIC.match(below)
    }
    return files | {
        line for line in lines if _STYLE.search(line) or (_DIAGNOSTIC.match(line) and not _is_data(line))
    }


def _find_trace(lines: Sequence[str], is_running: bool = False) -> Trace | None:
    """The last stack trace. A structured log has it in a field of its last error."""
    if trace := find_last_trace(lines, is_running=is_running):
        return trace
    for line in reversed(lines[-LATER_LINES:]):
        if (logged := read_log_line(line)) and logged.is_error:
            return find_last_trace(logged.stack.split("\n"))
    return None


def _is_last(trace: Trace, lines: Sequence[str]) -> bool:
    """Whether no summary of a test runner follows."""
    return not any(
        line.lstrip().startswith(("=", "FAIL", "# fail", "Tests")) for line in lines[trace.numbers[0] :]
    )


def _is_data(line: str) -> bool:
    logged = read_log_line(line)
    return bool(_DATA.search(line)) and not (
        logged and logged.level and not line.partition("\t")[0].isdecimal()
    )


def _is_message(line: str, is_last: bool) -> bool:
    line = remove_prefix(line)
    if _DIAGNOSTIC.match(line) and not line.startswith("FAIL"):
        return True
    if _is_data(line):
        return False
    if logged := read_log_line(line):
        return logged.is_error
    return bool(_DIAGNOSTIC.match(line)) or (is_last and " " in line and says_problem(line))
