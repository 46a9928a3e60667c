"""What is true in a month: commits, breaks, flaky tests and outages. Nothing here knows the product."""

import random
from typing import NamedTuple

from tests.simulation.world import START

MINUTE, HOUR, DAY = 60, 3_600, 86_400
BEGIN = int(START)
COMMITS, DAYS = 600, 30
CALM = BEGIN + (DAYS + 1) * DAY  # nothing fails after this
END = CALM + 8 * DAY
RATES = (0.02, 0.05, 0.1, 0.2, 0.3)
FOLDERS = {"web": 0.5, "docs": 0.15}  # the share of commits that change each
TAG_EVERY = 20  # commits

# The commands of the steps.
PIP, NPM = "pip install -r requirements.txt", "npm ci"
LINT, UNIT, E2E = "ruff check .", "pytest tests/unit", "pytest tests/e2e"
BUILD, JEST, DOCS, PUBLISH = "npx tsc", "npx jest", "mkdocs build --strict", "npm publish"
REGISTRY, SPENDING = "packages.example", "spending limit"


class Commit(NamedTuple):
    number: int
    sha: str
    at: int
    folders: frozenset[str]
    tag: str


class Flake(NamedTuple):
    word: str  # an issue about it has this word; of a test, its name
    command: str
    reason: str  # `{}` is a number that differs each time
    rate: float  # of runs


class Break(NamedTuple):
    word: str
    command: str
    reason: str
    commits: range
    job: str = ""  # only jobs with this in their name fail


class Outage(NamedTuple):
    word: str
    times: range


class Plan(NamedTuple):
    commits: list[Commit]
    flakes: list[Flake]
    breaks: list[Break]
    outages: list[Outage]


def draw_plan(seed: int) -> Plan:
    draw = random.Random(f"{seed} plan")
    rates = draw.sample(RATES, 3)
    flakes = [
        Flake("test_upload", UNIT, "TimeoutError: no answer after {} ms", rates[0]),
        Flake("test_counter", UNIT, "assert {} == 1000", rates[1]),
        Flake("test_login", E2E, "RuntimeError: the button was hidden for {} ms", rates[2]),
    ]
    breaks = _draw_breaks(draw, flakes)
    hit = draw.sample([draw.randrange(10, 280), draw.randrange(320, 590)], 2)
    commits = []
    for number, at in enumerate([*_draw_times(draw), CALM]):
        starts_all = number in (0, *hit, COMMITS)  # workflows
        folders = {name for name, share in FOLDERS.items() if draw.random() < share or starts_all}
        for each in breaks:
            if number in (each.commits.start, each.commits.stop) and each.command in (BUILD, JEST, DOCS):
                folders.add("docs" if each.command == DOCS else "web")
        tag = f"v1.{number}.0" if starts_all or number % TAG_EVERY == 0 else ""
        commits.append(Commit(number, draw.randbytes(20).hex(), at, frozenset(folders), tag))
    outages = [
        Outage(word, range(commits[number].at, commits[number].at + draw.randint(20, 180) * MINUTE))
        for word, number in zip((REGISTRY, SPENDING), hit, strict=True)
    ]
    return Plan(commits, flakes, breaks, outages)


def _draw_times(draw: random.Random) -> list[int]:
    """In the office hours of five days a week."""
    days = [day for day in range(DAYS) if day % 7 < 5]
    return sorted(
        BEGIN + draw.choice(days) * DAY + draw.randrange(8 * HOUR, 18 * HOUR) for _ in range(COMMITS)
    )


def _draw_breaks(draw: random.Random, flakes: list[Flake]) -> list[Break]:
    """Some overlap by design, and others by chance."""

    def span(length: int, within: range | None = None) -> range:
        length += draw.randrange(length // 2)
        start = draw.choice(within or range(5, COMMITS - length - 30))
        return range(start, start + length)

    first, hidden, web = span(12), span(18), span(50)
    changed, same = draw.sample(flakes, 2)
    return [
        Break("test_total", UNIT, "assert 41 == 42", first),
        Break("test_refund", UNIT, "KeyError: 'currency'", span(12, first[:-1])),
        Break("test_invoice", UNIT, "ValueError: the date is not valid", hidden, "3.11"),
        Break(
            "discount", LINT, "shop/cart.py:{}:5: F821 Undefined name `discount`", span(5, hidden[1:9])
        ),
        Break("test_export", UNIT, "PermissionError: the file is in use", span(120), "windows"),
        Break(changed.word, changed.command, "AttributeError: the session has no owner", span(12)),
        Break(same.word, same.command, same.reason, span(12)),
        Break("test_checkout", E2E, "AssertionError: the basket is empty", span(6)),
        Break("shows the price", JEST, "TypeError: price.toFixed is not a function", web),
        Break(
            "voucher",
            BUILD,
            "src/cart.ts({},7): error TS2304: Cannot find name 'voucher'.",
            span(16, web[1:20]),
        ),
        Break("mermaid", DOCS, "ModuleNotFoundError: No module named 'mermaid'", span(50)),
        Break("ENEEDAUTH", PUBLISH, "npm error code ENEEDAUTH", span(4 * TAG_EVERY)),
    ]
