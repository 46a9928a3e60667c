"""Reads the report that a test runner prints for each failed test.

The lines near the name of a test often belong to its neighbour. So each reader follows the layout of its runner, and
takes a reason only from between the start and the end of that test's report.
"""

import json
import re
from collections import deque

from aggregator.output import forms
from aggregator.output.clue import NumberedLine
from aggregator.output.forms import Form

REPORTS = 300  # in one table; further ones are dropped
BEFORE, AFTER = 8, 10  # lines that are kept around a reason
MESSAGE_LINES = 40  # a reason stands this near to the name, unless a traceback is between them
LIKELY, CERTAIN = 1, 2  # that a line is the reason


class Report:
    def __init__(self, head: NumberedLine) -> None:
        self.head = head
        self.key_line = head.bare  # empty: the line that names the test
        self.reason = ""
        self.certainty = 0
        self.length = 0
        self.lines: list[NumberedLine] = []  # around the reason
        self._recent = deque[NumberedLine](maxlen=BEFORE)
        self._room = AFTER

    def explain(self, reason: str, certainty: int = CERTAIN, key_line: str = "") -> None:
        """The line that was added last gives a reason. Of equally certain ones, the first stays."""
        if certainty > self.certainty:
            self.reason, self.certainty, self.key_line = reason, certainty, key_line or self.key_line
            self.lines, self._room = list(self._recent), AFTER

    def suggest(self, reason: str, key_line: str = "") -> None:
        """The same for a line that the test may only have printed. The last one stays."""
        if self.certainty < CERTAIN:
            self.certainty = 0
            self.explain(reason, LIKELY, key_line)

    def complete(self, text: str) -> None:
        """A reason such as `RuntimeError:` goes on in the next line."""
        if self.reason.endswith(":") and self._room == AFTER - 1:
            self.reason = f"{self.reason} {text}".rstrip()

    def add(self, line: NumberedLine) -> None:
        self.length += 1
        self._recent.append(line)
        if self._room:
            self._room -= 1
            self.lines.append(line)


class Results:
    """The tests of one runner, by name."""

    def __init__(self) -> None:
        self.reports: dict[str, Report] = {}
        self.excused: set[str] = set()  # they have a report, but passed in the end or were skipped

    def keep(self, name: str, report: Report) -> Report:
        """The first report with a reason stays."""
        known = self.reports.get(name)
        if not known.reason if known else len(self.reports) < REPORTS:
            self.reports[name] = report
        return report

    def excuse(self, name: str) -> None:
        """In the title of a report, Playwright adds the failed step to the name."""
        self.excused.update(
            each for each in self.reports if each == name or each.startswith(f"{name} \u203a ")
        )


class Reader:
    """It gets the lines of one source, from the first line that looks like its runner."""

    def __init__(self, results: Results) -> None:
        self.results = results
        self.report: Report | None = None  # the one that is being read

    def read(self, line: NumberedLine, text: str, form: Form | None) -> None:
        """`text`: the bare line."""
        raise NotImplementedError

    def close(self) -> None:
        """No more lines follow."""

    def begin(self, name: str, head: NumberedLine) -> Report:
        self.report = self.results.keep(name, Report(head))
        return self.report


_PYTEST_PART = re.compile(r"^=++ (.+) =++$")
_PYTEST_HEAD = re.compile(r"^_++ (?!_ )(ERROR (?:at \w++ of|collecting) )?(?:\[doctest\] )?(.+) _++$")
_CUT_WORD = re.compile(r"^\S* ?\.\.\.$")


