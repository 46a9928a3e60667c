"""Ranks the lines that may explain the failure of a command or of a step in CI, in bounded memory.

A job prints many errors that do no harm. So a line counts by its form, and by how soon the job ended after it. Of a
list of tests or diagnostics the first one counts, because the others often follow from it. Of other errors the last one
counts, because the job survived the earlier ones.
"""

import math
import re
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import NamedTuple

from aggregator.output import forms, reason
from aggregator.output.clue import PATH, ROUTINE, Clue, NumberedLine
from aggregator.output.entries import is_uncaught, read_head
from aggregator.output.forms import Form
from aggregator.output.lines import TAIL_LINES
from aggregator.output.noise import (
    is_harmless,
    is_noise,
    is_prose,
    is_statement,
    is_vague,
    is_whole_sentence,
)
from aggregator.output.reason import Reason
from aggregator.output.traces import Trace, find_last_trace
from aggregator.output.wrappers import Unwrapper, remove_time
from aggregator.redact import hide_multiline

BATCH = 1_000  # lines that are read at once
AROUND = 40  # lines that are kept on each side of a clue
KEPT = 3  # clues of one form
GAP = 300  # lines after which a new list of diagnostics begins
TESTS = 100
STYLE_LINES = 180


_MOCHA_TEST = re.compile(r"^\d+\) ((?:.+\n){0,6}?.+):$", re.MULTILINE)


class Ranking(NamedTuple):
    clues: list[Clue]  # the best first
    trace: Trace | None  # the one that ended the program
    last_words: Clue | None
    said: Reason  # by the last words
    lines: list[NumberedLine]  # the last ones
    end: int  # the number of the last line that has the best form

    @property
    def test(self) -> Clue | None:
        """If a failed test ranks first, the best line that names it."""
        if not self.clues or not (best := self.clues[0]).form.is_test:
            return None
        if best.form.runner in ("pytest", "jest"):
            return best
        return next((each for each in self.clues if each.form.is_test and each.form.line.groups), None)


