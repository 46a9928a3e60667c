"""Recognises the errors whose cause is usually in the failing function, and not in its caller.

A *mistake* is an exception that the language raises for wrong code, such as a `KeyError`. A program raises other
exceptions on purpose, often because of its caller. The panics of Go and Rust are left out, because their messages do
not tell two bugs apart.
"""

import re
from collections import OrderedDict
from collections.abc import Container, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from aggregator.base.steps import finish
from aggregator.grouping.patterns.statement import Statement
from aggregator.records.record import ErrorRecord, bare_name
from aggregator.redact import redact_public
from aggregator.signature import minified
from aggregator.signature.cause import find_cause
from aggregator.signature.extensions import is_from_extension
from aggregator.signature.frames import APP, Place
from aggregator.signature.s1 import Description, digest
from aggregator.state.callers import CALL_CHARS, CALLS, Caller

MISTAKES = 20_000  # The index forgets the mistake that it was given longest ago.
KEY_BYTES = 12

_TYPES = frozenset(
    {
        "AttributeError",
        "IndexError",
        "KeyError",
        "NameError",
        "ReferenceError",
        "TypeError",
        "UnboundLocalError",
        "ZeroDivisionError",
        "java.NullPointerException",
    }
)
_BARE_TYPES = frozenset(map(bare_name, _TYPES))
# Browsers, Node.js and React Native report a failed request as a `TypeError`.
_FAILED_REQUEST = re.compile(r"\A(?:Failed to fetch|fetch failed|Network request failed|terminated\Z)")

_ANONYMOUS = re.compile(r"(?:\?|<anonymous>|\A<lambda>)\Z")


class Mistake(NamedTuple):
    key: str  # It covers the service, the types, the messages and the failing function.
    places: tuple[Place, ...]  # These functions lead to the failing function, the outermost first.

    def as_caller(self) -> Caller:
        return Caller(self.key, tuple(map(_name_call, self.places)))


def may_be_mistake(statement: Statement) -> bool:
    """Whether the sample of this error is worth reading. A statement does not have the types of causes."""
    has_cause = "\n" in statement.message
    return not statement.is_fixed and (statement.type in _BARE_TYPES or has_cause)


def read_mistake(record: ErrorRecord, described: Description, service: str) -> Mistake | None:
    lines, path = described.lines, described.path
    if not path or path[-1].rank != APP or described.missing or any(map(str.strip, record.fingerprint)):
        return None
    root = dict(lines)  # The root exception has the last type and the last message.
    # Before version 14, Java does not say which value is null.
    if root["type"] not in _TYPES or not root.get("message") or _FAILED_REQUEST.match(root["message"]):
        return None
    # The signature has a column if a source map has not restored the name of the failing function.
    if "column" in root or _is_minified(described) or is_from_extension(record):
        return None
    # If the handler of a lost connection or a full disk fails, its callers belong to that outage.
    if len(record.exceptions) > 1 and finish(find_cause(record)).text:
        return None
    if not (depth := _measure_failing_function(path)):
        return None
    shared_lines = [f"{label} {text}" for label, text in lines if label != "frame"]
    failing = [text for label, text in lines if label == "frame"][-depth:]
    key = digest([service, *shared_lines, *failing], KEY_BYTES)
    return Mistake(key, tuple(path[:-depth][-CALLS:]))


def _measure_failing_function(path: Sequence[Place]) -> int:
    """The number of its frames. It is 0 if the function has no name that tells it from the others of its file.

    An anonymous callback, as in `lines.map((line) => line.price.net)`, is part of the named function that calls it.
    """
    for depth, place in enumerate(reversed(path), 1):
        if place.module != path[-1].module:
            break
        if not _ANONYMOUS.search(place.function):
            return depth
    return 0


def _is_minified(described: Description) -> bool:
    """Without their names, two different functions would look like one."""
    scripts = [
        each for each in described.frames if "js" in each.file and "/node_modules/" not in each.file
    ]
    return bool(minified.find_bundles(scripts)) or any(map(minified.is_minified, scripts))


@lru_cache(maxsize=4_096)
def _name_call(place: Place) -> str:
    return redact_public(f"{place.shown_module}.{place.function}".strip("."))[-CALL_CHARS:]


class MistakeIndex:
    """The mistakes that this node has read from samples."""

    def __init__(self) -> None:
        self._by_key: dict[str, dict[str, Mistake]] = {}  # by key and signature
        # A signature has one key for each of its services.
        self._keys = OrderedDict[str, tuple[str, ...]]()

    def add(self, signature: str, mistake: Mistake) -> bool:
        """Returns whether the index has changed."""
        keys = self.list_keys(signature)
        if mistake.key in keys:
            return False
        if not keys and len(self._keys) >= MISTAKES:
            self._remove(next(iter(self._keys)))
        self._keys[signature] = (*keys, mistake.key)
        self._by_key.setdefault(mistake.key, {})[signature] = mistake
        return True

    def list_keys(self, signature: str) -> tuple[str, ...]:
        return self._keys.get(signature, ())

    def find(self, key: str) -> Mapping[str, Mistake]:
        """The mistakes with this key, by signature."""
        return self._by_key.get(key, {})

    def keep(self, signatures: Container[str]) -> None:
        """Forget all other errors."""
        for signature in [each for each in self._keys if each not in signatures]:
            self._remove(signature)

    def _remove(self, signature: str) -> None:
        for key in self._keys.pop(signature):
            del self._by_key[key][signature]
            if not self._by_key[key]:
                del self._by_key[key]
