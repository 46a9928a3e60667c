"""The status line of an issue can be read back, and writing it changes no other byte."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base.text import clock_time
from aggregator.counts.affected import pack
from aggregator.issues.text.content import Bundle
from aggregator.issues.text.issue_status import (
    BODY_CHARS,
    IssueStatus,
    needs_update,
    read_status,
    replace_status,
)
from aggregator.issues.text.status_text import enumerated, status_line
from tests.unit.issues.text.test_render import BUNDLE, NOW, TOTAL
from tests.unit.strategies import hostile

around = hostile.filter(lambda text: "error-aggregator-status" not in text)
times = st.integers(0, 2**37 - 1)
counts = st.integers(0, 2**53)
statuses = st.builds(IssueStatus, count=counts, first=times, last=times, reopened=counts, updated=times)
TODAY = int(NOW)
SOME = IssueStatus(count=3, first=1000, last=2000, updated=9000)


def line(status: IssueStatus = SOME, bundle: Bundle = BUNDLE) -> str:
    return status_line(bundle, status)


@pytest.mark.long
@given(statuses, around, around)
def test_a_status_is_read_back_as_it_was_written(status: IssueStatus, before: str, after: str):
    assert read_status(f"{before}\n{line(status)}\n{after}") == status


@pytest.mark.long
@given(statuses, statuses, around, around)
def test_replacing_the_line_changes_no_other_byte(
    old: IssueStatus, new: IssueStatus, before: str, after: str
):
    body = f"{before}\n{line(old)}{after}"
    assert replace_status(body, line(new)) == f"{before}\n{line(new)}{after}"


def test_count_has_no_period_if_it_includes_older_occurrences():
    total = msgspec.structs.replace(TOTAL, first=NOW - 139 * 86_400)
    bundle = msgspec.structs.replace(BUNDLE, total=total, lookback=30 * 86_400)
    status = IssueStatus(count=4, first=int(total.first), last=TODAY, updated=TODAY)
    assert line(status, bundle).startswith("**4 times** on")


def test_line_shows_the_count_and_the_machines():
    status = IssueStatus(count=104, first=TODAY - 3600, last=TODAY - 60, updated=TODAY)
    text = line(status).partition(" <!--")[0]
    assert (
        text == "**104 times in 24 h** on gpu1 and gpu2, shop and api, release 1.2, "
        "since 15 Jan 2027 07:00, last on 15 Jan 2027 07:59 UTC"
    )
    once = msgspec.structs.replace(TOTAL, count=1, services={"shop": 1})
    bundle = msgspec.structs.replace(BUNDLE, total=once, machines=("gpu1",))
    text = status_line(bundle, msgspec.structs.replace(status, count=1, first=status.last)).partition(
        " <!--"
    )[0]
    assert text == "**1 time in 24 h** on gpu1, shop 1.2, last on 15 Jan 2027 07:59 UTC"


def test_line_shows_environments_and_affected_users():
    once = msgspec.structs.replace(
        TOTAL,
        services={"shop": 104},
        environments={"staging": 4, "production": 100},
        affected=pack(0b111),
    )
    text = line(msgspec.structs.replace(SOME, count=104), msgspec.structs.replace(BUNDLE, total=once))
    assert "**104 times in 24 h**, 3 users, on gpu1 and gpu2, shop 1.2 in production and staging" in text
    nameless = msgspec.structs.replace(once, services={}, releases={})
    assert "gpu2, in production" in line(SOME, msgspec.structs.replace(BUNDLE, total=nameless))


def test_an_error_that_stopped_days_ago_is_not_shown_as_one_of_today():
    bundle = msgspec.structs.replace(BUNDLE, total=msgspec.structs.replace(TOTAL, last=NOW - 200_000))
    text = status_line(
        bundle, IssueStatus(count=5, first=TODAY - 300_000, last=TODAY - 200_000, updated=TODAY)
    )
    assert text.startswith("**5 times** on")
    assert "last on 13 Jan 2027 00:26 UTC" in text


def test_release_that_is_a_commit_has_seven_digits_and_a_link():
    commit, url = "3f2a91c" + "0b" * 16 + "e", "https://github.com/acme/shop"
    for release, shown in {
        commit: f"[`3f2a91c`]({url}/commit/{commit})",
        f"shop@{commit}": f"[`3f2a91c`]({url}/commit/{commit})",
        commit[:10]: f"[`3f2a91c`]({url}/commit/{commit[:10]})",
        "20270115": "20270115",
    }.items():
        total = msgspec.structs.replace(TOTAL, releases={release: 3})
        text = status_line(msgspec.structs.replace(BUNDLE, total=total), SOME, url)
        assert f"release {shown}, since" in text
        assert "\u200b" not in text


def test_hostile_names_stay_harmless_and_short():
    text = enumerated(["@team " + "x" * 500, "<!-- -->", "a\nb", "c"])
    assert "@team" not in text
    assert "<!--" not in text
    assert "\n" not in text
    assert text.endswith("and 1 more")
    assert len(text) < 300


def test_line_that_a_person_removed_is_added_at_the_top():
    assert replace_status("their words", line()) == f"{line()}\n\ntheir words"
    assert replace_status("", line()) == line()


def test_a_full_body_is_left_as_it_is():
    full = "x" * BODY_CHARS
    assert replace_status(full, line()) == full
    almost = "x" * (BODY_CHARS - len(line()) - 2)
    assert len(replace_status(almost, line())) == BODY_CHARS


def test_line_ends_of_the_web_editor_do_not_hide_the_line():
    body = f"a\r\n{line()}\r\nb"
    assert read_status(body) == SOME
    assert replace_status(body, line()) == body


def test_line_with_impossible_numbers_is_no_status():
    for old, new in (
        ("count=3", "count=x"),
        ("count=3", "count=-3"),
        ("first=1000", "first=nan"),
        ("count=3 ", ""),
        ("reopened=0", "reopened=" + "9" * 5000),
    ):
        assert old in line()
        assert read_status(line().replace(old, new)) is None, new


def test_the_line_is_written_when_the_count_gains_a_digit_or_is_a_day_old():
    for old, new, waited, last, due in (
        (3, 9, 7200, 3000, False),
        (9, 10, 7200, 3000, True),
        (9, 10, 3599, 3000, False),
        (1000, 9, 7200, 3000, False),
        (3, 30, -60, 3000, False),  # the clock was set back
        (3, 4, 80_000, 3000, True),
        (3, 3, 80_000, 2000, False),  # the error has not occurred again
    ):
        later = IssueStatus(count=new, first=1000, last=last, updated=SOME.updated + waited)
        assert needs_update(msgspec.structs.replace(SOME, count=old), later, 3600) is due, (
            old,
            new,
            waited,
        )
    assert needs_update(None, SOME, 3600)


def test_times_include_the_day_only_if_it_is_not_today():
    assert clock_time(NOW, NOW) == "08:00"
    assert clock_time(NOW - 86_400, NOW) == "14 Jan 08:00"
    assert clock_time(NOW - 86_400 * 30, NOW) == "16 Dec 2026 08:00"
