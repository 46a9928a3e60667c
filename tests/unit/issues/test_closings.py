"""People and bots close, edit and move our issues."""

import pytest
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.issues.life.closings import stale_labels
from aggregator.issues.life.filed import is_closed
from aggregator.issues.life.review import POLLED
from aggregator.issues.task import OWN_LABEL, Caps
from aggregator.issues.text.issue_status import read_status
from aggregator.issues.triage.lookups import find_assignees
from aggregator.issues.triage.orders import FOREVER, mute_until
from aggregator.notify import new_error
from aggregator.state import issue_subject, merge_subject
from tests.unit.desk import WINDOW, Desk, github
from tests.unit.factories import name

DAY = 86_400


@pytest.fixture
def desk():
    """Error 1 of release 1.0 has issue 1, and a later window has just begun."""
    made = Desk(github())
    made.see(release="1.0")
    made.tick()
    made.world.now = (made.world.now // WINDOW + 5) * WINDOW + 10
    return made


def fails(desk, release="1.0", count=1, after=1000):
    desk.world.now += after
    desk.see(count=count, release=release)
    return desk.file().reason


def issue(desk, number=1):
    return desk.github.issues[number].issue


def comment(desk):
    return desk.github.issues[1].comments[-1].body


def is_declined(desk):
    desk.tick()
    return desk.known.shared.value("suppress", issue_subject(name(1), "acme/app")) == "NOT_PLANNED"


def test_only_a_new_release_reopens_and_the_comment_counts_since_the_closing(desk):
    assert "First seen in release 1.0." in issue(desk).body
    desk.github.close(1, "completed")
    assert fails(desk, count=4) is Reason.OLD_RELEASE
    assert is_closed(desk.known.shared, name(1), "acme/app")
    desk.github.calls.clear()
    assert fails(desk, after=DAY / 4) is Reason.OLD_RELEASE
    assert desk.github.calls == ["ListIssues"]
    assert fails(desk, "1.1", 7) is Reason.REOPENED
    assert "**12 times** in releases 1.1 and 1.0" in comment(desk)
    assert not is_closed(desk.known.shared, name(1), "acme/app")
    desk.world.now += WINDOW
    desk.github.close(1, "completed")
    assert fails(desk, "1.1") is Reason.OLD_RELEASE


def test_filer_without_the_old_counts_knows_the_old_releases(desk):
    desk.github.close(1, "completed")
    desk.tick()
    other = Desk(desk.github, "bob", Desk(desk.github).known._replace(shared=desk.known.shared))
    assert fails(other) is Reason.OLD_RELEASE


def test_old_release_reopens_after_a_week(desk):
    desk.github.close(1, "completed")
    assert fails(desk, after=7 * DAY - 60) is Reason.OLD_RELEASE
    assert fails(desk, after=120) is Reason.REOPENED
    assert "an old release still fails: **2 times** in release 1.0" in comment(desk)


def test_occurrence_without_a_release_reopens_only_if_it_is_later_than_the_grace(desk):
    fails(desk, "")
    desk.github.close(1, "completed")
    assert fails(desk, "", after=60) is Reason.CLOSED_QUIET
    assert fails(desk) is Reason.OLD_RELEASE
    assert fails(desk, after=3 * DAY) is Reason.OLD_RELEASE
    assert fails(desk, "") is Reason.REOPENED


def test_release_from_the_window_of_the_closing_may_have_the_fix(desk):
    desk.see(release="1.1")
    desk.github.close(1, "completed")
    assert fails(desk, "1.1") is Reason.REOPENED


@pytest.mark.parametrize(("looks", "text"), [(True, ": **50 times**"), (False, ": at least **1 time**")])
def test_comment_leaves_out_earlier_occurrences_of_the_same_window(desk, looks, text):
    desk.settings = replace(desk.settings, closing_grace=1.0)
    desk.see(count=9)
    desk.github.close(1, "completed")
    if looks:
        desk.tick()
    assert fails(desk, "", 50, after=30) is Reason.REOPENED
    assert text in comment(desk)


@pytest.mark.long
@pytest.mark.parametrize(
    ("reason", "by", "labels"),
    [
        ("not_planned", "sweep[bot]", ()),
        ("completed", "sweep[bot]", ("stale",)),
        ("completed", "maintainer", ("lifecycle/rotten",)),
        ("not_planned", "maintainer", ("lifecycle/rotten",)),
    ],
)
def test_automatic_closing_is_undone_by_any_occurrence_and_never_flaps(desk, reason, by, labels):
    desk.github.writers.add(by)
    for _ in range(5):
        desk.github.label(1, OWN_LABEL, *labels)
        desk.github.close(1, reason, by)
        assert not is_declined(desk)
        assert not issue(desk).open
        assert fails(desk, after=5) is Reason.REOPENED
        assert issue(desk).labels == (OWN_LABEL,)
    assert read_status(issue(desk).body).reopened == 0


def test_issue_that_an_app_closes_as_completed_is_fixed(desk):
    desk.github.close(1, "completed", "merger[bot]")
    assert fails(desk) is Reason.OLD_RELEASE
    assert fails(desk, "1.1") is Reason.REOPENED
    assert read_status(issue(desk).body).reopened == 1


def test_duplicate_is_fixed_at_the_time_when_an_app_completes_its_original(desk):
    original = desk.github.report_by_hand("It breaks", "", "somebody")
    desk.github.close(1, "duplicate", duplicate_of=original)
    fails(desk, "1.1")
    desk.world.now += 2 * WINDOW
    desk.github.close(original, "completed", "merger[bot]")
    assert fails(desk, "1.1") is Reason.OLD_RELEASE
    assert fails(desk, "1.2") is Reason.REOPENED


def test_duplicate_of_a_hidden_pull_request_is_fixed(desk):
    desk.github.close(1, "duplicate", duplicate_of=desk.github.open_hidden_pull("somebody"))
    assert fails(desk) is Reason.OLD_RELEASE
    assert fails(desk, "1.1") is Reason.REOPENED


def test_labels_of_stale_bots_are_told_from_similar_ones(desk):
    stale = [
        "Stale",
        "status: stale",
        "no-issue-activity",
        "closed-for-staleness",
        ":zzz: inactive",
        "💤 stale",
    ]
    others = ["never-stale", "not stale", "stale-cache", "lifecycle/frozen", "inactive users", "wontfix"]
    assert stale_labels(replace(issue(desk), labels=(*stale, *others))) == stale


@pytest.mark.parametrize(("labels", "holds"), [(("stale",), False), ((), True)])
def test_mute_of_an_older_node_ends_only_if_a_bot_caused_it(desk, labels, holds):
    desk.github.label(1, OWN_LABEL, *labels)
    desk.github.close(1, "not_planned", "former-member")
    desk.rule("suppress", name(1), "NOT_PLANNED")
    assert is_declined(desk) == holds


@pytest.mark.parametrize("end", ["reopen", "complete"])
@pytest.mark.parametrize("is_duplicate", [False, True])
def test_not_planned_outlasts_the_triager_until_a_person_changes_it(desk, is_duplicate, end):
    hub, number = desk.github, 1
    if is_duplicate:
        number = hub.report_by_hand("It breaks", "", "somebody")
        hub.close(1, "duplicate", duplicate_of=number)
        assert not is_declined(desk)
    hub.triagers.add("triager")
    hub.close(number, "not_planned", "triager")
    assert is_declined(desk)
    hub.triagers.remove("triager")
    desk.world.now += DAY
    desk.see(count=500, release="2.0")
    assert is_declined(desk.restarted())
    assert hub.open_issues() == []
    if end == "reopen":
        hub.reopen(number)
    else:
        hub.issues[number].issue = replace(issue(desk, number), state_reason="completed")
    assert not is_declined(desk)
    desk.tick()
    assert len(hub.open_issues()) == 1


@pytest.mark.long
@pytest.mark.parametrize("keeps_claims", [True, False])
@pytest.mark.parametrize("losses", ["label", "text", "account", "label text account"])
def test_issue_is_known_by_its_number(desk, losses, keeps_claims):
    hub = desk.github
    desk.see(2)
    desk.tick()
    for number in (1, 2):
        if "label" in losses:
            hub.label(number)
        if "text" in losses:
            hub.edit(number, "Our own words")
    if "account" in losses:
        desk.settings = replace(desk.settings, login="successor")
    if not keeps_claims:
        hub.refs.clear()
    assert fails(desk, count=100) is Reason.UPDATED
    hub.close(1, "completed")
    assert fails(desk, "2.0") is Reason.REOPENED
    hub.close(1, "not_planned")
    assert is_declined(desk)
    hub.reopen(1)
    assert not is_declined(desk)
    desk.rule("merge", merge_subject(name(1), name(2)), True)
    desk.tick()
    assert [each.issue.open for each in hub.issues.values()] == [True, False]
    assert issue(desk).body.endswith("Our own words") == ("text" in losses)
    assert (issue(desk).labels == ()) == ("label" in losses)


@pytest.mark.long
def test_many_issues_without_label_cost_few_requests_and_none_is_filed_again():
    desk, numbers = Desk(github(), caps=Caps(100, 100)), range(1, 31)
    for number in numbers:
        desk.see(number)
    desk.tick()
    for number in numbers:
        desk.github.label(number)
    desk.github.refs.clear()
    desk.github.calls.clear()
    desk.tick()
    assert len(desk.github.calls) == 1 + POLLED
    desk.world.now += 4000
    for number in numbers:
        desk.see(number, 100)
    assert {each.reason for each in desk.tick().values()} == {Reason.UPDATED}


def test_issue_that_was_fixed_in_a_foreign_repository_gets_a_successor_that_links_it(desk):
    desk.github.transfer(1, "other/lib", 7)
    assert fails(desk) is Reason.TRANSFERRED
    assert desk.last[0].number == 1
    desk.github.close(1, "completed")
    assert fails(desk) is Reason.OLD_RELEASE
    assert desk.last[0].number == 1
    assert fails(desk, "2.0") is Reason.REFILED
    desk.settle()
    (new,) = desk.github.open_issues()
    assert "after other/lib#7 was closed" in new.body
    assert not is_closed(desk.known.shared, name(1), "acme/app")


def test_issue_of_a_lost_marker_key_is_not_called_up_to_date(desk):
    again = Desk(desk.github, marker_key=b"n" * 32)
    assert fails(again, count=5000) is Reason.OTHER_MARKER_KEY
    desk.github.refs.clear()
    assert fails(again) is Reason.OTHER_MARKER_KEY
    again.rule("generation", name(1), 1)
    desk.github.close(1, "completed")
    assert fails(again) is Reason.CREATED


@pytest.mark.parametrize("text", [None, "# Our own words"])
def test_issue_says_while_its_error_is_muted(desk, text):
    if text:
        desk.github.edit(1, text)
    before = issue(desk).body
    for mute, words in (FOREVER, "Muted"), (mute_until(2e9), "Muted until 18 May 2033 03:33 UTC"):
        desk.rule("mute", name(1), mute)
        desk.tick()
        desk.tick()
        assert issue(desk).body.startswith(f"**{words}.**")
    assert desk.github.calls.count("EditIssue") == 2
    desk.rule("mute", name(1), None)
    desk.tick()
    assert issue(desk).body.endswith(before)
    assert "Muted" not in issue(desk).body


def test_notification_names_the_first_release_also_days_later(desk):
    fails(desk, "0.9", 100, after=3 * DAY)
    event = finish(new_error(name(1), desk.known, "acme/app", desk.world.now))
    assert event.first_release == "1.0"
    assert "first seen in release 1.0" in event.text


def test_filer_shares_the_present_assignees(desk):
    for logins in (["ann", "bob"], []):
        desk.github.issues[1].issue = replace(issue(desk), assignees=tuple(logins))
        desk.tick()
        assert find_assignees(desk.known.shared, name(1), "acme/app") == logins
