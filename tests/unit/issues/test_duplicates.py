"""People close our issues as duplicates: of their own issues, or of each other."""

import pytest
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.github.failures import NotSent
from aggregator.github.markers import event_marker
from aggregator.issues.text.issue_status import read_status
from aggregator.issues.triage.orders import FOREVER
from aggregator.knowledge.totals import filed_number, find_closing
from aggregator.state import canonical, issue_subject, joined, kinds, merge_subject
from tests.simulation.checks import KEY
from tests.simulation.github import BOT
from tests.unit.desk import WINDOW, Desk, github
from tests.unit.factories import name

HOUR, DAY = 3_600, 86_400
EDGE = merge_subject(name(1), name(2))
# The duplicate is the older or the newer issue, and its error has the canonical name or not.
ORDERS = [(1, 2, (1, 2)), (2, 1, (1, 2)), (1, 2, (2, 1)), (2, 1, (2, 1))]


class Team:
    """The errors have the issues 1 and 2, in the order of `errors`. A maintainer has written issue 3."""

    def __init__(self, errors=(1, 2), **settings):
        self.desk, self.errors = Desk(github(), **settings), errors
        self.hub, self.shared = self.desk.github, self.desk.known.shared
        for error in errors:
            self.desk.see(error, release="1.0")
            self.desk.tick()
        self.hub.report_by_hand("The export stops", "A customer has told us.", "maintainer")
        self.wait(2 * WINDOW)

    def group(self, issue):
        return name(self.errors[issue - 1])

    def wait(self, seconds=10):
        self.desk.world.now += seconds

    def run(self):
        self.wait()
        self.desk.tick()
        self.desk.tick()
        self.wait()

    def fail(self, issue, release="1.1", count=1):
        self.wait(2 * HOUR)
        self.desk.see(self.errors[issue - 1], count=count, release=release)
        self.run()

    def close(self, duplicate, original, in_words=False):
        if in_words:
            self.hub.comment(duplicate, f"Duplicate of #{original}")
            self.hub.close(duplicate, "not_planned")
        else:
            self.hub.close(duplicate, "duplicate", duplicate_of=original)
        self.run()

    def open(self):
        return [each.number for each in self.hub.open_issues() if each.author == BOT]

    def status(self, issue):
        return read_status(self.hub.issues[issue].issue.body)

    def is_merged(self):
        return len(joined(self.shared, name(1))) == 2

    def follows_original(self):
        """Whether issue 1 stays closed while issue 3 is open, and reopens if the fix of issue 3 fails."""
        self.run()
        self.fail(1)
        stayed_closed = 1 not in self.open()
        self.wait(2 * WINDOW)
        self.hub.close(3, "completed")
        self.run()
        self.fail(1, "1.2")
        return stayed_closed and 1 in self.open()


@pytest.fixture
def team():
    return Team()


# The comment


@pytest.mark.parametrize("reason", ["completed", "not_planned", "duplicate"])
@pytest.mark.parametrize(
    ("words", "counts"),
    [
        ("Duplicate of #3", True),
        ("\ufeff DUP  of\u00a0#3.\r\n", True),
        ("Duplicate of #3?", False),
        ("Duplicate of #3, I think", False),
        ("Not a duplicate of #3", False),
        ("> Duplicate of #3", False),
        ("Duplicate of #3\n\nor is it?", False),
        ("Duplicate of acme/other#3", False),
        ("Duplicate of #1", False),
    ],
)
def test_only_the_exact_words_make_a_closing_a_duplicate(team, words, counts, reason):
    team.hub.comment(1, words)
    team.hub.close(1, reason)
    assert team.follows_original() == counts


@pytest.mark.parametrize(
    ("author", "closer", "counts"),
    [
        ("maintainer", "triage[bot]", True),
        ("triage[bot]", "triage[bot]", True),
        ("stranger", "maintainer", False),
        ("", "", False),
        ("maintainer", BOT, False),
    ],
)
def test_comment_counts_if_the_closer_or_a_triager_wrote_it(team, author, closer, counts):
    team.hub.comment(1, "Duplicate of #3", author)
    team.hub.close(1, "completed", closer)
    assert team.follows_original() == counts


