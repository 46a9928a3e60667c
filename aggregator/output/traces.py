"""Finds the stack traces among the lines of a command, and chooses the one that says why it ended."""

from collections.abc import Iterator, Sequence
from itertools import groupby, takewhile
from typing import NamedTuple

from aggregator.base import limits
from aggregator.output import (
    at_frames,
    cpp,
    dotnet,
    faulthandler,
    go,
    indented,
    javascript,
    launchers,
    php,
    python,
    ruby,
    rust,
    vllm,
)
from aggregator.output.line_ends import split_lines, trim_end
from aggregator.output.lines import TAIL_LINES, clean
from aggregator.output.log_line import read_log_line
from aggregator.output.noise import is_aftermath
from aggregator.output.prefixes import Numbered, split_sources
from aggregator.output.pretty import make_plain
from aggregator.output.raised import AT, BEFORE, Raised, Read

LINES = 1_000  # of a stack trace in a record
LATER_LINES = 10  # that may follow a stack trace, for example those of `make`
LAUNCHER_LINES = 200  # that a launcher may print while it stops its other processes
_ENTRY_POINTS = (
    "<module>",
    "_run_module_as_main",
    "_bootstrap",
)  # A Python process begins in one of them.


class Trace(NamedTuple):
    raised: Raised
    lines: list[str]  # as the language prints them: without prefixes and boxes
    numbers: list[int]  # the index of each of them in the text
    source: str  # the prefix that names its process
    is_secondary: bool  # it follows from an earlier failure, or did not end the program
    later: (
        int  # lines of its process until the next stack trace or the end; only the first 400 are counted
    )

    @property
    def is_abort(self) -> bool:
        """Whether this is an uncaught C++ exception, which may have no frames."""
        return self.lines[0].startswith(cpp.START)


def find_traces(lines: Sequence[str], *, is_running: bool = False) -> list[Trace]:
    """All stack traces in clean lines, in order. `is_running`: the program went on after them."""
    traces: list[Trace] = []
    for source, numbered in split_sources(lines).items():
        plain = [each for each in make_plain(numbered) if not each[1].startswith(javascript.EMITTED)]
        traces += _read_source(source, plain, is_running)
    return sorted(traces, key=lambda trace: trace.numbers[0])


def find_last_trace(lines: Sequence[str], *, is_running: bool = False) -> Trace | None:
    """The stack trace that says why a program ended. Only one near the end does."""
    sources: dict[str, list[Trace]] = {}
    found = find_traces(lines, is_running=is_running)
    for trace in found:
        sources.setdefault(trace.source, []).append(trace)
    last = [trace for traces in sources.values() if (trace := _choose(traces))]
    if not any(launchers.is_launcher(trace.raised) for trace in last):
        end = max((trace.numbers[-1] for trace in last if trace.source), default=0)
        last = [trace for trace in last if not trace.source or len(lines) - end <= LAUNCHER_LINES]
    # Of several processes, the first one that failed has usually brought down the others.
    first = min(
        last,
        key=lambda t: (t.is_secondary, launchers.has_lost_peer(t.raised), t.numbers[0]),
        default=None,
    )
    if not first:
        return None
    if any(vllm.is_consequence(trace.raised) for trace in last):
        return find_engine_failure(found) or first
    first = _resolve_abort(sources, lines) or first
    later = (t for traces in sources.values() for t in traces if t.numbers[0] > first.numbers[0])
    if first.is_abort:
        later = (trace for trace in later if "SIGABRT" not in trace.raised.message)
    return next((t for t in later if launchers.explains(t.raised, first.raised)), first)


def find_engine_failure(traces: Sequence[Trace]) -> Trace | None:
    """Return the exception that has ended vLLM's engine."""
    aborts = (trace for trace in traces if trace.is_abort)
    return next((trace for trace in reversed(traces) if vllm.is_cause(trace.raised)), next(aborts, None))


def _resolve_abort(sources: dict[str, list[Trace]], lines: Sequence[str]) -> Trace | None:
    """If a C++ exception has ended a process, return the first exception that has ended any process."""
    is_launched = any(launchers.is_launcher(traces[-1].raised) for traces in sources.values())
    limit = LAUNCHER_LINES if is_launched else LATER_LINES
    endings = [
        trace
        for traces in sources.values()
        for trace in takewhile(lambda each: each.later <= limit, reversed(traces))
        if trace.is_abort or _has_ended_python(trace, lines)
    ]
    endings.sort(key=lambda trace: (launchers.has_lost_peer(trace.raised), trace.numbers[0]))
    if not any(trace.is_abort for trace in endings):
        return None
    if is_launched or len(sources) > 1 or launchers.has_lost_peer(endings[-1].raised):
        return endings[0]
    # A script runs its programs in turn, so the last one counts. But Python may abort while it shuts down.
    earlier = [trace for trace in endings[-2:-1] if not trace.is_abort and not trace.later]
    return earlier[0] if earlier and endings[-1].is_abort else None


def _has_ended_python(trace: Trace, lines: Sequence[str]) -> bool:
    frames, start = trace.raised.frames, trace.numbers[0]
    if trace.is_secondary or trace.raised.type == "FatalError":
        return False
    above = read_log_line(lines[start - 1]) if start and "[rank" not in trace.source else None
    is_logged = above is not None and above.level != "info"
    return bool(frames) and frames[0].function in _ENTRY_POINTS and not is_logged


def read_text(text: str) -> Raised | None:
    """The exception in the `stack_trace` of a record."""
    lines = shorten(split_lines(text)[-TAIL_LINES:])
    trace = find_last_trace([clean(line) for line in lines])
    return trace.raised if trace else None


