"""Takes a program's lines out of what container engines, syslog and launchers put around them.

A wrapper may name the source of a line, cut a long line into parts, or put several lines into one. Wrappers may be
nested. `prefixes` learns further ones from stack traces.
"""

import json
import re
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from aggregator.output.line_ends import split_lines
from aggregator.output.lines import LineSplitter, clean

DEPTH = 6  # of nested wrappers
CUT_LINES = 64  # that wait for their last part; then the oldest one ends
SOURCE_CHARS = 300
NO_PRIORITY = 6

_ZONE = r"(?:Z|[+\-]\d\d:?\d\d)"
_CLOCK = r"\d\d:\d\d:\d\d"
_FRACTION = r"(?:[.,]\d{1,9})?"
_SECOND = rf"\d{{4}}-\d\d-\d\dT{_CLOCK}"
_ISO = rf"{_SECOND}{_FRACTION}{_ZONE}?"
_BSD = rf"[A-Z][a-z]{{2}} [ \d]\d {_CLOCK}{_FRACTION}"
_ANY_TIME = (
    rf"\[?(?:\d{{4}}[\-/]\d\d[\-/]\d\d[T ]{_CLOCK}{_FRACTION}(?: ?{_ZONE})?|{_BSD}|{_CLOCK}{_FRACTION})"
)
_NO_LEVEL = r"(?!(?i:trace|debug|info|notice|warn(?:ing)?|err(?:or)?|fatal|crit(?:ical)?|panic)[ :\[])"
_HOST = rf"{_NO_LEVEL}(?!Caused by)[\w.\-]{{1,99}}+ {_NO_LEVEL}"
_PROCESS = rf"{_HOST}[^\s:\[]{{1,99}}+\[\d{{1,9}}\]"
_TAG = rf"{_HOST}[^\s:]{{1,99}}+"
_PRIORITY = r"(?:<(?P<priority>\d{1,3})>)?"
_AFTER_TAG = r":(?: \[\d{1,9}-\d{1,4}\])?"  # PostgreSQL numbers its lines
_END = r"(?: |$)"
_ODD_SPACE = r"(?: (?=(?:  ){0,40}(?! )))?"  # only some versions add a space; indentation is mostly even
_TASK = r"(?:build|test|lint|check|type)[\w:\-]{0,40}(?=:)"

