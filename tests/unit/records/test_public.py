"""Only the fields of an allow-list leave the fleet. Each test plants markers, and lists those that come out."""

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.records import otlp, sentry
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord, complete
from aggregator.records.sample import redact_in_steps
from aggregator.records.traceback_text import request_and_task
from aggregator.signature.cause import JOB_FINGERPRINT
from aggregator.signature.s1 import CI_FINGERPRINT
from tests import marked

PORT, SOCKET, SPOOL = {"uid": 7}, {"pid": 1, "uid": 7, "gid": 7}, {"uid": 7, "spooled": True}


def store(record, sender):
    return finish(redact_in_steps(complete(record), sender))


def publish(record, sender=PORT):
    return select_public(store(record, sender), everything=False)


def find_markers(record):
    return marked.find_markers(msgspec.json.encode(record).decode())


def read_otlp(item):
    (event,) = otlp.find_events(item)
    return otlp.read_exception(event, item, otlp.read_attributes(marked.RESOURCE))


@pytest.mark.long
@pytest.mark.parametrize(
    ("record", "sender", "public"),
    [
        (sentry.read_event(marked.SENTRY), PORT, marked.PUBLIC_OF_SENTRY),
        (read_otlp(marked.SPAN), PORT, marked.PUBLIC_OF_SPAN),
        (read_otlp(marked.LOG), PORT, marked.PUBLIC_OF_LOG),
        (msgspec.convert(marked.LIBRARY, ErrorRecord), SOCKET, marked.PUBLIC_OF_LIBRARY),
        (msgspec.convert(marked.REPORT, ErrorRecord), SOCKET, marked.PUBLIC_OF_REPORT),
        (msgspec.convert(marked.REPORT, ErrorRecord), SPOOL, marked.PUBLIC_OF_REPORT),
    ],
    ids=["sentry", "span", "log", "library", "report", "spooled report"],
)
def test_markers_that_leave_the_fleet(record, sender, public):
    assert find_markers(publish(record, sender)) == public
    stored = store(record, sender)
    assert select_public(stored, everything=True) == stored


def test_event_without_the_name_of_its_sdk_is_filtered():
    event = {name: value for name, value in marked.SENTRY.items() if name != "sdk"}
    assert find_markers(publish(sentry.read_event(event))) == marked.PUBLIC_OF_SENTRY - {"sdk"}


@pytest.mark.long
@pytest.mark.parametrize("name", sorted(sentry.RESERVED_FIELDS - sentry.USUAL_CONTEXTS))
@pytest.mark.parametrize("value", ["Mcustom", {"name": "Mcustom", "route": "/Mcustom", "id": "Mcustom"}])
def test_custom_context_is_stored_beside_our_own_field_and_stays_in_the_fleet(name, value):
    plain = sentry.read_event(marked.SENTRY)
    contexts = {**marked.SENTRY["contexts"], name: value}
    record = sentry.read_event(marked.SENTRY | {"contexts": contexts})
    assert record.context == plain.context | {f"custom_{name}": value}
    assert publish(record) == publish(plain)


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["task", "platform", "library", "host", "packages", "logged", "ci", "job"]
)
def test_custom_context_in_a_sample_of_an_earlier_release_stays_in_the_fleet(name):
    record = ErrorRecord(message="late", context={name: {"name": "Erika Heron", "id": "17"}})
    assert publish(record).context == {}


@pytest.mark.long
@pytest.mark.parametrize(
    ("fields", "shown"),
    [
        ({"transaction": "/guests/<name>"}, "GET /guests/<name>"),
        ({"transaction": "GET /guests/:name"}, "GET /guests/:name"),
        ({"transaction": "show_guest"}, "GET show_guest"),
        ({}, "GET"),
        ({"transaction": "GET /guests/erika", "sdk": {"name": "sentry.javascript.node"}}, "GET"),
        (
            {"transaction": "GET /guests/:name", "sdk": {"name": "sentry.javascript.node"}},
            "GET /guests/:name",
        ),
        ({"transaction": "/guests/erika", "transaction_info": {"source": "url"}}, "GET"),
        ({"transaction": "http://inn/guests/erika"}, "GET"),
    ],
)
def test_route_leaves_the_fleet_but_the_path_does_not(fields, shown):
    request = {"method": "GET", "url": "http://inn/guests/erika"}
    public = publish(sentry.read_event({"message": "full", "request": request, **fields}))
    assert request_and_task(public) == {"request": shown}
    assert "erika" not in str(public)


@pytest.mark.parametrize(
    ("name", "shown"),
    [
        (
            "insert into guests values ('Erika', 701234)",
            "insert into guests values ('[masked]', [masked])",
        ),
        ("create user erika password 'x'", None),
        ("SET 'guest:erika'", None),
        ("tasks.export_2", "tasks.export_2"),
    ],
)
def test_transaction_or_span_that_is_named_after_a_statement_loses_its_values(name, shown):
    for field in ("transaction", "span"):
        record = ErrorRecord(message="full", context={field: name, "library": "sentry.python 3.1.0"})
        assert publish(record).context.get(field) == shown


@pytest.mark.parametrize(
    ("fingerprint", "name"),
    [([CI_FINGERPRINT, "lint"], "ci"), ([JOB_FINGERPRINT, "0a1b"], "job")],
)
def test_records_that_the_node_makes_keep_their_context(fingerprint, name):
    record = ErrorRecord(message="failed", fingerprint=fingerprint, context={name: {"name": "lint"}})
    assert publish(record) == store(record, PORT)


def test_each_field_of_a_record_is_either_public_or_known_to_be_withheld():
    values = {"message": "m", "time": 1.0, "severity": "low", "count": 2, "exceptions": []}
    record = msgspec.convert(marked.LIBRARY, ErrorRecord)
    record = replace(record, handled=True, ended=True, at_least=True, stack_trace="t", **values)
    public = select_public(record, everything=False)
    withheld = [
        name for name in record.__struct_fields__ if getattr(record, name) != getattr(public, name)
    ]
    assert withheld == ["user", "stack_trace", "log_fields"]


LOGURU = """ERROR    | __main__:log_in:10 - login failed
Traceback (most recent call last):

> File "/srv/crawl.py", line 8, in log_in
    fill("#pw", typed, table)
    │           │      └ name
    │           │        Marta Lindqvist
    │           └ 'Heron4lantern!'
    └ <function fill at 0x7f2f1b3b84a0>

TimeoutError: too slow
the plan has one change:
    -> replace the disk"""


@pytest.mark.parametrize("text", [LOGURU, LOGURU.replace("│", "|").replace("└", "->")])
@pytest.mark.parametrize("is_one_entry", [True, False])
def test_values_in_a_traceback_of_loguru_are_not_published(text, is_one_entry):
    record = ErrorRecord(message="failed", logs=[text] if is_one_entry else text.split("\n"))
    lines = text.split("\n")
    assert select_public(record, everything=False).logs == lines[:5] + lines[9:]
    assert select_public(record, everything=True).logs == record.logs