def test_last_comment_of_a_triager_names_the_original(team):
    for words, author in (
        ("dup of #2", "maintainer"),
        ("dup of #3", "maintainer"),
        ("dup of #2", "stranger"),
    ):
        team.hub.comment(1, words, author)
    team.hub.close(1, "completed")
    assert team.follows_original()


@pytest.mark.parametrize("reason", ["completed", "not_planned"])
@pytest.mark.parametrize(("delay", "counts"), [(HOUR - 60, True), (HOUR + 60, False)])
def test_comment_counts_for_an_hour_after_a_recorded_closing(team, reason, delay, counts):
    team.hub.close(1, reason)
    team.run()
    team.wait(delay)
    team.hub.comment(1, "Duplicate of #3")
    assert team.follows_original() == counts


def test_comment_from_before_the_last_reopening_is_ignored(team):
    team.close(1, 3, in_words=True)
    team.hub.reopen(1)
    team.wait()
    team.hub.close(1, "completed")
    assert not team.follows_original()


@pytest.mark.parametrize("original", [2, 3])
@pytest.mark.parametrize("in_words", [False, True])
def test_undo_cancels_the_mark_at_any_time(team, original, in_words):
    team.close(1, original, in_words)
    team.wait(DAY)
    team.hub.unmark_duplicate(1)
    team.run()
    assert not team.is_merged()
    assert find_closing(team.shared, name(1), "acme/app").meaning == (
        "declined" if in_words else "fixed"
    )


@pytest.mark.parametrize(
    ("event", "is_reopened", "counts"),
    [
        ("quiet-1-5", False, False),
        ("ci-1-2-0", False, False),
        ("quiet-1-5", True, True),
        ("ci-1-2-0", True, True),
        ("order-1-5", True, True),
        ("ci-broken-1-2", False, True),
        ("answer-1-5", False, True),
    ],
)
def test_fleet_that_uses_a_persons_account_tells_its_own_closing_from_theirs(event, is_reopened, counts):
    team = Team(login="maintainer")
    team.hub.comment(1, event_marker(KEY, event))
    if is_reopened:
        team.hub.close(1, "completed")
        team.hub.reopen(1)
    team.wait()
    team.hub.close(1, "completed")
    team.hub.comment(1, "Duplicate of #3")
    assert team.follows_original() == counts


def test_closing_that_an_earlier_release_has_recorded_keeps_its_meaning(team):
    team.hub.close(1, "completed")
    team.run()
    team.desk.rule("duplicate", issue_subject(name(1), "acme/app"), None)
    team.hub.comment(1, "Duplicate of #3")
    assert not team.follows_original()


def test_original_that_a_comment_calls_a_duplicate_is_followed_too(team):
    between = team.hub.report_by_hand("It breaks", "", "maintainer")
    team.close(1, between)
    team.close(between, 3, in_words=True)
    assert team.follows_original()
    assert (team.hub.issues[3].comments, team.hub.issues[3].issue.body) == (
        [],
        "A customer has told us.",
    )


@pytest.mark.parametrize(
    ("words", "requests"),
    [("", []), ("Fixed by #7", ["ListComments"]), ("Duplicate of #1", ["ListComments", "ReadTimeline"])],
)
def test_closing_costs_at_most_two_further_requests_once(team, words, requests):
    if words:
        team.hub.comment(2, words)
    team.hub.close(2, "completed")
    team.hub.calls.clear()
    team.run()
    assert [each for each in team.hub.calls if each in ("ListComments", "ReadTimeline")] == requests
    team.hub.calls.clear()
    team.desk = team.desk.restarted()
    team.run()
    assert set(team.hub.calls) == {"ListIssues"}


