"""A missing column or table is one group.

`data/missing-columns.jsonl` was recorded with SQLite 3.40, PostgreSQL 18, MySQL 9.6, Django 5.2 and SQLAlchemy 2.1.
"""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.records.sample import redact_in_steps
from aggregator.signature import s1, sign
from aggregator.signature.cause import find_cause
from aggregator.signature.missing import Missing

RECORDED = Path(__file__).parents[1] / "data/missing-columns.jsonl"
COUPON = Missing("column", "coupon").group
NO_COUPON = "no such column: coupon"


def error(message, *causes, function="list_orders", source=""):
    frames = [Frame(function, "shop", source=source)]
    exceptions = [ExceptionInfo("OperationalError", frames=frames)]
    exceptions += [
        ExceptionInfo("Error", link="cause", parent=n, frames=frames) for n in range(len(causes))
    ]
    return ErrorRecord(message=message, messages=list(causes), exceptions=exceptions)


def group_of(record):
    """The group, or None if the error is alone. The stored copy must agree."""
    signed, stored = sign(record), sign(finish(redact_in_steps(record, {})))
    assert (signed.name, signed.group) == (stored.name, stored.group)
    return None if signed.group == signed.name else signed.group


def test_all_databases_and_drivers_give_one_group():
    for line in map(json.loads, RECORDED.read_text().splitlines()):
        group = Missing(*line["missing"].split()).group
        assert group_of(error(line["message"])) == group, line
        assert group_of(ErrorRecord(message=f"the export failed: {line['message']}")) == group, line
        quoted = ErrorRecord(message=repr(RuntimeError(line["message"])))
        assert sign(quoted).group == sign(finish(redact_in_steps(quoted, {}))).group == group, line


@pytest.mark.parametrize(
    "record",
    [
        error("the orders are unavailable", NO_COUPON),
        error("ERROR: column o1_0.coupon does not exist\n  Position: 8"),
        error('pq: column "coupon" does not exist'),
        error("select `coupon` from `orders` - Unknown column 'coupon' in 'SELECT'"),
        error(f"{NO_COUPON}\n[SQL: SELECT {'orders.total, ' * 400}coupon \nFROM orders]", NO_COUPON),
        error(f"{NO_COUPON}\n[SQL: SELECT orders.id, orders.to"),
        error(NO_COUPON, source='rows = query("select Coupon from orders")'),
        error(NO_COUPON, source='rows = query("select id from orders "'),
    ],
)
def test_wrapped_long_and_cut_messages_are_in_the_group(record):
    assert group_of(record) == COUPON


def test_numbers_and_ids_do_not_split_a_table():
    source = 'query(f"select * from events_{suffix}")'
    for suffixes in ("2027_01", "2026_12", "7"), ("3f2a9c01d4e5", "b81c77aa90f3"):
        groups = {group_of(error(f"no such table: events_{each}", source=source)) for each in suffixes}
        assert groups == {Missing("table", "events_<n>").group}


def test_other_names_have_other_signatures_and_groups():
    messages = [f"Table 'shop.{name}' doesn't exist" for name in ("coupon", "refunds")] + [NO_COUPON]
    signed = [sign(error(message)) for message in messages]
    assert len({each.name for each in signed}) == len({each.group for each in signed}) == 3


def test_a_column_with_the_name_of_a_secret_has_the_group_of_its_stored_copy():
    for name in "password", "api_token", "secret_key":
        record = error(f"no such column: users.{name}\n[SQL: UPDATE users SET {name}='Heron4lantern']")
        assert group_of(record) == Missing("column", name).group


@pytest.mark.parametrize(
    "record",
    [
        error(f"{NO_COUPON}\n[SQL: SELECT * FROM order_view]", NO_COUPON),
        error(
            f"database is locked\n[SQL: INSERT INTO failures VALUES (?)]\n[parameters: ('{NO_COUPON}',)]"
        ),
        error("no such column: Ada", source='query(f"select * from guests where name = {name}")'),
        error('column "4711" does not exist'),
        error('constraint "positive" of relation "orders" does not exist'),
        error('relation "orders" already exists'),
        error("Table 'shop.orders' doesn't exist in engine"),
        error("column 'price' does not exist"),
        error("Unknown column 'price'"),
    ],
)
def test_other_errors_stay_alone(record):
    assert group_of(record) is None


@pytest.mark.parametrize(
    "fingerprint", [["orders"], ["{{ default }}", "eu"], ["github-actions", "test"]]
)
def test_a_fingerprint_keeps_its_name_and_group(fingerprint):
    record = replace(error(NO_COUPON), fingerprint=fingerprint)
    assert group_of(record) is None
    assert "missing" not in dict(finish(s1.describe(record)).lines)


def test_the_callers_of_a_missing_column_form_no_outage():
    assert not finish(find_cause(error(NO_COUPON))).hash
    assert finish(find_cause(error("database is locked"))).hash
