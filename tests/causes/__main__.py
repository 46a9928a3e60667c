"""Learn the model of `aggregator.pulls.causes.classify`: python -m tests.causes

All texts are model-labelled, and `NOTICES.md` credits their sources. The classifier learns from three files:

- `texts.jsonl` is the output of real software that we made fail, and `project` names that software.
- `sources.jsonl` has messages from the sources of packages, with their licences. An `x` replaces each variable part.
- `written.txt` has examples that we wrote ourselves. No figure counts them.

`held_out.jsonl` is like `texts.jsonl` and tests the model. We wrote the rules with all four files in view, so their
figures are too kind.

`blind.jsonl` has texts of other projects, each with its source and licence. Do not learn from it or write rules for it.
`docs/reference/pull-requests.md` has the figures of its first use.

The same texts always give the same model.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Sequence
from functools import cache
from itertools import chain
from pathlib import Path
from typing import NamedTuple
from zlib import crc32

import msgspec

from aggregator.output.categories import CATEGORIES, Category
from aggregator.pulls.causes.classify import Cause, Model, classify, cut, words_of

TEXTS = Path(__file__).with_name("texts.jsonl")
SOURCES = Path(__file__).with_name("sources.jsonl")
WRITTEN = Path(__file__).with_name("written.txt")
HELD_OUT = Path(__file__).with_name("held_out.jsonl")
BLIND = Path(__file__).with_name("blind.jsonl")
MODEL = Path(__file__).parents[2] / "aggregator" / "pulls" / "causes" / "model.json"
COMMON = MODEL.with_name("common.json")  # for `pulls train`: every third example that we wrote
PARTS = 5  # for cross-validation
PROJECTS = 2  # a word that fewer projects print is left out
WORDS = 3_200  # the most telling ones
SMOOTHING = 0.0001  # the share that a word has in a category where it never occurred
STEPS = 3  # a weight is a whole number of thirds, which keeps the file small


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


def read_written() -> list[Text]:
    """The examples that we wrote. Each counts as a project of its own."""
    texts: list[Text] = []
    for section in WRITTEN.read_text().split("\n## ")[1:]:
        name, *lines = section.splitlines()
        category = CATEGORIES[CATEGORIES.index(name)]
        texts += [Text(category, line, line.replace("\\n", "\n")) for line in lines]
    return texts


def cross_validate(texts: Sequence[Text]) -> list[tuple[Text, Cause]]:
    """The cause of each text, by a model that learned nothing from its project."""
    causes: list[tuple[Text, Cause]] = []
    for part in range(PARTS):
        model = learn([text for text in texts if part_of(text) != part])
        causes += [(text, classify(text.text, model)) for text in texts if part_of(text) == part]
    return causes


def part_of(text: Text) -> int:
    return crc32(text.project.encode()) % PARTS


@cache
def words_in(text: str) -> set[str]:
    return words_of(cut(text))


def learn(output: Sequence[Text]) -> Model:
    """Naive Bayes on the presence of words in `output` and the other examples. All categories have the same prior."""
    texts = [*output, *read_texts(SOURCES), *read_written()]
    sizes = Counter(text.category for text in texts)
    projects: defaultdict[str, set[str]] = defaultdict(set)
    for text in texts:
        projects[text.project] |= words_in(text.text)
    spread = Counter(chain.from_iterable(projects.values()))
    shares = {word: [0.0] * len(CATEGORIES) for word, count in spread.items() if count >= PROJECTS}
    for text in texts:
        words, index = words_in(text.text), CATEGORIES.index(text.category)
        for word in shares.keys() & words:
            shares[word][index] += (
                1 / len(words) / sizes[text.category]
            )  # a word of a long text says less
    weights = {word: weigh(word, each) for word, each in shares.items()}
    telling = sorted(weights, key=lambda word: (-max(weights[word].values(), default=0), word))[:WORDS]
    return Model({word: weights[word] for word in sorted(telling)})


def weigh(word: str, shares: list[float]) -> dict[int, int]:
    """The weights above the median. A group of synonyms counts double, and a word of many categories counts less."""
    purity = math.hypot(*shares) / sum(shares)
    scale = STEPS * purity**0.6 * (2 if word.isupper() and word.isalpha() else 1)
    median = sorted(shares)[len(shares) // 2 - 1]
    return {
        index: weight
        for index, share in enumerate(shares)
        if share > median
        and (weight := round(scale * math.log((share + SMOOTHING) / (median + SMOOTHING))))
    }


def measure(causes: Sequence[tuple[Text, Cause]]) -> Score:
    right = [cause.category == text.category for text, cause in causes]
    sure = [cause.category == text.category for text, cause in causes if cause.confidence >= 0.5]
    return Score(sum(right) / len(right), sum(sure) / len(sure), len(sure) / len(right))


def main() -> None:
    texts = read_texts()
    model = learn(texts)
    MODEL.write_bytes(msgspec.json.encode(model) + b"\n")
    common = [{"category": each.category, "text": each.text} for each in read_written()[::3]]
    COMMON.write_bytes(msgspec.json.encode(common) + b"\n")
    report(f"{len(texts)} texts, cross-validated by project", measure(cross_validate(texts)))
    for path in (HELD_OUT, BLIND):
        causes = [(text, classify(text.text, model)) for text in read_texts(path)]
        report(f"{len(causes)} texts of {path.name}", measure(causes))


def report(name: str, score: Score) -> None:
    print(
        f"{name}: {score.accuracy:.1%} right; where it is sure {score.sure:.1%}, of {score.coverage:.1%}"
    )


if __name__ == "__main__":
    main()
