"""The shape of a record: its texts without the numbers, UUIDs and quoted words that stand alone.

A number may also be joined to a word, as in `/orders/17` and `job_17`.

Equal shapes need not be one error, as `HTTP 503` and `HTTP 404` show. So the node finds out which values are free,
which means that they can change without changing the error. See docs/internals/design.md#how-a-storm-stays-cheap.
Two records are one error if their `Shape.key`, their `Freedom.mask` and their other fields are equal.

Hexadecimal ids and object addresses, both called ids here, stay in the texts, because older libraries and nodes must
find the same values. A shape with ids has a second key without them, which applies if all of its ids are free.

The library imports this file, so it uses only the standard library, and avoids the slow import of `typing`.
"""

from __future__ import annotations

import re
from collections import namedtuple
from collections.abc import Hashable, Iterator, Sequence
from functools import cache

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# Raise it with each change of a rule here. Version 1 has no joined values, and a node confirms no other versions.
VERSION = 2
VALUES = 16  # A record has at most this many values. Further values count as fixed text.
TEXT_CHARS = 3_000  # A record whose messages are longer than this in total has no shape.
TRACE_CHARS = 24_000
DIGITS = 19
WORD_CHARS = 40
INTEGER, DECIMAL, UUID = "n", "d", "u"  # The kind of a quoted word is its quotation mark.
QUOTES = "'\""
JOINERS = "/_-"  # These characters can join a number to a word.
BREAK = "\0"  # This character precedes each message.

_WORD = rf"\w[\w.\-]{{0,{WORD_CHARS - 1}}}+"
_INTEGER = rf"(?<=[0-9])[0-9]{{0,{DIGITS - 1}}}+"
_UUID = r"(?<=\w)[0-9a-f]{7}-[0-9a-f]{4}-[0-9][0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}"
# It begins with a set of characters, because a search skips all others quickly.
_VALUE = re.compile(
    rf"([0-9a-f'\"](?<=[\0\n (\[{{=#{JOINERS}].)(?:(?<![{JOINERS}].)(?:"
    rf"{_INTEGER}(?:\.[0-9]{{1,{DIGITS}}}+)?|(?<='){_WORD}'|(?<=\"){_WORD}\"|{_UUID}"
    r")(?=(?:(?<=[0-9])(?<![0-9a-f]{12})(?:m?s|%))?[)\]},;:.!?]{0,4}+(?![^\0\n ]))"
    rf"|(?<=[A-Za-z][{JOINERS}].)(?:{_INTEGER}|(?<=/.){_UUID})(?![\w@+=%\-]|[.,:/][0-9])))"
)
# An id changes three times between digits and letters. With fewer changes, the signature may take it for a name.
_MIXED = r"(?=[a-f]{1,8}+[0-9]++[a-f]++[0-9]|[0-9]{1,24}+[a-f]++[0-9]++[a-f])"
_HEX_ID = (
    rf"((?:(?<=[\0\n (\[{{=#'\"])|(?<=[A-Za-z][:{JOINERS}])){_MIXED}(?:[0-9a-f]{{4}}){{3,16}}"
    r"|(?<= at 0x)[0-9a-fA-F]{6,16}+)(?![\w\-])"
)
HEX_ID = cache(lambda: re.compile(_HEX_ID))  # Compiling it at import would slow down `install()`.
_INDENTED = re.compile(r"(\n[ \t].*+(?:\n[ \t].*+)*)")
# A quoted word that matches is never free, because it may name a secret, or decide the severity or cause.
_TELLING = re.compile(
    r"p(?:ass|w|sw|sk|rivate)|cred|token|se(?:cret|ss|ed)|key|auth|cookie|dsn|mnemonic|jwt|swarm|base16|x-amz"
    r"|accesssig|conn|corrupt|notadb|unreach|getaddrinfo|e(?:nospc|io\b|timedout|rror|xception)"
    r"|sig(?:segv|abrt|bus|fpe|ill|sys|kill)"
)