class Pytest(Reader):
    """The title of a report lacks the file. Tests with one title have the same order as in the summary."""

    def __init__(self, results: Results) -> None:
        super().__init__(results)
        self._titled: dict[bool, list[tuple[str, Report]]] = {False: [], True: []}  # True: errors
        self._named: dict[str, bool] = {}  # by the progress lines of `-v`
        self._above = ""

    def read(self, line: NumberedLine, text: str, form: Form | None) -> None:
        if head := _PYTEST_HEAD.match(text):
            self.report = Report(line)
            self.report.key_line = ""
            if len(titled := self._titled[bool(head[1])]) < REPORTS:
                titled.append((head[2], self.report))
        elif part := _PYTEST_PART.match(text):
            self.report = None
            if part[1] == "test session starts":
                self.close()
            elif part[1] in ("FAILURES", "ERRORS"):
                self._titled[part[1] == "ERRORS"].clear()
        elif form is forms.PYTEST:
            self._read_summary(forms.PYTEST.name_test(text), line, text)
        elif form and form.layout == "pytest" and (name := form.name_test(text)):
            if len(self._named) < REPORTS:
                self._named.setdefault(name, " FAILED" not in text)
        elif text.startswith("-") and "- Captured " in text:
            self.report = None
        elif report := self.report:
            report.add(line)
            if text.startswith("E   "):
                report.explain(text[1:].strip(), CERTAIN if form and form.is_test else LIKELY, text)
            elif self._above.startswith("  ") and forms.EXCEPTION.match(line.content):  # `--tb=native`
                report.explain(text, LIKELY, text)
            self._above = line.content

    def _read_summary(self, name: str, line: NumberedLine, text: str) -> None:
        self.report = None
        self._named.pop(name, None)
        titled, title = self._titled[text.startswith("ERROR")], _title_of(name)
        at = next((at for at, (each, _) in enumerate(titled) if each == title), None)
        report = Report(line) if at is None else titled.pop(at)[1]
        said = text.partition(f"{name} - ")[2]
        if report.certainty < CERTAIN:
            report.key_line = text
            if said and not _CUT_WORD.match(said) and not (report.reason and said.endswith("...")):
                report.reason = said
        report.lines.append(line)
        self.results.keep(name, report)

    def close(self) -> None:
        """Without a summary, a title must be unique."""
        titles = [_title_of(name) for name in self._named]
        for (name, is_error), title in zip(self._named.items(), titles, strict=True):
            found = [report for each, report in self._titled[is_error] if each == title]
            if len(found) == titles.count(title) == 1:
                self.results.keep(name, found[0])
        self._named, self._titled = {}, {False: [], True: []}


def _title_of(name: str) -> str:
    test, bracket, parameters = (name.partition("::")[2] or name).partition("[")
    return test.replace("::", ".") + bracket + parameters


class Unittest(Reader):
    """The reason is the first line below the frames."""

    _has_frames = False

    def read(self, line: NumberedLine, text: str, form: Form | None) -> None:
        if form is forms.UNITTEST:
            self.begin(forms.UNITTEST.name_test(text), line)
            self._has_frames = False
        elif line.content.startswith(("=====", "Ran ", "Stdout:", "Stderr:")):
            self.report = None
        elif report := self.report:
            report.add(line)
            if text.startswith('File "'):
                self._has_frames = True
            elif line.content[:1].isalpha() and report.length > 1:  # the first may be a docstring
                if forms.EXCEPTION.match(text):
                    report.explain(text)
                elif self._has_frames:
                    report.explain(text, LIKELY)


_FRAME = re.compile(r"^(?:at \S|\u276f \S|>? ?\d++ ?\||# \S+:\d|Stack Trace:|\S+\.php:\d+$)")
_END = re.compile(
    r"^(?:⎯|● |(?:PASS|FAIL) |Test Suites: |(?:not )?ok \d|# Subtest|[✓✔▶] |Passed |Failed! |> Task |\[INFO\]"
    r"|\d++ (?:failed|flaky|tests? completed)|Retry #|There w\w++ \d|FAILURES!|ERRORS!|Finished in |\[info\] ++- "
    r"|.* (?:PASSED|SKIPPED|STARTED|STANDARD_OUT|STANDARD_ERROR)$)"
)
# Lists of tests that did not fail the run: in Playwright, Surefire and PHPUnit.
_EXCUSED = re.compile(
    r"^(?:\d++ flaky$|\[WARNING\] Flakes:|There w\w++ \d++ (?:skipped|incomplete|risky) test)"
)
_NOT_EXCUSED = re.compile(r"^(?:\d++ [a-z]|\[\w++\] Tests run: |There w\w++ \d|Tests: )")


