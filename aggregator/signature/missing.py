"""The group of an error, if a module or command is missing. For all other errors the signature is the group.

A missing module breaks a program in many places, and one installation repairs all of them.
So its name makes the group. The group depends only on the record, so all nodes find the same one.
"""

import re
from collections.abc import Iterable
from hashlib import blake2b
from typing import NamedTuple

from aggregator.records.record import Frame, bare_name

_MODULE = re.compile(r"No module named ['\"]?(?P<name>[A-Za-z_][\w.\-]{0,200})['\"]?")
_NODE_MODULE = re.compile(
    r"Cannot find (?:module|package) ['\"](?P<name>(?:@[\w.\-]{1,100}/)?[A-Za-z][\w.\-]{0,200})"
)
_COMMANDS = tuple(
    re.compile(pattern)
    for pattern in (
        r"(?:^|[:\s])(?P<name>[\w.+\-]{1,100}): (?:[Cc]ommand )?not found\s*(?:$|\n)",
        r"[Cc]ommand not found: ['\"]?(?P<name>[\w.+\-/]{1,200})",
        r"Unknown command:? ['\"]?(?P<name>[\w.+\-]{1,100})['\"]?$",
        r"env: ['\"\u2018]?(?P<name>[\w.+\-]{1,100})['\"\u2019]?: No such file or directory",
        r"['\"](?P<name>[\w.+\-/\\: ]{1,200})['\"] is not recognized as an internal or external command",
        r"The term ['\"](?P<name>[\w.+\-]{1,100})['\"] is not recognized as",
        r"exec:? ['\"](?P<name>[\w.+\-/]{1,200})['\"]: executable file not found",
        r"[Ee]xecutable (?:file )?(?:not found)?:? ?['\"](?P<name>[\w.+\-/]{1,200})['\"](?: (?:was )?not found)?$",
        r"^(?:failed to execute|could not find(?: the)? executable|executable not found:?) "
        r"[\[(]?(?:Posix|Windows)?(?:Path)?\(?['\"](?P<name>[\w.+\-/]{1,200})['\"]",
        r"^Cmd\(['\"](?P<name>[\w.+\-/]{1,200})['\"]\) not found",
    )
)
_NO_FILE = re.compile(r"\[Errno 2\] No such file or directory: b?['\"](?P<name>[^'\"]{1,200})['\"]")
_EXECUTABLE_SUFFIX = re.compile(r"\.(?:exe|cmd|bat|com)$", re.IGNORECASE)
_STARTS_PROCESSES = (
    "_execute_child",
    "posix_spawn",
    "_posix_spawn",
    "_fork_exec",
    "create_subprocess_exec",
    "open_process",
)
_SAID_BY_PYTHON = re.compile(
    r"(?:^|\n|ModuleNotFoundError: |ImportError: |python[\d.]{0,16}(?:\.exe)?: )No module named"
)
_PROGRAM = re.compile(r"(?:^|/)s?bin/[^/]++$")
_READ = 2_000  # characters of a message


class Missing(NamedTuple):
    kind: str  # "module" or "command"
    name: str

    @property
    def group(self) -> str:
        digest = blake2b(
            f"{self.kind}\0{self.name}".encode(errors="replace"), digest_size=16
        ).hexdigest()
        return f"m1-{digest}"


def find_missing(type_name: str, message: str, frames: Iterable[Frame]) -> Missing | None:
    """The module or command that is missing according to an exception."""
    message = message[:_READ]
    type_name = bare_name(type_name)
    missing = _find_module(type_name, message) or _find_command(message)
    if missing or type_name != "FileNotFoundError":
        return missing
    return _find_executable(message, frames)


def _find_module(type_name: str, message: str) -> Missing | None:
    is_import = type_name in ("ModuleNotFoundError", "ImportError") or _SAID_BY_PYTHON.search(message)
    if "No module named" in message and is_import:
        found = _MODULE.search(message)
        return Missing("module", found["name"].partition(".")[0]) if found else None
    if "Cannot find" in message:
        found = _NODE_MODULE.match(message.removeprefix("Error: "))
        return Missing("module", found["name"]) if found else None
    return None


def _find_command(message: str) -> Missing | None:
    if not any(
        word in message for word in ("ound", "recognized", "No such file", "Unknown command", "execut")
    ):
        return None
    for pattern in _COMMANDS:
        found = pattern.search(message)
        if found:
            return Missing("command", _command(found["name"]))
    return None


def _find_executable(message: str, frames: Iterable[Frame]) -> Missing | None:
    """If a program cannot be started, the message names a file. Only the functions tell that it is a command."""
    found = _NO_FILE.search(message)
    starts_process = any(frame.function.rpartition(".")[2] in _STARTS_PROCESSES for frame in frames)
    if not found or not starts_process:
        return None
    name = found["name"]
    if "/" in name and not _PROGRAM.search(name):
        return None  # more likely the working directory of the new process
    return Missing("command", _command(name))


def _command(name: str) -> str:
    name = name.strip().replace("\\", "/").rpartition("/")[2]
    return _EXECUTABLE_SUFFIX.sub("", name)
