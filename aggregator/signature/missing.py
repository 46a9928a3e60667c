"""The group of an error, if a module, command, column or table is missing. Otherwise the signature is the group.

A missing module breaks a program in many places, and one installation repairs all of them. One migration does the same
for a column. So its name makes the group. The group depends only on the record, so all nodes find the same one.
The name is also a part of the signature, because a node stores one group for each signature.

A column's table is ignored, so `orders.status`, `users.status` and `status` share a group. An error stays separate if
it shows a statement without that name.
"""

import re
from collections.abc import Iterable, Sequence
from hashlib import blake2b
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.records.record import ErrorRecord, Frame, bare_name
from aggregator.redact.sql import mask_sql
from aggregator.redact.text import redact_text_in_steps
from aggregator.signature.message import make_template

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

# Each wording has a text that all its matches contain. A `repr` or JSON puts a backslash before a quote.
_NAME = r"(?P<name>[\w$.\-]{1,200}+)"
_SPACED_NAME = r"(?P<name>[\w$.\- ]{1,200}+)"
_DATABASE_WORDINGS = tuple(
    (kind, needle, re.compile(pattern))
    for kind, needle, pattern in (
        # SQLite
        ("column", "no such column", rf'no such column: (?:\\?")?{_NAME}'),
        ("column", "has no column", rf"table \S{{1,200}}+ has no column named {_NAME}"),
        ("table", "no such table", rf"no such table: {_NAME}"),
        # PostgreSQL. In `constraint "a" of relation "b" does not exist`, the table exists.
        ("column", "not exist", rf'column \\?"{_SPACED_NAME}\\?"(?: of relation \S{{1,200}}+)? does not exist'),
        ("column", "not exist", rf"column [\w$]{{1,200}}+\.{_NAME} does not exist"),
        ("table", "not exist", rf'(?<!of )(?<!for )relation \\?"{_SPACED_NAME}\\?" does not exist'),
        # MySQL and MariaDB. A table that does not exist "in engine" is damaged.
        ("column", "Unknown column", rf"Unknown column \\?'{_SPACED_NAME}\\?' in \\?'"),
        ("table", "t exist", rf"Table \\?'{_SPACED_NAME}\\?' doesn\\?'t exist(?! in engine)"),
    )
)  # fmt: skip
_STATEMENT = re.compile(
    r"SQL: |SELECT |(?i:\bselect\s(?s:.){1,200}?\sfrom\s|\binsert into\s|\bupdate \S{1,200}+\s++set\s|\bdelete from\s)"
)
_PLACEHOLDER = re.compile(r"<[a-z]{1,10}>")


class Missing(NamedTuple):
    kind: str  # "module", "command", "column" or "table"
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


def find_missing_in_database(record: ErrorRecord, causes: Sequence[int]) -> Slowly[Missing | None]:
    """The column or table that is missing according to an exception and its causes, which are given by index."""
    messages = [record.message_of(index) for index in reversed(causes)]
    if not any(map(_find_complaint, messages)):
        return None
    # A stored record is masked in this way, and must have the same group. Masked values may also quote other errors.
    texts: list[str] = []
    for message in messages:
        texts.append(mask_sql((yield from redact_text_in_steps(message, keep_complaints=False))))
        yield
    if not (complaint := next(filter(None, map(_find_complaint, texts)), None)):
        return None
    kind, found = complaint
    name = make_template(found["name"].rstrip(".").rpartition(".")[2]).lower()
    stem = max(_PLACEHOLDER.split(name), key=len)  # `events_` for `events_<n>`
    if not any(map(str.isalpha, stem)):
        return None
    frames = [
        frame for index in causes if record.exceptions for frame in record.exceptions[index].frames
    ]
    sources = [frame.source for frame in frames if _STATEMENT.search(frame.source)]
    shown = [text.replace(found[0], "") for text in texts]
    for source in sources[-1:]:
        shown.append((yield from redact_text_in_steps(source, keep_complaints=False)))
    return None if any(_is_statement_without(stem, text) for text in shown) else Missing(kind, name)


def _find_complaint(message: str) -> tuple[str, re.Match[str]] | None:
    for kind, needle, pattern in _DATABASE_WORDINGS:
        if needle in message and (found := pattern.search(message)):
            return kind, found
    return None


def _is_statement_without(name: str, text: str) -> bool:
    """Whether `text` shows a whole statement that lacks the name. Then a value, a view or a trigger is to blame."""
    is_cut = "..." in text or text.count("[") > text.count("]") or text.count("(") > text.count(")")
    return not is_cut and name not in text.lower() and bool(_STATEMENT.search(text))
