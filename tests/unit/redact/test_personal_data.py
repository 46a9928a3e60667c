"""E-mail addresses and card numbers stay in the fleet. Words that explain a failure reach the issue."""

import pytest
from msgspec.structs import replace

from aggregator.issues.text import heading, render
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.redact import redact_public, redact_text, redact_value
from aggregator.signature import sign
from tests.unit.issues.text.test_render import BUNDLE, NOW, SETTINGS, TOTAL

EMAILS = (
    "buyer@example.org",
    "o'buyer+tag@mail.example.co.uk",
    "buyer%40example.org",
    "käufer.buyer@bücher.example",
)
CARDS = ("4111111111111111", "4111 1111 1111 1111", "5555-5555-5555-4444", "3782 822463 10005")


@pytest.mark.long
@pytest.mark.parametrize("value", EMAILS + CARDS)
def test_no_field_brings_personal_data_into_an_issue(value):
    frame = Frame(value, value, f"/srv/{value}/a.py", 1, True, f"pay('{value}')", {"who": value})
    record = ErrorRecord(
        message=f"no column '{value}' for {value}.",
        exceptions=[ExceptionInfo(value, value, frames=[frame])],
        logs=[f"order 4471 {value} 123"],
        log_fields={value: "3", f"{value}.id": "7"},
        context={value: [value], "number": 4111111111111111, "request": {"route": f"/to/{value}"}},
    )
    names = {"x" * 50 + f" {value}": 1}
    total = replace(TOTAL, title=sign(record).title, services=names, releases=names, environments=names)
    bundle = replace(BUNDLE, total=total, machines=(value,))
    settings = replace(SETTINGS, title="{type} {message} {function} {service}")
    text = heading.title(bundle, record, settings) + render.body(bundle, record, settings, NOW)
    assert not [part for part in ("buyer", "1111", "5555", "822463") if part in text]
    assert redact_public(f"to <{value}>: refused") in ("to <[email]>: refused", "to <[card]>: refused")


@pytest.mark.parametrize(
    "text",
    [
        "git@github.com:acme/shop.git and postgres://web@db.example.org/shop",
        "shop@1.4.2-rc.one, actions/checkout@v4, @scope/name, logo@2x.png, worker@east.service",
        "at 1800000000004 ms, order 4111111111111112, loss 0.4111111111111111",
        "{'password': ['This password is too short. It must contain at least 8 characters.']}",
        "{'password': [ErrorDetail(string='This field is required.', code='required')]}",
        '{"password":["can\'t be blank"],"token":"has already been taken"}',
        '{"password": "Passwords do not match"}',
        "api_key: should have at least 32 characters",
        "cannot refresh access_token: connection refused",
    ],
)
def test_harmless_text_stays(text):
    assert redact_public(text) == text


def test_secret_that_looks_like_words_is_hidden():
    for secret in ("correct horse battery staple", "you must be kidding me", "this is not my password"):
        assert secret not in redact_text(f"{{'password': '{secret}'}}")
    assert "tulip" not in redact_text("{'password': ['is too short', 'tulip']}")
    assert "tulip" not in redact_text("password: tulip is too short")
    assert redact_value({"password": ["is too short", "tulip"]}) == {
        "password": ["is too short", "[redacted]"]
    }
