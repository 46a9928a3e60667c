"""Durations and dates as people type them."""

from contextlib import suppress
from datetime import datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base.text import clock_time, rfc3339
from aggregator.base.times import (
    DAY,
    HOUR,
    LONGEST,
    BadTimeError,
    describe_duration,
    format_duration,
    read_duration,
    seconds_since,
    seconds_until,
)
from aggregator.issues.triage.comments import read_mute

NOW = datetime.fromisoformat("2026-12-27T12:00Z").timestamp()  # a Sunday


def test_durations_mean_the_same_in_both_directions():
    cases = {
        "1 month": 30 * DAY,
        "1 hour and 30 minutes": 5400,
        "A Week": 7 * DAY,
        "half an hour": 1800,
        "1y": 365 * DAY,
    }
    for text, seconds in cases.items():
        assert read_duration(text) == seconds_since(text, NOW) == seconds_until(text, NOW) == seconds
        assert read_mute(text, NOW) == {"until": "forever", "ends": NOW + seconds}


def test_past_dates():
    cases = {
        "2026-12-26": "2026-12-26T00:00",
        " Yesterday ": "2026-12-26T00:00",
        "today": "2026-12-27T00:00",
        "yesterday at 12am": "2026-12-26T00:00",
        "2026-12-26T14:00:00.5+01:00": "2026-12-26T13:00",
        "2026/1/2 3:04 UTC": "2026-01-02T03:04",
        "December 26th, 2026": "2026-12-26T00:00",
        "30 dec": "2025-12-30T00:00",
        "last friday": "2026-12-25T00:00",
        "sunday": "2026-12-20T00:00",
        "14:00": "2026-12-26T14:00",
        "2 hours ago": "2026-12-27T10:00",
        "last week": "2026-12-20T12:00",
        "the last 2 days": "2026-12-25T12:00",
    }
    assert {text: rfc3339(NOW - seconds_since(text, NOW))[:16] for text in cases} == cases


def test_future_dates():
    cases = {
        "until 2027-01-04": "2027-01-04T00:00",
        "tomorrow 5:30 pm": "2026-12-28T17:30",
        "until next Monday": "2026-12-28T00:00",
        "Jan 4": "2027-01-04T00:00",
        "9am": "2026-12-28T09:00",
        "in 2h": "2026-12-27T14:00",
    }
    assert {text: rfc3339(NOW + seconds_until(text, NOW))[:16] for text in cases} == cases


@pytest.mark.long
@given(st.integers(0, 365 * 24 * 60))
def test_printed_times_can_be_typed(minutes):
    then = NOW - 60 * minutes
    for text in (rfc3339(then), f"{clock_time(then, NOW)} UTC"):
        assert seconds_since(text, NOW) == 60 * minutes


@pytest.mark.parametrize(
    ("text", "seconds", "reason"),
    [
        ("2h known vendor problem", 2 * HOUR, "known vendor problem"),
        ("for 1 hour and 30 minutes, DNS is down", 5400, "DNS is down"),
        ("2h - 1M rows are slow", 2 * HOUR, "1M rows are slow"),
        ("2h 503 from the vendor", 2 * HOUR, "503 from the vendor"),
        ("1 day, 2 weeks ago it was fine", 24 * HOUR, "2 weeks ago it was fine"),
        ("2h TEST machine", 2 * HOUR, "TEST machine"),
        ("until tomorrow: a day off", 12 * HOUR, "a day off"),
    ],
)
def test_reason_follows_the_time(text, seconds, reason):
    assert read_mute(text, NOW) == {"until": "forever", "ends": NOW + seconds, "reason": reason}


@pytest.mark.parametrize(
    ("problem", "texts"),
    [
        ("ambiguous", ["1M", "for 3 M", "12M vendor", "1M 2d"]),
        ("needs a unit", ["2", "for 2 huors", "1h 30", "1 hour and 30 minuets", "an hour and a half"]),
        ("in the past", ["yesterday", "2026-12-26 vendor", "2h ago"]),
        (
            "as an offset",
            ["until Monday 9am PST", "14:00 CEST vendor", "9am Europe/Berlin", "9am UTC+2"],
        ),
        ("does not exist", ["2027-02-30", "tomorrow 25:00"]),
        ("at most a year", ["13 months", "9999-12-31"]),
        ("too short", ["0s"]),
        ("neither", ["until 31.12", "until 2027", "soon", "-1d", "1/2/2027", "1,500s"]),
    ],
)
def test_doubtful_time_is_refused_with_its_cause(problem, texts):
    for text in texts:
        with pytest.raises(BadTimeError, match=problem):
            read_mute(text, NOW)


@pytest.mark.long
@given(
    st.lists(st.sampled_from(["0001-01-01", "dec", "pm", "until", *" 019:+-,.TMh\n\u0663"])).map("".join)
)
def test_any_text_is_a_time_or_is_refused(text):
    for read in (seconds_since, seconds_until):
        with suppress(BadTimeError):
            assert 0 <= read(text, NOW) <= LONGEST
    with suppress(BadTimeError):
        read_mute(text, NOW)


@pytest.mark.parametrize(
    ("seconds", "exact", "words", "short"),
    [
        (0, "0s", "0 seconds", "0 s"),
        (0.25, "0.25s", "0 seconds", "0 s"),
        (1, "1s", "1 second", "1 s"),
        (90, "90s", "90 seconds", "90 s"),
        (900, "15m", "15 minutes", "15 min"),
        (3_600, "1h", "1 hour", "1 h"),
        (5_400, "90m", "90 minutes", "90 min"),
        (86_399, "86399s", "24 hours", "24 h"),
        (86_400, "24h", "1 day", "1 d"),
        (62 * 3_600, "62h", "3 days", "3 d"),
        (604_800, "7d", "7 days", "7 d"),
    ],
)
def test_duration_is_written_exactly_or_rounded(seconds, exact, words, short):
    assert (format_duration(seconds), read_duration(exact)) == (exact, seconds)
    assert (describe_duration(seconds), describe_duration(seconds, short=True)) == (words, short)