# The merge


@pytest.mark.parametrize("in_words", [False, True])
@pytest.mark.parametrize(("duplicate", "original", "errors"), ORDERS)
def test_original_gets_the_count_the_notes_and_the_closing_as_stale(
    duplicate, original, errors, in_words
):
    team = Team(errors)
    team.close(duplicate, original, in_words)
    assert team.status(original).count == 6
    team.wait(20 * DAY)
    team.fail(duplicate, count=500)
    assert (team.open(), team.status(original).count, team.status(original).quiet) == (
        [original],
        500,
        0,
    )
    for days, is_open in ((2, True), (20, True), (9, True), (8, False)):
        team.wait(days * DAY)
        team.run()
        assert (team.status(original).quiet, bool(team.open())) == (1, is_open)
    team.fail(duplicate)
    assert team.open() == [original]


@pytest.mark.parametrize(("duplicate", "original", "errors"), ORDERS)
def test_reopening_the_duplicate_separates_the_errors_and_closes_nothing(duplicate, original, errors):
    team = Team(errors)
    team.close(duplicate, original)
    team.hub.reopen(duplicate)
    team.fail(duplicate, count=500)
    assert (team.open(), team.is_merged()) == ([1, 2], False)
    assert team.status(duplicate).count == 503
    assert team.status(original).count < 500


def test_reopened_duplicate_is_not_closed_while_its_merge_cannot_be_withdrawn(team):
    def fail_once(event):
        if not event.after:
            is_first = type(event.call).__name__ == "ReadReopening"
            team.hub.trouble = NotSent(Reason.GITHUB_AWAY) if is_first else None

    team.close(1, 2)
    team.hub.reopen(1)
    team.desk.tick(fail_once)
    assert (team.open(), team.is_merged()) == ([1, 2], True)


def test_list_that_still_shows_the_duplicate_as_open_does_not_end_the_merge(team):
    team.hub.faults.list_lag = DAY
    team.hub.close(1, "duplicate", duplicate_of=2)
    team.fail(1, count=500)
    team.fail(1, count=5_000)
    assert team.hub.issues[1].listed(team.desk.world.now).open
    assert (team.open(), team.is_merged()) == ([2], True)


@pytest.mark.parametrize(("duplicate", "original", "errors"), ORDERS)
def test_person_can_swap_the_duplicate_and_its_original(duplicate, original, errors):
    team = Team(errors)
    team.close(duplicate, original)
    team.hub.reopen(duplicate)
    team.close(original, duplicate)
    team.fail(original, count=500)
    assert (team.open(), team.status(duplicate).count) == ([duplicate], 506)


@pytest.mark.parametrize("in_words", [False, True])
@pytest.mark.parametrize(("duplicate", "original", "errors"), ORDERS)
def test_after_a_split_only_a_new_closing_merges_again(duplicate, original, errors, in_words):
    team = Team(errors)
    team.close(duplicate, original, in_words)
    team.desk.rule("merge", EDGE, None)
    team.hub.comment(duplicate, "These are two bugs after all.")
    team.run()
    assert (team.open(), team.is_merged()) == ([1, 2], False)
    team.fail(duplicate, "1.0")
    assert (team.open(), team.is_merged(), team.status(duplicate).reopened) == ([1, 2], False, 0)
    team.close(duplicate, original, in_words)
    assert team.is_merged()


@pytest.mark.parametrize("account", [BOT, "maintainer"])
def test_person_can_merge_what_the_filer_had_closed_before_a_split(monkeypatch, account):
    monkeypatch.setattr("tests.simulation.github.BOT", account)
    team = Team(login=account)
    for value in (True, None, True, None):
        team.desk.rule("merge", EDGE, value)
        team.fail(2)
        assert (team.hub.issues[2].issue.open, team.is_merged()) == (not value, bool(value))
    team.close(2, 1)
    assert team.is_merged()