class Clues:
    """`add` each line, then `rank`. Stack traces and last words count in the last `window` lines.

    `on_line` gets each unwrapped line once, with its bare text and its built-in form.
    """

    def __init__(
        self,
        own: Sequence[Form] = (),
        window: int = 5 * AROUND,
        on_line: Callable[[NumberedLine, str, Form | None], None] | None = None,
    ) -> None:
        self.lines: list[NumberedLine] = []  # the last ones
        self.style_report: list[str] = []  # lines in which formatters and linters name files
        self._own = own
        self._window = window
        self._on_line = on_line
        self._unwrapper = Unwrapper()
        self._read = 0  # of `lines`
        self._kept: dict[int, list[Clue]] = {}  # by the id of the form
        self._last: dict[int, int] = {}  # the number of the last line of each form
        self._tests: dict[int, dict[str, None]] = {}
        self._unexplained: Clue | None = None  # a test of unittest whose traceback has not ended

    def add(self, line: NumberedLine) -> None:
        self.lines += map(line.with_content, self._unwrapper.feed(line.text))
        if len(self.lines) >= self._window + BATCH:
            self._scan(len(self.lines) - AROUND)
            del self.lines[: -self._window]
            self._read = self._window - AROUND

    def rank(self) -> list[Clue]:
        return self.finish().clues

    def finish(self) -> Ranking:
        """The whole pipeline. `add` has unwrapped each complete line, and in a long output has scanned most."""
        self._unwrap_rest()
        start = max(0, len(self.lines) - self._window)
        trace = self._find_trace(start)
        self._scan(len(self.lines))
        last_words, said = self._find_last_words(start)
        scored = [
            *self._score_end(last_words, said),
            *self._score_forms(last_words),
            *self._score_trace(trace, start, said),
        ]
        clues = _sort(scored)
        end = self._last.get(id(clues[0].form), clues[0].line.number) if clues else 0
        return Ranking(clues, trace, last_words, said, self.lines[start:], end)

    def _unwrap_rest(self) -> None:
        number = self.lines[-1].number + 1 if self.lines else 1
        self.lines += [
            NumberedLine(number, each.text).with_content(each) for each in self._unwrapper.close()
        ]

    def _find_trace(self, start: int) -> Trace | None:
        """It blanks the last stack traces if they stand under a debug line, so that they explain nothing."""
        trace = find_trace(self.lines[start:])
        for _ in range(KEPT):
            if not trace or not trace.numbers[0] or is_uncaught(trace):
                break
            above, first = self.lines[start + trace.numbers[0] - 1 : start + trace.numbers[0] + 1]
            logged = read_head(above.content) if above.source == first.source else None
            if not (logged and logged.is_debug):
                break
            trace = find_trace(self.lines[start:], is_running=True) or trace  # without later output
            for number in trace.numbers:
                self.lines[start + number] = NumberedLine(self.lines[start + number].number, "")
            trace = find_trace(self.lines[start:])
        return trace

    def _find_last_words(self, start: int) -> tuple[Clue | None, Reason]:
        lines = [line.content for line in self.lines[start:]]
        if (
            id(forms.DOCKER) in self._kept
        ):  # its summary repeats the lines of the step, each after a time
            lines = [remove_time(line) for line in lines]
        at, said = reason.find_last_words(lines)
        if not said.text:
            return None, said
        form = self._find_form(start + at, self.lines[start + at].bare)
        return self._clue(form or forms.UNKNOWN, start + at), said

    def _score_forms(self, last_words: Clue | None) -> Iterator[tuple[float, Clue]]:
        """Each form has its turn before a second line of the same form."""
        cause = (
            last_words.line.number if last_words and last_words.form not in forms.WRAPPERS else math.inf
        )
        for key, clues in self._kept.items():
            score = self._score(clues[0], self._last[key])
            if clues[0].form in forms.WRAPPERS and cause < self._last[key]:
                score = min(score, forms.SUMMARY)
            yield from ((score - 30 * turn, clue) for turn, clue in enumerate(clues))

    def _score_trace(
        self, trace: Trace | None, start: int, said: Reason
    ) -> Iterator[tuple[float, Clue]]:
        """The line that names the exception, unless the stack trace has a known form or the last words."""
        if not trace or trace.is_secondary:
            return
        heads = (line for line in trace.lines if line and not line[0].isspace())
        if said.weight == reason.ERROR and any(map(said.text.endswith, heads)):
            return
        indexes = [start + number for number in trace.numbers]
        forms_found = (self._find_form(index, self.lines[index].bare) for index in indexes)
        if any(form and form.weight > forms.FALLBACK for form in forms_found):
            return
        words = trace.raised.message.partition("\n")[0][:40] or trace.raised.type
        fits = [
            (words in line, trace.raised.type in line, not line[:1].isspace()) for line in trace.lines
        ]
        clue = self._clue(forms.RAISED, indexes[fits.index(max(fits))])
        yield self._score(clue, self.lines[indexes[-1]].number), clue

    def _score(self, clue: Clue, last: int) -> float:
        """`last`: the number of the last line of its form."""
        form, weight = clue.form, clue.form.weight
        if form.search or weight >= forms.OWN:
            return weight
        if form is forms.WARNING and id(forms.STRICT) in self._kept:
            weight = forms.DIAGNOSTIC
        elif weight < forms.DIAGNOSTIC and clue.is_routine:
            weight -= 12
        has_failed_tests = id(forms.COUNT) in self._kept or any(self._tests.values())
        if last < self._last.get(id(forms.ALL_PASSED), 0) and not has_failed_tests:
            # The tests expected this error. A diagnostic may come from a task that ran beside them.
            weight -= 45 if weight >= forms.TEST else 12 if weight < forms.DIAGNOSTIC else 0
        fading = 4 if weight >= forms.DIAGNOSTIC or form is forms.VERDICT else 9
        return weight - fading * math.log10(1 + (self.lines[-1].number - last) / 3)

    def find_test_form(self, ranked: Sequence[Clue]) -> Form | None:
        """A runner may name a test in several forms, so only the best form counts."""
        return next((clue.form for clue in ranked if self._tests.get(id(clue.form))), None)

    def list_tests(self, ranked: Sequence[Clue]) -> tuple[str, ...]:
        form = self.find_test_form(ranked)
        return without_parents(self._tests[id(form)]) if form else ()

    def _scan(self, end: int) -> None:
        for index in range(self._read, end):
            text = self.lines[index].bare
            if len(self.style_report) < STYLE_LINES and (
                forms.STYLE.match(text) or forms.NAMES_FILE.match(text)
            ):
                self.style_report.append(text)
            if self._unexplained:
                self._follow_traceback(self._unexplained, self.lines[index])
            form = self._find_form(index, text) if text else None
            if self._on_line:
                self._on_line(self.lines[index], text, form)
            if done := forms.STEP_DONE.match(text):
                self._forget(done[1])
            elif text and (form := self._choose_form(index, text, form)):
                self._keep(form, index, text)
        self._read = end

    def _forget(self, source: str) -> None:
        """This source has ended well, so its errors did no harm."""
        for key, clues in list(self._kept.items()):
            clues[:] = [
                each
                for each in clues
                if each.line.source != source or each.form.weight >= forms.DIAGNOSTIC
            ]
            if not clues:
                del self._kept[key]

    def _follow_traceback(self, clue: Clue, line: NumberedLine) -> None:
        """The reason stands below the traceback, however long that is."""
        is_reason = clue.form.detail and clue.form.detail.match(line.bare)
        if is_reason and line.number > clue.around[-1].number:
            clue.around.append(line)
        if is_reason or line.bare.startswith(("=====", "Ran ")):
            self._unexplained = None

    def _choose_form(self, index: int, text: str, form: Form | None) -> Form | None:
        """A user's pattern or our own form. A fallback takes no line that we recognise as a failure or a success."""
        for own in self._own:
            if not (own.search or own.line.search)(self.lines[index].text):
                continue
            is_known = form and (form.weight > forms.FALLBACK or form in forms.SIGNALS)
            if own.weight >= forms.OWN or not (is_known or forms.PASSED.search(text) or is_noise(text)):
                return own
        return form

    def _find_form(self, index: int, text: str) -> Form | None:
        line = self.lines[index]
        form = forms.find_form(text)
        if form is forms.NPM:  # it repeats the output of a package's script
            inner = forms.find_form(forms.NPM.line.sub("", text))
            form = inner if inner and inner.weight > forms.FATAL else form
        if form in forms.WRAPPERS:
            return form
        if forms.GRADLE_CAUSE.line.match(text) and not is_noise(text) and self._is_below_wrapper(index):
            return forms.GRADLE_CAUSE
        if form and (form.weight >= forms.DIAGNOSTIC or form.category):
            return form
        below = self.lines[index + 1] if index + 1 < len(self.lines) else line
        if "--> " in below.text and below.bare.startswith("--> ") and forms.ABOVE_PLACE.line.match(text):
            return forms.ABOVE_PLACE
        if not form and forms.BELOW_FRAME.line.match(text) and self._ends_traceback(index):
            return forms.BELOW_FRAME
        if not form and "FAIL" in text and text.count(" ") > 1 and forms.VERDICT.line.search(text):
            form = None if is_harmless(text) else forms.VERDICT
        if not form or form.weight < forms.FATAL:
            if line.is_marked:
                form = forms.ANNOTATION
            elif forms.CAUSE.line.search(text.lower()) and not is_harmless(text):
                form = forms.CAUSE
        if form and form.weight > forms.SUMMARY + 10 and (is_noise(text) or is_vague(text)):
            return None
        return form

    def _is_below_wrapper(self, index: int) -> bool:
        above = reversed(self.lines[max(0, index - reason.CAUSE_LINES) : index])
        head = next((line.bare for line in above if not line.content.startswith((" ", "> "))), "")
        return bool(forms.GRADLE.line.match(head))

    def _ends_traceback(self, index: int) -> bool:
        return any(line.bare.startswith('File "') for line in self.lines[max(0, index - 3) : index])

    def _keep(self, form: Form, index: int, text: str) -> None:
        key, line = id(form), self.lines[index]
        kept = self._kept.setdefault(key, [])
        distance = line.number - self._last.get(key, -GAP)
        self._last[key] = line.number
        if form.is_test:
            names = self._tests.setdefault(key, {})
            if len(names) < TESTS and (name := form.name_test(text)):
                names[name] = None
            elif form is forms.MOCHA and not names:
                below = "\n".join(each.bare for each in self.lines[index : index + AROUND])
                names |= {" ".join(name.split()): None for name in _MOCHA_TEST.findall(below)}
        elif form.category or form.weight >= forms.DIAGNOSTIC or text.startswith("npm "):
            if distance > GAP:
                kept.clear()
        elif distance > 1 or form in (
            forms.CAUSE,
            forms.GRADLE_CAUSE,
        ):  # otherwise the line continues a message
            kept[:] = [self._clue(form, index), *kept[: KEPT - 1]]
        if len(kept) < KEPT and all(each.line.text != line.text for each in kept):
            kept.append(self._clue(form, index))
            if form.is_test and text.startswith(("FAIL: ", "ERROR: ")):
                self._unexplained = kept[-1]

    def _clue(self, form: Form, index: int) -> Clue:
        return Clue(form, self.lines[index], self.lines[max(0, index - AROUND) : index + AROUND])

    def _score_end(self, last_words: Clue | None, said: Reason) -> list[tuple[float, Clue]]:
        """The last lines, for programs whose forms we do not know. The last words are the best of them."""
        public = hide_multiline([line.text for line in self.lines[-4 * AROUND :]])
        times = Counter(line.shape for line in self.lines[-2 * AROUND :])
        scored: list[tuple[float, Clue]] = []
        for distance, line in enumerate(self.lines[: -2 * AROUND : -1]):
            if line.text == public[-1 - distance] and any(map(str.isalpha, line.bare)):
                score = _weigh_words(line.bare, times[line.shape] >= ROUTINE) - 9 * math.log10(
                    1 + distance / 3
                )
                scored.append((score, self._clue(forms.UNKNOWN, len(self.lines) - 1 - distance)))
        if not (
            last_words and last_words.is_telling and (said.weight == reason.ERROR or is_prose(said.text))
        ):
            return scored
        best = max((score for score, _ in scored), default=0) + 0.01
        is_last = self.lines[-1].number - last_words.line.number <= reason.NEAR
        is_wrapped = any(id(form) in self._kept for form in forms.WRAPPERS)
        is_alone = all(clues[0].form.weight <= forms.FALLBACK for clues in self._kept.values())
        if ((is_last and is_alone) or is_wrapped) and is_statement(said.text):
            best = max(best, forms.SUMMARY + 11)
        return [(best if clue.line is last_words.line else score, clue) for score, clue in scored]


