"""Shows the description of a draft in a terminal. Lines are wrapped only there, so a pipe gets whole paragraphs."""

import re
import shutil
import sys
import textwrap

import msgspec

from aggregator.base.text import escape_controls, restore
from aggregator.pulls.proposing.description import Paragraph

_WIDEST = 100  # columns
_INDENT = " " * 4
_MARKUP = re.compile(r"(`[^`]*`)|\\(\W)|\*\*")


class Section(msgspec.Struct, frozen=True):
    """A paragraph as plain text."""

    text: str
    block: str = ""  # output or commands that follow the text


def remove_markdown(paragraph: Paragraph) -> Section:
    """Code keeps its backticks, which also read well in a terminal."""
    text = restore(_MARKUP.sub(lambda found: found[1] or found[2] or "", paragraph.text))
    return Section(text.strip() + ":" * paragraph.is_folded, paragraph.block)


def write_section(section: Section) -> str:
    lines = [wrap(line, "  " * line.startswith("- ")) for line in section.text.split("\n")]
    block = [_INDENT + escape_controls(line.expandtabs()) for line in section.block.splitlines()]
    return "\n".join([*lines, *([""] if block else ()), *(line.rstrip() for line in block)])


def wrap(text: str, indent: str = "") -> str:
    """`text` as one paragraph. `indent` begins each line after the first."""
    text = escape_controls(" ".join(text.split()))
    if not sys.stdout.isatty():
        return text
    width = min(shutil.get_terminal_size().columns, _WIDEST)
    return textwrap.fill(
        text, width, subsequent_indent=indent, break_on_hyphens=False, break_long_words=False
    )


def write_diff_for_terminal(diff: str) -> str:
    """In a pipe the diff stays exact, so that `git apply` accepts it."""
    if not sys.stdout.isatty():
        return diff
    return "\n".join(escape_controls(line.expandtabs()) for line in diff.splitlines())