# Each form may have the groups `source`, `priority` and `cut`. The first one that fits counts.
_SYSLOG_FORMS = {
    "rfc3164": rf"{_PRIORITY}{_BSD} (?P<source>{_TAG}){_AFTER_TAG}{_END}",
    "rfc5424": rf"<(?P<priority>\d{{1,3}})>1 \S{{1,40}}+ (?P<source>(?:\S{{1,255}}+ ){{3}})\S{{1,32}}+ "
    rf"(?:-|(?:\[[^\]]{{1,999}}+\]){{1,9}}){_END}\ufeff?",
    "rsyslog": rf"{_PRIORITY}{_SECOND}\.\d{{6}}[+\-]\d\d:\d\d (?P<source>{_TAG}){_AFTER_TAG}{_END}",
    "journalctl": rf"{_PRIORITY}(?:{_ISO}|[A-Z][a-z]{{2}} [\d\-]{{10}} {_CLOCK} \S{{1,6}}|\d{{10}}\.\d{{6}}"
    rf"|\[ {{0,5}}\d{{1,9}}\.\d{{6}}\]|[^\W\d]{{3,5}}\.? \d\d {_CLOCK})"
    rf" (?P<source>{_PROCESS}|{_HOST}kernel|{_TAG}(?=: \{{)){_AFTER_TAG}{_END}",
}
_FORMS = {
    "cri": rf"{_ISO} (?P<source>std(?:out|err)) (?:F|(?P<cut>P)){_END}",
    "heroku": rf"{_ISO} (?P<source>(?:app|heroku)\[[a-z][\w.\-]{{1,60}}\]):{_END}",
    # Collectors count in less than microseconds. A coarser time is more often the program's own.
    "collector": rf"(?P<source>(?:[^\t]{{1,99}}+\t){{2}}\ufeff?)?{_SECOND}\.\d{{7,9}}{_ZONE}{_END}",
    **_SYSLOG_FORMS,
    "kubectl": rf"(?P<source>\[pod/[\w.\-]{{1,253}}+/[\w\-]{{1,63}}+\]){_END}",
    "stern": r"(?P<source>(?:[a-z][a-z\d\-]{0,62}+ )?[a-z][a-z\d\-]{0,62}-[b-df-z\d]{8,10}-[b-df-z\d]{5}"
    rf" [a-z][a-z\d\-]{{0,62}}+){_END}",
    # also Swarm, Foreman and PM2
    "compose": rf"(?:{_CLOCK} (?=\w{{1,40}}\.\d))?(?P<source>(?![\d.\-]++ )[\w.\-]{{1,99}}[._\-]\d{{1,3}}"
    rf"|(?:\d{{1,3}}\|)?{_NO_LEVEL}[a-z][\w.@\-]{{1,99}}+) {{1,60}}+\|{_END}",
    "torch": r"(?P<source>\[rank\d{1,6}\]): ?",
    "torchrun": r"(?P<source>\[default\d{1,6}\]):" + _ODD_SPACE,
    "mpi": r"(?P<source>\[\d{1,6},\d{1,6}\]<std(?:err|out)>):" + _ODD_SPACE,
    # vLLM uses the same prefix as Ray.
    "ray": rf"(?P<source>\([\w.]{{1,99}}+(?: rank=\d{{1,6}})? pid=[^)]{{1,99}}+\)){_END}",
    "buildkit": rf"(?P<source>#\d{{1,4}}) \d{{1,6}}\.\d{{1,3}}{_END}",
    "turborepo": rf"(?P<source>{_NO_LEVEL}[@a-z][\w/.\-]{{0,99}}+:{_TASK}):{_END}",
    "pnpm": rf"(?P<source>(?:\.|[@\w.\-]{{1,99}}+/[\w/.\-]{{1,99}}+) {_TASK}):{_END}",
    "concurrently": r'(?P<source>\[\d\])(?: (?!")|$)',
}
_PREFIX = re.compile(
    "^(?:{})".format(
        "|".join(f"(?P<{name}>{form.replace('(?P<', f'(?P<{name}_')})" for name, form in _FORMS.items())
    )
)
_GROUPS = {
    name: [_PREFIX.groupindex.get(f"{name}_{part}") for part in ("source", "priority", "cut")]
    for name in _FORMS
}
_TIME = re.compile(rf"^(?:{_ANY_TIME}\]?:?|\d{{1,6}}\.\d{{3}}){_END}")
_CONTROL = re.compile(r"#0(11|12|15|33)")  # rsyslog writes control characters so
_WITHIN_PROGRAM = re.compile(
    r"std(?:out|err) |(?<=\S)\[\d{1,9}\]|\[(?:rank|default)\d{1,6}\] "
    r"|\((?:APIServer|ApiServer|EngineCore|VllmWorker|Worker(?=[_ ]))[\w =]{1,99}+\) "
)


class Line(NamedTuple):
    source: str  # the names that its wrappers give, the outermost first, each followed by a space
    text: str
    priority: int = NO_PRIORITY  # as in syslog: 3 is an error, and less is worse


class _Content(NamedTuple):
    source: str
    text: str  # may have several lines
    priority: int
    is_cut: bool


class Unwrapper:
    def __init__(self) -> None:
        self._cut: dict[str, LineSplitter] = {}  # by source
        self._file = ""  # that `tail` has named
        self._margin = Line("", "")  # journalctl indents the further lines of an entry

    def feed(self, line: str, source: str = "") -> list[Line]:
        """The lines that this clean line completes. `source`: what the caller knows of its origin."""
        if self._margin.text:
            if line.startswith(self._margin.text):
                return self._open(self._margin._replace(text=line[len(self._margin.text) :]), 1)
            self._margin = Line("", "")
        if line.startswith("==> ") and line.rstrip().endswith(" <=="):
            self._file = line.rstrip()[4:-3][-SOURCE_CHARS:]
            return []
        return self._open(Line(f"{source} {self._file}" if source else self._file, line), 0)

    def close(self) -> list[Line]:
        """The lines whose last part has not come."""
        lines: list[Line] = []
        while self._cut:
            lines += self._end_oldest()
        return lines

    def _open(self, line: Line, depth: int) -> list[Line]:
        if depth == DEPTH:
            return [line]
        if line.text.startswith("{"):
            content = _read_json(line.text)
        elif found := _PREFIX.match(line.text):
            content = _read_prefix(found)
            if not depth and found.lastgroup in _SYSLOG_FORMS:
                self._margin = Line(f"{line.source}{content.source} ", " " * found.end())
        else:
            content = None
        if not content:
            return [line]
        source, text = line.source, content.text
        if content.source:
            source += f"{content.source} "
        if content.is_cut or (content.source and source in self._cut):
            parts = self._cut.setdefault(source, LineSplitter())
            whole = parts.feed(text.encode(errors="replace"))
            if not content.is_cut:
                whole += self._cut.pop(source).close()
            elif len(self._cut) > CUT_LINES:
                return [*self._end_oldest(), *(Line(source, each) for each in whole)]
            elif not whole:
                return []
            text = "\n".join(whole)
        return self._split(Line(source, text, min(line.priority, content.priority)), depth + 1)

    def _split(self, entry: Line, depth: int) -> list[Line]:
        lines: list[Line] = []
        priority = entry.priority
        for text in split_lines(entry.text):
            lines += self._open(Line(entry.source, clean(text), priority), depth)
            priority = NO_PRIORITY  # the further lines are no errors of their own
        return lines

    def _end_oldest(self) -> list[Line]:
        source = next(iter(self._cut))
        return self._split(Line(source, "".join(self._cut.pop(source).close())), DEPTH)


