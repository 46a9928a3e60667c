"""Titles are readable, fit every occurrence, and contain no personal data."""

import itertools
import json
from pathlib import Path

from aggregator.base.steps import finish
from aggregator.counts.tally import add, total
from aggregator.grouping.patterns.statement import read_statement
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.signature import sign
from aggregator.signature.title import BYTES
from tests.unit.desk import Desk, github
from tests.unit.factories import seen

TITLES = [
    json.loads(line)
    for line in (Path(__file__).parents[1] / "data" / "titles.jsonl").read_text().splitlines()
]


def title(
    message: str, kind: str = "ValueError", function: str = "load", module: str = "shop.orders"
) -> str:
    frames = [Frame("main", "app"), Frame(function, module)]
    return sign(ErrorRecord(message=message, exceptions=[ExceptionInfo(kind, frames=frames)])).title


def test_messages_of_popular_libraries_have_readable_titles():
    made = [title(each["message"], each["type"], each["function"], each["module"]) for each in TITLES]
    assert made == [each["title"] for each in TITLES]
    assert len(made) >= 50


def test_title_keeps_an_http_status_but_no_other_number_before_its_words():
    assert "returned 503 Service Unavailable for <n> in" in title(
        "returned 503 Service Unavailable for 12"
    )
    assert "order <n> Not Found" in title("order 417 Not Found")


def test_title_shows_where_the_error_was_raised():
    places = {
        ("shop.cart", "total"): "cart.total",
        ("shop.cart", "Cart.total"): "Cart.total",
        ("shop.cart", "<module>"): "cart",
        ("shop.__init__", "total"): "shop.total",
        ("shop.cart", "<lambda>"): "cart.<lambda>",
        ("", "total"): "total",
        ("shop." + "long_" * 10, "total"): "total",
    }
    for (module, function), place in places.items():
        assert title("it broke", function=function, module=module) == f"ValueError: it broke in {place}"


def test_a_title_contains_no_secret_and_no_data_of_a_person():
    secret = "hunter" + "2x"
    text = title(
        f"password={secret} of bob@example.org at https://bob:{secret}@x.example/y and /home/bob, 10.0.0.1"
    )
    assert (
        text == "ValueError: password=[redacted] of <email> at <url> and <path>, <host> in orders.load"
    )


def test_a_title_keeps_no_part_of_a_generated_password():
    assert (
        title("Duplicate entry 'EvP87gKh7ecwZTrh'")
        == "ValueError: Duplicate entry '<id>' in orders.load"
    )


def test_hex_id_that_begins_like_an_exponent_does_not_change_the_signature():
    threads = ("40A75EB5257F0000", "40E75EB5257F0000", "40E75123AB7F0000", "40E7BEB5257F0000")
    signed = [sign(ErrorRecord(message=f"{thread}:error:system library")) for thread in threads]
    assert len({each.name for each in signed}) == 1


def test_a_title_is_short_and_ends_with_its_place():
    for message in ("漢字" * 100, "é " * 200, "x" * 500, "🙂" * 60, "a b. " * 99, "", "\n \n", "..."):
        made = title(message)
        assert len(made.encode()) <= BYTES
        assert made.endswith(" in orders.load")


def test_nodes_that_first_saw_different_occurrences_agree_on_the_title():
    alice, bob = (
        add(None, seen(1, title=text, first=at, last=at))
        for text, at in (("KeyError: 'a'", 20.0), ("KeyError: 'b'", 10.0))
    )
    alice = add(alice, seen(1, title="KeyError: 'c'", first=30.0, last=30.0))
    for parts in itertools.permutations([("alice", alice), ("bob", bob)]):
        known = total(parts)
        assert known
        assert known.title == "KeyError: 'b'"


def test_later_runs_leave_the_title_of_an_issue_as_it_is():
    desk = Desk(github())
    desk.see(count=9, title="KeyError: no price in cart.total")
    desk.file()
    desk.world.now += 7_200
    desk.see(count=90, title="KeyError: no count in cart.total")
    desk.file()
    assert desk.github.calls.count("EditIssue") == 1
    assert desk.github.issues[1].issue.title.startswith("KeyError: no price")


def test_secret_in_a_name_reaches_neither_a_title_nor_a_pattern():
    tokens = "ghp_" + "aBcDeF" * 6, "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJzaG9wIn0.aBcDeFaBcDeFaBcDeFaBcDeF"
    for token in tokens:
        for field in ("kind", "function", "module"):
            assert "aBcDeF" not in title("no flour", **{field: token})
        assert "aBcDeF" not in title(f"invalid syntax ({token}, line 3)", "SyntaxError")
        _, statement = finish(read_statement(ErrorRecord(message="no flour", type=token), "shop"))
        assert not statement.is_learnable
    assert (
        title("no flour", "TokenError", "refresh", "auth.token")
        == "TokenError: no flour in token.refresh"
    )
