"""Teach the classifier a team's own errors.

The texts that the model was made from are not installed, so it cannot be made again. Instead, each example that the
model gets wrong moves the weights of its words, as in a perceptron. Common errors take part, so that the model does not
forget them. The hash of an example decides whether it is held back, so later runs hold back the same ones.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple
from zlib import crc32

import msgspec

from aggregator.output.categories import CATEGORIES, Category, match_rule
from aggregator.pulls.causes.classify import Model, classify, cut, weigh, words_of

FEWEST, MOST = 4, 10_000  # different examples
HELD_BACK = 4  # one of so many
ROUNDS = 30
MARGIN = 3.0  # by which the score of the right category must lead
FORGETTING = 0.03  # the share of common errors that a new model may lose


class Example(msgspec.Struct, frozen=True):
    text: str
    category: Category


class CategoryScore(msgspec.Struct, frozen=True):
    category: Category
    examples: int
    precision: float | None  # None: the model never named this category
    recall: float | None  # None: no example has it


class Accuracy(msgspec.Struct, frozen=True):
    """The share of right answers, on examples that were held back."""

    own: float
    common: float


class Training(msgspec.Struct, frozen=True):
    learned: int
    held_back: int
    categories: list[CategoryScore]  # of the new model, on the team's examples that were held back
    before: Accuracy
    after: Accuracy
    accepted: bool  # else the new model is worse


class Parts(NamedTuple):
    learned: list[Example]
    held_back: list[Example]


def train(old: Model, examples: Iterable[Example], common: Iterable[Example]) -> tuple[Model, Training]:
    """Raises `ValueError` if there are too few examples."""
    own, usual = split(examples), split(common)
    new = adjust(old, own.learned, usual.learned)
    before, after = (
        Accuracy(accuracy(model, own.held_back), accuracy(model, usual.held_back))
        for model in (old, new)
    )
    accepted = after.own >= before.own and after.common >= before.common - FORGETTING
    scores = score_categories(new, own.held_back)
    return new, Training(len(own.learned), len(own.held_back), scores, before, after, accepted)


def split(examples: Iterable[Example]) -> Parts:
    """Texts with the same words are one example, and the last one counts."""
    by_hash = {crc32(" ".join(sorted(words_of(cut(each.text)))).encode()): each for each in examples}
    if len(by_hash) < FEWEST:
        raise ValueError(
            f"training needs {FEWEST} examples with different words, and has {len(by_hash)}"
        )
    ordered = [by_hash[key] for key in sorted(by_hash)]
    held = sum(key < 2**32 // HELD_BACK for key in by_hash)
    held = min(max(held, 1), len(ordered) // 2)
    return Parts(ordered[held:], ordered[:held])


class Lesson(NamedTuple):
    words: set[str]
    rule: Category | None
    right: int  # index of the category

    @classmethod
    def read(cls, example: Example) -> Lesson:
        text = cut(example.text)
        return cls(words_of(text), match_rule(text), CATEGORIES.index(example.category))

    def lead(self, model: Model) -> tuple[float, int]:
        """By how much the right category leads, and its strongest rival."""
        scores = weigh(self.words, self.rule, model)
        return min(
            (scores[self.right] - each, index)
            for index, each in enumerate(scores)
            if index != self.right
        )


def adjust(old: Model, own: Sequence[Example], common: Sequence[Example]) -> Model:
    """A common error only has to stay right."""
    model = Model({word: dict(weights) for word, weights in old.words.items()})
    lessons = [(each, MARGIN) for each in map(Lesson.read, own)]
    lessons += [(each, 0.0) for each in map(Lesson.read, common) if each.lead(old)[0] > 0]
    for _ in range(ROUNDS):
        is_learned = True
        for lesson, margin in lessons:
            lead, rival = lesson.lead(model)
            is_learned &= lead > margin
            for word in lesson.words if lead <= margin else ():
                weights = model.words.setdefault(word, {})
                step = 1 if word in old.words else 4  # a new word can do little harm to other errors
                weights[lesson.right] = weights.get(lesson.right, 0) + step
                weights[rival] = weights.get(rival, 0) - 1
        if is_learned:
            break
    return model


def accuracy(model: Model, examples: Sequence[Example]) -> float:
    return sum(classify(each.text, model).category == each.category for each in examples) / len(examples)


def score_categories(model: Model, examples: Sequence[Example]) -> list[CategoryScore]:
    pairs = [(each.category, classify(each.text, model).category) for each in examples]
    given, named = Counter(pair[0] for pair in pairs), Counter(pair[1] for pair in pairs)
    right = Counter(truth for truth, answer in pairs if truth == answer)
    return [
        CategoryScore(
            category,
            given[category],
            right[category] / named[category] if named[category] else None,
            right[category] / given[category] if given[category] else None,
        )
        for category in CATEGORIES
        if given[category] or named[category]
    ]
