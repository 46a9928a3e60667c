"""Samples: every record of the day has the same chance to be kept, and none contains a secret."""

import math
import random
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, decode, encode
from aggregator.records.sample import SLOTS, next_due, redact_in_steps

SECRET = "ghp_" + "a1B2" * 9


@pytest.mark.long
@given(st.integers(SLOTS, 10**6), st.floats(0.0, 1.0, exclude_max=True))
def test_distance_to_the_next_sample_matches_its_chance(passed: int, chance: float) -> None:
    due = next_due(passed, chance)
    assert due > passed
    survives = passed * (passed - 1) / ((due - 1) * (due - 2)) if due > passed + 1 else 1.0
    assert survives >= (1 - chance) * (1 - 1e-9)  # no record before it was kept
    assert passed * (passed - 1) / (due * (due - 1)) <= (1 - chance) * (1 + 1e-9)


def test_first_records_are_always_kept() -> None:
    assert [next_due(passed, 0.5) for passed in range(SLOTS)] == [1, 2]


def test_each_of_many_records_is_kept_equally_often() -> None:
    chance, records, rounds = random.Random(3), 20, 4000
    kept: Counter[int] = Counter()
    for _ in range(rounds):
        slots: list[int] = []
        due = 1
        for number in range(1, records + 1):
            if number == due:
                if len(slots) < SLOTS:
                    slots.append(number)
                else:
                    slots[chance.randrange(SLOTS)] = number
                due = next_due(number, chance.random())
        kept.update(slots)
    expected = rounds * SLOTS / records
    assert all(
        abs(kept[number] - expected) < 6 * math.sqrt(expected) for number in range(1, records + 1)
    )


def test_samples_contain_no_secrets_or_home_directories() -> None:
    record = ErrorRecord(
        message=f"bad {SECRET}",
        messages=[f"because of {SECRET}"],
        type="Error",
        service=SECRET,
        release=SECRET,
        environment=SECRET,
        user="5d41402abc4b2a76",
        fingerprint=[SECRET],
        exceptions=[
            ExceptionInfo(
                "Error",
                SECRET,
                frames=[
                    Frame(
                        SECRET,
                        SECRET,
                        f"/home/alice/{SECRET}.py",
                        source=f"x = '{SECRET}'",
                        variables={"x": SECRET, "password": "tr0ub4dor", "home": "/home/alice"},
                    )
                ],
            )
        ],
        logs=[f"token {SECRET}", "/home/alice/x"],
        context={
            "password": "tr0ub4dor",
            "nested": {1: [SECRET, "/home/alice/x"]},
            "cwd": "/home/alice",
        },
    )
    kept = finish(redact_in_steps(record, {"uid": 7}))
    data = encode(kept)
    assert SECRET.encode() not in data
    assert b"tr0ub4dor" not in data
    assert b"alice" not in data
    assert b"5d41402abc4b2a76" not in data
    assert kept.exceptions[0].frames[0].variables["home"] == "~"
    assert kept.context["sender"] == {"uid": 7}
    assert decode(data) == kept


def test_id_and_time_of_a_record_are_redacted_too() -> None:
    record = ErrorRecord(message="a", id="password=hunter2hunter2", time="password=hunter2hunter2")
    assert b"hunter2" not in encode(finish(redact_in_steps(record, {})))


@pytest.mark.long
def test_node_can_pause_between_the_texts_of_a_context_and_of_variables() -> None:
    texts = {f"text{number}": "key=a1 " * 30 for number in range(40)}
    raised = ExceptionInfo("E", frames=[Frame(variables=texts)])
    for record in (
        ErrorRecord(message="a", context={"nested": [texts]}),
        ErrorRecord(message="a", exceptions=[raised]),
    ):
        assert len(list(redact_in_steps(record, {}))) >= len(texts)


@pytest.mark.long
def test_sample_can_be_read_again_if_redaction_makes_its_texts_longer() -> None:
    name, message = ("pw=a1 " * 50)[: limits.NAME_CHARS], ("pw=a1 " * 1_400)[: limits.MESSAGE_CHARS]
    record = ErrorRecord(
        message=message, type=name, service=name, release=name, environment=name, fingerprint=[name]
    )
    kept = finish(redact_in_steps(record, {}))
    assert decode(encode(kept)) == kept
