"""Formats an error message for standard error."""

import os
import re
import sys
import textwrap

_COMMAND = re.compile(r"`[^`\n]*+`")
_JOINT = "\0"  # It stands for a space at which no line may break.


def wrap_message(text: str) -> str:
    """On a terminal, wrap long lines between words. In a pipe or a log, the text stays as it is, for `grep`.

    People copy commands, so an indented line and a command between backticks are never broken.
    """
    try:
        columns = os.get_terminal_size(sys.stderr.fileno()).columns
    except OSError, ValueError, AttributeError:
        return text
    return "\n".join(_wrap_line(line, columns or 80) for line in text.split("\n"))


def _wrap_line(line: str, columns: int) -> str:
    if line.startswith(" "):
        return line
    joined = _COMMAND.sub(lambda command: command[0].replace(" ", _JOINT), line)
    wrapped = textwrap.fill(joined, columns, break_long_words=False, break_on_hyphens=False)
    return wrapped.replace(_JOINT, " ")
