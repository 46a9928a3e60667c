"""Finds the failed step in the log of a CI job, and the lines that say why it failed.

The log is streamed, and memory does not grow with its size. A log without GitHub's markers is one step.
The caller must redact the result.
"""

import re
from collections.abc import Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Any

import msgspec

from aggregator.ci.logs.advice import ADVICE, choose_advice
from aggregator.ci.logs.packages import Installed, PackageCollector
from aggregator.ci.logs.patterns import Matcher, Pattern
from aggregator.ci.logs.pytest_traces import PytestTraces
from aggregator.output import forms
from aggregator.output.categories import is_plain_key_error, match_rule
from aggregator.output.clue import Clue
from aggregator.output.clue import NumberedLine as Line
from aggregator.output.docker import Build
from aggregator.output.failed_tests import FailedTests
from aggregator.output.forms import Form
from aggregator.output.headings import NO_TEST, follow_heading
from aggregator.output.lines import LineSplitter
from aggregator.output.ranking import TESTS, Clues
from aggregator.output.reports import Report
from aggregator.output.structured import remove_locals
from aggregator.redact import hide_multiline

KEY_LINES = 5
EXCERPT_LINES = 60
LINE_CHARS = 1_000
COMMAND_LINES = 50
CHUNK = 64 * 1024
LAST_LINES = 10  # an action ends this soon after the error that fails it

# `gh run view --log` puts job and step before the time, and spells out the escape character.
_TIME = re.compile(r"(?:[^\t]{1,200}+\t[^\t]{1,200}+\t\ufeff?)??(\d{4}-\d\d-\d\dT[\d:]{8})(?:\.\d+)?Z ?")
_COLOUR = re.compile(r"\^\[\[[\d;]*[mK]")
_MARKER = re.compile(r"##\[([a-z-]+)[^\]]*\]")
_ACTION = re.compile(r"Run (?:\S+/\S+@\S+|docker://\S+)$")
_SETTINGS = ("shell: ", "with:", "env:")
_CLEAN_UP = ("Post job cleanup.", "Cleaning up orphan processes")
_FORMATTER = re.compile(
    r"(?i)prettier|\b(?:go|rust)?fmt\b(?!\.)|\bformatt(?:ing|ed|er)\b|(?:ruff|clang|dotnet)[ -]format\b"
    r"|spotless|^black\b"
)
_KILLED = (" 124.", " 137.", " 143.")  # exit codes after `timeout`, SIGKILL and SIGTERM
_OF_STYLE = ("formatting", "lint", "outdated_files")
_SILENT = Form(0, "no_output", re.compile(""))
_CONFIDENCE = ((forms.DIAGNOSTIC, 0.9), (forms.FATAL, 0.75), (forms.ERROR, 0.6), (0, 0.3))


class KeyLine(msgspec.Struct, frozen=True):
    number: int  # counted from 1
    text: str


class FailedTest(msgspec.Struct, frozen=True):
    name: str
    line: str = ""  # the key line, if only this test had failed
    reason: str = ""  # empty if the log only names the test
    excerpt: str = ""
    stack_traces: tuple[str, ...] = ()


class Analysis(msgspec.Struct, frozen=True):
    key_lines: tuple[KeyLine, ...] = ()  # the best first
    excerpt: str = ""
    step: str = ""  # as the log names it: `Run pytest`
    command: str = ""
    tests: tuple[str, ...] = ()
    category: str = "unknown"
    confidence: float = 0.0  # from 0 to 1, by the form of the first key line
    advice: str = ""
    reason: str = ""  # why the first test failed; empty if the log only names it
    style_report: tuple[str, ...] = ()  # lines in which a formatter or linter names files
    fix: bool = True  # False: a pattern of the operator forbids a pull request
    failed_tests: tuple[FailedTest, ...] = ()  # it begins with `tests`, less those that passed a retry
    has_more_tests: bool = False  # than `failed_tests` has room for
    installed: Installed = msgspec.field(default_factory=Installed)
    stack_traces: tuple[str, ...] = ()  # pytest has printed them for the first key line.

    def summary(self) -> dict[str, Any]:
        """The object that `aggregator ci analyze --json` prints."""
        fields: dict[str, Any] = msgspec.to_builtins(self)
        inner = (
            "reason",
            "style_report",
            "fix",
            "failed_tests",
            "has_more_tests",
            "installed",
            "stack_traces",
        )
        return {key: fields[key] for key in fields if key not in inner}


