"""Gathers the errors of one source: each log line with its following lines and its stack trace.

Most lines of a log are harmless. So this starts from the errors and stack traces, and reads only their neighbours.

Up to five log lines of other threads may stand between two lines of an entry. Before the stack trace, they must
show the same second.
"""

import re
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from aggregator.output import dask, rust
from aggregator.output.kernel_faults import is_same_fault
from aggregator.output.line_ends import trim_end
from aggregator.output.log_line import LogLine, may_be_error, read_log_line
from aggregator.output.noise import is_other, says_error
from aggregator.output.prefixes import split_sources
from aggregator.output.python import HEADERS, LINKS
from aggregator.output.traces import Trace, find_last_trace, find_traces
from aggregator.output.wrappers import Line, remove_time, remove_times

OWN_LINES = 40  # below the first line of an entry
FOREIGN_LINES = 5  # of other threads or processes, between two lines of one entry
MESSAGE_LINES = 5  # between a log line and its stack trace

NO_LINE = LogLine("", "")
_INDENT = (" ", "\t")
_DETAIL = (*_INDENT, "│", "╭", "╰", "> File ")
_NESTED = re.compile(r'": ?[\[{]')
_PRIORITIES = {f"<{number}>" for number in range(8)}  # of syslog
_ASYNCIO = ("future: ", "handle: ", "task: ", "protocol: ", "transport: ", "source_traceback: ")
_GOES_ON = re.compile(r"^(?:\s{1,16}(?:at \S|\.\.\. \d)|Caused by: |\t/\S{1,400}\.go:\d)")
_NAMES_TYPE = re.compile(r"(?:Error|Exception|Throwable)(?::| \[|$)")
_SECOND = re.compile(r"\d\d:\d\d:\d\d")
_VLLM_PREFIX = re.compile(r"^ERROR \d\d-\d\d [\d:.]{8,15} \S{1,200}\.py:\d{1,6}\]")
# Names of hosts, pods or containers, before a line that surely is a logger's.
_LABEL = re.compile(
    r"^(?:\[[^\]]{1,200}+\]:? |[\w.\-]{1,99}+ {1,60}+\| "
    r"|[a-z]{0,60}+[\d/\-][\w./\-]{0,200}+(?: [a-z][\w\-]{0,62}+)?:? )"
    r"""{1,2}?(?=\{"|[IWEF]\d{4} \d|\[?\d{4}[\-/]\d\d[\-/]\d\d[T ]|(?:time|ts|level)=)"""
)
_UNCAUGHT = re.compile(
    r"^(?:Exception in thread |panic: |fatal error: |thread '|Unhandled [Ee]xception|Uncaught "
    r"|Fatal Python error|terminate called after )|Fatal error: {1,2}Uncaught "
)


class Entry(NamedTuple):
    own: list[int]  # the indexes of the log line and its following lines; empty for a bare stack trace
    logged: LogLine
    trace: Trace | None
    indexes: list[int]  # of all its lines

    @property
    def is_harmless(self) -> bool:
        """Libraries log exceptions that they expect at the level debug."""
        return self.logged.is_debug and not (self.trace and is_uncaught(self.trace))


def is_uncaught(trace: Trace) -> bool:
    frames = trace.raised.frames
    return bool(_UNCAUGHT.search(trace.lines[0])) or (
        bool(frames) and frames[0].function in ("<module>", "_run_module_as_main", "<main>")
    )


def _has_exception(stack: str) -> bool:
    """The stack that a logger adds for `stack_info=True` has frames, but no exception."""
    trace = find_last_trace(stack.split("\n")) if stack else None
    return bool(trace and trace.raised.type and trace.raised.frames)


@lru_cache(maxsize=32)  # findings share their earlier lines
def read_head(line: str) -> LogLine | None:
    """The first line of an entry. A leading time or name is the logger's own, or that of an unknown wrapper."""
    line = trim_end(line)
    bare = remove_time(line)
    is_wrapper = bare != line and (bare.startswith('{"') or remove_time(bare) != bare)
    first, second = (bare, line) if is_wrapper else (line, bare)
    logged = read_log_line(first) or (read_log_line(second) if second != first else None)
    if not logged and (label := _LABEL.match(bare)):
        return read_log_line(bare[label.end() :])
    return logged


def remove_data(lines: Sequence[str]) -> list[str]:
    """The lines before an entry, without statements, rows and indented details. They may begin within a statement."""
    kept: list[str] = []
    is_data = bool(lines) and lines[0].startswith(_INDENT)
    for line in lines:
        logged = None if line.startswith("\t") else read_head(line)
        if logged or is_other(line):
            is_data = bool(logged and logged.has_data)
        if is_data or (not logged and remove_time(line).startswith(_DETAIL)):
            continue
        has_rows = logged and logged.is_structured and _NESTED.search(line)
        kept.append(f"{logged.level}: {logged.message}".split("\n")[0] if logged and has_rows else line)
    return kept


