"""Errors wait for the sender. Equal ones are added up, nothing is lost, and memory and disk are bounded."""

import threading
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base import limits
from aggregator.client import queue
from aggregator.client.capture import Answer, Capture
from aggregator.client.counters import NO_ROOM, Counters
from aggregator.client.queue import ALONE, PAUSE_SECONDS, RECORDS, RESERVE, RecordQueue


class Program:
    """Reports errors as `Client` does."""

    def __init__(self) -> None:
        self.counters = Counters()
        self.waiting = RecordQueue(threading.RLock(), self.counters)
        self.made = 0

    def report(
        self, place: str, message: str = "", count: int = 1, now: float = 0.0, ended: bool = False
    ) -> str:
        """Report an error at line `place`, and return the id of its record."""
        key = self.waiting.widen((place, "options", (message,)))
        id = self.waiting.repeat(key, count, now)
        if not id:
            self.made += 1
            record = Capture(f"id-{self.made}", now, "main", f"{place} {message}", "Error")
            record.count = count
            record.ended = ended
            record.answer = Answer() if ended else None
            id = self.waiting.put(key, record)
        return id

    def take(self, now: float = 0.0, away: bool = False) -> list[Capture]:
        """All records that can be sent now."""
        records: list[Capture] = []
        while record := self.waiting.take(now, away):
            records.append(record)
        return records


def total(records: list[Capture]) -> Counter[str]:
    """Occurrences by place."""
    counts: Counter[str] = Counter()
    for each in records:
        counts[each.message.split()[0]] += each.count
    return counts


steps = st.lists(st.tuples(st.text("abc", max_size=6), st.floats(0, 100), st.booleans()), max_size=30)


@pytest.mark.long
@given(steps)
def test_every_error_is_sent_once_and_new_ones_immediately(steps: list[tuple[str, float, bool]]) -> None:
    program, now, reported, taken = Program(), 0.0, list[str](), list[Capture]()
    for places, seconds, away in steps:
        now += seconds
        for place in places:
            program.report(place, now=now)
        new = set(places) - set(reported)
        reported += places
        records = program.take(now, away)
        assert new <= total(records).keys()
        assert away or not program.waiting
        taken += records
    taken += program.take(now, away=False)
    assert total(taken) == Counter(reported)


def test_an_equal_error_is_added_to_the_record_that_waits() -> None:
    program = Program()
    first = program.report("a", "x", now=1.0)
    assert program.report("a", "x", count=4, now=3.0) == first
    assert program.report("a", "y") != first
    (record, other) = program.take()
    assert program.report("a", "x") != first
    assert (record.id, record.count, record.time, other.count) == (first, 5, 3.0, 1)


@pytest.mark.long
def test_in_a_storm_errors_from_the_same_lines_share_a_record() -> None:
    program = Program()
    for number in range(100_000):
        assert program.report("ab"[number % 2], f"order {1_000 + number}")
    records = program.take()
    assert len(records) == ALONE + 2
    assert total(records) == {"a": 50_000, "b": 50_000}


def spell(number):
    return "".join(chr(ord("a") + int(digit)) for digit in str(number))


@pytest.mark.long
@pytest.mark.parametrize(
    ("message", "common", "rare"),
    [
        ("page {number} was answered with HTTP {}", "503", "404"),
        ("user '{word}' got HTTP {} after {number} ms", "503", "404"),
        ("user {word} got HTTP {}", "503", "404"),
        ("{} for url: https://shop.example/{word}", "502 Bad Gateway", "404 Not Found"),
        ("order 1000{number} has no attribute {}", "'city'", "'phone'"),
        ("ORD-7000{number} has no attribute {}", "'city'", "'phone'"),
        ("ORD-{number} failed: {}", "card_declined", "out_of_stock"),
        ("[Errno {}] cannot save order 1000{number}", "5", "28"),
        ("{}: '/data/{word}.csv'", "No such file or directory", "Permission denied"),
    ],
)
def test_different_errors_from_one_line_keep_their_counts(message, common, rare):
    program, is_rare = Program(), {}
    for number in range(3_000):
        text = message.format(common if number % 10 else rare, number=number, word=spell(number))
        assert is_rare.setdefault(program.report("a", text), not number % 10) == (not number % 10)
    assert sum(each.count for each in program.take() if is_rare[each.id]) == 300


@pytest.mark.long
def test_a_place_that_fills_the_queue_does_not_combine_the_errors_of_another_place():
    program = Program()
    for number in range(2_000):
        program.report("a", spell(number))
    assert program.report("b", "no column 'city'") != program.report("b", "no column 'phone'")
    assert total(program.take()) == {"a": 2_000, "b": 2}


@pytest.mark.long
def test_the_totals_stay_exact_if_hundreds_of_places_have_ever_new_messages():
    program = Program()
    for number in range(380 * 20):
        program.report(f"place{number % 380}", f"{spell(number)} HTTP {400 + number % 199}")
    assert list(total(program.take()).values()) == [20] * 380


@pytest.mark.parametrize("others", [0, ALONE])
def test_the_count_of_a_record_is_bounded(others: int) -> None:
    program = Program()
    for number in range(others):
        program.report(f"other{number}")
    for _ in range(10):
        assert program.report("a", count=limits.COUNT - 1)
        assert program.report("a", count=2)
    records = program.take()
    assert max(each.count for each in records) <= limits.COUNT
    assert total(records)["a"] == 10 * (limits.COUNT + 1)


def test_a_full_queue_drops_new_errors_but_not_repeats_or_the_last_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    program = Program()
    for number in range(RECORDS + 14):
        program.report(f"place{number}")
    assert program.counters.dropped == {NO_ROOM: 14}
    assert program.counters.captured == RECORDS + 14
    assert program.report("place0") == "id-1"
    assert program.report(f"place{RECORDS - 1}")
    ends = [program.report("end", ended=True) for _ in range(RESERVE + 1)]
    assert (len({*ends}), ends[-1]) == (RESERVE + 1, "")
    program.take()
    monkeypatch.setattr(queue, "BYTES", 5_000)
    assert [bool(program.report(f"place{number}")) for number in range(6)] == [True] * 4 + [False] * 2


@pytest.mark.long
def test_long_storm_during_an_outage_becomes_few_records() -> None:
    program, taken = Program(), list[Capture]()
    for second in range(3_600):
        program.report("a", f"order {second}", count=1_000, now=second)
        program.report("b", count=1_000, now=second)
        taken += program.take(second, away=True)
    of_b = [each for each in taken if each.message.startswith("b")]
    assert len(of_b) == 3_600 / PAUSE_SECONDS
    assert total([*taken, *program.take(3_600)]) == {"a": 3_600_000, "b": 3_600_000}


def test_repeats_wait_only_while_the_node_is_away() -> None:
    program = Program()

    def taken(now: float, away: bool = True) -> int:
        program.report("a")
        return len(program.take(now, away))

    assert [taken(0.0), taken(1.0), taken(PAUSE_SECONDS)] == [1, 0, 1]
    assert [taken(61.0), taken(62.0, away=False), taken(63.0)] == [0, 1, 1]


def test_nothing_is_lost_if_errors_come_from_many_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(queue, "PLACES", 50)
    program, taken = Program(), list[Capture]()
    for _ in range(3):
        for number in range(100):
            program.report(f"place{number}")
        taken += program.take(0.0, away=True)
    taken += program.take()
    assert total(taken) == {f"place{number}": 3 for number in range(100)}
