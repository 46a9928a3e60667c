"""Monthly rows merge without counting twice, and releases are dated by their first occurrence."""

import random
from functools import reduce

import pytest

from aggregator.base.times import DAY
from aggregator.counts.day import Day, DayKey
from aggregator.counts.months import Month, count_by_month, join_months, list_kept_months, sum_days
from aggregator.counts.sightings import Sighting, Sightings
from aggregator.counts.tally import OTHER, total
from tests.unit.factories import name, tally

JANUARY = 1_767_225_600.0  # This is 1 January 2026, 00:00 UTC.


def day_row(day, count, user=0, **more):
    at = JANUARY + day * DAY + user
    counted = total([("", tally(1, count, first=at, last=at + 60, **more))])
    return Day(DayKey(name(1), "shop", user, int(at // DAY)), name(1), counted, 0, 1)


def test_months_follow_the_calendar_of_utc():
    assert list_kept_months(JANUARY - 1)[-1] == 2025 * 12 + 11
    assert list_kept_months(JANUARY) == range(2024 * 12 + 11, 2026 * 12 + 1)


def test_the_accounts_of_a_day_add_up_and_the_first_occurrence_names_the_release():
    days = [
        day_row(30, 2, 1000),
        day_row(30, 3, releases={"1.0": 3}),
        day_row(31, 7, releases={OTHER: 7}),
    ]
    january, february = sum_days(days)
    assert (january.days, january.first, january.first_release) == ({31: 5}, JANUARY + 30 * DAY, "1.0")
    assert (february.month, february.days, february.first_release) == (2026 * 12 + 1, {1: 7}, "")


@pytest.mark.long
def test_merging_depends_neither_on_order_nor_on_repeats():
    chance = random.Random(69)
    for _ in range(200):
        versions = [
            Month("s", "", 1, "", chance.randrange(3) + 0.0, chance.choice("ab"), chance.random(), days)
            for days in (
                {chance.randint(1, 3): chance.randint(1, 9) for _ in range(2)} for _ in range(4)
            )
        ]
        merged = reduce(join_months, versions)
        again = reduce(join_months, chance.sample(versions * 2, 8))
        assert (again, again.mark) == (merged, merged.mark)
        highest = sum(max(each.days.get(day, 0) for each in versions) for day in (1, 2, 3))
        assert count_by_month(versions) == {1: highest}


def test_a_release_is_dated_only_by_the_versions_of_a_tally_in_which_its_count_grew():
    seen = Sightings()
    first = tally(1, 2, first=10.0, last=20.0, releases={"a": 1, "b": 1})
    second = tally(1, 9, first=10.0, last=90.0, releases={"a": 1, "b": 7, OTHER: 1})
    seen.note_counts("shop", first)
    seen.note_counts("shop", second, before=first)
    seen.note_counts("shop", tally(1, 50, first=5.0, last=99.0, releases={"b": 30, "a": 20}))
    seen.note_counts("web", tally(1, 2, first=10.0, last=20.0, releases={"a": 2}))
    seen.note_counts("mail", tally(1, 2, first=10.0, last=20.0, releases={"a": 1}))
    assert seen.to_list() == [
        Sighting("shop", "a", 10.0, 10.0),
        Sighting("shop", "b", 5.0, 90.0),
        Sighting("web", "a", 10.0, 20.0),
        Sighting("mail", "a", 20.0, 10.0),
    ]
