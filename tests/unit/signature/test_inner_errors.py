"""A wrapper has the inner error only as text. That one names it."""

import json

import pytest

from aggregator.output.stream import LogReader
from aggregator.records.record import ErrorRecord, complete
from aggregator.records.sentry import read_event
from aggregator.signature import sign

FRAMES = '  File "/srv/mill.py", line 3, in grind\n    return sack["flour"]\n'
TRACEBACK = f"Traceback (most recent call last):\n{FRAMES}KeyError: 'flour'\n"
TITLE = "KeyError: 'flour' in mill.grind"


def title_of(record):
    return sign(complete(record)).title


def follow(text):
    reader = LogReader()
    (finding,) = reader.feed(text.split("\n")) + reader.flush()
    return title_of(ErrorRecord(message="failed", stack_trace="\n".join(finding.trace.lines)))


@pytest.mark.parametrize(
    ("error", "title"),
    [
        (KeyError("flour"), TITLE),
        (OSError(28, "No space left"), "OSError: [Errno 28] No space left in mill.grind"),
        (ValueError("it's 12:00:00"), "ValueError: it's <time> in mill.grind"),
        (TimeoutError(), "TimeoutError in mill.grind"),
    ],
)
def test_failed_task_of_dask_is_named_after_its_exception(error, title):
    entry = f"Compute Failed\nKey:       grind-1\nException: {repr(error)!r}\nTraceback: {FRAMES!r}\n"
    assert follow(f"2026-03-01 10:00:00,123 - distributed.worker - ERROR - {entry}") == title
    assert follow(f"ERROR:distributed.worker:{entry}") == title
    assert follow(json.dumps({"level": "error", "message": entry})) == title
    logged = {"message": "Compute Failed\nKey: %s", "params": ["grind-1"], "formatted": entry}
    assert title_of(read_event({"logentry": logged})) == title


@pytest.mark.parametrize("show", [str, repr])
def test_error_of_a_data_loader_is_named_after_that_of_its_worker(show):
    message = show(f"Caught KeyError in DataLoader worker process 0.\nOriginal {TRACEBACK}")
    outer = '  File "/srv/train.py", line 9, in train\n    raise exception\n'
    assert follow(f"Traceback (most recent call last):\n{outer}KeyError: {message}\nnext epoch") == TITLE


@pytest.mark.parametrize(
    "fields",
    [
        {"tb": TRACEBACK},
        {"exception": "KeyError", "details": f"it said: {TRACEBACK}"},
        {"job": {"attempts": [{"output": TRACEBACK}]}},
        {"lines": TRACEBACK.splitlines(keepends=True)},
    ],
)
def test_traceback_in_any_field_of_a_json_line_names_the_error(fields):
    assert follow(json.dumps({"level": "error", "msg": "task failed", **fields})) == TITLE
