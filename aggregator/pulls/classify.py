"""The kind of cause that a repair of an error would have to change.

The rules know the messages of common languages and tools. If no rule matches, a naive Bayes model decides by the words.
The model also says how far to trust both. `python -m tests.causes` makes it from texts with known causes.
"""

import math
import re
from collections.abc import Iterable
from itertools import pairwise

import msgspec

from aggregator.pulls.rules import CATEGORIES, Category, match_rule, normalize
from aggregator.records.record import ErrorRecord, ExceptionInfo

START_CHARS, END_CHARS = 1_000, 3_000  # of a text; the middle is left out
FRAMES, LOG_LINES = 3, 5  # of a record; the last ones
GUESS = 0.3  # a category that is less likely is not named


class Model(msgspec.Struct, frozen=True):
    """The weights learned from example texts. Each list has one number for each of `CATEGORIES`."""

    words: dict[str, list[int]]  # how much a word speaks for each category
    priors: list[int]
    sharpness: float  # below 1, because the words of a text depend on each other
    agreed: float  # how often a rule is right if the words lead to the same category
    disagreed: float  # and if they lead to another one


class Cause(msgspec.Struct, frozen=True):
    category: Category
    confidence: float  # how likely the category is right, from 0 to 1


def classify(text: str, model: Model) -> Cause:
    """The cause of the error in `text`, which is a message, a stack trace or the end of a log."""
    text = cut(text)
    return decide(match_rule(text), score(text, model), model)


def decide(certain: Category | None, scores: list[int], model: Model) -> Cause:
    """The cause by the rule that matched, if any, and by the scores of the words."""
    highest = max(scores)
    likely = CATEGORIES[scores.index(highest)]
    if certain:
        return Cause(certain, model.agreed if certain == likely else model.disagreed)
    odds = [math.exp((score - highest) * model.sharpness) for score in scores]
    chance = round(1 / sum(odds), 3)
    return Cause(likely if chance >= GUESS else "unknown", chance)


def text_of(record: ErrorRecord) -> str:
    """The parts of a record that show its cause, in the order of a stack trace."""
    lines = record.logs[-LOG_LINES:]
    for index in reversed(range(len(record.exceptions))):
        exception = record.exceptions[index]
        lines += _frames(exception)
        if index:
            lines.append(f"{exception.type}: {record.message_of(index)}")
    return "\n".join([*lines, f"{record.type_name}: {record.message}"])


def _frames(exception: ExceptionInfo) -> Iterable[str]:
    for frame in exception.frames[-FRAMES:]:
        yield f'File "{frame.file}", line {frame.line}, in {frame.function}'
        yield frame.source


def cut(text: str) -> str:
    if len(text) <= START_CHARS + END_CHARS:
        return text
    return f"{text[:START_CHARS]}\n{text[-END_CHARS:]}"


def score(text: str, model: Model) -> list[int]:
    """How much the words of `text` speak for each category."""
    scores = list(model.priors)
    for word in words_of(text):
        for index, weight in enumerate(model.words.get(word, ())):
            scores[index] += weight
    return scores


# Places and lines of code say where, not why.
_PLACE = re.compile(r"^[ \t]{0,40}(?:File \".*\n.*|(?:at |from |[\^~]).*)$", re.MULTILINE)
_WORD = re.compile(r"[a-z_]{2,30}|\$(?=\w)|\b[1-5]\d\d\b")
_PARTS = re.compile(r"[A-Z]?[a-z]{2,30}|[A-Z]{3,30}")


def words_of(text: str) -> set[str]:
    """The words of `text` without the lines that name places, and each pair of neighbours."""
    text = _PLACE.sub("", text)
    words = _WORD.findall(normalize(text))
    pairs = {f"{first} {second}" for first, second in pairwise(words)}
    return pairs.union(words, (part.lower() for part in _PARTS.findall(text)))
