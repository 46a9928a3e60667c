"""Finds why the build of a container image failed.

A builder ends each failure with the same sentence, and mixes the output of several instructions. So the output of the
failed instruction is kept apart and ranked alone.
"""

import re
from collections import deque

from aggregator.output import forms
from aggregator.output.clue import Clue, NumberedLine
from aggregator.output.headings import follow_heading
from aggregator.output.noise import is_statement
from aggregator.output.ranking import AROUND, Clues

LINES = 200  # the last ones of an instruction
INSTRUCTIONS = 32  # that run at once; then the oldest one is dropped
COMMAND_CHARS = 300  # that tell two instructions apart

_COMMAND = re.compile(
    r"^(?:process \"|executor failed running \[|command '|building at STEP \"RUN )(?:/bin/sh -c )?(.+?)"
    r"(?:\" did not complete successfully: exit|\]: exit code|' returned a non-zero code|\": .{0,40}exit status| …$)"
)
# What a builder puts before the command.
_FAILED = re.compile(
    r"^(?:(#\d++ )ERROR: |.{0,120}?failed to (?:solve|build) ?: .{0,160}?|The |Error: (?:error )?)"
    r"(?=process \"|executor failed running \[|command '|building at STEP )"
)
_BEGINS = re.compile(r"^(?:(> \[[^\]]*+\] RUN )|(?:\[\d++/\d++\] )?(?:Step|STEP) \d++/\d++ ?: )")
_SECONDS = re.compile(r"^\d{1,6}\.\d{1,3}(?: |$)")
_OF_BUILDER = ("---> ", "Removing intermediate container")
_CALLER = re.compile(
    r"(?i)\b(?:docker|podman|buildah|buildx)\b.{0,99}\b(?:build|bake|up)\b|failed to build"
)


def find_failed_command(key_line: str) -> str:
    """The command of the instruction, if `Build` has found no better key line than that it failed."""
    return found[1][:COMMAND_CHARS] if (found := _COMMAND.match(key_line)) else ""


class Build:
    """`add` each line of a step, then `explain`."""

    def __init__(self) -> None:
        self._running: dict[str, deque[NumberedLine]] = {}  # by BuildKit's number
        self._block = deque[NumberedLine](maxlen=LINES)  # of another builder, or of BuildKit's summary
        self._part = ""  # `output` or `summary`, inside such a block
        self._start = 0  # of the block
        self._failed: dict[str, list[NumberedLine]] = {}  # the output of each command
        self._verdict: NumberedLine | None = None  # the last one, from the command on

    def add(self, line: NumberedLine, text: str) -> None:
        if self._part != "summary" and "#" in (source := line.source):
            if source not in self._running:
                self._running[source] = deque(maxlen=LINES)
                if len(self._running) > INSTRUCTIONS:
                    del self._running[next(iter(self._running))]
            self._running[source].append(line)
        elif begins := _BEGINS.match(text):
            self._part, self._start = "summary" if begins[1] else "output", line.number
            self._block.clear()
        elif self._running and (done := forms.STEP_DONE.match(text)):
            self._running.pop(line.source + done[1], None)
        elif _may_be_verdict(text) and (failed := _FAILED.match(text)):
            self._fail(line.with_text(text[failed.end() :]), failed[1])
        elif self._part == "summary":
            if text == "------":
                self._part = ""
            else:
                self._block.append(line.with_text(_SECONDS.sub("", line.content)))
        elif self._part and not text.startswith(_OF_BUILDER):
            self._block.append(line)

    def _fail(self, verdict: NumberedLine, number: str | None) -> None:
        if not (command := find_failed_command(verdict.bare)):
            return
        if number:
            self._failed[command] = list(self._running.pop(verdict.source + number, ()))
        elif self._part == "output" or not self._failed.get(command):
            self._failed[command] = list(self._block)
        if len(self._failed) > INSTRUCTIONS:
            del self._failed[next(iter(self._failed))]
        self._verdict, self._part = verdict, ""
        self._block.clear()

    def explain(self, best: Clue) -> list[Clue]:
        """The reason, if the instruction gave one, and the verdict. Empty: no build failed, or `best` says more."""
        if not (verdict := self._verdict):
            return []
        later = best.line.number - verdict.number
        if later > AROUND or (later > 0 and best.is_telling and not _CALLER.search(best.line.bare)):
            return []
        output = self._failed[find_failed_command(verdict.bare)]
        last = Clue(forms.DOCKER, verdict, [*output[-AROUND:], verdict])
        if output and best.form.weight >= forms.DIAGNOSTIC and best.line.number < output[0].number:
            is_inside = best.line.source or best.line.number > self._start
            if is_inside and best.line.source == output[0].source and len(output) == LINES:
                return [follow_heading(best), last]
        return [*_find_reason(output), last]


def _may_be_verdict(text: str) -> bool:
    return "exit " in text or "non-zero" in text or text.endswith("…")


def _find_reason(output: list[NumberedLine]) -> list[Clue]:
    """The lines get new numbers, because the distance between them depends on the other instructions."""
    clues = Clues()
    for number, line in enumerate(output):
        clues.add(NumberedLine(number, line.content))
    if not (ranked := clues.rank()):
        return []
    best = follow_heading(ranked[0])
    is_reason = best.form.weight > forms.FALLBACK or (best.is_telling and is_statement(best.line.bare))
    at = min(best.line.number, len(output) - 1)
    return [Clue(best.form, output[at], output)] if is_reason else []
