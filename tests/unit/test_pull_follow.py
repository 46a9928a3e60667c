"""The node follows a pull request to its end."""

import pytest
from msgspec.structs import replace

from aggregator.issues.listing import DAY
from aggregator.pulls.follow import ATTEMPTS, judge_checks, try_again
from aggregator.pulls.propose import MANUAL
from aggregator.state import PullRecord
from tests.unit.desk import Desk
from tests.unit.factories import name
from tests.unit.pull_desk import CHANGE, CHECKED, PullDesk, PullGitHub


@pytest.mark.parametrize(
    ("results", "verdict"),
    [
        ((), ""),
        (("success",), "green"),
        (("success", "neutral", "skipped"), "green"),
        (("skipped",), ""),
        (("success", "pending"), ""),
        (("success", "action_required"), ""),
        (("success", "cancelled"), ""),
        (("pending", "failure"), "red"),
        (("success", "timed_out"), "red"),
    ],
)
def test_only_finished_successful_checks_are_green(results: tuple[str, ...], verdict: str) -> None:
    assert judge_checks(results) == verdict


def proposed() -> tuple[PullDesk, PullRecord]:
    desk = PullDesk(PullGitHub())
    return desk, desk.settle_pull()


def test_draft_becomes_ready_only_when_all_checks_of_its_newest_commit_are_green() -> None:
    desk, record = proposed()
    desk.github.checks["b" * 40] = ("pending",)
    desk.github.checks[record.head] = ("success",)
    desk.github.change(record.number, head="b" * 40)  # a person has pushed
    assert desk.follow().record.state == "draft"
    assert desk.github.pulls[record.number].draft
    desk.github.checks["b" * 40] = ("success",)
    assert desk.follow().record.checks == "green"
    assert not desk.github.pulls[record.number].draft


def test_end_of_a_pull_request_is_recorded() -> None:
    for changes, state in (
        ({"merged": True, "open": False}, "merged"),
        ({"merged": True, "open": False, "head": "b" * 40}, "merged-changed"),
        ({"open": False}, "rejected"),
    ):
        desk, record = proposed()
        desk.github.change(record.number, closed_at=desk.world.now, **changes)
        assert desk.follow().record.state == state
        assert desk.record
        assert desk.record.state == state


def test_draft_that_nobody_uses_is_closed_after_14_days() -> None:
    for head, is_open in (("", False), ("b" * 40, True)):
        desk, record = proposed()
        if head:
            desk.github.change(record.number, head=head)
        desk.world.now += 13 * DAY
        assert desk.follow().record.state == "draft"
        desk.world.now += 2 * DAY
        desk.follow()
        assert desk.github.pulls[record.number].open is is_open


def drive_again(desk: PullDesk, content: bytes) -> None:
    """Try again after red checks, with this content of the changed file."""
    done = desk.follow()
    if not done.failed:
        return
    proposal = desk.proposal(replace(CHECKED, changes=(replace(CHANGE, content=content),)))
    desk.run(try_again(desk.open_pull(), proposal, (), desk.settings))


def test_red_checks_lead_to_three_attempts_and_one_comment() -> None:
    desk, record = proposed()
    for attempt in range(6):
        assert desk.record
        desk.github.checks[desk.record.head] = ("failure",)
        drive_again(desk, f"attempt {attempt}".encode())
    assert desk.record
    assert (desk.record.state, desk.record.checks, desk.record.attempt) == ("failed", "red", ATTEMPTS)
    assert MANUAL in desk.github.labels[record.number]
    assert len(desk.github.issues[record.number].comments) == 1
    desk.github.checks[desk.record.head] = ("success",)  # a person has repaired the tests
    assert desk.follow().record.state == "ready"
    assert MANUAL not in desk.github.labels[record.number]


def test_no_attempt_is_made_with_the_same_files() -> None:
    desk, record = proposed()
    desk.github.checks[record.head] = ("failure",)
    drive_again(desk, CHANGE.content)
    assert desk.record
    assert (desk.record.state, desk.record.attempt) == ("failed", 1)


def test_further_attempt_cannot_bring_in_a_protected_file() -> None:
    desk, record = proposed()
    workflow = replace(CHANGE, path=".github/workflows/ci.yml")
    proposal = desk.proposal(replace(CHECKED, changes=(CHANGE, workflow)))
    assert desk.run(try_again(desk.open_pull(), proposal, (), desk.settings)).state == "failed"
    assert desk.github.pulls[record.number].head == record.head


def test_error_of_an_old_release_does_not_reopen_an_issue_whose_fix_was_merged() -> None:
    from tests.unit.desk import github, is_filed

    desk = Desk(github())
    desk.see(release="1.0")
    desk.settle()
    number = is_filed(desk)
    merged = {"state": "merged", "number": 2, "releases": [[0, "1.0"]]}
    desk.rule("pull", f"{name(1)} {desk.github.repository}", merged)
    desk.github.close(number, "completed")
    for release, is_open in (("1.0", False), ("1.1", True)):
        desk.world.now += 3600
        desk.see(release=release)
        desk.tick()
        assert desk.github.issues[number].issue.open is is_open, release


@pytest.mark.parametrize("release", ["", "x"])
def test_release_of_another_user_does_not_keep_an_issue_closed(release: str) -> None:
    from tests.unit.desk import github, is_filed

    desk = Desk(github())
    desk.see(release="x", user=2003)
    desk.settle()
    number = is_filed(desk)
    merged = {"state": "merged", "number": 2, "releases": [[2003, "x"]]}
    desk.rule("pull", f"{name(1)} {desk.github.repository}", merged)
    desk.github.close(number, "completed")
    desk.world.now += 3600
    desk.see(release=release)
    desk.tick()
    assert desk.github.issues[number].issue.open