class _Step:
    def __init__(self, own: Sequence[Form], title: Line | None = None) -> None:
        self.title = title
        self.script: list[Line] = []
        self.part = "script" if title else "output"  # between them are the settings
        self.tests = FailedTests()
        self.build = Build()
        self.traces = PytestTraces()
        self.clues = Clues(own, on_line=partial(_on_line, self.tests, self.build, self.traces))
        self.has_exited = False  # with a status other than 0
        self.was_killed = False
        self.after_error: int | None = None  # lines since the last `##[error]`

    def add(self, line: Line, marker: str) -> None:
        if marker in ("endgroup", "error"):
            self.part = "output"
        if line.is_marked and line.text.startswith("Process completed with exit code"):
            self.has_exited, self.was_killed = True, line.text.endswith(_KILLED)
        elif self.part == "output":
            if not self.has_exited and marker not in ("endgroup", "debug", "start-action", "end-action"):
                self.clues.add(line)
        elif line.text.startswith(_SETTINGS):
            self.part = "settings"
        elif self.part == "script" and len(self.script) < COMMAND_LINES:
            self.script.append(line)

    @property
    def certainty(self) -> int:
        """How sure it is that the step failed. A step that passes may mark errors, too."""
        if self.after_error is None:
            return 0
        return 2 if self.has_exited or self.after_error <= LAST_LINES else 1


def _on_line(
    tests: FailedTests, build: Build, traces: PytestTraces, line: Line, text: str, form: Form | None
) -> None:
    """A method of `_Step` would form a cycle, which keeps the lines of ended steps in memory."""
    tests.add(line, text, form)
    build.add(line, text)
    traces.add(text)


