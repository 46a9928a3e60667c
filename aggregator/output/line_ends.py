"""Decides what the end of a line means: a carriage return (CR) without a line feed, and trailing spaces.

A progress bar prints a CR to overwrite itself. But serial consoles and some editors end each line with one, and a
bar may overwrite an error. So a CR overwrites, unless that would lose a message. Then each CR ends a line, from the
last line feed to the next one.

Text without a level or stack trace may be mistaken for a progress bar if a lone CR follows it, even with `--match`.
"""

import re
from itertools import zip_longest

ESCAPES = re.compile(
    r"\x1b(?:\[[0-9;:?]{0,64}[A-Za-z]|\][^\x07\x1b]{0,1024}(?:\x07|\x1b\\)|[()][A-Z0-9])"
)
_LONE_RETURN = re.compile(r"\r[^\r\n]")
# A bar; any line that counts, such as `5 done, 0 failed`; and a figure such as `error: 0.31`.
_DRAWN = re.compile(r"%\||(?:it|B)/s|^\W*+[\d.]{1,6}+ ?%")
_COUNTER = re.compile(
    r"\d ?%|(?<![\w/])\d{1,12}+/\d{1,12}+(?![\w/])|(?:it|B)/s|\d (?:errors?|failed|failures?)\b"
    r"|(?i:errors?|failed|failures)[:=] ?\d"
)
_METRIC = re.compile(r"(?i:error)[:=] ?\d{1,12}+(?:\.\d{1,20}+(?!\.)|,|$)|%\|[^\]]{0,500}+\]? *+$")
_RAISED = re.compile(
    r"\w(?:Error|Exception): |Traceback \(most |^panic: | panicked at |##\[error\]"
    r'|^  File "|^\s{1,8}at \S{1,300}? ?\('
)
_BEFORE_MESSAGE = ("Error:", "Exception:", "Traceback:", "panic:", "]:")


class LineEnds:
    """Replaces the CRs that end lines with line feeds."""

    def __init__(self) -> None:
        self._has_line_feeds = False
        self._is_splitting = False

    def mend(self, rest: str, more: str) -> str:
        """Both texts as one. `rest`: the unfinished last line of the previous result."""
        text, seen = rest + more, len(rest)
        if not self._is_splitting and not _LONE_RETURN.search(text):
            self._has_line_feeds |= "\n" in more
            return text
        *lines, last = text.split("\n")
        mended: list[str] = []
        for line in lines:
            ended, end = self._split(line, seen)
            mended += ended if self._is_splitting and not end else [*ended, end]
            self._has_line_feeds, self._is_splitting, seen = True, False, 0
        ended, end = self._split(last, seen)
        return "\n".join([*mended, *ended, end])

    def _split(self, line: str, seen: int) -> tuple[list[str], str]:
        """The lines that CRs end, and the text after them. An earlier call has `seen` so many characters."""
        if not self._is_splitting and "\r" in line:
            start = line[:seen].rstrip("\r").rfind("\r") + 1
            overwritten = line[start:].rstrip("\r").split("\r")[:-1]
            self._is_splitting = any(map(_is_error, overwritten)) or (
                not self._has_line_feeds and _is_log(overwritten, line)
            )
        if not self._is_splitting:
            return [], line
        *parts, end = line.split("\r")
        return [part for part in parts if not _DRAWN.search(part) or _is_error(part)], end


def _is_error(part: str) -> bool:
    from aggregator.output.log_line import may_be_error, read_log_line  # `exec` starts without them

    text = ESCAPES.sub("", part)
    logged = read_log_line(text) if may_be_error(text) else None
    return bool((logged and logged.is_error) or _RAISED.search(text)) and not _METRIC.search(text)


def _is_log(parts: list[str], line: str) -> bool:
    """An output without any line feed needs less proof: an empty line, a logger's line, or a word of trouble."""
    from aggregator.output.noise import is_other, is_progress, says_error

    may_be_status = line.startswith("\r")  # as in `print("\rCopying", name, end="")`
    for part, below in zip_longest(parts, parts[1:]):
        text = ESCAPES.sub("", part)
        if not text.strip() or _COUNTER.search(text) or is_progress(text):
            continue
        if below == "" or (not may_be_status and (is_other(text) or says_error(text))):
            return True
    return False


def split_lines(text: str) -> list[str]:
    """The lines of a whole text. They are not clean yet."""
    return (LineEnds().mend("", text) if "\r" in text else text).split("\n")


def trim_end(line: str) -> str:
    """`line` without trailing spaces. One stays before an empty message, as in `panic: `."""
    bare = line.rstrip()
    return f"{bare} " if bare != line and bare.endswith(_BEFORE_MESSAGE) else bare
