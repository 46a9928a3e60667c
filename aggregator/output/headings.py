"""Finds the reason below a line that only announces it, such as `error during build:`."""

import re

from aggregator.output import forms
from aggregator.output.clue import Clue
from aggregator.output.noise import is_harmless, is_noise, is_progress, is_vague, states_cause

LINES = 8  # between a heading and its reason
NO_TEST = "Build failed in"  # Vite's `✗ Build failed in 2ms` has the form of a failed test
_REASON = forms.UNKNOWN._replace(weight=forms.FATAL)

# The next sentence is the reason, whatever it says.
_HEADING = re.compile(
    r"^(?:ERROR in \S++(?: [\d:-]++)?$|CMake Error (?:at|in) .*:$|Module (?:build failed|Error) \(from .*:$"
    r"|(?:\S++ )?(?i:error (?:during|when|while) [a-z ]{1,40}|\w++ failed with \d++ errors?|caused by|stderr"
    r"|(?:the following|an|\d++) (?:errors?|problems?) (?:occurred|w\w++ found)|unable to select packages):$)"
)
# The command may have been silent, so the next sentence must state a problem.
_OUTCOME = re.compile(r"^(?:\S++ ){0,2}(?i:command failed|build failed in \d|failed to compile\.?$)")
_FAILED_TO = re.compile(r"^(?i:error): failed to \w++$")  # `Caused by:` may follow


def follow_heading(clue: Clue) -> Clue:
    """`clue` itself, unless it is a heading and a reason follows."""
    text = clue.line.bare
    is_announced, is_outcome = _announces(text), _OUTCOME.match(text)
    if not (is_announced or is_outcome or is_vague(text) or _FAILED_TO.match(text)):
        return clue
    below = clue.around[clue.around.index(clue.line) + 1 :]
    for line in [each for each in below if each.source == clue.line.source][:LINES]:
        text = line.bare
        if _announces(text):
            is_announced = True
        elif " " in text and not _OUTCOME.match(text):
            is_empty = text.startswith("at ") or is_noise(text) or is_progress(text) or is_harmless(text)
            is_reason = is_announced or (is_outcome and states_cause(text) and not is_vague(text))
            return Clue(_REASON, line, clue.around) if is_reason and not is_empty else clue
    return clue


def _announces(text: str) -> bool:
    return bool(_HEADING.match(text)) or (text.endswith(":") and is_vague(text[:-1]))
