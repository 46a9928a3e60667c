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
# These commands run another one.
STARTERS = re.compile(
    r"^(?:env|nice|ionice|timeout|sudo|doas|flock|nohup|setsid|stdbuf|time|chrt|taskset|systemd-run|systemd-inhibit|xvfb-run)$"
)
_STARTERS_IN_A_ROW = 8
# These options of a shell or of Python take no value. After any other option, the next argument may be data.
_FLAG = re.compile(r"^(?:[a-z]{0,2}sh -[euvx]{1,4}|python[\d.]* -[BOu]{1,3})$")


def read_script(arguments: Sequence[str]) -> tuple[str, str]:
    """Return the text of the command's script and its interpreter. The text is empty if there is no readable script."""
    command, *rest = leave_out_starters(arguments)
    name = os.path.basename(command)
    if INTERPRETERS.match(name):  # It may itself begin with `#!`, as the shims of pyenv do.
        script = next((each for each in rest if not _FLAG.match(f"{name} {each}")), "-")
        return "" if script.startswith("-") else _read_file(script), name
    text = _read_file(_find_command(command), b"#!")
    return text, text.partition("\n")[0]


def leave_out_starters(arguments: Sequence[str]) -> Sequence[str]:
    """Return `bash x.sh` for `timeout 60 nice bash x.sh`."""
    for _ in range(_STARTERS_IN_A_ROW):
        if not STARTERS.match(os.path.basename(arguments[0])):
            break
        inner = range(1, len(arguments))
        start = next((index for index in inner if is_command(arguments[index])), 0)
        arguments = arguments[start:]
    return arguments


def is_command(argument: str) -> bool:
    return not argument.startswith("-") and "=" not in argument and bool(_find_command(argument))


def _find_command(command: str) -> str:
    """Return the path of a command, or an empty text. `shutil.which` would take longer to import."""
    paths = [command] if "/" in command else (os.path.join(each, command) for each in os.get_exec_path())
    return next((each for each in paths if os.path.isfile(each) and os.access(each, os.X_OK)), "")


def _read_file(path: str, start: bytes = b"") -> str:
    """Return the text of a regular file that begins with `start`. A pipe would lose what the command must read."""
    with contextlib.suppress(OSError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                if file.peek().startswith(start):
                    return file.read(SCRIPT_BYTES).decode(errors="replace")
    return ""
