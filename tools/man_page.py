"""Prints the man page aggregator(1). Usage: python -m tools.man_page DOCS, where DOCS is the installed manual."""

import re
import sys
from collections.abc import Iterator

from aggregator import __version__
from tools.commands import CONVENTIONS, Command, list_commands


def _escape(text: str) -> str:
    """Protect the characters that roff would interpret or replace, and show `code` in bold."""
    text = text.translate(str.maketrans({"\\": r"\e", "-": r"\-", "'": r"\(aq", "~": r"\(ti"}))
    return re.sub(r"(?m)^(?=\.)", r"\\&", re.sub(r"`(.*?)`", r"\\fB\1\\fR", text))


def _write_list(entries: dict[str, str]) -> Iterator[str]:
    for name, text in entries.items():
        yield from (".TP", _escape(f"`{name}`"), _escape(text))


def _write_command(command: Command) -> Iterator[str]:
    summary, *notes = map(_escape, command.paragraphs)
    yield from (f".SS {_escape(command.name)}", summary, ".PP", ".nf", _escape(command.usage), ".fi")
    yield from _write_list(command.arguments)
    yield from (f".PP\n{note}" for note in notes)


def _write_page(docs: str) -> Iterator[str]:
    root, *commands = list_commands()
    yield f'.TH AGGREGATOR 1 "" "error-aggregator {__version__}" "User Commands"'
    yield from (".nh", ".ad l", ".ds AD l")  # Hyphenation would split the names of options.
    yield from (".SH NAME", rf"aggregator \- {_escape(root.paragraphs[0])}")
    yield from (".SH SYNOPSIS", _escape(root.usage), ".SH OPTIONS", *_write_list(root.arguments))
    yield from (f".PP\n{_escape(each)}" for each in CONVENTIONS)
    yield ".SH COMMANDS"
    for command in commands:
        yield from _write_command(command)
    yield from (".SH SEE ALSO", _escape(f"The manual begins at `{docs}/docs/README.md`."))


if __name__ == "__main__":
    print(*_write_page(sys.argv[1]), sep="\n")
