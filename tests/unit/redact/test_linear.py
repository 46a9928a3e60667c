"""Hostile text takes linear time, in every regular expression and in a whole record.

Comparisons of CPU times are `slow`, because a busy machine can upset them. Run them after you change an expression.
"""

import re
import time
from collections.abc import Callable
from functools import partial
from itertools import pairwise, product
from pathlib import Path

import msgspec
import pytest

from aggregator.base import limits
from aggregator.issues.text import render
from aggregator.publishing.text import Reducer
from aggregator.pulls.fix import Checkout, find_needed_modules
from aggregator.pulls.fixers import find_fix
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, parse_traceback
from aggregator.records.sample import redact_in_steps
from aggregator.records.sentry import read_event
from aggregator.records.severity import severity_of
from aggregator.redact import hide_multiline, hide_queries, hide_quoted_values, redact_text
from aggregator.redact.sql import mask_sql
from aggregator.signature import explain
from aggregator.signature.message import find_values, unquote
from aggregator.signature.values import compile_values
from node.ingest.sentry import DIGITS, decode_map
from tests.fuzz.publishing import PUBLISHED, ROWS
from tests.unit.expressions import expressions_of, hostile_texts, modules_of, possessive_groups
from tests.unit.issues.text.test_render import BUNDLE, NOW, SETTINGS

# Everything that reads the text of errors or issues, which strangers can write.
MODULES = modules_of(
    "aggregator.redact",
    "aggregator.signature",
    "aggregator.knowledge",
    "aggregator.grouping",
    "aggregator.search",
    "aggregator.issues",
    "aggregator.base.shapes",
    "aggregator.base.text",
    "aggregator.records",
    "aggregator.output",
    "aggregator.ci.logs.outside",
    "aggregator.reporters.ending",
    "aggregator.client.likeness",
    "aggregator.reporters.python_names",
)
FIXERS = modules_of("aggregator.pulls.fix", "aggregator.pulls.fixers")
PUBLISHING = modules_of("aggregator.publishing")
SIZE = 8_192
# a text that is eight times as long takes 8 times the time if that is linear, and 64 times if it is quadratic
TIMES = 8
LINEAR = 24
FAST = 100e-9 * SIZE  # seconds; shorter times are not compared


def seconds(call: Callable[[], object], rounds: int) -> float:
    """The shortest CPU time of several rounds, because other programs on the machine hardly affect it."""
    best = float("inf")
    for _ in range(rounds):
        start = time.thread_time()
        call()
        best = min(best, time.thread_time() - start)
    return best


def takes_less(work: Callable[[], object], times: float, base: Callable[[], object]) -> bool:
    """Whether `work` takes less than `times` as long as `base`. Each try measures both, because speed changes."""
    return any(seconds(work, 1) < times * seconds(base, 5) for _ in range(10))


def is_linear(pattern: re.Pattern[str], text: str) -> bool:
    """Compares the text with its slower end, because a part such as `.{1,2048}` makes the beginning cheap."""

    def read(part: str) -> None:
        for _ in pattern.finditer(part):
            pass

    whole, size = text[:SIZE], SIZE // TIMES
    if seconds(lambda: read(whole), 1) < FAST:
        return True
    slower = max(whole[:size], whole[-size:], key=lambda part: seconds(lambda: read(part), 3))
    return takes_less(lambda: read(whole), LINEAR, lambda: read(slower))


def unquote_without_end(text: str) -> str:
    return unquote(f"'{text}")


def hide_keys_in(text: str) -> list[str]:
    return hide_multiline(text.splitlines())


