"""`aggregator pulls analyze` and `pulls train`: learn from errors and their fixes."""

import sys
from collections import Counter
from importlib import resources
from pathlib import Path
from typing import Any

import msgspec

from aggregator.base.text import UNREADABLE, plural
from aggregator.base.times import describe_duration
from aggregator.output.categories import CATEGORIES
from aggregator.pulls.causes.classify import text_of
from aggregator.pulls.causes.figures import FixReport
from aggregator.pulls.causes.train import MOST, Example, Training, train
from aggregator.records.record import BadRecord, decode
from aggregator.redact import redact_text
from node.api.client import Unreachable
from node.cli.command import DONE, PROBLEM, Answer, Cli, Usage, become_owner
from node.cli.tables import table
from node.config.typed import BadFileError, read_saved_text
from node.pulls.classifier import load_model, save_model

MONTHS = 6  # that fit into 80 columns
FILE_BYTES = 16 * 2**20
FORM = '{"text": "the pool is drained", "category": "resource_exhausted"}'


def analyze(cli: Cli) -> Answer:
    return Answer(cli.node.fix_report(), describe_report)


def describe_report(report: FixReport) -> str:
    months = sorted({row.month for row in report.causes})[-MONTHS:]
    errors = Counter(
        {(row.cause, row.month): row.errors for row in report.causes if row.month in months}
    )
    by_cause = {cause: [errors[cause, month] for month in months] for cause, _ in sorted(errors)}
    causes = [
        (cause, *by_cause[cause]) for cause in sorted(by_cause, key=lambda each: -sum(by_cause[each]))
    ]
    fixers = [
        (
            row.fixer,
            row.proposed,
            row.green,
            row.merged,
            row.came_back,
            "-" if row.seconds_to_fix is None else describe_duration(row.seconds_to_fix),
        )
        for row in report.fixers
    ]
    columns = ("FIXER", "PROPOSED", "GREEN", "MERGED", "CAME BACK", "TIME TO FIX")
    first = table(("ERRORS BY CAUSE", *months), causes, "No errors yet.")
    return f"{first}\n\n{table(columns, fixers, 'No pull requests yet.')}"


def train_model(cli: Cli, custom: str = "") -> Answer:
    own = read_examples(Path(custom)) if custom else []
    try:
        proven = [
            Example(text, cause)
            for text, cause in cli.node.proven_causes().items()
            if cause in CATEGORIES
        ]
    except Unreachable:
        if not custom:
            raise
        proven = []
        print("The node is not reachable, so merged fixes are left out.", file=sys.stderr)
    data = resources.files("aggregator.pulls.causes").joinpath("common.json").read_bytes()
    common, directory = msgspec.json.decode(data, type=list[Example]), cli.places.directory
    become_owner(directory)
    try:
        model, training = train(load_model(directory), [*proven, *own], common)
    except ValueError as error:
        raise Usage(f"{error}: give more with --custom FILE, one on each line, such as {FORM}") from None
    if training.accepted:
        save_model(directory, model)
    return Answer(training, describe_training, DONE if training.accepted else PROBLEM)


def read_examples(path: Path) -> list[Example]:
    """JSON lines, or one JSON array. Raises `Usage`."""
    try:
        text = read_saved_text(path, FILE_BYTES)
    except BadFileError as error:
        raise Usage(str(error)) from None
    except OSError as error:
        raise Usage(f"cannot read {path} ({error.strerror}): check the path and its mode") from None
    unit, items = "line", [line.encode() for line in text.split("\n")]
    if text.lstrip().startswith("["):
        try:
            unit, items = (
                "example",
                [bytes(each) for each in msgspec.json.decode(text, type=list[msgspec.Raw])],
            )
        except UNREADABLE as error:
            raise Usage(f"{path}: {error}; write one example on each line, such as {FORM}") from None
    numbered = [(number, item) for number, item in enumerate(items, 1) if item.strip()]
    if len(numbered) > MOST:
        raise Usage(f"{path} has more than {MOST:,} examples: split it")
    return [read_example(item, f"{path}, {unit} {number}") for number, item in numbered]


def read_example(line: bytes, place: str) -> Example:
    """A text or a record, with its category. Raises `Usage`."""
    try:
        fields = msgspec.json.decode(line, type=dict[str, Any])
        text = text_of(decode(line, json=True)) if "message" in fields else fields.get("text")
    except (BadRecord, *UNREADABLE):
        raise Usage(f"{place} is no example: write it as {FORM}") from None
    if not isinstance(text, str) or not text.strip():
        raise Usage(f"{place} has no text: write it as {FORM}")
    category = "_".join(str(fields.get("category", "")).lower().replace("-", " ").split())
    if category not in CATEGORIES:
        raise Usage(f"{place} has no known category: use one of {', '.join(CATEGORIES)}")
    return Example(redact_text(text), category)


def describe_training(training: Training) -> str:
    def percent(share: float | None) -> str:
        return "-" if share is None else f"{share:.0%}"

    scores = [
        (each.category, each.examples, percent(each.precision), percent(each.recall))
        for each in training.categories
    ]
    before, after = training.before, training.after
    right = [
        ("your errors", percent(before.own), percent(after.own)),
        ("common errors", percent(before.common), percent(after.common)),
    ]
    parts = (
        f"Learned from {plural(training.learned, 'example')}, and held back {training.held_back:,} for this test:",
        table(("CAUSE", "EXAMPLES", "PRECISION", "RECALL"), scores, ""),
        table(("RIGHT ANSWERS", "OLD MODEL", "NEW MODEL"), right, ""),
        "This machine now uses the new model."
        if training.accepted
        else "The new model is worse, so the old one stays. Check the examples, or add more.",
    )
    return "\n\n".join(parts)
