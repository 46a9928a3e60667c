"""Lists each failed test of an output with its own report, in bounded memory.

If a CI step has several test runners, only one runner's tests are listed.
"""

import re
from collections import defaultdict

from aggregator.output import forms, reports
from aggregator.output.clue import NumberedLine
from aggregator.output.forms import Form
from aggregator.output.ranking import without_parents
from aggregator.output.reports import REPORTS, Reader, Report, Results

SOURCES = 16  # whose reports are read at once; then the oldest one ends

_READERS: dict[str, type[Reader]] = {
    "pytest": reports.Pytest,
    "unittest": reports.Unittest,
    "mocha": reports.Mocha,
    "rspec": reports.Rspec,
    "go": reports.Go,
    "cargo": reports.Cargo,
}
# These runners begin their reports before a line has the form of a failed test.
_BEGINS = re.compile(
    r'^(?:(?P<pytest>_++ \S)|(?P<rspec>Failures:$)|(?P<go>=== RUN |\{"Time":)|(?P<cargo>---- \S))'
)


class FailedTests:
    """`add` each line, then `finish`."""

    def __init__(self) -> None:
        self._named = defaultdict[int, dict[str, NumberedLine]](dict)  # by the id of the form
        self._results = defaultdict[type[Reader], Results](Results)
        self._readers: dict[str, dict[type[Reader], Reader]] = {}  # by source

    def add(self, line: NumberedLine, text: str, form: Form | None) -> None:
        if form and form.is_test:
            self._start(_reader_of(form), line.source)
            if len(named := self._named[id(form)]) < REPORTS and (name := form.name_test(text)):
                named.setdefault(name, line)
        elif begins := _BEGINS.match(text):
            self._start(_READERS[begins.lastgroup or ""], line.source)
        if self._readers and (readers := self._readers.get(line.source)):
            for reader in readers.values():
                reader.read(line, text, form)

    def finish(self, form: Form) -> tuple[list[tuple[str, NumberedLine, Report]], bool]:
        """Each test that a line of this form names, with that line. The flag says that there may be more."""
        while self._readers:
            self._end_oldest()
        results, named = self._results[_reader_of(form)], self._named[id(form)]
        if form is forms.MOCHA:
            named = {name: report.head for name, report in results.reports.items()}
        names = without_parents(named)
        # An option may make the runner fail for flaky tests.
        names = [name for name in names if name not in results.excused] or names
        found = [(name, named[name], results.reports.get(name) or Report(named[name])) for name in names]
        return found, len(named) >= REPORTS

    def _start(self, kind: type[Reader], source: str) -> None:
        readers = self._readers.setdefault(source, {})
        if kind not in readers:
            readers[kind] = kind(self._results[kind])
        if len(self._readers) > SOURCES:
            self._end_oldest()

    def _end_oldest(self) -> None:
        for reader in self._readers.pop(next(iter(self._readers))).values():
            reader.close()


def _reader_of(form: Form) -> type[Reader]:
    return _READERS.get(form.layout, reports.MessageBelow)