@pytest.mark.parametrize(
    ("work", "piece", "size"),
    [
        (redact_text, "cookie: optional ", SIZE),
        (redact_text, "name=a value=name=token value=", SIZE),
        (redact_text, "token=['a]', ", SIZE),
        (redact_text, "token={[('a\" ", SIZE),
        (hide_keys_in, "Comment:PRIVATE KEY-----END\n", SIZE),
        (find_values.__wrapped__, "b'", SIZE // 16),
        (unquote_without_end, "no ", SIZE // 4),
        (mask_sql, "SELECT params: [] ", SIZE),
        (hide_quoted_values, "'/a?b=1 ", SIZE),
        (hide_quoted_values, "Command # 1 (SET a\n", SIZE),
        (Reducer().reduce, '\'a "the b of c" 1 ', SIZE),
    ],
    ids=[
        *("headers", "entries", "lists", "brackets", "ends of keys", "apostrophes", "open quote", "SQL"),
        *("queries", "pipelines", "published text"),
    ],
)
@pytest.mark.slow
def test_repeated_pieces_take_linear_time(work: Callable[[str], object], piece: str, size: int):
    """Each of these texts once delayed the node by a tenth of a second, though all expressions are linear."""
    long = (piece * size)[:size]
    assert takes_less(lambda: work(long), LINEAR, lambda: work(long[: size // TIMES]))


@pytest.mark.parametrize("kind", PUBLISHED)
@pytest.mark.slow
def test_publishing_takes_linear_time(kind: str):
    """A row of numbers once took three seconds, because the expression failed only at the end of the row."""
    for piece, ending in product(ROWS, ("7.png", "'")):
        long, short = ((piece * SIZE)[:size] + ending for size in (SIZE // 2, SIZE // 2 // TIMES))
        publish = PUBLISHED[kind]
        assert takes_less(partial(publish, long), LINEAR, partial(publish, short)), (piece, ending)


@pytest.mark.long
@pytest.mark.parametrize("piece", ["0 1 ", "1.1,", "a/"])
def test_a_long_row_is_published_in_little_time(piece: str):
    text = piece * (4 * SIZE // len(piece)) + "7.png"
    assert seconds(lambda: Reducer().reduce(text), 1) < 5  # Quadratic time would be a minute.


@pytest.mark.slow
def test_unfinished_pydantic_errors_take_little_time():
    """The time was always linear, but the expression read each character thousands of times."""

    def work(ending: str) -> Callable[[], object]:
        text = ((r"\na\n  " * 30 + ending * 18) * SIZE)[:SIZE] + " key"
        return lambda: redact_text(text)

    assert takes_less(work(", input_value="), 8, work(", input_other="))


@pytest.mark.slow
def test_unfinished_addresses_take_little_time():
    """The search for queries once read 256 characters after each `://`."""
    assert takes_less(
        lambda: hide_queries("://:a" * SIZE + "?"), 3, lambda: hide_queries("://: " * SIZE + "?")
    )


def patterns_of(module: str) -> dict[str, re.Pattern[str]]:
    patterns = expressions_of(module)
    if module == "aggregator.signature.values":
        patterns["values"] = compile_values(with_quotes=True)[0]
    return patterns


@pytest.mark.parametrize("module", MODULES + FIXERS + PUBLISHING)
@pytest.mark.slow
def test_every_expression_takes_linear_time(module: str):
    for name, pattern in patterns_of(module).items():
        for text in hostile_texts(pattern, SIZE):
            assert is_linear(pattern, text), f"{name}: {pattern.pattern[:100]!r} with {text[:40]!r}"


@pytest.mark.long
def test_no_expression_has_possessive_groups():
    """Python before 3.11.4 mishandles possessive groups that match partly: `(?:ab?c)*+` matches all of `aca`.

    Debian 12 has Python 3.11.2. There, secrets stayed in the text, and each value led to a separate error.
    """
    others = modules_of(
        "aggregator.pulls",
        "aggregator.ci",
        "aggregator.reporters.follow.excerpt",
        "aggregator.base.old_formats",
    )
    for module in MODULES + others:
        for name, pattern in patterns_of(module).items():
            assert not possessive_groups(pattern), f"{name}: write (?>(?:...)*) instead of (?:...)*+"


@pytest.mark.long
def test_every_expression_is_compiled_in_a_variable():
    hidden = re.compile(r"\bre\.(?!compile|escape|Match|Pattern|[A-Z]+\b)\w+\((?!.*re\.escape)")
    for module in MODULES + PUBLISHING:
        path = Path(*module.split("."))
        text = (path / "__init__.py" if path.is_dir() else path.with_suffix(".py")).read_text()
        assert not hidden.search(text), f"{module}: compile the expression and give it a name"


PIECES = [
    *(
        "ey" + "J",
        "'",
        "\\",
        "://",
        "://a:b",
        "@",
        "7",
        " ",
        "<a",
        "[{(",
        "token='",
        "key: [",
        " -pa",
        "curl -u a:",
        "-_",
    ),
    *("a" * 15 + " ", "A" * 16 + "\n"),
]
# So that redaction does not skip a pattern because the text lacks its keyword.
NEEDLES = " private key token secret passw login basic curl mysql jdbc:oracle _live_ :// @ </ = "
FIELDS = ["function", "module", "file", "source", "type", "messages", "context", "key", "arguments"]


def largest_record(field: str, piece: str) -> ErrorRecord:
    """A record of almost the maximum size, with all of its text in one field."""
    size = limits.FRAME_BYTES - 2_048
    text = (piece * (size // len(piece) + 1))[: size - len(NEEDLES)] + NEEDLES
    frame = {field: text} if field in ("function", "module", "file", "source") else {}
    return ErrorRecord(
        message=text[: limits.MESSAGE_CHARS],
        exceptions=[
            ExceptionInfo(
                text if field == "type" else "KeyError", frames=[msgspec.convert(frame, Frame)]
            ),
            ExceptionInfo("ValueError", link="cause"),
        ],
        messages=[text] if field == "messages" else [],
        logs=[text] if field == "logs" else [],
        context={
            "context": {"a": text},
            "key": {text: 1},
            "arguments": {"arguments": ["x", f"--{text}", "y"]},
        }.get(field, {}),
    )


@pytest.mark.parametrize(
    ("field", "piece"),
    [
        *(("logs", piece) for piece in PIECES),
        *((field, piece) for field in FIELDS for piece in ("ey" + "J", "/")),
    ],
)
@pytest.mark.long
def test_a_hostile_record_takes_little_time(field: str, piece: str):
    record = largest_record(field, piece)

    def work() -> None:
        explain(record)
        severity_of(record)
        for _ in redact_in_steps(record, {}):
            pass

    assert seconds(work, 1) < 5  # usually less than half a second; quadratic time would be a minute


TRACEBACKS = (Path(__file__).parents[1] / "data" / "tracebacks.txt").read_text()


@pytest.mark.long
def test_a_hostile_stack_trace_takes_little_time():
    lines = sorted({re.sub(r"\d+", "1", line) for line in TRACEBACKS.splitlines()})
    for line, following in list(pairwise(lines))[::3]:
        text = (f"{line}\n{following}\n" * limits.STACK_TRACE_CHARS)[: limits.STACK_TRACE_CHARS]
        # usually 5 milliseconds
        assert seconds(lambda text=text: parse_traceback(text), 1) < 5, (line, following)


@pytest.mark.slow
def test_long_names_in_a_stack_trace_take_little_time():
    def work(name: str) -> Callable[[], object]:
        head = "thread 'main' panicked at src/main.rs:4:5:\nboom\nstack backtrace:\n"
        line = f"   1: {name}\n"
        return lambda: parse_traceback(head + line * (limits.STACK_TRACE_CHARS // len(line)))

    assert takes_less(work("a" * 1_000), 3, work("shop::cart::" * 8 + "total"))


@pytest.mark.slow
def test_an_event_with_many_backslashes_takes_little_time():
    """The last byte is not valid, so the node looks for halves of characters."""

    def work(piece: bytes) -> Callable[[], object]:
        return lambda: decode_map(b'{"a":"' + piece * (500_000 // len(piece)) + b'\xff"}')

    assert takes_less(work(rb"\\a"), 4, work(b"a"))


def test_very_long_numbers_of_an_event_are_cut():
    """Converting a megabyte of them would take a tenth of a second."""
    event = decode_map(b'{"a":[-%s,%s]}' % (b"7" * 4_299, b"7" * DIGITS))
    assert event == {"a": [-int("7" * DIGITS), int("7" * DIGITS)]}


@pytest.mark.long
def test_event_with_very_many_numbers_keeps_decimals_as_text():
    """Converting them would take a tenth of a second."""
    assert decode_map(b'{"a":[1.5,2]}') == {"a": [1.5, 2]}
    assert decode_map(b'{"a":[%s2]}' % (b"1.5," * 200_000))["a"][-2:] == ["1.5", 2]


@pytest.mark.slow
def test_frames_beyond_the_limit_cost_little_time():
    def work(frames: int) -> Callable[[], object]:
        frame = {"in_app": True, "vars": dict.fromkeys("abcdefghij", 1)}
        exception = {"type": "E", "stacktrace": {"frames": [frame] * frames}}
        return lambda: read_event({"exception": [exception] * limits.EXCEPTIONS})

    assert takes_less(work(limits.FRAMES), 3, work(limits.ALL_FRAMES // limits.EXCEPTIONS))


@pytest.mark.slow
def test_time_to_write_an_issue_is_bounded():
    """Only a small part of a large sample fits into an issue."""

    def write(line_chars: int) -> None:
        logs = ["\x9f" * line_chars] * render.LOG_LINES
        render.body(BUNDLE, ErrorRecord(message="", type="E", logs=logs), SETTINGS, NOW)

    assert takes_less(
        lambda: write(limits.LOG_LINE_CHARS), 3, lambda: write(2 * render.LOG_BYTES // render.LOG_LINES)
    )


@pytest.mark.slow
def test_fixers_parse_only_the_beginning_of_a_large_file():
    def find(definitions: int) -> set[str]:
        return find_needed_modules("import yaml\n" + "\n\ndef pay():\n    return [1, 2]\n" * definitions)

    assert find(30_000) == {"yaml"}
    assert takes_less(lambda: find(30_000), 3, lambda: find(1_500))


@pytest.mark.slow
def test_fixers_read_empty_lines_in_linear_time():
    """An expression blocks the event loop even in a thread."""

    def work(lines: int) -> Callable[[], object]:
        record = ErrorRecord(message="`--fix`", logs=["\n" * limits.LOG_LINE_CHARS] * lines)
        return lambda: find_fix(record, Checkout({}))

    assert takes_less(work(TIMES), LINEAR, work(1))


def test_fixers_find_the_imports_at_the_beginning_of_a_large_file():
    code = "import yaml\n" + "\n\ndef pay():\n    return [1, 2]\n" * 30_000 + "import late\n"
    assert find_needed_modules(code) == {"yaml"}
