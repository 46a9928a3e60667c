"""Collects and ranks the lines of one step that may explain its failure, in bounded memory.

A step prints many errors that do no harm. So a line counts by its form, and by how soon the step ended after it. Of a
list of tests or diagnostics the first one counts, because the others often follow from it. Of other errors the last one
counts, because the step survived the earlier ones.
"""

import math
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from aggregator.ci import forms
from aggregator.ci.forms import Form
from aggregator.output import reason
from aggregator.output.noise import is_noise, names_no_cause
from aggregator.output.prefixes import remove_prefix
from aggregator.redact import hide_multiline

BATCH = 1_000  # lines that are read at once
AROUND = 40  # lines that are kept on each side of a clue
KEPT = 3  # clues of one form
GAP = 300  # lines after which a new list of diagnostics begins
TESTS = 100
STYLE_LINES = 180
ROUTINE = 10  # a line that a step prints so often did not stop it

# BuildKit, Turborepo, pnpm, concurrently, and a time.
_PREFIX = re.compile(
    r"#\d+ \d+\.\d+ |\d+\.\d{3} |[@\w/.-]++[: ](?:build|test|lint|check|type)[\w:-]*: "
    r"|\[\d\] |\[?\d\d:\d\d:\d\d[\d.]*\]? "
)
_HARMLESS = re.compile(
    r"^\W*(?:warn|info|debug|pass|ok\b|echo )|^[✓✔+]|retrying|\bpassed\b|\bok$|ignor(?:ed|ing)"
)
_ONLY_STATUS = re.compile(
    r"(?:failed|exited|completed|did not complete successfully:)(?: with)?(?: exit)? (?:code|status):? \(?\d+\W*$"
    r"|non-zero exit status|Command failed|exited \(\d|subprocess-exited-with-error"
    r"|[,:] \d+ (?i:failed|failures?)(?:,|\.?$)"
)
_STYLE = re.compile(
    r"[Ww]ould reformat|reformatted |unformatted: |--> |\[warn\] |/\S+\.\w+$|\S++ [A-Z]+\d+ \[\*\]|- hook id: "
    r"|diff --git |--- \S+\.pyi?$|\d+ .*(?:reformatted|`--fix`)|\[\*\] "
)
_PATH = re.compile(r"(?:[-*M] +)?[\w.@/-]+\.[A-Za-z]\w*$")
_GO_MESSAGE = re.compile(r"\S+_test\.go:\d+: \S|Error: ")
_DIGITS = re.compile(r"\d+")
_MOCHA_TEST = re.compile(r"^\d+\) ((?:.+\n){0,6}?.+):$", re.MULTILINE)
_LAST_WORDS = Form(forms.LAST_WORDS, "", re.compile(""))


class Line(NamedTuple):
    number: int
    text: str
    is_marked: bool = False  # with `##[error]`

    @property
    def bare(self) -> str:
        """The text without indentation, and without the prefix of a launcher."""
        text = remove_prefix(self.text).strip()
        return text[found.end() :].lstrip() if (found := _PREFIX.match(text)) else text


class Clue(NamedTuple):
    form: Form
    line: Line
    around: list[Line]

    def find_detail(self) -> Line | None:
        """The line nearby that says why the test failed, or where the error is."""
        at = self.around.index(self.line)
        if self.form.category == "lint" and self.line.bare[:1].isdigit():  # ESLint names the file above
            return next((line for line in self.around[at::-1] if _PATH.match(line.bare)), None)
        if self.form.detail is None:
            return None
        for line in self.around[at + 1 :]:
            if self.form.detail.match(line.bare):
                return line
            is_sibling = self.form.line.match(line.bare) and not line.text.startswith("    ")
            if is_sibling or line.text.startswith("=== RUN"):
                break
        if self.line.bare.startswith("--- FAIL"):  # `go test -v` prints the message first
            return next((line for line in self.around[at::-1] if _GO_MESSAGE.match(line.bare)), None)
        return None