class Analyzer:
    """`feed` it the log in pieces of any size, then `finish`.

    `since`: when the failed step began, in UTC, as `2026-01-02T03:04:05`. Earlier steps were allowed to fail.
    """

    def __init__(self, patterns: Iterable[Pattern | Matcher] = (), since: str = "") -> None:
        matchers = [each if isinstance(each, Matcher) else Matcher(each) for each in patterns]
        self._patterns = {
            Form(
                forms.FALLBACK if each.fallback else forms.OWN + rank,
                each.pattern.category,
                forms.UNKNOWN.line,
                search=each.search,
            ): each.pattern
            for rank, each in enumerate(reversed(matchers))
        }
        self._own = sorted(self._patterns, key=lambda form: form.weight)[::-1]
        self._since = since[:19]
        self._splitter = LineSplitter(8 * LINE_CHARS)
        self._long_lines = LineSplitter()  # pip lists all its packages in one line.
        self._packages = PackageCollector()
        self._count = 0
        self._time = ""
        self._title: Line | None = None  # of a group that may begin a step
        self._step = _Step(self._own)
        self._best: tuple[tuple[int, ...], _Step, list[Clue]] | None = None

    def feed(self, data: bytes) -> None:
        for start in range(0, len(data), CHUNK):
            chunk = data[start : start + CHUNK]
            for text in self._long_lines.feed(chunk):
                self._packages.add(_split_time(text)[1])
            for text in self._splitter.feed(chunk):
                self._read(text)

    def finish(self) -> Analysis:
        for text in self._splitter.close():
            self._read(text)
        self._begin_step()
        for text in self._long_lines.close():
            self._packages.add(_split_time(text)[1])
        analysis = self._describe(*self._best[1:]) if self._best else Analysis(advice=ADVICE["unknown"])
        return msgspec.structs.replace(analysis, installed=self._packages.finish())

    def _read(self, text: str) -> None:
        self._count += 1
        time, text = _split_time(text)
        marker = ""
        if found := _MARKER.match(text):
            marker, text = found[1], text[found.end() :]
        line = Line(self._count, _shorten(text), marker == "error")
        if title := self._title:  # a program may open a group called `Run tests`, too
            self._title = None
            is_header = text.lstrip().startswith((title.text[4:40], *_SETTINGS)) or not line.text
            if is_header or _ACTION.match(title.text):
                self._begin_step(title)
        if marker == "group" and text.startswith("Run "):
            self._title = line
        elif text in _CLEAN_UP:
            self._begin_step()
        else:
            step = self._step
            step.add(line, marker)
            self._time = time or self._time
            if line.is_marked:
                step.after_error = 0
            elif time and step.after_error is not None:  # a line without time continues a message
                step.after_error += 1

    def _begin_step(self, title: Line | None = None) -> None:
        """Keep the step that ends here, if it explains the failure better than the earlier ones."""
        step, self._step = self._step, _Step(self._own, title)
        if self._best and self._best[0][0] and not step.certainty:
            return
        ranked = step.clues.rank()
        weight = ranked[0].form.weight if ranked else 0
        if not ranked and step.title:
            ranked = [Clue(_SILENT, step.title, [step.title])]
        if not ranked:
            return
        if not step.certainty:  # the log may be cut off
            merit = (0, weight >= forms.DIAGNOSTIC, bool(step.title), self._count)
        elif self._since:
            merit = (1, weight > 0, self._time >= self._since, step.certainty)
        else:
            merit = (step.certainty, weight >= forms.DIAGNOSTIC)
        if self._best is None or merit > self._best[0]:
            self._best = merit, step, ranked

    def _find_pattern(self, best: Clue) -> Pattern | None:
        """A fallback also describes a key line that it matches, unless we know the tool."""
        if best.form.is_general and not forms.PASSED.search(best.line.bare):
            found = (form for form in self._own if form.search and form.search(best.line.text))
            return self._patterns.get(next(found, best.form))
        return self._patterns.get(best.form)

    def _describe(self, step: _Step, ranked: list[Clue]) -> Analysis:
        outer, names = ranked[0], step.clues.list_tests(ranked)
        own = self._find_pattern(outer)
        has_tests = names != (NO_TEST,) and (names or outer.form.is_test)
        inner = [] if own or has_tests else _look_inside(step, outer)
        best = inner[0] if inner else outer
        detail = best.find_detail()
        chosen = _choose_key_lines(best, detail, ranked)
        title = step.title.text if step.title else ""
        command = "\n".join(line.text for line in step.script).strip() or title.removeprefix("Run ")
        own = own or self._find_pattern(best)
        excerpt = _cut_excerpt(list(chosen.values()), step.clues.lines or step.script)
        category = _categorize(best, detail, title)
        if category == "environment_variable" and is_plain_key_error(excerpt):
            category = best.form.category or "unknown"
        category = (own and own.category) or category
        if category == "unknown" and inner:
            category = inner[-1].form.category or category
        if step.was_killed and outer.form.weight < forms.FATAL:
            category = "killed"
        confidence = next(share for weight, share in _CONFIDENCE if best.form.weight >= weight)
        form = None if inner else step.clues.find_test_form(ranked)
        tests, has_more = step.tests.finish(form) if form else ([], False)
        return Analysis(
            key_lines=tuple(KeyLine(clue.line.number, text) for text, clue in chosen.items()),
            excerpt=excerpt,
            step=title,
            command=command,
            tests=() if inner else names,
            category=category,
            confidence=own.confidence if own else confidence,
            advice=(own and own.advice) or choose_advice(category, command),
            reason=_explain(best, detail),
            style_report=tuple(step.clues.style_report) if category in _OF_STYLE else (),
            fix=own.fix if own else True,
            failed_tests=tuple(_describe_test(*each, step.traces) for each in tests[:TESTS]),
            has_more_tests=has_more or len(tests) > TESTS,
            stack_traces=step.traces.find(best.line.bare),
        )


def _split_time(text: str) -> tuple[str, str]:
    """The time of a line, which may be empty, and its text without colours."""
    if time := _TIME.match(text):
        text = text[time.end() :]
    if "^[" in text:
        text = _COLOUR.sub("", text)
    return time[1] if time else "", text