def test_issue_that_was_merged_into_the_duplicate_does_not_take_its_place(team):
    team.desk.see(3)
    team.desk.rule("merge", EDGE, True)
    team.run()
    team.close(1, 4)
    assert (team.open(), filed_number(name(1), "acme/app", team.shared)) == ([4], 4)
    team.wait(2 * DAY)
    team.run()
    assert team.status(4).quiet


@pytest.mark.parametrize("days", [0, 2])
@pytest.mark.parametrize("undo", ["reopen", "split"])
def test_original_loses_the_duplicates_count_when_they_are_separated(team, undo, days):
    first = team.status(2)
    team.close(1, 2)
    team.fail(1, count=50)
    team.wait(days * DAY)
    team.run()
    assert team.status(2).count == 56
    if undo == "reopen":
        team.hub.reopen(1)
    else:
        team.desk.rule("merge", EDGE, None)
    team.run()
    assert (team.status(2).count, team.status(2).last) == (first.count, first.last)


@pytest.mark.parametrize("silence", ["mute", "decline"])
@pytest.mark.parametrize(("duplicate", "original", "errors"), ORDERS)
def test_mute_or_decline_of_the_duplicate_does_not_silence_the_original(
    duplicate, original, errors, silence
):
    team = Team(errors)
    if silence == "mute":
        team.desk.rule("mute", team.group(duplicate), FOREVER)
    team.hub.close(duplicate, "not_planned")
    team.run()
    team.hub.comment(duplicate, f"Duplicate of #{original}")
    team.run()
    team.fail(original, count=500)
    assert team.status(original).count == 506
    team.hub.reopen(duplicate)
    team.run()
    mutes = [team.shared.read(kinds.MUTE, team.group(each)) for each in (duplicate, original)]
    assert mutes == [FOREVER if silence == "mute" else None, None]


@pytest.mark.parametrize("silence", ["mute", "decline"])
@pytest.mark.parametrize(("duplicate", "original", "errors"), ORDERS)
def test_silenced_original_silences_its_duplicate_until_that_is_reopened(
    duplicate, original, errors, silence
):
    team = Team(errors)
    if silence == "mute":
        team.desk.rule("mute", team.group(original), FOREVER)
    else:
        team.hub.close(original, "not_planned")
    team.run()
    team.close(duplicate, original)
    team.fail(duplicate, count=500)
    assert [team.status(each).count for each in (1, 2)] == [3, 3]
    team.hub.reopen(duplicate)
    team.run()
    team.fail(duplicate)
    team.fail(original, count=500)
    assert [team.status(each).count for each in (duplicate, original)] == [503, 3]


@pytest.mark.parametrize(("duplicate", "original", "errors"), ORDERS)
def test_release_of_the_duplicate_from_before_the_originals_fix_is_old(duplicate, original, errors):
    team = Team(errors)
    team.fail(duplicate, "1.1")
    team.wait(2 * WINDOW)
    team.hub.close(original, "completed")
    team.run()
    team.close(duplicate, original)
    team.fail(duplicate, "1.1")
    assert team.open() == []
    team.fail(duplicate, "1.2")
    assert team.open() == [original]


def test_chain_of_duplicates_is_counted_in_its_last_issue(team):
    team.desk.see(3)
    team.run()
    team.close(1, 2)
    team.close(2, 4)
    assert filed_number(canonical(team.shared, name(1)), "acme/app", team.shared) == 4
    team.hub.reopen(2)
    team.run()
    assert (team.open(), team.is_merged()) == ([2, 4], True)


def test_changing_the_reason_to_not_planned_declines_only_the_duplicate(team):
    team.close(1, 2)
    team.hub.issues[1].issue = replace(team.hub.issues[1].issue, state_reason="not_planned")
    team.run()
    assert [team.shared.read(kinds.SUPPRESS, name(each), "acme/app") for each in (1, 2)] == [
        "NOT_PLANNED",
        None,
    ]
