"""Files and values as people save and type them, turned into their clean form.

Only forms with one possible meaning are changed. Everything else stays as it is, and the caller's check refuses it.
"""

import errno
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal, cast, get_args, get_origin

from aggregator.base.decoding import decode_text
from aggregator.client.settings import NO, YES, trim
from node.config.schema import (
    AnyPort,
    ChatName,
    KeyHash,
    LoopbackPort,
    Repository,
    RepositoryOrNone,
    Severity,
    Text,
)

FILE_BYTES = 1024 * 1024
GITHUB = r"(?i)(?:(?:https?|ssh|git)://)?(?:git@|www\.)?github\.com[/:]([^/]+/[^/?#]+)(?:[/?#]\S*)?"
SYNONYMS = {"warn": "warning"}


class BadFileError(OSError):
    """A file is too large, or is not text. `strerror` has the reason and the remedy."""

    def __init__(self, path: Path, problem: str) -> None:
        super().__init__(errno.EINVAL, problem, str(path))

    def __str__(self) -> str:
        return f"{self.filename}: {self.strerror}"


def read_saved_text(path: Path, limit: int = FILE_BYTES) -> str:
    """The text of a file that a person wrote, with Unix line ends. Raises `BadFileError` or another `OSError`."""
    with path.open("rb") as file:
        data = file.read(limit + 1)  # a device or a pipe has no size to check
    if len(data) > limit:
        raise BadFileError(
            path, f"it is larger than {limit // 2**20} MiB. Check that it is the right file"
        )
    try:
        text = decode_text(data)
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise BadFileError(path, f"line {line} has another encoding; save this file as UTF-8") from None
    if "\0" in text:
        raise BadFileError(path, "it has another encoding; save this file as UTF-8")
    return re.sub(r"\r{1,2}\n|\r", "\n", text.rstrip("\x1a"))


def clean_repository(text: str) -> str:
    """`owner/name` from the address of a page or a clone on github.com."""
    address = re.fullmatch(GITHUB, trim(text))
    name = address[1] if address else trim(text)
    return name.rstrip("/").removesuffix(".git") or name


def clean_value(kind: Any, value: object) -> object:
    """`value` in the spelling that the type `kind` of the schema expects."""
    bare = kind.__origin__ if get_origin(kind) is Annotated else kind
    origin, inner = get_origin(bare), get_args(bare)
    if origin is Mapping and isinstance(value, dict):
        entries = cast("dict[str, object]", value).items()
        return {clean_value(inner[0], name): clean_value(inner[1], each) for name, each in entries}
    if origin is tuple and isinstance(value, list):
        return [clean_value(inner[0], each) for each in cast("list[object]", value)]
    if not isinstance(value, str) or _is_kind(kind, Text):
        return value
    if origin is tuple and not _is_kind(inner[0], Text):  # free text may be a whole command line
        return clean_value(kind, value.replace(",", " ").split())
    return _clean_word(kind, bare, trim(value))


def _clean_word(kind: Any, bare: Any, text: str) -> object:
    lower = text.lower()
    if _is_kind(kind, Repository, RepositoryOrNone):
        return clean_repository(text)
    if _is_kind(kind, ChatName):
        return lower
    if get_origin(bare) is Literal or _is_kind(kind, Severity, LoopbackPort, AnyPort, KeyHash):
        return SYNONYMS.get(lower, lower)
    if bare is bool and lower in YES + NO:
        return lower in YES
    if bare is int and re.fullmatch(r"\+?\d{1,18}|\d{1,3}([_ ]\d{3}){1,5}", text):
        return int(text.replace(" ", ""))
    if bare is int and re.fullmatch(r"\d{1,3}[.,]\d{3}", text):
        raise ValueError("write a whole number without a point or comma")
    return text


def _is_kind(kind: Any, *named: Any) -> bool:
    """Whether `kind` is one of the named types. A field adds its description to the type's annotations."""
    return any(get_args(kind)[:2] == get_args(each) for each in named)


def explain_line(line: str) -> str:
    """How to correct a line that is not TOML. Empty if the mistake is not a common one."""
    for pattern, advice in (
        ("[\u201c\u201d\u201e\u2018\u2019]", 'Use straight quotes (")'),
        ("[\u00a0\u202f\u200b\ufeff]", "The line has an invisible character: type it again"),
        ("^```", "Remove the lines with ```"),
        (r"^\s*(;|//)", "A comment begins with #"),
        (r"^\s*[\w.]+\s*:", "Write key = value"),
        (r"=\s*(True|TRUE|False|FALSE|(?i:yes|no|on|off))\s*(#|$)", "Write true or false"),
        (r"^[^=]*=\s*(?!true|false)([\d.]+\s*)?[A-Za-z/]", 'Put text in quotes, such as "15m"'),
    ):
        if re.search(pattern, line[:200]):
            return advice
    return ""
