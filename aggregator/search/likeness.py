"""Finds the errors whose message is in a pasted text, with other values.

A paste cannot be signed like a record: it may lack the frames, and have any words around its message. So the masked
message of each error is searched in the masked paste. Short messages are part of many longer ones, so only the errors
that explain most of the paste are kept.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.grouping.patterns.postal_addresses import ADDRESS
from aggregator.grouping.patterns.words import OPEN_END
from aggregator.search.paste import VALUE, Paste, mask, restore_title
from aggregator.search.reduced import read_reduced
from aggregator.state.patterns import Pattern

WHOLE_WORDS = 2  # that a whole message needs beside its values, so `order 48213` is none
INNER_WORDS = 3  # likewise, a message among other words
PART_WORDS = 4  # likewise, a part of a message
GAP_WORDS = 4  # that a `*` or `…` stands for
WORDING_CHARS = (
    300  # that are compared. A template has more, so some text may stand before a long message
)
CACHED = 4_096  # messages, during one search

_GAP = "anyword"  # masking takes it for a plain word
_GAPS = re.compile(r"(?<![\w'\"])…|…(?=\w)|\*|<id>")
_PLACE = re.compile(r" in (\S{1,60}+)\Z")
_DATA = re.compile(r"""['"`(\[{\n]""")
# Plain words follow these beginnings, as in `'NoneType' object has no attribute` and `[Errno 2] No such file`.
_SUBJECT = re.compile(r"\A(?:'[\w.]{1,80}+'|\[errno -?\d{1,9}+\]) ")
_ONLY_NAME = re.compile(r"'\w{1,80}+'")  # as in `KeyError: 'net_price'`
_LETTERS = re.compile(r"[^\W\d_]++")
_KEPT_VALUE = re.compile(r"""'[^'<…]{1,40}+'|"[^"<…]{1,40}+"|\b\d{1,5}+\b""")
_TYPE_ENDS = ("error", "exception")


class Wording(NamedTuple):
    """The masked message of an error."""

    kind: str
    pieces: tuple[str, ...]  # between its gaps
    words: int  # without values
    is_cut: bool


class Score(NamedTuple):
    words: int  # of the paste that the error explains
    place: int  # parts of its place that the paste names
    values: int  # in its title that the paste has too, as in `KeyError: 'price'`


class Ranking:
    """Give it the texts of all errors, then ask for the `best`."""

    def __init__(self, paste: Paste) -> None:
        self._paste, self._line = paste, " ".join((*paste.text.split(), ""))
        readings = [each for message in paste.messages for each in message]
        self._all = "".join(readings)
        words = {*_LETTERS.findall(paste.text), *self._all.split()}
        self._words = words | {f"{word}s" for word in words}
        self._first_words = [word for word in readings[0].split() if word != VALUE][: 2 * PART_WORDS]
        # Otherwise the text has no values, and its words find all errors but those with a gap.
        self.needs_samples = paste.is_pasted or f" {VALUE} " in self._all or ":" in paste.text
        least = WHOLE_WORDS if self.needs_samples else INNER_WORDS
        self.is_message = (
            paste.is_pasted or ": " in paste.text or max(map(_count_words, readings)) >= least
        )
        self._reduced = read_reduced(paste)
        self._scores = [Score(0, 0, 0) for _ in paste.messages]
        self._best = [set[str]() for _ in paste.messages]
        self._unranked = set[str]()
        self._may_match_line = lru_cache(CACHED)(self._may_match_typed)
        self._measure = lru_cache(CACHED)(self._measure_message)
        self._mask = lru_cache(CACHED)(mask)  # A title and its sample mostly have the same message.

    def is_candidate(self, titles: Iterable[str], sampled: Iterable[str]) -> bool:
        """A quick test that spares most errors the call of `add`."""
        for title in titles:
            kind, _, message = title.partition(": ")
            if self._may_match(restore_title(message.rpartition(" in ")[0] or message), kind):
                return True
            if self._reduced and any(each.may_match(title) for each in self._reduced):
                return True
        return any(map(self._may_match_line, sampled))

    def add(self, signature: str, titles: Iterable[str], sampled: Sequence[str]) -> Slowly[bool]:
        """Return whether the error is like the paste. `sampled` has each message of its samples as `Type: message`."""
        found, place, text = list[tuple[int, ...]](), "", ""
        for title in titles:
            yield
            title = restore_title(title)
            end = _PLACE.search(title)
            text, place = (title[: end.start()], end[1]) if end else (title, "")
            if place and f"{title.casefold()} " in self._line:
                self._unranked.add(signature)
            if sizes := self._measure(text, self._is_named(place), True):
                found.append(sizes)
                if place and "." not in place:  # it may be the end of the message
                    found.append(self._measure(title, False, True))
                if text.endswith("…") and not sampled and max(sizes) > PART_WORDS:
                    self._unranked.add(signature)  # nothing tells how its message goes on
        for line in sampled:
            yield
            if sizes := self._measure(line, False, False):
                found.append(sizes)
        values = sum(each in self._paste.text for each in _KEPT_VALUE.findall(text.casefold()))
        for index, sizes in enumerate(zip(*filter(None, found), strict=True)):
            self._rank(index, signature, Score(max(sizes), self._count_place(place), values))
        return bool(found) or signature in self._unranked

    def best(self) -> set[str]:
        whole, *found = self._best
        return self._unranked | (set[str]().union(*found) or whole)

    def is_covered_by(self, pattern: Pattern) -> bool:
        text = pattern.text.partition("\n")[0]
        if text.endswith((OPEN_END, ADDRESS)):
            text = f"{text.rpartition(' ')[0]}…"
        if not self._may_match(text):
            return False
        wording = _read_wording(pattern.type, text, self._mask, has_gaps=True)
        if not pattern.is_learned and wording.words >= WHOLE_WORDS and "*" in text:
            return bool(_locate(wording.pieces, self._all))  # it matches anywhere in a message
        end = _PLACE.search(pattern.title)
        return bool(self._measure_wording(wording, bool(end and self._is_named(end[1]))))

    def _rank(self, index: int, signature: str, score: Score) -> None:
        if score.words and score > self._scores[index]:
            self._scores[index], self._best[index] = score, set()
        if score.words and score == self._scores[index]:
            self._best[index].add(signature)

    def _is_named(self, place: str) -> bool:
        return place.rpartition(".")[2].strip("<>").casefold() in self._paste.functions

    def _count_place(self, place: str) -> int:
        if not self._is_named(place):
            return 0
        return 1 + ("." in place and place.partition(".")[0].casefold() in self._paste.text)

    def _may_match_typed(self, line: str) -> bool:
        kind, _, message = line.partition(": ")
        return self._may_match(message, kind) or any(each.may_match(line) for each in self._reduced)

    def _may_match(self, message: str, kind: str = "") -> bool:
        """Rules out most messages without masking them. Quotes and brackets may hold any words."""
        small = message.casefold()
        if kind and _ONLY_NAME.fullmatch(small):  # The paste must have the type or a word of the name.
            return not self._words.isdisjoint(_LETTERS.findall(f"{kind.casefold()} {small}"))
        plain = set(
            filter(str.isalpha, _DATA.split(_SUBJECT.sub("", small), 1)[0][:WORDING_CHARS].split())
        )
        if 3 * len(plain - self._words) <= len(plain):
            return True
        words = self._first_words  # the paste may be a part of the message
        return len(words) >= PART_WORDS and all(map(small.__contains__, words))

    def _measure_message(self, line: str, is_placed: bool, is_title: bool) -> tuple[int, ...]:
        """A paste from an issue may lack words that the error has. Any other paste has all of them."""
        reduced = (
            len(each.words) + _count_words(each.kind)
            for each in self._reduced
            if (is_placed or len(each.words) >= WHOLE_WORDS)
            and each.may_match(line)
            and each.matches(line)
        )
        sizes = self._measure_whole(line, is_placed, is_title)
        if words := max(reduced, default=0):
            return tuple(max(words, each) for each in sizes or [0] * len(self._best))
        return sizes

    def _measure_whole(self, line: str, is_placed: bool, is_title: bool) -> tuple[int, ...]:
        kind, _, message = line.partition(": ")
        if not self._may_match(message):
            return ()
        kind = kind if " " in kind else kind.rpartition(".")[2]
        if not message and " " in kind:  # `backup.sh failed`
            kind, message = "", kind
        if not message:
            return (1,) * len(self._best) if is_placed and kind.casefold() in self._words else ()
        return self._measure_wording(
            _read_wording(kind, message, self._mask, has_gaps=is_title), is_placed
        )

    def _measure_wording(self, wording: Wording, is_placed: bool) -> tuple[int, ...]:
        """For each message of the paste, how many of its words `wording` explains. Empty if it explains none."""
        sizes = [
            max(self._explain(wording, each, is_placed) for each in readings)
            for readings in self._paste.messages
        ]
        whole = self._paste.messages[0][0]
        if whole in wording.kind + wording.pieces[0] and _count_words(whole) >= PART_WORDS:
            sizes[0] = sizes[0] or _count_words(whole)
        return tuple(sizes) if any(sizes) else ()

    def _explain(self, wording: Wording, reading: str, is_placed: bool) -> int:
        kind, (first, *others), words, is_cut = wording
        typed = kind and ":" in self._paste.text and _locate((kind + first, *others), reading)
        around = typed or _locate(wording.pieces, reading)
        if not around:
            return 0
        before, after = around
        if (
            not typed
            and before
            and _is_type(before[-1])
            and _is_type(kind.strip())
            and kind not in self._all
        ):
            return 0
        is_finished = is_cut or after in ([], [VALUE]) or (is_placed and after[0] == "in")
        if typed:
            is_telling = words or is_placed or (not others and kind.strip() not in _TYPE_ENDS)
            is_enough = is_telling and (is_finished or (self._paste.is_pasted and (words or is_placed)))
            return words + _count_words(kind) if is_enough else 0
        if is_finished and (not before or self._paste.is_pasted):
            return words if words >= WHOLE_WORDS or (self._paste.is_pasted and not before) else 0
        has_value = f" {VALUE} " in first
        if self._paste.is_pasted or (has_value and is_finished and ":" in self._paste.text):
            return words if words >= INNER_WORDS else 0
        return 0


def _read_wording(kind: str, message: str, mask: Callable[[str], str], *, has_gaps: bool) -> Wording:
    is_cut = has_gaps and message.endswith("…") and not message.endswith(" …")
    if is_cut and message[-2:-1].isalnum() and len(message.rpartition(" ")[2]) > len(message) // 2:
        message = message.rpartition(" ")[0] or message  # it was cut within a long word
    if has_gaps:
        message = _GAPS.sub(f" {_GAP} ", message.removesuffix("…") if is_cut else message)
    masked = mask(restore_title(message))
    if len(masked) > WORDING_CHARS:
        masked, is_cut = masked[: masked.rindex(" ", 0, WORDING_CHARS) + 1], True
    pieces = tuple(masked.replace(f"{_GAP} {VALUE} ", f"{_GAP} ").split(_GAP))
    return Wording(mask(kind).rstrip(), pieces, sum(map(_count_words, pieces)), is_cut)


def _locate(pieces: tuple[str, ...], reading: str) -> tuple[list[str], list[str]] | None:
    """The words before and after the pieces, if `reading` has them in order, and few words between them."""
    solid = [each for each in pieces if each != " "]
    start = reading.find(solid[0]) if solid else -1
    while start >= 0:
        end = start + len(solid[0]) - 1
        for piece in solid[1:]:
            found = reading.find(piece, end)
            if found < 0:
                return None
            if reading.count(" ", end, found) > GAP_WORDS:
                break
            end = found + len(piece) - 1
        else:
            before, after = reading[:start].split(), reading[end:].split()
            return (
                before[:-GAP_WORDS] if pieces[0] == " " else before,
                after[GAP_WORDS:] if pieces[-1] == " " else after,
            )
        start = reading.find(solid[0], start + 1)
    return None


def _count_words(masked: str) -> int:
    words = masked.split()
    return len(words) - words.count(VALUE)


def _is_type(word: str) -> bool:
    return word.endswith(_TYPE_ENDS) and word not in _TYPE_ENDS
