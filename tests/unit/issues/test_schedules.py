"""Schedules as people type them, and the entry of a job."""

from datetime import datetime
from functools import reduce
from itertools import permutations

import pytest

from aggregator.pulls.proposing.recurring import is_fixable
from aggregator.schedules import check_schedule, combine
from aggregator.schedules.entries import decide_job, new_job, read_job, with_check_in, without_watch
from aggregator.schedules.misses import choose_judge, find_miss, find_problem, group_of, record_of
from aggregator.schedules.plans import expect
from aggregator.signature import sign
from aggregator.state import SharedState
from aggregator.state.check_ins import CheckIn
from aggregator.state.jobs import Plan, ScheduledJob

BERLIN = "Europe/Berlin"


def at(text):
    return int(datetime.fromisoformat(f"2026-{text}Z").timestamp())


def run(when, result="ok", **more):
    return CheckIn("db", "backup", "", result, when, **more)


def job_after(*check_ins):
    return reduce(with_check_in, check_ins, new_job(check_ins[0]))


@pytest.mark.long
@pytest.mark.parametrize(
    ("plan", "last", "expected"),
    [
        *(
            (Plan(each), "07-03 03:00", "07-04 03:00")
            for each in ("1d", "24H", "1 day", "day", "@daily")
        ),
        (Plan("1h30m"), "07-03 03:00", "07-03 04:30"),
        (Plan("2 month"), "07-01 03:00", "09-01 03:00"),
        (Plan("1d", zone=BERLIN), "10-24 10:00", "10-25 11:00"),
        (Plan("1d", zone=BERLIN), "03-28 10:00", "03-29 10:00"),
        (Plan(schedule="@daily", zone="+05:30"), "07-03 03:00", "07-03 18:30"),
        (Plan(schedule="0 3 * * Monday-Friday"), "07-03 03:00", "07-06 03:00"),
        (Plan(schedule=" 0  3 ? july sat-sun"), "07-04 03:00", "07-05 03:00"),
        (Plan(schedule="0 3 * * sun-sun"), "07-05 03:00", "07-12 03:00"),
        (Plan(schedule="30 2 * * *", zone=BERLIN), "03-28 01:31", "03-29 01:00"),
        (Plan(schedule="30 2 * * *", zone=BERLIN), "10-25 00:31", "10-26 01:30"),
        (Plan(schedule="30 2 * * *", zone=BERLIN), "10-25 01:10", "10-26 01:30"),
        (Plan(schedule="30 * * * *", zone=BERLIN), "10-25 00:31", "10-25 01:30"),
    ],
)
def test_next_run_follows_the_schedule_and_daylight_saving(plan, last, expected):
    assert expect(plan, at(last), 0).at == at(expected)


@pytest.mark.parametrize(
    ("plan", "grace"),
    [
        (Plan("1d"), 8670),
        (Plan("5m"), 630),
        (Plan(schedule="0 3 * * 1-5"), 8670),
        (Plan("1d", grace="0"), 0),
    ],
)
def test_default_grace_is_a_tenth_of_the_period_plus_the_last_duration(plan, grace):
    expected = expect(plan, at("07-02 03:00"), 30)
    assert expected.deadline - expected.at == grace


def test_margin_of_a_sentry_monitor_allows_for_the_last_duration():
    expected = expect(Plan("1d", grace="5m+run"), at("07-02 03:00"), 30)
    assert expected.deadline - expected.at == 330


@pytest.mark.parametrize(
    ("typed", "words"),
    [
        ({"every": "often"}, "such as 30m"),
        ({"every": "0s"}, "such as 30m"),
        ({"every": "1M"}, "minutes or months"),
        ({"every": "1d", "grace": "-1"}, "the grace"),
        ({"every": "1d", "schedule": "@daily"}, "either"),
        ({"schedule": "0 25 * * *"}, "bad hour"),
        ({"schedule": "0 0 30 2 *"}, "bad day"),
        ({"schedule": "@reboot"}, "five fields"),
        ({"schedule": "@daily", "zone": "Europe"}, "time zone"),
    ],
)
def test_bad_schedule_is_explained_and_never_late(typed, words):
    assert words in check_schedule(run(100, **typed))
    assert find_miss(job_after(run(100, **typed)), 10**9) is None