class Clues:
    """`add` each line, then `rank`."""

    def __init__(self, own: Sequence[Form]) -> None:
        self.lines: list[Line] = []  # the last ones
        self.style_report: list[str] = []  # lines in which formatters and linters name files
        self._own = own
        self._read = 0  # of `lines`
        self._kept: dict[int, list[Clue]] = {}  # by the id of the form
        self._last: dict[int, int] = {}  # the number of the last line of each form
        self._tests: dict[int, dict[str, None]] = {}
        self._unexplained: Clue | None = None  # a test of unittest whose traceback has not ended

    def add(self, line: Line) -> None:
        self.lines.append(line)
        if len(self.lines) >= BATCH:
            self._scan(len(self.lines) - AROUND)
            del self.lines[: -2 * AROUND]
            self._read = AROUND

    def rank(self) -> list[Clue]:
        """The best first. Each form has its turn before a second line of the same form."""
        self._scan(len(self.lines))
        scored = list(self._weigh_end())
        for key, clues in self._kept.items():
            score = self._score(clues[0], self._last[key])
            scored += [(score - 30 * turn, clue) for turn, clue in enumerate(clues)]
        return [clue for _, clue in sorted(scored, key=lambda each: -each[0])]

    def _score(self, clue: Clue, last: int) -> float:
        """`last`: the number of the last line of its form."""
        form, weight = clue.form, clue.form.weight
        if weight >= forms.OWN:
            return weight
        if form is forms.WARNING and id(forms.STRICT) in self._kept:
            weight = forms.DIAGNOSTIC
        elif weight < forms.DIAGNOSTIC and _is_routine(clue):
            weight -= 12
        has_failed_tests = id(forms.COUNT) in self._kept or any(self._tests.values())
        if last < self._last.get(id(forms.ALL_PASSED), 0) and not has_failed_tests:
            # The tests expected this error. A diagnostic may come from a task that ran beside them.
            weight -= 45 if weight >= forms.TEST else 12 if weight < forms.DIAGNOSTIC else 0
        fading = 4 if weight >= forms.DIAGNOSTIC or form is forms.VERDICT else 9
        return weight - fading * math.log10(1 + (self.lines[-1].number - last) / 3)

    def list_tests(self, ranked: Sequence[Clue]) -> tuple[str, ...]:
        """A runner may name a test in several forms, so only the best form counts."""
        names = next(filter(None, (self._tests.get(id(clue.form)) for clue in ranked)), ())
        parents = {name.rpartition("/")[0] for name in names}  # in Go, they fail with their subtests
        return tuple(name for name in names if name not in parents)

    def _scan(self, end: int) -> None:
        for index in range(self._read, end):
            text = self.lines[index].bare
            if len(self.style_report) < STYLE_LINES and _STYLE.match(text):
                self.style_report.append(text)
            if self._unexplained:
                self._follow_traceback(self._unexplained, self.lines[index])
            if text and (form := self._find_form(index, text)):
                self._keep(form, index, text)
        self._read = end

    def _follow_traceback(self, clue: Clue, line: Line) -> None:
        """The reason stands below the traceback, however long that is."""
        is_reason = clue.form.detail and clue.form.detail.match(line.bare)
        if is_reason and line.number > clue.around[-1].number:
            clue.around.append(line)
        if is_reason or line.bare.startswith(("=====", "Ran ")):
            self._unexplained = None

    def _find_form(self, index: int, text: str) -> Form | None:
        line = self.lines[index]
        for form in self._own:
            if form.line.search(line.text):
                return form
        form = forms.find_form(text)
        if form and (form.weight >= forms.DIAGNOSTIC or form.category):
            return form
        below = self.lines[index + 1] if index + 1 < len(self.lines) else line
        if "--> " in below.text and below.bare.startswith("--> ") and forms.ABOVE_PLACE.line.match(text):
            return forms.ABOVE_PLACE
        if not form and forms.BELOW_FRAME.line.match(text) and self._ends_traceback(index):
            return forms.BELOW_FRAME
        if not form and "FAIL" in text and text.count(" ") > 1 and forms.VERDICT.line.search(text):
            form = None if _HARMLESS.search(text.lower()) else forms.VERDICT
        if not form or form.weight < forms.FATAL:
            lower = text.lower()
            if line.is_marked:
                form = forms.ANNOTATION
            elif forms.CAUSE.line.search(lower) and not _HARMLESS.search(lower):
                form = forms.CAUSE
        if form and form.weight > forms.SUMMARY + 10 and (is_noise(text) or _is_vague(text)):
            return None
        return form

    def _ends_traceback(self, index: int) -> bool:
        return any(line.bare.startswith('File "') for line in self.lines[max(0, index - 3) : index])

    def _keep(self, form: Form, index: int, text: str) -> None:
        key, line = id(form), self.lines[index]
        kept = self._kept.setdefault(key, [])
        distance = line.number - self._last.get(key, -GAP)
        self._last[key] = line.number
        if form.category == "test_failure" and form.weight < forms.OWN:
            names = self._tests.setdefault(key, {})
            if form.line.groups and len(names) < TESTS and (found := form.line.match(text)):
                names[found[1].strip()] = None
            elif form is forms.MOCHA and not names:
                below = "\n".join(each.bare for each in self.lines[index : index + AROUND])
                names |= {" ".join(name.split()): None for name in _MOCHA_TEST.findall(below)}
        elif form.category or form.weight >= forms.DIAGNOSTIC or text.startswith("npm "):
            if distance > GAP:
                kept.clear()
        elif distance > 1 or form is forms.CAUSE:  # otherwise the line continues a message
            kept[:] = [self._clue(form, index), *kept[: KEPT - 1]]
        if len(kept) < KEPT and all(each.line.text != line.text for each in kept):
            kept.append(self._clue(form, index))
            if form.category == "test_failure" and text.startswith(("FAIL: ", "ERROR: ")):
                self._unexplained = kept[-1]

    def _clue(self, form: Form, index: int) -> Clue:
        return Clue(form, self.lines[index], self.lines[max(0, index - AROUND) : index + AROUND])

    def _weigh_end(self) -> Iterator[tuple[float, Clue]]:
        """The last lines, for programs whose forms we do not know."""
        public = hide_multiline([line.text for line in self.lines[-4 * AROUND :]])
        times = Counter(map(_shape, self.lines[-2 * AROUND :]))
        for distance, line in enumerate(self.lines[: -2 * AROUND : -1]):
            text = line.bare
            weight = reason.weigh(text).weight
            if line.text != public[-1 - distance] or not any(map(str.isalpha, text)):
                continue
            if times[_shape(line)] >= ROUTINE:
                score = forms.LAST_WORDS + 4 * weight
            elif weight == reason.ERROR and not _is_vague(text) and not _HARMLESS.search(text.lower()):
                score = forms.ERROR - 6
            else:
                score = (
                    forms.SUMMARY
                    if _PATH.match(text)
                    else forms.LAST_WORDS + 4 * min(weight, reason.PLAIN)
                )
            yield (
                score - 9 * math.log10(1 + distance / 3),
                self._clue(_LAST_WORDS, len(self.lines) - 1 - distance),
            )


def _shape(line: Line) -> str:
    return _DIGITS.sub("", line.text)


def _is_routine(clue: Clue) -> bool:
    return [*map(_shape, clue.around)].count(_shape(clue.line)) >= ROUTINE


def _is_vague(text: str) -> bool:
    return bool(_ONLY_STATUS.search(text)) or names_no_cause(text)