def _look_inside(step: _Step, outer: Clue) -> list[Clue]:
    """The reason within a failed build or below a heading. Empty: `outer` is the reason."""
    below = follow_heading(outer)
    return step.build.explain(outer) or ([] if below is outer else [below])


def _choose_key_lines(best: Clue, detail: Line | None, ranked: list[Clue]) -> dict[str, Clue]:
    chosen = {} if detail and best.form is forms.MOCHA else {best.line.bare: best}
    if detail:
        chosen.setdefault(detail.bare, best._replace(line=detail))
    if best is not ranked[0]:  # an earlier release has named the error after one of these
        summaries = (each for each in ranked if each.form in (forms.DOCKER, forms.ANNOTATION))
        for clue in (ranked[0], *islice(summaries, 2)):
            chosen.setdefault(clue.line.bare, clue)
    for clue in ranked:
        is_filler = clue.form.weight == forms.LAST_WORDS and best.form.weight >= forms.DIAGNOSTIC
        if len(chosen) < KEY_LINES and not is_filler:
            chosen.setdefault(clue.line.bare, clue)
    return chosen


def _describe_test(name: str, named: Line, report: Report, traces: PytestTraces) -> FailedTest:
    head = report.head if report.key_line else named
    shown = {line.number: line.text for line in [head, *_hide_keys(report.lines)]}
    key_line, excerpt = report.key_line or named.bare, "\n".join(_join(shown)).strip("\n")
    return FailedTest(name, key_line, report.reason, excerpt, traces.find(key_line))


def _shorten(text: str) -> str:
    """The cut is between words, because redaction does not recognise half a secret."""
    return text.rstrip() if len(text) <= LINE_CHARS else f"{text[:LINE_CHARS].rpartition(' ')[0]} …"


def _explain(clue: Clue, detail: Line | None) -> str:
    text = clue.line.bare
    if not clue.form.is_test:
        return text
    if detail:
        return detail.bare
    if clue.form.line.groups and (name := clue.form.line.match(text)):
        return text[name.end(1) :].partition(" - ")[2]
    return re.sub(r"^E {3,}", "", text)


def _categorize(clue: Clue, detail: Line | None, step: str) -> str:
    text = f"{clue.line.bare}\n{detail.bare if detail else ''}"
    named = clue.form.category
    if named == "test_failure":  # neither the name of a test nor the values that it compares are a cause
        why = _explain(clue, detail)
        return named if re.search(r"(?i)assert|\bexpect|\bwant", why) else match_rule(why) or named
    if named and clue.form.weight >= forms.FATAL:
        return named
    if not named and (cause := match_rule(text)):
        return cause
    return "formatting" if _FORMATTER.search(f"{text}\n{step}") else named or "unknown"


def _cut_excerpt(clues: Sequence[Clue], end: Sequence[Line]) -> str:
    """The surroundings of the key lines and the end of the step, in the order of the log."""

    def near(clue: Clue, before: int, after: int) -> list[Line]:
        at = clue.around.index(clue.line)
        return _hide_keys(clue.around)[max(0, at - before) : at + after + 1]

    end = _hide_keys(end[-2 * EXCERPT_LINES :])
    parts = [
        near(clues[0], 10, 14),
        *(near(clue, 1, 2) for clue in clues),
        end[-6:],
        *(near(clue, 3, 7) for clue in clues),
        near(clues[0], 20, 20),
    ]
    shown: dict[int, str] = {}
    for part in parts:
        more = shown | {line.number: line.text for line in part}
        if len(_join(more)) <= EXCERPT_LINES:
            shown = more
    return "\n".join(_join(shown) or [clues[0].line.text]).strip("\n")


def _hide_keys(lines: Sequence[Line]) -> list[Line]:
    """An excerpt may begin inside a private key, which later redaction would not recognise."""
    texts = hide_multiline([remove_locals(line.text) for line in lines])
    return [line._replace(text=text) for line, text in zip(lines, texts, strict=True)]


def _join(shown: dict[int, str]) -> list[str]:
    lines: list[str] = []
    for number in sorted(shown):
        if lines and number - 1 not in shown:
            lines.append("…")
        lines.append(shown[number])
    return lines
