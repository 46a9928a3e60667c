"""OTLP and Sentry's tunnel, over a real port."""

import gzip
import json

import pytest

from aggregator.records.otlp import find_events, read_exception
from aggregator.records.severity import severity_of
from node.ingest.envelope import BODY_BYTES, EVENT_BYTES
from node.ingest.otlp_batch import PARTS, read_batch
from node.ingest.python_modules import ModuleNames
from tests.integration.sdk_port import sdk_port
from tests.otlp import TIME, TITLE, TRACEBACK, attributes, encode, exception, ids, span

both = pytest.mark.parametrize("is_json", [True, False], ids=["json", "protobuf"])


async def export(http, key, signal, items, is_json, **headers):
    body = items if isinstance(items, bytes) else encode(signal, items, is_json)
    kind = "application/json; charset=utf-8" if is_json else "application/x-protobuf"
    headers = {
        "Authorization": f"Bearer {key}",
        "Content-Type": kind,
        "Content-Encoding": "gzip",
        **headers,
    }
    return await http.post(f"/v1/{signal}", content=gzip.compress(body, 1), headers=headers)


@pytest.mark.long
@both
async def test_exceptions_count_once_and_everything_else_is_ignored(tmp_path, is_json):
    plain = {"severityNumber": 16, "body": {"stringValue": "no exception. " * 100}}
    async with sdk_port(tmp_path) as (node, http, key):
        for _ in range(2):
            for signal, items in {
                "logs": [exception(), *[plain] * 800, exception()],
                "traces": [span(1), span(2, exception())],
                "metrics": b"anything",
            }.items():
                answer = await export(http, key, signal, items, is_json)
                assert (answer.status_code, answer.content) == (200, b"{}" if is_json else b"")
            assert node.counts() == {TITLE: 3}


@pytest.mark.long
@both
async def test_log_records_of_level_error_count_once_with_or_without_an_exception(tmp_path, is_json):
    def log(text, **more):
        return {"timeUnixNano": TIME, "body": {"stringValue": text}, **ids(1), **more}

    def log_map(**fields):
        return log("", severityNumber=17, body={"kvlistValue": {"values": attributes(fields)}})

    items = [
        *(log("oven is cold", severityNumber=each) for each in (17, 24, "SEVERITY_NUMBER_ERROR2")),
        *(log("oven is cold", severityText=each) for each in ("error", "SEVERE", "Critical")),
        log_map(message="no bread", error="flour is wet"),
        log("no bread", severityNumber=17, attributes=attributes({"error": "flour is wet"})),
        log('{"msg": "no bread", "err": "flour is wet"}', severityNumber=17),
        log_map(tray="top", baker="ada"),
        exception(**log("no total", severityNumber=17)),
        log(f"no total\n{TRACEBACK}", severityNumber=17),
        log("no exception. No level"),
        log("fine", severityText="FINE"),
        log("the number decides", severityNumber=9, severityText="ERROR"),
    ]
    async with sdk_port(tmp_path) as (node, http, key):
        for _ in range(2):
            await export(http, key, "logs", items, is_json)
            assert node.counts() == {
                "Error: oven is cold": 6,
                "Error: no bread: flour is wet": 3,
                "Error: log record with baker, tray": 1,
                TITLE: 2,
            }


@pytest.mark.long
@both
async def test_exception_in_nested_spans_and_in_the_log_counts_once(tmp_path, is_json):
    async with sdk_port(tmp_path) as (node, http, key):
        await export(http, key, "logs", [exception(**ids(1))], is_json)
        await export(
            http,
            key,
            "traces",
            [span(1, exception(), parent=2), span(2, exception(), parent=3)],
            is_json,
        )
        await export(http, key, "traces", [span(3, exception())], is_json)
        assert node.counts() == {TITLE: 1}
        await export(http, key, "traces", [span(4, exception(), parent=2)], is_json)  # a second attempt
        assert node.counts() == {TITLE: 2}


@pytest.mark.long
@both
async def test_warning_of_a_client_and_error_of_the_server_are_one_occurrence_of_the_higher_severity(
    tmp_path, is_json
):
    client = exception(**ids(1), eventName="http.client.request.exception", severityNumber=13)
    server = exception(**ids(3), eventName="http.server.request.exception", severityNumber=17)
    async with sdk_port(tmp_path) as (node, http, key):
        for _ in range(2):
            await export(http, key, "logs", [client, server], is_json)
            await export(http, key, "traces", [span(2, exception(), parent=4)], is_json)
            assert node.counts() == {TITLE: 1}
        await node.until(lambda: node.counting.ledger.severities() == [0, 1, 0, 0])


@both
@pytest.mark.long
async def test_bad_requests_are_refused_with_a_reason(tmp_path, is_json):
    many = encode("logs", [{}] * PARTS, True) if is_json else b"\x0a\x00" * (PARTS + 1)
    async with sdk_port(tmp_path) as (node, http, key):
        for items, headers, status, words in (
            ([exception()], {"Authorization": "Bearer wrong"}, 403, b"enable --otlp"),
            ([exception()], {"Content-Type": "text/plain"}, 415, b"application/json"),
            (encode("logs", [exception()], is_json)[:-9], {}, 400, b"cannot be read"),
            (bytes(BODY_BYTES + 1), {}, 413, b"too large"),
            (many, {}, 413, b"items"),
        ):
            answer = await export(http, key, "logs", items, is_json, **headers)
            assert (answer.status_code, words in answer.content) == (status, True)
        assert not node.counts()
        answer = await export(http, key, "logs", [exception("x" * EVENT_BYTES), exception()], is_json)
        assert (answer.status_code, b"too large" in answer.content) == (200, True)
        assert node.counts() == {TITLE: 1}


@both
def test_record_has_the_resource_and_nothing_personal(is_json):
    log = exception(severityNumber=21)
    log["attributes"] += attributes(
        {"user.id": "u17", "url.query": "q=u17", "http.route": "/cart", "queue": "slow"}
    )
    (item,) = read_batch(encode("logs", [log], is_json), "logs", is_json)
    (record,) = (read_exception(event, *item) for event in find_events(item.fields))
    assert (record.service, record.release, record.environment) == ("shop", "1.4", "staging")
    assert record.context == {"request": {"route": "/cart"}, "attributes": {"queue": "slow"}}
    assert (len(record.user), record.time, severity_of(record)) == (16, 1_800_000_000, "high")


async def test_frames_in_a_package_get_its_name(tmp_path):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/__init__.py").touch()
    text = await ModuleNames().complete(TRACEBACK.replace("/srv", str(tmp_path)), 0)
    assert "in shop.cart:total\n" in text


async def test_sentry_key_may_be_in_the_envelope_or_in_authorization(tmp_path):
    async with sdk_port(tmp_path) as (node, http, key):

        async def send(header, message="closed", **headers):
            body = "\n".join(map(json.dumps, (header, {"type": "event"}, {"message": message})))
            return (await http.post("/api/1/envelope/", content=body, headers=headers)).status_code

        dsn = {"dsn": f"http://{key}@127.0.0.1:9465/till/1"}
        assert await send(dsn) == 200
        assert await send(dsn, Authorization="Bearer of-the-web-site") == 200
        assert await send({}, Authorization=f"Sentry sentry_version=7,sentry_key={key}") == 200
        for header in ({}, {"dsn": 1}, {"dsn": "http://wrong@127.0.0.1/1"}, []):
            assert await send(header) == 403
        assert node.counts() == {"Error: closed": 3}
        assert await send(dsn, message="") == 400
        assert ("till", "message") in node.ingest.losses
