"""Explain why the sandbox has not found a program that works in the operator's terminal.

A shell only says `claude: not found`. The cause is often that the program, the target of its link or its interpreter
is in a home directory, which the sandbox hides.
"""

import os
import re
import shutil
import sys
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from aggregator.base.commands import Command
from node.sandbox.start import find_pythons

# Under systemd, a hidden directory is not missing, but forbidden.
_NOT_FOUND = re.compile(
    r"not found|No such file|Permission denied|cannot open|can't open|bad interpreter"
)
# This finds `node` in `sh: 1: node: not found`, `make: node: No such file` and `env: 'node': No such file`.
_MISSING_NAME = re.compile(
    r"(?:: |cannot run )[^\w/.]?(\w[\w.+-]{0,80})\W?: (?:(?:command )?not found|No such file)"
)
_PATH = re.compile(r"""(?<![^\s"'=;&|(])(?:~|\$HOME|\$\{HOME\})?/[^\s"';&|()<>]+""")
_SHOWN = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives")
_LAST_LINES = 3  # An earlier complaint has not ended the command.
_LINKS = 10  # A chain of links and interpreters is followed this far.


def explain_hidden(
    output: str, commands: Iterable[Command], read_only: Collection[str], path: str
) -> str:
    """The cause and the remedy, or an empty text if `output` complains of no hidden program. Call it in a thread.

    `path` is the node's PATH. The repository's programs write `output`, so only paths in `commands` are looked up.
    """
    complaints = "\n".join(
        line for line in output.splitlines()[-_LAST_LINES:] if _NOT_FOUND.search(line)
    )
    words = [word for command in commands for word in command]
    written = [each for word in words for each in _find_paths(word)]
    for each in written:
        if not each.startswith("/") and each.partition("/")[2] in complaints:
            return f"the sandbox has its own home directory: replace {each} with its absolute path"
    names: list[str] = _MISSING_NAME.findall(complaints)
    listed = [f"{each.removesuffix('/bin')}/bin" for each in read_only]
    path = ":".join([*listed, path, os.path.expanduser("~/.local/bin")])
    programs = [
        each for each in written if re.search(rf"(?<![\w/]){re.escape(each)}(?![\w/.-])", complaints)
    ]
    programs += filter(None, (shutil.which(name, path=path) for name in names))
    if why := _explain_programs(programs, read_only):
        return why
    # The node's service has a short PATH, and cannot search home directories.
    for name in (each for each in names if each in " ".join(words).split() and "." not in each):
        return f"{name}: not found in the sandbox. Install it under /usr, or add its directory to pulls.read_only"
    return ""


def _explain_programs(programs: Iterable[str], read_only: Iterable[str]) -> str:
    pythons = [
        f"{each}/{name}" for each in (sys.base_prefix, *find_pythons()) for name in ("bin", "lib")
    ]
    visible = [*_SHOWN, *pythons, *read_only]
    for program in filter(_may_exist, programs):
        for file in _follow(Path(program)):
            if not any(map(file.is_relative_to, visible)):
                return f"the sandbox cannot see {file}: {_advise(file)}"
        if not os.path.exists(program):
            return f"the sandbox cannot see {program}: run sudo aggregator doctor"
    return ""


def _find_paths(word: str) -> list[str]:
    """A word is either one argument, which may contain spaces, or a script."""
    return [word] if word.startswith("/") and os.path.exists(word) else _PATH.findall(word)


def _may_exist(path: str) -> bool:
    """The node's service may not look into home directories either."""
    try:
        os.lstat(path)
    except (OSError, ValueError) as error:
        return isinstance(error, PermissionError)
    return True


def _follow(file: Path) -> Iterator[Path]:
    """The files that the kernel opens to start a program: its links, their target, and the interpreter of a script."""
    for _ in range(_LINKS):
        yield file
        if os.path.islink(file):
            file = Path(os.path.normpath(file.parent / file.readlink()))
        elif interpreter := _read_interpreter(file):
            file = Path(interpreter)
        else:
            return


def _read_interpreter(file: Path) -> str:
    if os.path.isfile(file):
        with suppress(OSError), file.open("rb") as opened:
            if found := re.match(rb"#! ?(/[!-~]+)", opened.read(256)):
                return found[1].decode()
    return ""


def _advise(file: Path) -> str:
    """A program in `envs/shop/bin` needs its whole environment, but `~/.local` may not be listed."""
    directory = file if os.path.isdir(file) else file.parent
    if directory.name == "bin" and not _is_shared(directory.parent):
        directory = directory.parent
    if _is_shared(directory):
        return "move it into a directory of its own, and add that to pulls.read_only"
    return f"add {directory} to pulls.read_only, and run aggregator doctor"


def _is_shared(directory: Path) -> bool:
    is_home = directory == Path.home() or directory.parent == Path("/home")
    return is_home or directory.name in ("", "tmp", ".local")
