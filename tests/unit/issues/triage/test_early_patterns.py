"""A node learns a pattern from five errors if a dependency or the interpreter has worded their messages."""

import sqlite3
from argparse import ArgumentError
from concurrent.futures import Future

import pytest

from aggregator.base.steps import finish
from aggregator.grouping.patterns.book import find_value
from aggregator.grouping.patterns.index import StatementIndex
from aggregator.grouping.patterns.learning import learn
from aggregator.grouping.patterns.statement import read_statement
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from tests.dependency_errors import DAYS, parse_day, record_error

FIELDS = ["name", "email", "street", "city", "country", "phone"]
REASONS = ["card declined", "no stock", "bad address", "old coupon", "user blocked", "no tax rate"]


def state(record):
    return finish(read_statement(record, "shop"))[1]


def learn_early(records):
    statements, index = list(map(state, records)), StatementIndex()
    assert len({each.signature for each in statements}) == len(statements)
    for each in statements:
        index.add(each)
        if learned := learn(each, index, lambda _: True, 0):
            return learned[0]
    return None


def raise_in_library(message, kind="ValueError", file="/srv/venv/lib/python3.11/site-packages/lib/a.py"):
    frames = [Frame("load", "shop", f"/srv/shop{file[-3:]}"), Frame("read", "lib.a", file)]
    return ErrorRecord(message=message, exceptions=[ExceptionInfo(kind, frames=frames)])


def test_five_errors_of_the_standard_library_make_an_open_pattern():
    *records, later = (record_error(parse_day, each) for each in DAYS[:6])
    assert learn_early(records[:4]) is None
    pattern = learn_early(records)
    assert (pattern.text, pattern.is_open) == ("unconverted data remains: ⋯", True)
    assert pattern.title == "ValueError: unconverted data remains: … in dependency_errors.parse_day"
    assert find_value(pattern, state(later)) == ""


def test_five_errors_of_a_built_in_function_make_a_pattern():
    def connect(mode):
        sqlite3.connect(f"file:orders?mode={mode}", uri=True)

    assert learn_early(record_error(connect, each) for each in FIELDS).text == "no such access mode: ⋯"


def raise_over_several_lines(reason):
    raise ValueError(
        "Cannot place the order: " + reason,
    )


def raise_later(reason):
    error = ValueError("Cannot place the order: " + reason)
    raise error


def raise_from_a_library(reason):
    try:
        parse_day("soon")
    except ValueError as error:
        raise RuntimeError("Cannot place the order: " + reason) from error


def hand_to_a_library(reason):
    def fail(text):
        future = Future()
        future.set_exception(ArgumentError(None, text))
        future.result()

    fail("Cannot place the order: " + reason)


def violate_constraint(field):
    database = sqlite3.connect(":memory:")
    try:
        database.execute(f"CREATE TABLE users (id, {field} NOT NULL)")
        database.execute("INSERT INTO users (id) VALUES (1)")
    finally:
        database.close()


def read_attribute(field):
    getattr(object(), field)


@pytest.mark.parametrize(
    ("function", "arguments"),
    [
        (raise_over_several_lines, REASONS),
        (raise_later, REASONS),
        (raise_from_a_library, REASONS),
        (hand_to_a_library, REASONS),
        (violate_constraint, FIELDS),
        (read_attribute, FIELDS),
    ],
)
def test_messages_of_the_program_constraints_and_names_stay_apart(function, arguments):
    assert learn_early(record_error(function, each) for each in arguments) is None


def test_a_library_that_repeats_a_message_of_the_program_teaches_nothing():
    def wrap(reason):
        record = raise_in_library(f"Cannot place the order: {reason}", "StatementError")
        frame = Frame("check", "shop", "/srv/shop.py", source="raise ValueError(text)")
        record.exceptions.append(ExceptionInfo("ValueError", link="cause", frames=[frame]))
        record.messages.append(record.message)
        return record

    assert learn_early(map(wrap, REASONS)) is None


@pytest.mark.parametrize(
    ("kind", "message", "values"),
    [
        ("ValidationError", "Input is wrong for Order {}", FIELDS),
        ("ValueError", "Missing a required parameter: {}", FIELDS),
        ("RpcError", "The call ended with {}", ["ABORTED", "INTERNAL", "UNKNOWN", "DATA_LOSS", "NOT_FOUND"]),
        ("ClientError", "An error occurred ({}) in GetObject", ["Gone", "Throttling", "Busy", "Old", "Big"]),
        ("OSError", "Cannot write the file: [Errno {}", [f"{n}] {each}" for n, each in enumerate(REASONS)]),
        ("UploadError", "Failed to upload {}: An error occurred (AccessDenied)", FIELDS),
    ],
)  # fmt: skip
def test_fields_and_codes_stay_apart(kind, message, values):
    assert learn_early(raise_in_library(message.format(each), kind) for each in values) is None


def test_message_of_a_program_in_python_c_teaches_nothing():
    def record(reason):
        frames = [Frame("<module>", "__main__", "<string>"), Frame("place", "shop", "/srv/shop.py")]
        frames.append(Frame("check", "__main__", "<string>"))
        exception = ExceptionInfo("ValueError", frames=frames)
        return ErrorRecord(message=f"Cannot place the order: {reason}", exceptions=[exception])

    assert learn_early(map(record, REASONS)) is None


def test_only_python_is_judged():
    messages = [f"Unknown string format: {each}" for each in DAYS]
    assert learn_early(map(raise_in_library, messages))
    in_node = (raise_in_library(each, file="/srv/node_modules/lib/a.js") for each in messages)
    assert learn_early(in_node) is None


def test_a_pattern_has_no_word_that_the_titles_hide():
    start = "Merge keys are not unique in the left dataset, so this is no one-to-one merge."
    records = [raise_in_library(f"{start}\nDuplicates: Brelvik {each}") for each in FIELDS]
    pattern = learn_early(records)
    assert pattern.text.startswith("Merge keys are not unique in the left dataset")
    assert "Brelvik" not in pattern.text + pattern.title
    assert all(find_value(pattern, state(each)) == "" for each in records)


def test_a_cause_that_the_titles_hide_delays_the_pattern():
    def wrap(day):
        record = raise_in_library(f"Unknown string format: {day}")
        frames = record.exceptions[0].frames
        record.exceptions.append(ExceptionInfo("LookupError", link="cause", frames=frames))
        record.messages.append("no calendar for Brelvik")
        return record

    assert learn_early(map(wrap, DAYS)) is None
