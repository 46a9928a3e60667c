"""Reads the script that a command runs, so that an issue can keep the words of the script's own messages.

`exec` does this at its start, because a deploy may replace the file later. So this module must be quick to import.
"""

from __future__ import annotations

import contextlib
import os
import re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

SCRIPT_BYTES = 1_000_000  # The rest of a longer script counts as no code.
INTERPRETERS = re.compile(
    r"^(?:(?:ba|da|z|k|a)?sh|(?:python|pypy|perl|ruby|php|lua)[\d.]*|node(?:js)?|deno|bun|java|Rscript|julia|tclsh)$"
)


def read_script(arguments: Sequence[str]) -> tuple[str, str]:
    """Return the text of the command's script and its interpreter. The text is empty if there is no readable script."""
    command, name = arguments[0], os.path.basename(arguments[0])
    if INTERPRETERS.match(name):  # It may itself begin with `#!`, as the shims of pyenv do.
        has_script = len(arguments) > 1 and not arguments[1].startswith("-")
        return _read_file(arguments[1]) if has_script else "", name
    paths = [command] if "/" in command else (os.path.join(each, command) for each in os.get_exec_path())
    path = next((each for each in paths if os.path.isfile(each) and os.access(each, os.X_OK)), "")
    text = _read_file(path, b"#!")
    return text, text.partition("\n")[0]


def _read_file(path: str, start: bytes = b"") -> str:
    """Return the text of a regular file that begins with `start`. A pipe would lose what the command must read."""
    with contextlib.suppress(OSError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                if file.peek().startswith(start):
                    return file.read(SCRIPT_BYTES).decode(errors="replace")
    return ""
