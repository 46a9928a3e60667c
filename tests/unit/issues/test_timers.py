"""The schedule of a systemd timer becomes that of a crontab."""

import pytest

from aggregator.schedules.plans import Expected, expect
from aggregator.schedules.timers import translate_timer
from aggregator.state.jobs import Plan

# `systemd-analyze calendar --iterations=30` gives the same times for each.
FORMS = {
    "*-*-* 03:00:00": "0 3 * * *",
    "03:30": "30 3 * * *",
    "*:0/15": "*/15 * * * *",
    "*:5/20": "5-59/20 * * * *",
    "*-*-* *:*:00": "* * * * *",
    "00/6:00": "0 */6 * * *",
    "*-*-* 6,18:00": "0 6,18 * * *",
    "Mon..Fri 08..18/2:30": "30 8-18/2 * * mon-fri",
    "Saturday,Sunday *-*-* 10:00": "0 10 * * sat,sun",
    "Fri..Sun 1:00": "0 1 * * fri-sun",
    "Wed": "0 0 * * wed",
    "*-*-01": "0 0 1 * *",
    "*-*-1/10 04:00": "0 4 1-31/10 * *",
    "12-24 18:00": "0 18 24 12 *",
    "*-1/3-15": "0 0 15 1-12/3 *",
    "*-*~01 23:00": "0 23 L * *",
    "Sun *-*-01..07 02:00": "0 2 * * sun#1",
    "quarterly": "0 0 1 1,4,7,10 *",
    "weekly UTC": "0 0 * * 1",
}


@pytest.mark.long
@pytest.mark.parametrize("timer", FORMS)
def test_common_form_becomes_cron(timer):
    for typed in (timer, f"OnCalendar={timer} "):
        assert translate_timer(typed, "UTC") == (FORMS[timer], "UTC")
    assert isinstance(expect(Plan(schedule=FORMS[timer]), 1_800_000_000, 0), Expected)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "weekly",
        "daily",
        "@weekly",
        "0 3 * * mon",
        "0 0 3 * * *",
        "Fri *-*-13",
        "2027-01-01",
        "*-*~03",
    ],
)
def test_cron_and_rare_forms_stay_as_they_are(text):
    assert translate_timer(text, "Asia/Tokyo") == (text, "Asia/Tokyo")