class Shape(namedtuple("Shape", "key values kinds texts frames")):  # pyright: ignore[reportUntypedNamedTuple]
    __slots__ = ()
    key: Hashable  # everything except the values
    values: list[str]  # words have their quotes
    kinds: str  # one character for each value
    texts: list[str]  # before, between and after the values
    frames: list[str]  # the blocks of indented lines in the stack trace

    def is_joined(self, index: int) -> bool:
        return self.texts[index][-1] in JOINERS

    def iterate_keys(self) -> Iterator[Hashable]:
        """Yield `key`. If there are ids, also yield a key that has only their lengths, and which of them are equal."""
        yield self.key
        parts: list[str] = HEX_ID().split("*".join(self.texts))
        if ids := parts[1::2]:
            layout = (*map(len, self.texts), *map(len, ids), *map(ids.index, ids))
            yield self.kinds, layout, *parts[::2], *self.frames

    def fill(self, values: Sequence[str]) -> tuple[str, list[str], str]:
        """Message, messages and stack trace with other values."""
        text = "".join(map(str.__add__, self.texts, (*values, ""), strict=False))
        _, message, *rest = text.split(BREAK)
        start = len(rest) - len(self.frames) - 1
        return (
            message,
            rest[:start],
            "".join(map(str.__add__, rest[start:], (*self.frames, ""), strict=False)),
        )


def read_shape(message: str, messages: Sequence[str] = (), stack_trace: str = "") -> Shape | None:
    """None if there is no value or id. Values have the order of the arguments. Indented lines of a trace have none."""
    frames: list[str] = []
    text = f"{BREAK}{message}{BREAK}"
    if messages or stack_trace:
        if len(stack_trace) > TRACE_CHARS:
            return None
        blocks: list[str] = _INDENTED.split(stack_trace)
        text, frames = text + BREAK.join((*messages, *blocks[::2])), blocks[1::2]
    if len(text) > TEXT_CHARS or text.count(BREAK) > 2 + len(messages) + len(frames):
        return None
    parts: list[str] = _VALUE.split(text, VALUES)
    if len(parts) == 1 and not HEX_ID().search(text):
        return None
    texts, values, kinds = parts[::2], parts[1::2], ""
    for each in values:
        kinds += (
            each[0]
            if each[0] in QUOTES
            else UUID
            if "-" in each
            else DECIMAL
            if "." in each
            else INTEGER
        )
    return Shape((kinds, *texts, *frames), values, kinds, texts, frames)


class Freedom(namedtuple("Freedom", "free reserved has_free_ids", defaults=(frozenset[str](), False))):  # pyright: ignore[reportUntypedNamedTuple]
    """The values of a record that can change while it stays the same error."""

    __slots__ = ()
    free: tuple[int, ...]  # indexes of `Shape.values`
    reserved: frozenset[str]  # the source code names these values, so they are never free
    has_free_ids: bool

    def mask(self, values: Sequence[str]) -> tuple[str, ...]:
        """`values` with an empty text for each one that is free."""
        masked = list(values)
        for index in self.free:
            value = masked[index]
            if value not in self.reserved and not (
                value[0] in QUOTES and _TELLING.search(value.lower())
            ):
                masked[index] = ""
        return tuple(masked)

    def as_answer(self) -> dict[str, Any]:
        answer = {"free": list(self.free), "reserved": sorted(self.reserved)}
        return answer | {"free_ids": True} if self.has_free_ids else answer


def read_freedom(answer: Any, shape: Shape) -> Freedom | None:
    """The freedom that the node confirms to a record with `"want": true, "shape": VERSION`, or None.

    The item in `known` has `"shape": {"free": [1], "reserved": []}` for `[Errno 5] cannot save order 123`. It has
    no `shape` if the node has other rules, or nothing is free. If the ids are free, `shape` has `"free_ids": true`.
    """
    try:
        told = answer["shape"]
        freedom = Freedom(tuple(told["free"]), frozenset(told["reserved"]), told.get("free_ids") is True)
        return freedom if "" in freedom.mask(shape.values) or freedom.has_free_ids else None
    except LookupError, TypeError:
        return None