def shorten(lines: Sequence[str]) -> list[str]:
    """`lines` in the size that a record takes. The middle of long stacks goes first, and then the beginning."""
    kept: list[str] = list(lines)
    for half in (200, 100, 40, 10):
        if _count_fitting(kept) == len(kept):
            return kept
        runs = [list(run) for _, run in groupby(kept, _is_frame)]
        kept = []
        for run in runs:
            if _is_frame(run[0]):
                del run[half:-half]
            kept += run
    return kept[len(kept) - _count_fitting(kept) :]


def _is_frame(line: str) -> bool:
    return line.startswith(("  ", "\t"))


def _count_fitting(lines: list[str]) -> int:
    size = 0
    for count, line in enumerate(reversed(lines)):
        size += len(line.encode(errors="replace")) + 1
        if size > limits.STACK_TRACE_CHARS + 1 or count == LINES:
            return count
    return len(lines)


def _choose(traces: list[Trace]) -> Trace | None:
    """The stack trace that ended one process."""
    is_launched = launchers.is_launcher(traces[-1].raised)
    chosen = None
    for trace in reversed(traces):
        if trace.later > (LAUNCHER_LINES if is_launched else LATER_LINES):
            break
        if not (trace.is_secondary or (is_launched and launchers.has_lost_peer(trace.raised))):
            return trace
        chosen = trace if is_launched else chosen or trace
    return chosen


def _read_source(source: str, numbered: Numbered, is_running: bool) -> Iterator[Trace]:
    # The padding of an indented traceback shows that rich has broken its lines.
    lines = [line if indented.is_start(line) else trim_end(line) for _, line in numbered]
    found = list(_scan(lines, is_running))
    for index, (raised, start, end, after) in enumerate(found, 1):
        following = found[index][1] if index < len(found) else len(lines)
        between = lines[after : min(following, after + 2 * LAUNCHER_LINES)]
        later = sum(not is_aftermath(line) for line in between)
        is_ignored = start > 0 and python.is_ignored(lines[start - 1])
        is_secondary = is_ignored or rust.is_echo(raised) or launchers.is_launcher(raised)
        launchers.summarise(raised)
        numbers = [number for number, _ in numbered[start:end]]
        trace = Trace(raised, lines[start:end], numbers, source, is_secondary, later)
        yield trace._replace(lines=cpp.shorten_abort(trace.lines)) if trace.is_abort else trace


def _scan(lines: list[str], is_running: bool) -> Iterator[tuple[Raised, int, int, int]]:
    """Each exception, the start and end of its lines, and the index at which other output surely begins."""
    index = free = 0
    while index < len(lines):
        line, start = lines[index], index
        if python.is_start(line):
            if (
                start > free
                and line.startswith("  File")
                and lines[start - 1].endswith(python.HEADERS[0])
            ):
                start -= 1
                lines[start] = python.HEADERS[0]  # it was printed into an unfinished line
            raised, index = python.read_python(lines, start)
            raised, end = _cut_message(lines, start, (raised, index), is_running)
            index = end if is_running else index
        elif indented.is_start(line):
            block = indented.restore(lines, start)
            lines[start : start + len(block)] = block
            raised, length = _cut_message(block, 0, python.read_python(block, 0), is_running=True)
            index = end = start + length
        elif "   at " in line[:22] and (head := dotnet.find_head(lines, free, index)) is not None:
            raised, index = dotnet.read_dotnet(lines, head, index)
            start, end = head, index
        elif "at " in line[:22] and AT.match(line):
            start = at_frames.find_head(lines, free, index)
            raised, index = at_frames.read_at(lines, start, index)
            end = index
            if raised and raised.type == "SyntaxError":  # Node shows its place above the message
                above = range(max(free, start - BEFORE), start)
                start = max((n for n in above if javascript.find_shown_line([lines[n]])), default=start)
        elif line == "  [errors]: [" and index > free and at_frames.has_no_frames(lines[index - 1]):
            start = index - 1
            raised, index = at_frames.read_at(lines, start, index)
            end = index
        else:
            raised, index = _read_other(lines, start, is_running)
            end = index
        if raised:
            yield raised, start, end, index
            free = index


def _read_other(lines: list[str], start: int, is_running: bool) -> Read:
    line = lines[start]
    if cpp.is_start(line):
        return cpp.read_cpp(lines, start)
    if go.is_start(line):
        return go.read_go(lines, start)
    if rust.is_start(line):
        return rust.read_rust(lines, start, is_running)
    if line.endswith(rust.ANYHOW_BACKTRACE):  # Its frames would pass for those of JavaScript.
        return None, max(start + 1, rust.skip_backtrace(lines, start))
    if ruby.is_start(line):
        return ruby.read_ruby(lines, start)
    if php.is_start(line):
        return php.read_php(lines, start)
    if line.startswith(faulthandler.START):
        return faulthandler.read_crash(lines, start)
    return None, start + 1


def _cut_message(lines: list[str], start: int, read: Read, is_running: bool) -> Read:
    """A traceback of Python without the output that follows its message."""
    raised, end = read
    if (
        not raised
        or "\n" not in raised.message
        or not (foreign := python.count_foreign_lines(raised, is_running))
    ):
        return read
    while not lines[end - 1].strip():
        end -= 1
    end = max(start + 1, end - foreign)
    shorter, _ = python.read_python(lines[start:end], 0)
    return (shorter, end) if shorter else read
