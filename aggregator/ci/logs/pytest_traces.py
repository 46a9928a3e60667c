"""Rewrites pytest's stack traces in Python's own form, without source and variables, for the fixers.

pytest prints whole functions between the frames, so the excerpt of a log often lacks the frames of the project.
"""

import re
from collections import deque

_REPORTS = 100  # Later failures of a step are ignored.
_TRACES, _TRACE_CHARS = 3, 3_500  # The result must fit into the context of a record.
_FRAMES = 100

_LINE = re.compile(
    r"(?P<heading>_++ (?!_ ).+ _+$|=++ \w.* =+$|-++ Captured |ImportError while loading conftest|…$)"
    r"|(?P<chain>During handling of the above exception|The above exception was the direct cause)"
    r"|E {3,}+(?P<exception>assert .*|(?:[\w<>]++\.)*+_?[A-Z]\w*+(?:: .*|:?$))"
    r"|(?:async )?def (?P<definition>\w+)"
    r"|(?!E  )(?P<file>.{1,500}\.py|<.{1,99}>):(?P<line>\d{1,9}):(?: in (?P<function>\S+)| \w+)?$"
)
_ASSERTION = re.compile(r"(?:assert|AssertionError|Failed)\b")
_ENVIRONMENT = re.compile(r"^.*(?=/site-packages/)")


class PytestTraces:
    """`add` each line without its indentation, then `find`."""

    def __init__(self) -> None:
        # A report has the chained exceptions of one test. It maps the last line of each stack trace to its text.
        self._reports: list[dict[str, str]] = [{}]
        self._frames = deque[str](maxlen=_FRAMES)
        self._exception = self._function = ""

    def add(self, text: str) -> None:
        found = _LINE.match(text)
        if not found or len(self._reports) > _REPORTS:
            return
        if found["exception"]:
            self._exception = self._exception or found["exception"]
        elif found["definition"]:  # The default form names a function only in its source.
            self._function = self._function or found["definition"]
        elif found["file"]:
            file = _ENVIRONMENT.sub("", found["file"].replace("\\", "/"))
            function = found["function"] or self._function or "<module>"
            self._frames.append(f'  File "{file}", line {found["line"]}, in {function}\n')
            self._function = ""
        else:
            self._end_trace()
            if found["heading"] and self._reports[-1]:
                self._reports.append({})

    def find(self, key_line: str = "") -> tuple[str, ...]:
        """The stack traces of the tests that failed with this line, or of any test. A cause follows its exception."""
        self._end_trace()
        wanted = key_line.removeprefix("E ").strip()
        by_origin = dict[tuple[str, ...], str]()
        for report in self._reports:
            if not wanted or wanted in report:
                for trace in reversed(report.values()):
                    by_origin.setdefault(tuple(trace.splitlines()[-2:]), trace)
        return tuple(by_origin.values())[:_TRACES]

    def _end_trace(self) -> None:
        frames, exception, report = self._frames, self._exception, self._reports[-1]
        while frames and sum(map(len, frames)) + len(exception) > _TRACE_CHARS:
            frames.popleft()
        # Most failed assertions look alike, so they must not count as the reported crash.
        if frames and exception and not _ASSERTION.match(exception) and len(report) < _TRACES:
            report.setdefault(
                exception, f"Traceback (most recent call last):\n{''.join(frames)}{exception}"
            )
        frames.clear()
        self._exception = self._function = ""
