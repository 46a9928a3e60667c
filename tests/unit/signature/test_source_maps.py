"""With source maps, an error keeps its name although the minifier renames classes, functions and variables."""

import pytest

from aggregator.issues.text.advice import advise
from aggregator.records.record import ErrorRecord, complete
from aggregator.records.sentry import read_event
from aggregator.signature import sign


def printed(head, function, place="src/invoice.ts:4:39"):
    text = f"{head}\n    at {function} (/srv/shop/{place})"
    return complete(ErrorRecord(message="failed", stack_trace=text))


@pytest.mark.long
@pytest.mark.parametrize("place", ["src/invoice.ts:4:39", "src/invoice.js:4:39"])
@pytest.mark.parametrize(
    ("head", "function"),
    [
        ("Error: no price", "@.total"),
        ("Error: no price", "async @"),
        ("Error: no price", "new @"),
        ("Error: no price", "Timeout.@ [as _onTimeout]"),
        ("@ [Error]: no price", "total"),
        ("Request failed: @ [BillingError]: no price", "total"),
        ("@: no price", "total"),
        ("TypeError: @.pay is not a function", "total"),
        ("TypeError: @ is not iterable", "total"),
        ("TypeError: Cannot destructure property 'net' of '@.price' as it is undefined.", "total"),
        ("ReferenceError: Cannot access '@' before initialization", "total"),
    ],
)
def test_minified_names_do_not_count(head, function, place):
    names = ("n", "Q", "$t", "Xbe", "a1t")
    records = [printed(head.replace("@", each), function.replace("@", each), place) for each in names]
    assert len({sign(record).name for record in records}) == 1


def test_functions_without_their_names_differ_by_column_and_not_by_line():
    first, moved, other = (
        sign(printed("Error: failed", "async o", f"src/a.ts:{at}")).name for at in ("4:9", "8:9", "4:20")
    )
    assert first == moved != other


def test_names_that_people_chose_still_count():
    records = [
        *(printed("Error: failed", each) for each in ("get", "put", "up", "n.query", "DB.query", "n")),
        *(printed(f"TypeError: {each} is not a function", "run") for each in ("e.a", "e.b", "job.a")),
        *(printed("Error: failed", each, "dist/main.js:1:900") for each in ("a", "b", "a.b")),
    ]
    assert len({sign(record).name for record in records}) == len(records)


@pytest.mark.parametrize("module", ["invoice.ts", "src.billing:invoice.ts"])
def test_the_title_names_the_module_without_its_extension(module):
    frame = {"function": "total", "module": module, "filename": "/srv/src/billing/invoice.ts"}
    raised = {"type": "Error", "value": "no price", "stacktrace": {"frames": [frame]}}
    assert sign(read_event({"exception": {"values": [raised]}})).where == "invoice.total"


@pytest.mark.parametrize(
    ("place", "expected"),
    [
        ("dist/main.js:1:73", True),
        ("dist/main.js:12:4000", True),
        ("src/invoice.ts:4:39", False),
        ("node_modules/orm/index.js:1:4000", False),
    ],
)
def test_only_a_minified_trace_of_the_program_points_to_source_maps(place, expected):
    assert ("--enable-source-maps" in advise(printed("Error: failed", "n.total", place))) is expected
