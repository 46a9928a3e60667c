"""`aggregator digest` summarizes the week."""

import shutil
import sys

from aggregator.base.text import restore
from aggregator.base.width import cut, display_width
from node.api.schemas.digest import Digest
from node.api.words.answers import safe
from node.api.words.digest import Line, write_digest
from node.cli.command import Answer, Cli
from node.cli.tables import BOLD, NARROW, paint, wrap

_LONG_ENDING = 44  # columns


def digest(cli: Cli, since: str = "") -> Answer:
    return Answer(cli.node.digest(since), _format_digest)


def _format_digest(found: Digest) -> str:
    head, *others = write_digest(found)
    if not others:
        return "\n".join(wrap(safe(restore(head.text)), 0))
    parts = (_fit(each).partition(":") for each in others)
    return "\n".join([_fit(head), *(paint(label + colon, BOLD) + rest for label, colon, rest in parts)])


def _fit(line: Line) -> str:
    text, ending = safe(restore(line.text)), line.ending and safe(restore(line.ending))
    if sys.stdout.isatty():
        columns = shutil.get_terminal_size().columns
        room = max(columns - display_width(ending), NARROW)
        # Long facts, such as several environments, get their own line instead of crowding out the title.
        if display_width(text) > room and display_width(ending) > _LONG_ENDING:
            return f"{cut(text, columns)}\n {ending}"
        text = cut(text, room)
    return text + ending
