"""Every duration that release 0.2.0 accepted keeps its meaning, but `--since 7` is refused.

The tables are the two grammars of that release.
"""

import math
from itertools import product

import pytest

from aggregator.base.times import DAY, BadTimeError, seconds_since, seconds_until
from aggregator.issues.triage.comments import read_mute
from node.cli.fleet.init import parse_window
from node.config.values import Duration

NOW = 1_800_000_000
COMMENT_UNITS = {
    1: "s sec secs second seconds",
    60: "m min mins minute minutes",
    3600: "h hr hrs hour hours",
    86_400: "d day days",
    604_800: "w week weeks",
}
OPTION_UNITS = {**COMMENT_UNITS, 0.001: "ms msec millisecond milliseconds", 604_800: "w wk week weeks"}
COMMENT_NUMBERS = {"1": 1, "000000030": 30, "0.125": 0.125, "365": 365}
OPTION_NUMBERS = {
    **COMMENT_NUMBERS,
    "366": 366,
    "1,25": 1.25,
    "1.123456789": 1.123456789,
    "\uff12": 2,
    "20261226": 20261226,
}


def forms(numbers, units, gaps, joints):
    for (seconds, names), number, gap in product(units.items(), numbers, gaps):
        for name, case in product(names.split(), (str.lower, str.upper, str.title)):
            yield case(f"{number}{gap}{name}"), numbers[number] * seconds
    for (seconds, names), joint in product(units.items(), joints):
        for name in names.split():
            yield f"2{name}{joint}3h", 2 * seconds + 10_800
            yield f"3h{joint}2 {name}".upper(), 2 * seconds + 10_800
            yield joint.join([f"1{name}"] * 6), sum([seconds] * 6)


@pytest.mark.long
def test_settings_options_and_searches_keep_their_meaning():
    joints = ("", " ", ",", ", ", " and", " and ", ", and ", "\n")
    for text, seconds in (
        *forms(OPTION_NUMBERS, OPTION_UNITS, ("", " ", "\t\u00a0"), joints),
        *OPTION_NUMBERS.items(),
    ):
        if 0.001 <= seconds <= 366 * DAY:
            assert Duration(f" {text} ") == seconds, text  # settings
            if text in OPTION_NUMBERS and seconds < 60:
                with pytest.raises(BadTimeError, match=f"did you mean {seconds:g}d"):
                    seconds_since(f" {text} ", NOW)
            else:
                assert seconds_since(f" {text} ", NOW) == seconds, text  # --since, HTTP, page, MCP
            assert seconds_until(f" {text} ", NOW) == seconds, text  # --for, --expires
        if 1 <= seconds <= DAY:
            assert parse_window(text) == int(seconds), text


@pytest.mark.long
@pytest.mark.parametrize("start", ["", "for ", "FOR", "--for  ", "--", "-- "])
def test_comments_keep_their_meaning_unless_they_may_mean_months(start):
    further = {"1s " * 20: 20, "1M30S": 90, "0h 5m": 300}.items()
    for text, seconds in (
        *forms(COMMENT_NUMBERS, COMMENT_UNITS, ("", "   "), ("", " ", "\t")),
        *further,
    ):
        if text.replace(" ", "") in ("1M", "0.125M"):
            with pytest.raises(BadTimeError, match="ambiguous"):
                read_mute(start + text, NOW)
        elif seconds <= 365 * DAY:
            assert read_mute(start + text, NOW) == {
                "until": "forever",
                "ends": math.ceil(NOW + seconds),
            }, text


def test_comments_without_an_end_keep_their_meaning():
    assert read_mute("", NOW) == read_mute("Forever", NOW) == {"until": "forever"}
