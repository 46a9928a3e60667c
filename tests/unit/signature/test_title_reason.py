"""A title has the reason of its error, also if a wrapper repeats it or if the title must be cut."""

import pytest

from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.signature import sign
from aggregator.signature.title import BYTES, make_title

# ruff: noqa: E501 - real messages read better on one line than in pieces

DENIED = "An error occurred (InvalidAccessKeyId) when calling the PutObject operation: Refused"
RULE = "-" * 75
PAPERMILL = f'\n{RULE}\nException encountered at "In [1]":\n'
CELL = f"{RULE}\n{{}}                   Traceback (most recent call last)\nCell In[1], line 1\n----> 1 report()\n\n"


def wrap(outer, inner, link, source=""):
    """The function `load` catches `inner` from a library, and then fails with `outer`."""
    (kind, _, message), (inner_kind, _, reason) = outer.partition(": "), inner.partition(": ")
    handler = Frame("load", "shop", "/srv/shop.py", 9, source=source or f"raise {kind}(text)")
    library = Frame("send", "wire", "/srv/site-packages/wire.py", 3)
    exceptions = [
        ExceptionInfo(kind, frames=[handler]),
        ExceptionInfo(inner_kind, link=link, frames=[Frame("load", "shop", "/srv/shop.py", 7), library]),
    ]
    return sign(ErrorRecord(message=message, messages=[reason], exceptions=exceptions)).title


@pytest.mark.parametrize("link", ["cause", "context"])
@pytest.mark.parametrize(
    ("outer", "inner", "start"),
    [
        ("HTTPException: 'price'", "KeyError: 'price'", "KeyError: 'price'"),
        ("JobError: KeyError('price')", "KeyError: 'price'", "KeyError: 'price'"),
        ("JobError: [7] the scale is off", "OSError: the scale is off", "OSError: the scale is off"),
        (f"S3UploadFailedError: Failed to upload /srv/sales.csv to the bucket reports/2027/01/sales.csv: {DENIED}", f"ClientError: {DENIED}", "ClientError: An error occurred (InvalidAccessKeyId)"),
        ("JobError: The nightly export of all open orders has failed.\nthe scale is off", "OSError: the scale is off", "OSError: the scale is off"),
        ("AppError: Export of the monthly revenue report to the accounting system of the customer: timed out", "TimeoutError: timed out", "TimeoutError: timed out"),
        # These wrappers keep their titles.
        ("ConfigError: each entry needs the key 'id'", "KeyError: 'id'", "ConfigError: each entry needs the key 'id'"),
        ("ConfigError: each entry in the list of products in the catalogue file of the shop needs the key 'id'", "KeyError: 'id'", "ConfigError: each entry in the list of products in the"),
        (f"JobError: no upload: {DENIED}", f"ClientError: {DENIED}", "JobError: no upload: An error occurred (InvalidAccessKeyId)"),
        ("AppError: no JSON", "JSONDecodeError: Expecting value", "AppError: no JSON"),
        ("AppError: the list of products in the catalogue file of the shop is empty, and so it has no entry 0", "KeyError: 0", "AppError: the list"),
        ("AppError: Export of the monthly revenue report to the accounting system of the customer has timed out", "TimeoutError: timed out", "AppError: Export"),
        ("ReadTimeout: timed out", "TimeoutError: timed out", "ReadTimeout: timed out"),
        ("OperationalError: (sqlite3.OperationalError) database is locked\n[SQL: SELECT 1]", "Locked: database is locked", "OperationalError: database is locked"),
        ("TimeoutError", "CancelledError: Cancelled via cancel scope 7f4693339800", "TimeoutError"),
    ],
)  # fmt: skip
def test_wrapper_gives_way_only_if_it_adds_no_words_or_hides_the_reason(outer, inner, start, link):
    title = wrap(outer, inner, link)
    assert title.startswith(start)
    assert title.endswith(" in shop.load")


def test_crash_of_a_handler_keeps_its_title_even_if_it_has_the_same_message():
    title = wrap("LookupError: 'price'", "KeyError: 'price'", "context", source="return fetch(name)")
    assert title == "LookupError: 'price' in shop.load"


def test_translation_without_a_message_keeps_its_title():
    assert wrap("NotFound", "KeyError: 'price'", "context") == "NotFound in shop.load"


@pytest.mark.parametrize(
    ("message", "end"),
    [
        ("module 'storage_toolkit.journal_commands' has no attribute 'replay_entries'", "… has no attribute 'replay_entries'"),
        ("StorageJournalCommandDispatcher.replay_entries() got an unexpected keyword argument 'since'", "… unexpected keyword argument 'since'"),
        ("StorageJournalCommandDispatcher.replay_entries() missing 1 required positional argument: 'since'", "… required positional argument: 'since'"),
        ("Cannot read properties of the undefined entry in the journal of commands (reading 'street')", "… (reading 'street')"),
        ("the journal has an entry that nobody knows, " * 8 + 'and no column "coupon".', '… and no column "coupon"'),
        ("the journal of the storage has no unquestionably authoritative attribute 'replay_entries_of_the_previous_fortnight'", " 'replay_entries_of_the_previous_fortnight'"),
        # These are no final names.
        ('upstream timed out while reading the response header from upstream, server: shop, host: "shop.test"', "from upstream…"),
        ("class String cannot be cast to class Integer (String and Integer are in module base of loader 'bootstrap')", "are in…"),
        ("the journal of the storage toolkit has no entry at all that was written by 'Marta Lindqvist'", "that was written…"),
    ],
)  # fmt: skip
def test_title_that_is_cut_keeps_a_final_quoted_name(message, end):
    title = make_title("AttributeError", message, "CommandDispatcher.dispatch")
    assert title.endswith(f"{end} in CommandDispatcher.dispatch")
    assert title.startswith(f"AttributeError: {message[:10]}")
    assert len(title.encode()) <= BYTES


@pytest.mark.parametrize(
    ("kind", "message", "title"),
    [
        ("PapermillExecutionError", PAPERMILL + CELL.format("KeyError") + "KeyError: 'net'\n", "KeyError: 'net'"),
        ("PapermillExecutionError", PAPERMILL + CELL.format("KeyError") + "KeyError: 'net'\n\n" + CELL.format("NoRows") + "NoRows: it is empty\n", "NoRows: it is empty"),
        ("PapermillExecutionError", PAPERMILL + CELL.format("\x1b[0;31mKeyError\x1b[0m") + "\x1b[0;31mKeyError\x1b[0m: 'net'\n", "KeyError: 'net'"),
        ("PapermillExecutionError", PAPERMILL + "  Cell In[1], line 1\n    1 +\n       ^\nSyntaxError: invalid syntax\n\n", "SyntaxError: invalid syntax"),
        ("PapermillExecutionError", PAPERMILL + CELL.format("KeyError"), "KeyError"),
        ("CellExecutionError", "An error occurred while executing the following cell:\n------------------\n1/0\n------------------\n\n\n" + CELL.format("ZeroDivisionError") + "ZeroDivisionError: division by zero\n", "ZeroDivisionError: division by zero"),
    ],
)  # fmt: skip
def test_failed_notebook_has_the_title_of_the_exception_in_its_cell(kind, message, title):
    record = ErrorRecord(
        message=message, exceptions=[ExceptionInfo(kind, frames=[Frame("run", "reports")])]
    )
    assert sign(record).title == f"{title} in reports.run"
