"""Looks for a word in the details of a sample: its context, tags, route and log."""

import re
from collections.abc import Iterator
from typing import Any, cast

import msgspec

from aggregator.base import limits
from aggregator.base.steps import Slowly
from aggregator.base.text import UNREADABLE
from aggregator.redact import make_private_in_steps, redact_context_in_steps
from aggregator.search.query import read_pair

ANY = "*"  # as the value of a tag
# All errors of a process share these, so only a tag such as `python:3.12.4` finds them.
PROCESS = frozenset(
    {"env", "python", "implementation", "platform", "arch", "runtime", "library"}
    | {"host", "pid", "cwd", "thread", "sender", "frames_left_out", "packages", "machine_facts"}
)
# These are full of common words, so only a tag or an id finds them.
NOISY = frozenset({"command", "arguments", "sys.argv", "variables"})
# We chose the names of these and of their parts, so a word finds only their values.
OURS = frozenset(
    {"request", "task", "transaction", "span", "trace", "notes", "logged", "browser", "ci", "job"}
)
CONTAINERS = frozenset({"tags", "extra", "attributes"})
# A number with fewer digits, such as an order number, often occurs in a random id by chance.
_ID_DIGITS = 8

_ID = re.compile(r"\d\D{0,8}+\d\D{0,8}+\d|\w@\w")
_JOINT = re.compile(r'[:=\s"]')

Path = tuple[str, ...]


class _Frame(msgspec.Struct, gc=False):
    variables: dict[str, str] = {}


class _Exception(msgspec.Struct, gc=False):
    frames: list[_Frame] = []


class _Details(msgspec.Struct, gc=False):
    id: str = ""
    message: str = ""
    messages: list[str] = []
    exceptions: list[_Exception] = []
    logs: list[str] = []
    context: dict[str, Any] = {}
    log_fields: dict[str, str] = {}
    machine_facts: dict[str, str] = {}
    package_versions: dict[str, str] = {}


_decoder = msgspec.msgpack.Decoder(_Details)


class Term:
    """A word or phrase in lower case. `key:value` also finds a field with that name and exactly that value."""

    def __init__(self, word: str) -> None:
        self._word, self._tag = word, read_pair(word)
        self._is_id = bool(_ID.search(word))
        self._is_short_number = word.isdecimal() and len(word) < _ID_DIGITS
        *names, last = _JOINT.split(word)
        pieces = {last, *(part for name in names for part in name.split("."))} - {"", ANY}
        self._pieces = [_spell(each) for each in sorted(pieces, key=len, reverse=True)[:4]]

    def may_be_in(self, record: bytes) -> bool:
        """Rules out most records without decoding them."""
        small = (
            record.lower()
            if self._word.isascii()
            else record.decode(errors="ignore").casefold().encode()
        )
        for text, packed in self._pieces:  # noqa: SIM110 - twice as fast as `all`
            if text not in small and not (packed and packed in record):
                return False
        return True

    def is_in(self, record: bytes) -> Slowly[bool]:
        """A part that has the word is redacted again, as for the page: an older node may have left a secret in it."""
        try:
            details = _decoder.decode(record)
        except UNREADABLE:
            return False
        word = self._word
        # Our library numbers its ids, so `5d1c-1` is not the beginning of `5d1c-16`.
        is_other_id = "-" in word and details.id.removeprefix(word).isdecimal()
        for text in (
            details.id if self._is_id and not is_other_id and self._may_be_part_of(details.id) else "",
            details.message,
            *details.messages,
            *details.logs,
        ):
            if word in text.casefold() and word in (yield from make_private_in_steps(text)).casefold():
                return True
        # Only values of a checked shape were stored in these two fields, so they need no further redaction.
        facts = {"machine_facts": details.machine_facts, "packages": details.package_versions}
        if self._tag and self._is_in_context(facts):
            return True
        parts = [
            {name: value} for name, value in details.context.items() if self._tag or name not in PROCESS
        ]
        parts += [{"extra": details.log_fields}] if details.log_fields else []
        if self._is_id:
            frames = (frame for each in details.exceptions for frame in each.frames)
            parts += [{"variables": frame.variables} for frame in frames if frame.variables]
        for part in parts:
            yield
            if self._is_in_context(part) and self._is_in_context(
                (yield from redact_context_in_steps(part))
            ):
                return True
        return False

    def _may_be_part_of(self, random_id: str) -> bool:
        return not self._is_short_number or self._word == random_id

    def _is_in_context(self, context: dict[str, Any]) -> bool:
        match context:
            case {"request": {"method": str(method), "route": str(route)}} if (
                self._word in f"{method} {route}".casefold()
            ):
                return True
            case _:
                return any(self._is_field(*each) for each in _list_fields(context, ()))

    def _is_field(self, path: Path, value: str) -> bool:
        tag = self._tag
        if tag and tag.value in (value, ANY) and ".".join(("", *path)).endswith(f".{tag.key}"):
            return True
        if path[0] in PROCESS or not (self._is_id or NOISY.isdisjoint(path)):
            return False
        if path == ("trace",) and not self._may_be_part_of(value):
            return False
        names = () if path[0] in OURS else path[1:] if path[0] in CONTAINERS else path
        return self._word in f"{'.'.join(names)}={value}"


def _list_fields(value: object, path: Path, depth: int = 0) -> Iterator[tuple[Path, str]]:
    """The names that lead to each value, and its text, all in lower case."""
    if depth > limits.DEPTH or value is None:
        return
    if isinstance(value, dict):
        for name, item in cast("dict[object, object]", value).items():
            yield from _list_fields(item, (*path, str(name).casefold()), depth + 1)
    elif isinstance(value, list):
        for item in cast("list[object]", value):
            yield from _list_fields(item, path, depth + 1)
    else:
        yield path, str(value).casefold()


def _spell(piece: str) -> tuple[bytes, bytes]:
    """Its bytes in a text, and in MessagePack if it is a number or a truth value."""
    text = piece.encode(errors="replace")
    try:
        return text, msgspec.msgpack.encode(msgspec.json.decode(text, type=int | float | bool))
    except (*UNREADABLE, OverflowError):
        return text, b""