def test_bad_schedule_does_not_end_an_earlier_watch():
    job = job_after(run(100, every="1m"), run(200, every="often"))
    assert "often" in find_problem(job)
    assert find_miss(job, 1000).expected == 260
    assert not find_problem(with_check_in(job, run(200, every="1m")))


def test_latest_end_and_latest_schedule_win_in_any_order():
    runs = run(100, every="1h"), run(200, every="2h"), run(300, "failed")
    (job,) = {job_after(*order) for order in permutations(runs)}
    assert (job.run[:2], job.plan.every) == ((300, "failed"), "2h")
    for pair in permutations([run(100, every="1h"), run(200, "started", every="2h")]):
        assert combine(*pair) == run(100, every="2h")


def test_latest_end_outranks_a_writer_with_more_changes():
    busy, other = SharedState(), SharedState()
    for when in range(100, 110):
        busy.put_decision(decide_job(busy, "g", job_after(run(when)), "z"))
    busy.put_decision(decide_job(other, "g", job_after(run(110)), "a"))
    assert read_job(busy, "g").run.ended == 110
    assert not is_fixable(busy, "g", "acme/app")


def test_only_a_later_run_undoes_a_removal():
    removed = without_watch(job_after(run(100, every="1h")), 200.5)
    assert [with_check_in(removed, run(when)).is_watched for when in (100, 199, 200)] == [
        False,
        False,
        True,
    ]


def test_job_that_always_starts_and_never_ends_is_late():
    job = job_after(*(run(when, "started", every="1m") for when in range(100, 1000, 60)))
    assert find_miss(job, 1000).expected == 160


def test_jobs_that_differ_in_a_digit_have_their_own_names_and_titles():
    jobs = [
        ScheduledJob("db", name, where)
        for name in ("shard-1.sh", "shard-2.sh")
        for where in ("", "prod")
    ]
    signed = [sign(record_of(job)) for job in jobs]
    assert [each.group for each in signed] == list(map(group_of, jobs))
    assert len({each.group for each in signed}) == len({each.title for each in signed}) == 4
    assert signed[1].title == "shard-1.sh did not run: scheduled job of db (prod)"
    assert signed[1].group == "s1-374541abf99ef38e2dbbec93a0866528"


def test_first_filer_or_else_the_first_node_judges():
    assert choose_judge(["b", "a"], {"a", "b"}) == "b"
    assert choose_judge([], {"a", "b"}) == "a"


def test_two_commands_under_one_name_get_a_warning():
    changed = job_after(run(100, every="5m"), run(200, every="1d"))
    assert not find_problem(changed)
    both = with_check_in(with_check_in(changed, run(300, every="5m")), run(600, every="5m"))
    assert "'every 1d'" in find_problem(both)
    assert not find_problem(with_check_in(both, run(300_000, every="5m")))


def test_interval_needs_a_unit():
    assert "such as 30m" in check_schedule(run(100, every="5"))


@pytest.mark.parametrize(
    ("plan", "ended", "took", "expected"),
    [
        (Plan(schedule="0 3 * * *"), "07-03 02:59:59", 0, "07-04 03:00"),
        (Plan(schedule="0 3 * * *", grace="5m"), "07-03 02:56:00", 30, "07-04 03:00"),
        (Plan(schedule="* * * * *"), "07-03 02:59:58", 1, "07-03 03:01"),
        (Plan(schedule="0 3 * * *", grace="5m"), "07-03 02:54:00", 0, "07-03 03:00"),
        (Plan(schedule="0 3 * * *"), "07-03 02:30:00", 0, "07-03 03:00"),
        (Plan(schedule="*/5 * * * *"), "07-03 02:59:59", 299, "07-03 03:00"),
        (Plan(schedule="* * * * *"), "07-03 02:59:20", 0, "07-03 03:00"),
    ],
)
def test_run_that_starts_a_little_early_counts_for_its_scheduled_time(plan, ended, took, expected):
    assert expect(plan, at(ended), took).at == at(expected)
