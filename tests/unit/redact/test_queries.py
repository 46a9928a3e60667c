"""A URL's query loses its random values, whatever their names are."""

import random
import string

import pytest

from aggregator.base.steps import finish
from aggregator.records.personal import read_otlp_request, read_sentry_request, redact_personal
from aggregator.records.record import ErrorRecord
from aggregator.records.sample import redact_in_steps
from aggregator.redact import redact_context, redact_text
from aggregator.signature import sign

CODE = "Zp8kWq3NvB6xTr1YmC5dLh0G"
UUID = "6f1d0c52-93ab-4e07-b8c4-27d95e1a30f6"


@pytest.mark.parametrize(
    ("value", "stored"),
    [
        (CODE, "…"),
        (f"4/0AX4XfW-{CODE}_x", "…"),
        (f"4%2F0AX4XfW-{CODE}", "…"),
        (f"0.AQ.{CODE}*a!b.{CODE}", "…"),
        (f"ab%2B{CODE}%3D%3D", "…%3D%3D"),
        ("k3sent7the1near9", "…"),
        ("e72d41b09c5fa3861d07", "e72d41b…"),
        (f"{UUID}.{UUID}.{UUID}", "6f1d0c5….6f1d0c5….6f1d0c5…"),
        (f"%2Fback%3Fcode%3D{CODE}%26tab%3Dcart", "%2Fback%3Fcode%3D…%26tab%3Dcart"),
    ],
)
@pytest.mark.parametrize(
    "text",
    [
        '"GET /back?code={}&tab=cart HTTP/1.1" 500',
        "cannot open https://shop.example/back?tab=cart&amp;ticket={}",
        "at https://shop.example/#state={}. Try again.",
        "https://shop.example/confirm?{} has expired",
        "query_string=b'code={}&tab=cart'",
        "at pay (https://shop.example/app.js?v={}:12:34)",
    ],
)
def test_query_loses_a_random_value(text, value, stored):
    assert redact_text(text.format(value)) == text.format(stored) == redact_text(text.format(stored))


def test_ordinary_values_stay():
    values = """
        grid 2 ORD-55102 INV-2026-000123 1736508177123 2026-03-04T11%3A22%3A57.123Z 20260304T112257Z 1920x1080
        red+running+shoes Krzysztof+Szczepanski wyszukiwarka Gr%C3%B6%C3%9Fen%C3%A4nderung iPhone15ProMax
        createdAt,-updatedAt Meta-Llama-3-8B-Instruct x86_64-unknown-linux-gnu https%3A%2F%2Fshop.example%2Fback
    """
    for value in values.split():
        assert redact_text(text := f"GET /search?q={value}&page=2") == text


def test_random_words_outside_of_queries_stay():
    for text in ("request_id={}", "is it {}? See #12 & #13", "GET /orders/{}?page=2", "Order#{}"):
        assert redact_text(text.format(CODE)) == text.format(CODE)


def test_generated_codes_go():
    choices = random.Random(1).choices
    for alphabet in (
        string.ascii_letters + string.digits + "-_",
        string.ascii_lowercase + string.digits,
    ):
        for _ in range(100):
            assert redact_text(f"/a?b={''.join(choices(alphabet, k=30))}") == "/a?b=…"


def test_key_of_a_context_tells_that_its_value_is_a_query():
    kept = {"query_id": CODE, "db.query": f"SELECT {CODE}"}
    assert redact_context({"url.query": f"code={CODE}", **kept}) == {
        "url.query": "code=…",
        **kept,
    }


@pytest.mark.parametrize(
    "personal",
    [
        read_sentry_request({"request": {"url": f"https://shop.example/back?code={CODE}"}}),
        read_sentry_request({"request": {"query_string": {"code": CODE}}}),
        read_sentry_request({"request": {"query_string": [["code", CODE]]}}),
        read_otlp_request({"url.query": f"code={CODE}"}),
        read_otlp_request({"http.target": f"/back?code={CODE}"}),
    ],
)
def test_request_of_an_sdk_loses_the_code(personal):
    query = finish(redact_personal(personal))["query"]
    assert "code" in query
    assert CODE not in query


@pytest.mark.parametrize(
    "address", ["https://shop.example/back?code={}", "https://shop.example/#a={}.", "/back?code={}&a=b"]
)
def test_stored_record_has_no_code_and_keeps_its_name(address):
    text = f"no answer from {address.format(CODE)}"
    record = ErrorRecord(message=text, logs=[text], context={"referrer": text})
    stored = finish(redact_in_steps(record, {}))
    assert CODE not in repr(stored)
    assert sign(stored).name == sign(ErrorRecord(message=text.replace(CODE, "1"))).name
