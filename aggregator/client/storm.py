"""Recognises the repeats of an error in a storm, although their messages have different values.

The sender thread asks the node about the shapes of the records that it sends. The threads that report errors look up
the answers. They take no lock, because a race only costs one more record.
"""

from __future__ import annotations

from aggregator.base.shapes import TEXT_CHARS, Shape, read_shape
from aggregator.client.confirmations import Confirmations, ShapeAnswer, recall
from aggregator.client.likeness import keep_words

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Hashable, Sequence

    from aggregator.client.capture import Capture
    from aggregator.client.queue import Key

SHAPES = 1_024  # Beyond this many shapes, the least recently used shape is evicted.
FREQUENT = (
    100  # A rare error from the place of a storm is not folded before it has been sent this often.
)
RECENT = 128  # Beyond this many recent messages, all of them are forgotten.


class Storms:
    """`redact` returns a message as the node receives it."""

    def __init__(self, redact: Callable[[str], str]) -> None:
        self._redact = redact
        self._shapes: dict[int, Confirmations] = {}  # by the hash of place, options and shape
        self._recent: set[int] = set()  # the hashes of keys
        self._counts: dict[int, int] = {}  # by the hash of place and words

    def count(self, capture: Capture) -> None:
        """Count a record by its words, which tell errors apart well enough to find the frequent ones."""
        key = hash((capture.place[0], keep_words(capture.message)))
        self._counts[key] = self._counts.pop(key, 0) + capture.count
        if len(self._counts) > SHAPES:
            del self._counts[next(iter(self._counts))]

    def is_frequent(self, key: Key) -> bool:
        place, _, messages = key
        return self._counts.get(hash((place, keep_words(messages[0]))), 0) >= FREQUENT

    def ask(self, capture: Capture) -> ShapeAnswer | None:
        """Return an object for the node's answer, if this record should ask which of its values are free."""
        shape = self._read_shape([each.message for each in capture.chain] or [capture.message])
        if shape is None:
            return None
        entries: list[Confirmations] = []
        for shape_key in shape.iterate_keys():
            known = recall(self._shapes, hash((capture.place, shape_key)), SHAPES)
            if known.find(shape) is not None:
                return None
            entries.append(known)
        for known in entries:
            known.sent += 1
        # An answer may get lost or confirm nothing, so the 2nd, 4th, 8th … record asks. Many shapes never recur.
        is_due = any(known.sent > 1 and known.sent.bit_count() == 1 for known in entries)
        return ShapeAnswer(shape, *entries) if is_due else None

    def find_error(self, key: Key) -> Hashable | None:
        """Return a value that all messages of this error share, if the node has confirmed that they are one error."""
        shape = self._read_shape(key[2]) if self._shapes else None
        if shape is None:
            return None
        for shape_key in shape.iterate_keys():
            known = self._shapes.get(hash((key[:2], shape_key)))
            if known and (variant := known.find(shape)) is not None:
                return known, variant
        return None

    def is_identical_repeat(self, key: Key) -> bool:
        """Return whether this very error occurred a moment ago. Such repeats need no confirmation."""
        if hash(key) in self._recent:
            return True
        if len(self._recent) >= RECENT:
            self._recent = set()
        self._recent.add(hash(key))
        return False

    def _read_shape(self, messages: Sequence[str]) -> Shape | None:
        if sum(map(len, messages)) > TEXT_CHARS:
            return None
        message, *others = map(self._redact, messages)
        return read_shape(message, others)