def without_parents(tests: Collection[str]) -> tuple[str, ...]:
    """In Go, a test fails with its subtests."""
    parents = {name.rpartition("/")[0] for name in tests}
    return tuple(name for name in tests if name not in parents)


def rank_lines(lines: Sequence[str]) -> Ranking:
    """For an output that is in memory. The lines are numbered from 0."""
    clues = Clues(window=len(lines) + TAIL_LINES)
    for number, line in enumerate(lines):
        clues.add(NumberedLine(number, line))
    return clues.finish()


def find_trace(lines: Sequence[NumberedLine], is_running: bool = False) -> Trace | None:
    """Several sources are separated by their prefixes, also by those that no table has."""
    sources = {line.source for line in lines}
    if len(sources) != 1:
        return find_last_trace([line.prefixed for line in lines], is_running=is_running)
    trace = find_last_trace([line.padded for line in lines], is_running=is_running)
    return trace and trace._replace(source=(sources.pop() + trace.source).strip())


def _weigh_words(text: str, is_routine: bool) -> int:
    weight = reason.weigh(text).weight
    if is_routine:
        return forms.LAST_WORDS + 4 * weight
    if weight == reason.ERROR and not is_vague(text) and not is_harmless(text):
        return forms.ERROR - 6
    return forms.SUMMARY if PATH.match(text) else forms.LAST_WORDS + 4 * min(weight, reason.PLAIN)


def _sort(scored: list[tuple[float, Clue]]) -> list[Clue]:
    """A fallback comes first if we recognise no failure. A whole sentence also beats a mere `error:`."""
    clues = [clue for _, clue in sorted(scored, key=lambda each: -each[0])]
    own = next((clue for clue in clues if clue.form.weight == forms.FALLBACK), None)
    known = [clue for clue in clues if clue.form.weight > forms.FALLBACK]
    if not own or not known:
        return clues
    is_better = (
        is_whole_sentence(own.line.bare)
        and own.is_telling
        and all(each.form in forms.MARKED for each in known)
    )
    best = own if is_better else known[0]
    return sorted(clues, key=lambda clue: clue is not best)