class MessageBelow(Reader):
    """Most runners print the name, then the message, then the frames."""

    _form = forms.UNKNOWN
    _is_in_message = False
    _is_excusing = False

    def read(self, line: NumberedLine, text: str, form: Form | None) -> None:
        name = form.name_test(text) if form and form.is_test else ""
        if form and name and form.detail:
            above = self.report
            self.begin_message(name, line, form)
            if form.runner == "vitest" and above and not above.length:  # it lists tests with one error
                self.report = self.results.keep(name, above)
                above.key_line = ""
        elif name:
            self.report = None
        else:
            self.read_message(line, text)
        if _EXCUSED.match(text):
            self._is_excusing = True
        elif self._is_excusing:
            self._is_excusing = not _NOT_EXCUSED.match(text)
            self.results.excuse(name or text.removeprefix("[WARNING] ").rstrip(" ─"))

    def begin_message(self, name: str, head: NumberedLine, form: Form) -> None:
        self.begin(name, head)
        self._form, self._is_in_message = form, True

    def read_message(self, line: NumberedLine, text: str) -> None:
        if not (report := self.report):
            return
        if report.length >= MESSAGE_LINES or _END.match(text):
            self.report = None
            return
        report.add(line)
        if _FRAME.match(text):
            self._is_in_message = False
        elif text and self._is_in_message:
            report.complete(text)
            if self._form.detail and self._form.detail.match(text):
                report.explain(text)
            elif self._form.has_message_first:
                report.explain(text, LIKELY)


_NUMBERED = re.compile(r"^(\d{1,6})\) (.+)")
TITLE_LINES = 12


class Mocha(MessageBelow):
    """A title has one line for each suite, and ends with a colon."""

    _number = _count = 0
    _title: tuple[NumberedLine, ...] = ()

    def read(self, line: NumberedLine, text: str, form: Form | None) -> None:
        if form is forms.MOCHA:
            self._number, self._count = 0, int(text.partition(" ")[0][:6])
        elif self._number < self._count and text.startswith(f"{self._number + 1}) "):
            self._number, self._title, self.report = self._number + 1, (line,), None
        elif self._title:
            self._title = (*self._title, line) if text and len(self._title) < TITLE_LINES else ()
        elif report := self.report:
            self.read_message(line, text)
            report.key_line = report.reason or report.key_line
        if self._title and text.endswith(":"):
            words = " ".join(each.bare for each in self._title)[:-1].split()
            self.begin_message(" ".join(words[1:]), self._title[0], forms.MOCHA)
            for each in self._title[1:]:
                if self.report:
                    self.report.add(each)
            self._title = ()


class Rspec(MessageBelow):
    """The failed statement stands between the name and the message."""

    _margin = 0

    def read(self, line: NumberedLine, text: str, form: Form | None) -> None:
        margin = len(line.content) - len(text)
        if margin == 2 and (head := _NUMBERED.match(text)):
            self.begin_message(head[2].strip(), line, forms.RSPEC)
            self._is_in_message, self._margin = False, 0
        elif (report := self.report) and not self._margin and "Failure/Error:" in text:
            report.add(line)
            report.key_line, self._margin = text[text.index("Failure/Error:") :], margin
            self._is_in_message = not text.endswith("Failure/Error:")  # or else the statement follows
        else:
            self.read_message(line, text)
            if report := self.report:
                self._is_in_message |= bool(self._margin and not text and not report.reason)


_GO_TURN = re.compile(r"^(?:=== (?:RUN|CONT|NAME)|--- (PASS|SKIP):) ++(\S*)")
_GO_MESSAGE = re.compile(r"^\S+\.go:\d++: \S")
_GO_END = re.compile(r"^(?:FAIL|PASS|ok|DONE|===)(?:\s|$)")
_GO_RERUN = re.compile(r"^PASS \S*?\.(Test\S*+) \(re-run ")


