"""A line that may explain a failure, with its form and its surroundings."""

import re
from typing import NamedTuple

from aggregator.output import forms, wrappers
from aggregator.output.forms import Form
from aggregator.output.line_ends import trim_end
from aggregator.output.noise import is_harmless, is_vague

ROUTINE = 10  # a line that a job prints so often did not stop it
FORM_CHARS = 2_000  # of a line that are compared with the forms

PATH = re.compile(r"^(?:[-*M] +)?[\w.@/-]+\.[A-Za-z]\w*$")
_GO_MESSAGE = re.compile(r"^(?:\S+_test\.go:\d+: \S|Error: )")
_DIGITS = re.compile(r"\d+")
_DATELESS = re.compile(r"^\[?[\d:.]++\]? ")


class NumberedLine(NamedTuple):
    number: int
    text: str  # as it was printed
    is_marked: bool = False  # as an error, by the system that ran the job
    unwrapped: wrappers.Line | None = None

    def with_content(self, unwrapped: wrappers.Line) -> NumberedLine:
        return NumberedLine(self.number, self.text, self.is_marked, unwrapped)

    def with_text(self, content: str) -> NumberedLine:
        """The same printed line, of which only this part counts."""
        return self.with_content(wrappers.Line(self.source, content))

    @property
    def source(self) -> str:
        return self.unwrapped.source if self.unwrapped else ""

    @property
    def content(self) -> str:
        return trim_end(self.padded)

    @property
    def padded(self) -> str:
        """The text as the program wrote it. Trailing spaces show where rich has broken a stack trace."""
        return self.unwrapped.text if self.unwrapped else wrappers.remove_prefix(self.text)

    @property
    def prefixed(self) -> str:
        """The content after a prefix that names its source, also if the wrapper is JSON."""
        is_plain = self.text.endswith(self.padded) and not (self.source and self.text.startswith("{"))
        return self.text if is_plain else f"{self.source}: {self.padded}"

    @property
    def bare(self) -> str:
        """The content without indentation and time of day. A date stays, because it is part of released names."""
        text = self.content.strip()
        if len(text) > FORM_CHARS:  # redaction does not recognise half a secret
            text = text[:FORM_CHARS].rpartition(" ")[0]
        return wrappers.remove_time(text).lstrip() if _DATELESS.match(text) else text

    @property
    def shape(self) -> str:
        return _DIGITS.sub("", self.text)


class Clue(NamedTuple):
    form: Form
    line: NumberedLine
    around: list[NumberedLine]

    @property
    def is_routine(self) -> bool:
        return [line.shape for line in self.around].count(self.line.shape) >= ROUTINE

    @property
    def is_telling(self) -> bool:
        """Whether the line says more than a count or a status, and is neither harmless nor routine."""
        text = self.line.bare
        is_summary = forms.LAST_WORDS < self.form.weight < forms.FALLBACK or self.form in forms.WRAPPERS
        return not (is_summary or is_vague(text) or is_harmless(text) or self.is_routine)

    def find_detail(self) -> NumberedLine | None:
        """The line nearby that says why the test failed, or where the error is."""
        at = self.around.index(self.line)
        if self.form.category == "lint" and self.line.bare[:1].isdigit():  # ESLint names the file above
            return next((line for line in self.around[at::-1] if PATH.match(line.bare)), None)
        if self.form.detail is None:
            return None
        for line in self.around[at + 1 :]:
            if self.form.detail.match(line.bare):
                return line
            is_sibling = self.form.line.match(line.bare) and not line.content.startswith("    ")
            if is_sibling or line.content.startswith("=== RUN"):
                break
        if self.line.bare.startswith("--- FAIL"):  # `go test -v` prints the message first
            return next((line for line in self.around[at::-1] if _GO_MESSAGE.match(line.bare)), None)
        return None
