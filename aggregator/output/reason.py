"""Finds the line that says why a command failed."""

import re
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import NamedTuple

from aggregator.output import javascript
from aggregator.output.log_line import read_log_line
from aggregator.output.noise import (
    is_closing,
    is_noise,
    is_progress,
    names_no_cause,
    says_error,
    says_problem,
    states_cause,
)
from aggregator.output.prefixes import remove_prefix

MESSAGE_LINES = 3
CAUSE_LINES = 10
NEAR = 3  # lines before `upload failed` that may say why

# The beginning of a line that is left out: `backup.sh: line 3: `, `curl: (7) `, `ERROR: `.
_BEFORE = re.compile(
    r"^(?:\S{1,255}: (?:line )?\d{1,9}: {1,9}|curl: \(\d{1,3}\) |make: \*\*\* |Caused by: |E: "
    r"|(?i:\[?(?:error|fatal|critical)\]?:? ))(?=\S)"
)
# Such a line belongs to the error above it.
_ADVICE = re.compile(
    r"(?i)^(?:\W|\d|(?:please|if|you|to|try|use|make sure|check|this|it|and|or|note|details?"
    r"|description|context|line)\b)|\?$"
)
_TIME = re.compile(r"\[?\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[\d.,]{0,12}(?:Z|[+-]\d\d:?\d\d)?\]?:? ")
_CLOCK = re.compile(
    r"^\[?[\w/ ]{0,16}\d\d:\d\d:\d\d[\d.,]{0,10}(?: [A-Z]{2,5}){0,2}(?: \d{4})?\]?:? (?:- )?"
)
_WARNING = re.compile(r"Warning: |^npm (?i:warn) |\b(?:[Rr]etrying|ignored|ignoring|continuing)\b")
_BULLET = re.compile(r"^[ >]++(?:\d{1,2}: )?")
_CRASH = re.compile(r"\d (?:Segmentation fault|Bus error)|^what\(\): ")

# How well a line explains a failure.
NOTHING, CLOSING, WARNING, PLAIN, VAGUE, ERROR = range(6)


class Reason(NamedTuple):
    text: str = ""
    weight: int = NOTHING


def find_reason(lines: Sequence[str]) -> Reason:
    """The last line that states a problem, else the last line. Noise, progress and closing words are passed over."""
    best = Reason()
    passed = 0
    is_plain = False  # the last line that counts is an ordinary one
    for line, reason in _weigh_from_end(lines):
        if reason.weight == ERROR:
            return reason
        if (
            reason.weight == PLAIN
            and not is_plain
            and not line[0].isspace()
            and not _ADVICE.search(reason.text)
        ):
            if states_cause(reason.text):
                return Reason(reason.text, max(best.weight, PLAIN))
            is_plain = True
        if is_plain and not reason.weight and is_progress(line):
            break  # the program went on after any earlier error
        # A warning is the reason only if nothing follows it.
        if reason.weight == WARNING and not best.text:
            best = Reason(reason.text, PLAIN)
        elif reason.weight > best.weight and reason.weight != WARNING:
            best = reason
        passed += best.weight == VAGUE
        if passed > NEAR:
            break
    return best


def is_log(lines: Sequence[str]) -> bool:
    """Whether these lines are the output of a program, and not one message."""
    if len(lines) == 1:
        return bool((logged := read_log_line(lines[0])) and logged.is_structured)
    return len(lines) > MESSAGE_LINES or any(
        read_log_line(line) or weigh(line).weight < PLAIN for line in lines
    )


def _weigh_from_end(lines: Sequence[str]) -> Iterator[tuple[str, Reason]]:
    for index in reversed(range(len(lines))):
        line = lines[index]
        if line.startswith("Node.js v") and (thrown := javascript.find_thrown(lines[: index + 1])):
            yield line, Reason(thrown, ERROR)
        elif line.strip():
            yield line, _add_cause(weigh(line), line, lines[index + 1 : index + CAUSE_LINES])


def _add_cause(reason: Reason, line: str, below: Sequence[str]) -> Reason:
    """R, Gradle and Rust's anyhow say what failed in one line, and why in a later one."""
    if reason.weight < VAGUE:
        return reason
    if list(below[:2]) == ["", "Caused by:"]:
        below = below[2:]
    elif not (line.startswith("Execution failed for task ") or line.rstrip().endswith(") :")):
        return reason
    causes = list(takewhile(lambda each: each.startswith(("  ", "> ")), below))
    if not causes:
        return reason
    return Reason(f"{reason.text.rstrip(' :.')}: {_BULLET.sub('', causes[-1])}", ERROR)


def weigh(line: str) -> Reason:
    """What one clean line says, without time and level, and how well that explains a failure."""
    line = remove_prefix(line).strip()
    if is_noise(line):
        return Reason()
    logged = read_log_line(line)
    level = logged.level if logged else ""
    timeless = _TIME.sub("", line, count=1)
    said = logged.message if logged else _CLOCK.sub("", timeless)
    text = said if logged and logged.is_structured else _BEFORE.sub("", timeless, count=1)
    is_error = level in ("error", "fatal") or says_error(said) or bool(_CRASH.search(line))
    if is_closing(said):
        return Reason(text, CLOSING) if is_error or says_problem(said) else Reason()
    if level not in ("error", "fatal"):
        if is_progress(said) or (level == "info" and not is_error):
            return Reason()
        if level or _WARNING.search(said):
            return Reason(text, WARNING)
    if names_no_cause(said) and not (logged and logged.is_structured):
        return Reason(text, VAGUE)
    return Reason(text, ERROR if is_error else PLAIN)