class Gatherer:
    """`taken`: the indexes of lines that belong to earlier entries. `match`: texts that mark an error."""

    def __init__(self, lines: Sequence[Line], taken: set[int], match: Sequence[str]) -> None:
        self._lines, self._taken, self._match = lines, set(taken), match
        self._timeless = remove_times([line.text for line in lines])
        self._padded = [text[3:] if text[:3] in _PRIORITIES else text for text in self._timeless]
        for index in taken:
            self._padded[index] = ""
        self._texts = list(map(trim_end, self._padded))
        self._logged: dict[int, LogLine] = {}
        self._learned: dict[
            str, list[int]
        ] = {}  # the indexes of each source that only a stack trace shows

    def gather(self) -> Iterator[Entry]:
        traces = self._find_traces()
        self._taken.update(index for trace in traces for index in trace.numbers)
        errors = self._find_errors()
        announcing = {trace.numbers[0] - 1 for trace in traces}
        for trace in traces:
            own, logged = self._find_announcement(trace, errors)
            self._taken.update(own)
            rest = list(self._find_rest_of_message(trace, announcing))
            self._taken.update(rest)
            yield Entry(own, logged, trace, [*own, *trace.numbers, *rest])
        for index, logged in errors.items():
            if index in self._taken:
                continue
            cause, end = rust.read_cause(self._texts, index + 1)
            if cause:
                own = list(range(index, end))
                logged = logged._replace(message=rust.join_cause(logged.message, cause))
            else:
                own = [index, *self._find_following(index, logged)]
            self._taken.update(own)
            if logged.is_header and own[1:]:
                logged = logged._replace(message=self._texts[own[1]].strip())
            stack = logged.stack
            if dask.START in logged.message:
                entry = "\n".join([logged.message, *(self._texts[n] for n in own[1:])])
                stack = dask.restore_traceback(entry) or stack
            trace = find_last_trace(stack.split("\n")) if stack else None
            if trace or logged.message:
                yield Entry(own, logged, trace, own)

    def _find_traces(self) -> list[Trace]:
        foreign = set(self._find_interruptions())
        places = [index for index in range(len(self._texts)) if index not in foreign]
        traces = [
            trace._replace(numbers=[places[number] for number in trace.numbers])
            for trace in find_traces([self._padded[index] for index in places], is_running=True)
            # Without frames, it is prose that begins with `at`.
            if trace.raised.frames
            or any(link == "member" for link, _ in trace.raised.children)
            or trace.is_abort
            or trace.raised.type.endswith(("SyntaxError", "IndentationError"))
        ]
        if any(trace.source for trace in traces):
            for source, numbered in split_sources(self._texts).items():
                self._learned[source] = [index for index, _ in numbered]
        return traces

    def _find_rest_of_message(self, trace: Trace, announcing: set[int]) -> Iterator[int]:
        """vLLM repeats its prefix before each line of a long message, so each looks like a further error."""
        last = trace.numbers[-1]
        if not (prefix := _VLLM_PREFIX.match(self._texts[last])):
            return
        for index in range(last + 1, len(self._texts)):
            if (
                index in self._taken
                or index in announcing
                or not self._texts[index].startswith(prefix[0])
            ):
                return
            yield index

    def _find_interruptions(self) -> Iterator[int]:
        """The log lines of other threads within stack traces."""
        texts = self._texts
        for index, text in enumerate(texts):
            if text.startswith('  File "') or text == HEADERS[0]:
                below = index + 1
                while below < len(texts) and texts[below].startswith("    "):
                    below += 1
                yield from self._list_log_lines(below, 1)
            elif text in LINKS:
                yield from self._list_log_lines(index - 1, -1)
                yield from self._list_log_lines(index + 1, 1)
            elif text[:1] in " \tC" and _GOES_ON.match(text):
                between = self._list_log_lines(index - 1, -1)
                # A logger may also print the type of the exception within its own line.
                if between and between[-1] and not any(_NAMES_TYPE.search(texts[n]) for n in between):
                    above = texts[between[-1] - 1]
                    is_sure = text[0] != " " or not any(self._read(n).is_error for n in between)
                    if is_sure and (
                        text[1] == "/" or _GOES_ON.match(above) or _NAMES_TYPE.search(above)
                    ):
                        yield from between

    def _list_log_lines(self, start: int, step: int) -> list[int]:
        """The log lines in a row from `start` on. Empty lines do not end the row."""
        found: list[int] = []
        for index in range(start, start + step * FOREIGN_LINES, step):
            if not 0 <= index < len(self._texts) or index in self._taken:
                break
            if text := self._texts[index]:
                if text[0] in _INDENT or not (
                    is_other(text) or (_SECOND.search(text, 0, 30) and read_head(text))
                ):
                    break
                found.append(index)
        return found

    def _find_errors(self) -> dict[int, LogLine]:
        errors: dict[int, LogLine] = {}
        for index, (_, text, priority) in enumerate(self._lines):
            is_marked = bool(self._match) and any(each in text for each in self._match)
            if index in self._taken or not (
                is_marked or priority <= 3 or may_be_error(self._timeless[index])
            ):
                continue
            logged = self._read(index)
            if logged.is_error:  # if it continues an entry, that one takes it first
                errors[index] = logged
            elif is_marked or (priority <= 3 and not logged.level and not text.startswith(_INDENT)):
                errors[index] = logged._replace(
                    level="fatal" if priority < 3 else "error",
                    message=logged.message or remove_time(text).strip(),
                    is_debug=False,
                )
            elif not logged.level and _has_exception(logged.stack):
                errors[index] = logged._replace(level="error")
        return errors

    def _find_announcement(self, trace: Trace, errors: dict[int, LogLine]) -> tuple[list[int], LogLine]:
        """The entry of level error or debug that a stack trace belongs to."""
        start = trace.numbers[0]
        if (logged := self._read(start)).is_debug:
            return [], logged
        source = self._learned.get(trace.source) or range(start)
        place = bisect_left(source, start)
        own: list[int] = []
        foreign: list[int] = []
        for index in reversed(source[max(0, place - MESSAGE_LINES - 1) : place]):
            if index in self._taken:
                break
            logged = errors.get(index) or self._read(index)
            if logged.is_error or logged.is_debug:
                has_stack = logged.stack or "\\n    at " in logged.message  # winston appends JSON
                if not has_stack and self._announces(index, logged, own, foreign, trace):
                    return [index, *own], logged
                break
            if not logged.level and not is_other(self._texts[index]):
                own.insert(0, index)
            elif logged.level == "info" and not says_error(logged.message):
                foreign.append(index)
            else:
                break
        return [], NO_LINE

    def _announces(
        self, head: int, logged: LogLine, own: list[int], foreign: list[int], trace: Trace
    ) -> bool:
        """`own` and `foreign` stand between the log line and the stack trace. In doubt, these are two errors."""
        # Spring leaves a line empty, and asyncio names the task.
        words = [text for n in own if (text := self._texts[n]) and not text.startswith(_ASYNCIO)]
        if not words and not foreign:
            return True
        has_own_line = is_other(self._texts[trace.numbers[0]])
        if has_own_line or is_uncaught(trace) or (logged.is_debug and not logged.is_header):
            return False
        # Only the same second shows that another thread has logged in between.
        times = {(found := _SECOND.search(self._texts[n], 0, 99)) and found[0] for n in (head, *foreign)}
        is_same_second = len(times) == 1 and None not in times
        return (is_same_second or not foreign) and all(text.startswith(_INDENT) for text in words)

    def _find_following(self, head: int, first: LogLine) -> Iterator[int]:
        foreign, is_own = 0, True
        for index in range(head + 1, min(head + 1 + OWN_LINES, len(self._texts))):
            text = self._texts[index]
            if index in self._taken or not text.strip():
                if not first.process:
                    return
                continue
            if first.message.endswith(dask.START) and text.startswith(dask.FIELDS):
                is_own = True
            elif text.startswith(_INDENT) and not is_other(text):
                if self._match and any(each in text for each in self._match):
                    return
                if not text.startswith("\t") and not first.is_header and self._read(index).level:
                    return  # some loggers pad their level
            elif first.is_structured:
                return
            elif (logged := self._read(index)) is not NO_LINE or is_other(text):
                is_own = logged.process == first.process
                foreign += not is_own
                is_other_fault = logged.only_repeats and not is_same_fault(first.message, logged.message)
                if (is_other_fault or not logged.continues) and (is_own or foreign > FOREIGN_LINES):
                    return
            # Only where entries begin with a time, a line without one continues an entry.
            elif (
                not _SECOND.search(self._texts[head], 0, 40)
                or _SECOND.search(text)
                or self._is_marked(index)
            ):
                return
            if is_own:
                yield index

    def _is_marked(self, index: int) -> bool:
        _, text, priority = self._lines[index]
        return priority <= 3 or any(each in text for each in self._match)

    def _read(self, index: int) -> LogLine:
        if index not in self._logged:
            self._logged[index] = read_head(self._lines[index].text) or NO_LINE
        return self._logged[index]
