"""A shortened dictionary keeps the keys that the failing line uses."""

import pytest

from aggregator.client.capture import ExceptionSnapshot
from aggregator.records.sentry import read_event
from aggregator.redact import redact_text

FILLER = {f"field{number:02}": "x" * 30 for number in range(30)}


def show_variables(function, *arguments):
    with pytest.raises(TypeError) as caught:
        function(*arguments)
    return ExceptionSnapshot((caught.value, "", 0), "", True, True).frames[-1][3]


def read_sent_variables(line, **variables):
    frame = {"in_app": True, "context_line": line, "vars": variables}
    event = {"platform": "python", "exception": [{"type": "Error", "stacktrace": {"frames": [frame]}}]}
    return read_event(event).exceptions[0].frames[0].variables


def test_library_keeps_constant_nested_and_variable_keys():
    def total(order, country):
        unrelated = order["field29"]
        return unrelated, order["weight"] * order["tax"][country]

    order = FILLER | {"weight": 2, "tax": FILLER | {"uk": None}}
    shown = show_variables(total, order, "uk")["order"]
    assert shown.startswith("{'weight': 2, 'tax': {'uk': None, 'field00'")
    assert shown.endswith(", ...}")
    assert "field29" not in shown


def test_library_keeps_the_keys_of_a_call_over_several_lines():
    def total(order):
        return round(
            order["net"],
            2,
        )

    assert show_variables(total, FILLER | {"net": None})["order"].startswith("{'net': None")


def test_library_shows_a_dictionary_that_the_line_does_not_index_as_before():
    assert show_variables(lambda row: row + 1, {"b": 1, "a": 2})["row"] == "{'a': 2, 'b': 1}"


def test_event_of_an_sdk_keeps_the_used_keys():
    shown = read_sent_variables("order['weight'] * 2", order=FILLER | {"weight": "None"})["order"]
    assert shown.startswith("{'weight': None, 'field00'")


def test_value_of_a_secret_entry_stays_behind_its_name():
    entry = {"name": "DB_PASSWORD", "value": "Zebra7Horse"}
    sent = {key: repr(value) for key, value in entry.items()}
    for shown in (
        show_variables(lambda entry: entry["value"] + 1, entry),
        read_sent_variables("entry['value'] + 1", entry=sent),
    ):
        assert redact_text(shown["entry"]) == "{'name': 'DB_PASSWORD', 'value': '[redacted]'}"
