"""The gap in an issue without a stack trace: the error's title as a block of code, and a sentence that says so."""

import re

from aggregator.base.old_formats import FORMER_NO_TRACE
from aggregator.github.markers import hidden_lines

NO_TRACE = "No machine that saw this error could send a stack trace."
SENTENCES = (NO_TRACE, *FORMER_NO_TRACE)
GAP_CHARS = 600  # a title is short, so a person has added to a longer gap

# It matches every block of code, so that the text inside one is never taken for a gap. GitHub's editor writes CR LF.
_BLOCK = re.compile(
    r"^(?P<ticks>`{3,}+)[^`\n]*+\n(?P<code>.*?)(?:^(?P=ticks)`*+ *+(?=\r?$)|\Z)"
    rf"(?P<sentence>\r?\n\r?\n(?:{'|'.join(map(re.escape, SENTENCES))})(?=\r?$))?",
    re.MULTILINE | re.DOTALL,
)


def find_gap(body: str) -> re.Match[str] | None:
    if not any(sentence in body for sentence in SENTENCES):
        return None
    return next(
        (block for block in _BLOCK.finditer(body) if block["sentence"] and len(block[0]) <= GAP_CHARS),
        None,
    )


def shorten_body(body: str) -> str:
    """The parts that the list of issues keeps: the hidden lines and the gap."""
    gap = find_gap(body)
    return f"{hidden_lines(body)}\n{gap[0]}" if gap else hidden_lines(body)