class Go(Reader):
    """With `-v`, the messages stand above the result, and tests take turns. A failure looks like a log line."""

    def __init__(self, results: Results) -> None:
        super().__init__(results)
        self._running: dict[str, Report] = {}

    def read(self, line: NumberedLine, text: str, form: Form | None) -> None:
        package = ""
        if text.startswith('{"Time":'):
            package, test, output = _read_go_event(text)
            if not output:
                return
            line, text = NumberedLine(line.number, output.rstrip()), output.strip()
            self.report = self._running.get(package + test) or self.results.reports.get(test)
        if turn := _GO_TURN.match(text):
            known = self._running.pop(package + turn[2], None)
            self.report = None if turn[1] else (not text.startswith("=== RUN") and known) or Report(line)
            if self.report:
                self._running[package + turn[2]] = self.report
            if len(self._running) > REPORTS:
                del self._running[next(iter(self._running))]
        elif name := forms.GO_TEST.name_test(text):
            self.report = self.results.keep(name, self._running.pop(package + name, Report(line)))
            self.report.head, self.report.key_line = line, text
        elif _GO_END.match(line.content):
            self.report = None
            if passed := _GO_RERUN.match(text):
                self.results.excuse(passed[1])
        elif self.report:
            self._read_message(self.report, line, text)

    def _read_message(self, report: Report, line: NumberedLine, text: str) -> None:
        report.add(line)
        if not _GO_MESSAGE.match(text):
            report.complete(text)
        is_own_panic = text.startswith("panic: ") and "[recovered" in text
        if is_own_panic or (text.startswith("Error: ") and line.content[0].isspace()):
            report.explain(text)
        elif text.startswith("panic: "):  # a time-out, or the goroutine of any test
            self.report = None
        elif _GO_MESSAGE.match(text):
            report.suggest(text)


def _read_go_event(text: str) -> list[str]:
    """Package, test and output of a line of `go test -json`."""
    try:
        event: dict[str, object] = json.loads(text) if '"Output"' in text else {}
    except ValueError, RecursionError:
        event = {}
    values = (str(event.get(key, "")) for key in ("Package", "Test", "Output"))
    return [value.encode(errors="replace").decode() for value in values]


_CARGO_HEAD = re.compile(r"^---- (.+) stdout ----$")
_MARKED = re.compile(r"^(.+) - (?:should panic|compile|compile fail)$")
_PANIC = re.compile(r"^thread '([^']++)' (?:\(\d++\) )?panicked at (?:'(.*?)(?:', \S++)?$)?")


class Cargo(Reader):
    """A report has a title. With `--nocapture` and in nextest, only the name of the thread tells the test."""

    def __init__(self, results: Results) -> None:
        super().__init__(results)
        self._name = ""  # from the title
        self._panic = ""  # the line above
        self._marked: dict[str, str] = {}  # names in the list of results, by title

    def read(self, line: NumberedLine, text: str, form: Form | None) -> None:
        above, self._panic = self._panic, ""
        if head := _CARGO_HEAD.match(text):
            self._name = self._marked.get(head[1], head[1])
            self.begin(self._name, line).key_line = ""
            return
        panic = _PANIC.match(text)
        if panic and not self._name:
            self.begin(self._marked.get(panic[1], panic[1]), line)
        elif text.startswith(("failures:", "test result: ")) or (form and form.is_test and not panic):
            self._name, self.report = "", None
            if form and len(self._marked) < REPORTS and (marked := _MARKED.match(form.name_test(text))):
                self._marked[marked[1]] = marked[0]
        if not (report := self.report):
            return
        report.add(line)
        if panic and panic[2]:  # before Rust 1.73
            report.explain(panic[2], key_line=text)
        elif panic:
            self._panic = text
        elif above and text:
            report.explain(text, key_line=above)
        elif self._name and text.startswith(("Error: ", "error[", "note: test did not panic")):
            report.suggest(text, text)