def unwrap(lines: Iterable[str]) -> list[Line]:
    unwrapper = Unwrapper()
    return [each for line in lines for each in unwrapper.feed(line)] + unwrapper.close()


def separate_sources(lines: Sequence[Line]) -> dict[str, list[int]]:
    """The indexes of the lines of each source."""
    sources: dict[str, list[int]] = {}
    for index, line in enumerate(lines):
        sources.setdefault(line.source, []).append(index)
    return sources


def remove_prefix(line: str) -> str:
    """One line without the prefixes of known wrappers."""
    for _ in range(DEPTH):
        if not (found := _PREFIX.match(line)):
            break
        line = line[found.end() :]
    return line


def find_syslog_host(line: str) -> tuple[str, str]:
    """The host that a line of syslog names, and that line without outer wrappers. The host is empty for other lines."""
    for _ in range(DEPTH):
        if not (found := _PREFIX.match(line)):
            break
        if found.lastgroup in _SYSLOG_FORMS:
            return found[f"{found.lastgroup}_source"].partition(" ")[0], line
        line = line[found.end() :]
    return "", line


def remove_time(line: str) -> str:
    """`line` without a leading time, which may be the program's own. BuildKit's summary has seconds there."""
    return line[found.end() :] if (found := _TIME.match(line)) else line


def remove_times(lines: Sequence[str]) -> Sequence[str]:
    """A time marks the beginning of an entry. But if each line has one, it marks nothing, as with `ts` or Jenkins."""
    bare: list[str] = []
    for line in lines:
        found = _TIME.match(line)
        if not found and line.strip():
            return lines
        bare.append(line[found.end() :] if found else line)
    return bare


def is_one_program(source: str, other: str) -> bool:
    """Whether two sources are the outputs or processes of one program, or a launcher and its process."""
    source, other = _WITHIN_PROGRAM.sub("", source), _WITHIN_PROGRAM.sub("", other)
    return source.startswith(other) or other.startswith(source)


def _read_prefix(found: re.Match[str]) -> _Content:
    name, text = found.lastgroup or "", found.string[found.end() :]
    source, priority, cut = [(found[group] or "") if group else "" for group in _GROUPS[name]]
    if name in _SYSLOG_FORMS and "#0" in text:
        text = _CONTROL.sub(lambda code: chr(int(code[1], 8)), text)
    return _Content(source.strip(), text, int(priority) % 8 if priority else NO_PRIORITY, bool(cut))


def _read_json(line: str) -> _Content | None:
    """A line of Docker's log file, of Fluent Bit, or of `journalctl -o json`."""
    if not ('"log"' in line or '"__REALTIME_TIMESTAMP"' in line):
        return None
    try:
        fields: dict[str, Any] = json.loads(line)
        if "__REALTIME_TIMESTAMP" in fields:
            text = fields["MESSAGE"]
            text = bytes([*text]).decode(errors="replace") if not isinstance(text, str) else text
            source = f"{fields.get('_HOSTNAME')} {fields.get('SYSLOG_IDENTIFIER')}[{fields.get('_PID')}]"
            # Docker gives the priority of an error to all of standard error.
            priority = (
                NO_PRIORITY if "CONTAINER_ID" in fields else int(fields.get("PRIORITY", NO_PRIORITY))
            )
            is_cut = "CONTAINER_PARTIAL_MESSAGE" in fields
        else:
            text, priority, pod = fields["log"], NO_PRIORITY, fields.get("kubernetes", fields)
            names = (
                pod.get("pod_name"),
                pod.get("container_name"),
                fields.get("stream") or fields["source"],
            )
            if names[-1] not in ("stdout", "stderr"):
                return None
            source = " ".join(filter(None, names))
            is_cut = not text.endswith("\n") and fields.keys() <= {"log", "stream", "time", "attrs"}
        text = (
            text.removesuffix("\n").encode(errors="replace").decode()
        )  # JSON can spell half a character
    except ValueError, TypeError, KeyError, AttributeError, OverflowError, RecursionError:
        return None
    return _Content(source[:SOURCE_CHARS], text, priority, is_cut)
