"""Decides whether the title and body of a person's issue describe an error.

One line must name the failing file and function, and the search for pasted text must find the error. The first test
is much faster, so callers apply it first. Directories and line numbers are ignored, because people run other
checkouts and releases.
"""

import re
from collections.abc import Iterable
from itertools import pairwise
from typing import NamedTuple

from aggregator.base.steps import finish
from aggregator.github.calls import Issue
from aggregator.issues.bundles import Bundle
from aggregator.output.line_ends import ESCAPES
from aggregator.records.record import ErrorRecord, bare_name
from aggregator.search.likeness import Ranking
from aggregator.search.paste import read_paste
from aggregator.search.query import tidy
from aggregator.signature import raised_at
from aggregator.signature.message import READ
from aggregator.signature.wrappers import find_telling, with_worker_frames

# The stack traces of Go and Rust print the function on the line above its file.
_TWO_LINE_FRAMES = (".go", ".rs")
# These endings follow the name of a function, as in `Total(Int32 n)`, `Map[...]` and `total::{{closure}}`.
_AFTER_NAME = re.compile(r"(?<=[\w>])(?:\(| ?\[|::\{).*")
_NAME = re.compile(r"[^\W\d]\w*")  # The last name in Java's `lambda$total$0` is `total`.
# Markdown begins quotations and code with these marks. The search would take the text between backticks for a value.
_MARKUP = re.compile(r"^(?=[ >`])(?: {0,8}> ?)*+(?: {0,8}`++)?", re.MULTILINE)


class FailingPlace(NamedTuple):
    file: str  # `cart.py` for `/srv/shop/cart.py`
    function: str  # `total` for `Cart.total`, because Python's tracebacks do not print the class


class ReportedBug(NamedTuple):
    """An issue that names the failing place."""

    number: int
    text: str  # It has the title and the body, without colours and without the marks of Markdown.
    frame: str  # This line of the text names the place.


def find_failing_place(sample: ErrorRecord) -> FailingPlace | None:
    """Return the place that the issue shows below the message, or None if its file or function is unknown."""
    sample = with_worker_frames(sample)
    _, frame = raised_at(sample, find_telling(sample))
    if frame is None:
        return None
    file = frame.file.partition("?")[0].replace("\\", "/").rpartition("/")[2]
    names = _NAME.findall(_AFTER_NAME.sub("", frame.function))
    return FailingPlace(file, names[-1]) if file and names else None


def select_by_place(issues: Iterable[Issue], place: FailingPlace) -> list[ReportedBug]:
    reports: list[ReportedBug] = []
    for issue in issues:
        text = f"{issue.title}\n{issue.body}"
        if place.file not in text or place.function not in text:
            continue
        text = _MARKUP.sub("", ESCAPES.sub("", tidy(text)))
        if frame := _find_frame(text, place):
            reports.append(ReportedBug(issue.number, text, frame))
    return reports


def _find_frame(text: str, place: FailingPlace) -> str:
    """Return the first line that names the place, or an empty string."""
    file = re.compile(rf"(?<![\w.-]){re.escape(place.file)}(?!\w)")
    # The function `main` is neither the directory in `main/app.py` nor the file `main.py`.
    function = re.compile(rf"(?<!\w){re.escape(place.function)}(?![\w/]|\.\w)")
    has_two_lines = place.file.endswith(_TWO_LINE_FRAMES)
    for above, line in pairwise(["", *text.splitlines()]):
        if place.file not in line or not file.search(line):
            continue
        if function.search(line) or (has_two_lines and function.search(above)):
            return line
    return ""


def has_message(report: ReportedBug, bundle: Bundle, sample: ErrorRecord) -> bool:
    """Whether the search finds the error in the lines with its exception types, or else in the whole text.

    The search skips most of the middle of a long text, so it could miss a stack trace between two logs.
    """
    types = "|".join(re.escape(bare_name(exception.type)) for exception in sample.exceptions)
    typed_lines = re.findall(rf"(?<![\w$])(?:{types})\b.*", report.text)
    excerpt = "\n".join([*typed_lines, report.frame])
    return any(_search_finds_error(text, bundle, sample) for text in (excerpt, report.text))


def _search_finds_error(text: str, bundle: Bundle, sample: ErrorRecord) -> bool:
    ranking = Ranking(finish(read_paste(text)))
    if bundle.pattern and ranking.is_covered_by(bundle.pattern):
        return True
    messages = [
        f"{exception.type}: {sample.message_of(index)[:READ]}"
        for index, exception in enumerate(sample.exceptions)
    ]
    finish(ranking.add(bundle.group, [bundle.total.title], messages))
    # Another error of the same function may fit better, such as a `KeyError` with the key that the person quotes.
    for other in bundle.related:
        finish(ranking.add(other.group, [other.title], []))
    return bundle.group in ranking.best()
