"""Learn the model of `aggregator.pulls.classify`: python -m tests.causes

The texts are the output of real software that we made fail, and `project` names that software. The model learns from
`texts.jsonl`, and `held_out.jsonl` tests it. We wrote the rules with both files in view, so both are too kind to them.
`docs/pulls.md` has the figures for errors that nobody had seen.

The same texts always give the same model.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple
from zlib import crc32

import msgspec

from aggregator.pulls.classify import Cause, Model, classify, cut, decide, score, words_of
from aggregator.pulls.rules import CATEGORIES, Category, match_rule

TEXTS = Path(__file__).with_name("texts.jsonl")
HELD_OUT = Path(__file__).with_name("held_out.jsonl")
MODEL = Path(__file__).parents[2] / "aggregator" / "pulls" / "model.json"
PARTS = 5  # for cross-validation
PROJECTS = 3  # a word that fewer projects print is left out
WORDS = 2_000  # the most telling ones
SMOOTHING = 0.0005  # the share that a word has in a category where it never occurred
STEPS = 4  # a weight is a whole number of quarters, which keeps the file small


class Text(msgspec.Struct, frozen=True):
    category: Category
    project: str
    text: str


class Score(NamedTuple):
    accuracy: float
    sure: float  # the accuracy where the confidence is at least 0.5
    coverage: float  # the share of such texts


def read_texts(path: Path = TEXTS) -> list[Text]:
    return msgspec.json.Decoder(Text).decode_lines(path.read_bytes())


def cross_validate(texts: Sequence[Text]) -> list[tuple[Text, Cause]]:
    """The cause of each text, by a model that learned nothing from its project."""
    causes: list[tuple[Text, Cause]] = []
    for part in range(PARTS):
        model = learn([text for text in texts if part_of(text) != part])
        causes += [(text, classify(text.text, model)) for text in texts if part_of(text) == part]
    return causes


def part_of(text: Text, salt: str = "") -> int:
    return crc32((salt + text.project).encode()) % PARTS


def learn(texts: Sequence[Text]) -> Model:
    """A model whose confidence is calibrated on projects that it did not learn from."""
    unseen: list[tuple[Text, list[int]]] = []
    for part in range(PARTS):
        model = learn_words([text for text in texts if part_of(text, "inner") != part])
        unseen += [
            (text, score(cut(text.text), model)) for text in texts if part_of(text, "inner") == part
        ]
    outcomes: dict[bool, list[bool]] = {True: [], False: []}
    for text, scores in unseen:
        if rule := rule_of(text.text):
            outcomes[rule == CATEGORIES[scores.index(max(scores))]].append(rule == text.category)
    model = msgspec.structs.replace(
        learn_words(texts), agreed=share(outcomes[True]), disagreed=share(outcomes[False])
    )
    by_words = [(text, scores) for text, scores in unseen if not rule_of(text.text)]
    models = [msgspec.structs.replace(model, sharpness=step / 160) for step in range(1, 41)]
    return min(models, key=lambda each: surprise(by_words, each))


@cache
def rule_of(text: str) -> Category | None:
    return match_rule(cut(text))


@cache
def words_in(text: str) -> set[str]:
    return words_of(cut(text))


def learn_words(texts: Sequence[Text]) -> Model:
    """Naive Bayes on the presence of words. It decides only where no rule matches, so the priors come from there."""
    sizes: Counter[Category] = Counter(text.category for text in texts)
    without_rule = Counter(text.category for text in texts if not rule_of(text.text))
    counts: defaultdict[str, defaultdict[Category, float]] = defaultdict(lambda: defaultdict(float))
    projects: defaultdict[str, set[str]] = defaultdict(set)
    for text in texts:
        words = words_in(text.text)
        for word in words:
            counts[word][text.category] += 1 / math.sqrt(len(words))  # a word of a long text says less
            projects[word].add(text.project)
    frequent = {word: count for word, count in counts.items() if len(projects[word]) >= PROJECTS}
    weights = {word: weigh(count, sizes) for word, count in frequent.items()}
    telling = sorted(weights, key=lambda word: (min(weights[word]) - max(weights[word]), word))[:WORDS]
    return Model(
        words={word: weights[word] for word in sorted(telling)},
        priors=[round(STEPS * math.log(without_rule[each] + 1)) for each in CATEGORIES],
        sharpness=1 / STEPS,
        agreed=1.0,
        disagreed=0.0,
    )


def weigh(count: defaultdict[Category, float], sizes: Counter[Category]) -> list[int]:
    shares = [count[each] / max(sizes[each], 1) for each in CATEGORIES]
    return [round(STEPS * math.log(1 + each / SMOOTHING)) for each in shares]


def surprise(by_words: Iterable[tuple[Text, list[int]]], model: Model) -> float:
    """How badly the confidence fits where no rule matches. Lower is better."""
    total = 0.0
    for text, scores in by_words:
        cause = decide(None, scores, model)
        chance = cause.confidence if cause.category == text.category else 1 - cause.confidence
        total -= math.log(max(chance, 0.001))
    return total


def share(outcomes: Sequence[bool]) -> float:
    """The share of `True`, careful if there are few."""
    return round((sum(outcomes) + 1) / (len(outcomes) + 2), 3)


def measure(causes: Sequence[tuple[Text, Cause]]) -> Score:
    right = [cause.category == text.category for text, cause in causes]
    sure = [cause.category == text.category for text, cause in causes if cause.confidence >= 0.5]
    return Score(sum(right) / len(right), sum(sure) / len(sure), len(sure) / len(right))


def main() -> None:
    texts = read_texts()
    model = learn(texts)
    MODEL.write_bytes(msgspec.json.encode(model) + b"\n")
    report(f"{len(texts)} texts, cross-validated by project", measure(cross_validate(texts)))
    held_out = read_texts(HELD_OUT)
    report(
        f"{len(held_out)} held-out texts",
        measure([(text, classify(text.text, model)) for text in held_out]),
    )


def report(name: str, score: Score) -> None:
    print(
        f"{name}: {score.accuracy:.1%} right; where it is sure {score.sure:.1%}, of {score.coverage:.1%}"
    )


if __name__ == "__main__":
    main()
