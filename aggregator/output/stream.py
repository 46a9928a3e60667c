"""Finds each stack trace and each line of level error in a log of any length, in bounded memory.

Nothing marks the end of a stack trace. So a finding is returned only when enough lines have followed it, or when the
caller says that its lines are old enough.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

from aggregator.output.log_line import Level, LogLine, read_log_line
from aggregator.output.prefixes import remove_prefix
from aggregator.output.traces import Trace, find_last_trace, find_traces
from aggregator.output.wrapped import RecentFailures, list_causes

LINES = 6_000  # that are read at once
CHARS = 1024 * 1024
OPEN_LINES = 120  # a finding this close to the end may still grow
KEPT_LINES = 500  # a stack trace may have begun in them
LOG_LINES = 20  # before a finding, that are returned with it

_PRIORITIES = {f"<{number}>" for number in range(8)}  # of syslog
_MAY_BE_ERROR = re.compile(
    r"err|eror|fata|ftl|crit|severe|panic|alert|emerg|exception|level\W{1,4}\d|priority|^<|[ef]\d{4} "
)


class Finding(NamedTuple):
    number: int  # of its first line, counted from 1
    last: int  # the number of its last line
    message: str  # of the log line; empty for a stack trace that no such line announces
    level: Level
    trace: Trace | None
    logs: list[str]  # the lines before it, and its first one


class LogReader:
    """A line of level error and the stack trace below it are one finding."""

    def __init__(self) -> None:
        self.count = 0  # lines so far
        self._lines: list[str] = []
        self._unread: list[str] = []  # the same, but lines of returned findings are empty
        self._chars = 0
        self._recent = RecentFailures()

    def feed(self, lines: Iterable[str]) -> list[Finding]:
        """Add clean lines. Their findings may come from a later call."""
        found: list[Finding] = []
        for line in lines:
            self._lines.append(line)
            self._unread.append(line)
            self._chars += len(line)
            self.count += 1
            if len(self._lines) >= LINES or self._chars >= CHARS:
                found += self.flush(self.count - min(OPEN_LINES, len(self._lines) // 8))
        return found

    def flush(self, until: int | None = None) -> list[Finding]:
        """The findings that end in line `until` or before it. Without `until`, all of them."""
        first = self.count - len(self._lines) + 1
        least = self._count_surplus()
        drop = max(least, len(self._lines) - KEPT_LINES)
        ready: list[Finding] = []
        for indexes, logged, trace in sorted(self._find(), key=lambda each: each[0][0]):
            start, end = indexes[0], indexes[-1]
            if until is not None and first + end > until and start >= least:
                drop = min(drop, start)
                continue
            logs = self._lines[max(0, start - LOG_LINES) : start + 1]
            if not trace or self._recent.add(list_causes(trace.raised)):
                ready.append(
                    Finding(first + start, first + end, logged.message, logged.level, trace, logs)
                )
            for index in indexes:
                self._unread[index] = ""
        del self._lines[:drop], self._unread[:drop]
        self._chars = sum(map(len, self._lines))
        return ready

    def _count_surplus(self) -> int:
        """How many lines must go so that half of the room is free."""
        count, chars = 0, self._chars
        while chars > CHARS // 2:
            chars -= len(self._lines[count])
            count += 1
        return max(count, len(self._lines) - LINES // 2)

    def _find(self) -> Iterable[tuple[list[int], LogLine, Trace | None]]:
        lines = self._unread
        errors = {
            index: logged
            for index, line in enumerate(lines)
            if _MAY_BE_ERROR.search(line.lower())
            and (logged := read_log_line(remove_prefix(line)))
            and logged.is_error
        }
        bare = [line[3:] if line[:3] in _PRIORITIES else line for line in lines]
        for trace in find_traces(bare, is_running=True):
            if not trace.raised.frames and not trace.raised.type.endswith(
                ("SyntaxError", "IndentationError")
            ):
                continue  # prose that begins with `at`
            for index in trace.numbers:
                errors.pop(index, None)
            above = self._find_announcement(trace.numbers[0])
            logged = errors.pop(above) if above in errors and not errors[above].stack else None
            yield [above, *trace.numbers] if logged else trace.numbers, logged or LogLine("", ""), trace
        for index, logged in errors.items():
            trace = find_last_trace(logged.stack.split("\n")) if logged.stack else None
            if trace or logged.message:
                yield [index], logged, trace

    def _find_announcement(self, start: int) -> int:
        """The index of the line that a logger would print before a stack trace."""
        above = start - 1
        # Spring leaves a line empty, and asyncio names the task.
        if above > 0 and (
            not self._lines[above] or self._lines[above].startswith(("future: ", "handle: "))
        ):
            return above - 1
        return above
