"""An issue says when its error has occurred only in releases that were rolled back."""

import pytest

from aggregator.knowledge.deploys.baseline import find_release_before
from aggregator.state import kinds
from aggregator.state.runs import KEPT_RELEASES
from tests.unit.desk import WINDOW
from tests.unit.factories import name
from tests.unit.issues.deploys import DAY, HOUR, MINUTE, Shop

NOTE = "**This error has occurred only in release 2.5, which no longer runs.**"


@pytest.fixture
def shop():
    return Shop()


@pytest.fixture
def rolled_back(shop):
    shop.run_briefly("2.5", fails=True)
    shop.wait(HOUR)
    assert "no longer run" not in shop.body
    shop.wait(45 * MINUTE)
    return shop


def test_the_note_follows_the_status_and_closes_nothing(rolled_back):
    assert rolled_back.body.split("\n\n")[1].startswith(NOTE)
    assert rolled_back.desk.github.open_issues()
    assert rolled_back.edits == 1


@pytest.mark.parametrize("line_break", ["\n", "\r\n"])
def test_the_next_start_removes_the_note_without_a_trace(rolled_back, line_break):
    paragraphs = rolled_back.body.split("\n\n")
    rolled_back.desk.github.edit(1, rolled_back.body.replace("\n", line_break))
    rolled_back.start("2.5")
    rolled_back.wait(WINDOW)
    del paragraphs[1]
    assert rolled_back.body == "\n\n".join(paragraphs).replace("\n", line_break)
    rolled_back.stop("2.5")
    rolled_back.wait(2 * HOUR)
    assert rolled_back.body.count(NOTE) == 1


@pytest.mark.parametrize(("release", "returns"), [("2.5", True), ("2.4", False), ("", False)])
def test_the_next_failure_removes_the_note(rolled_back, release, returns):
    rolled_back.fail(release)
    rolled_back.wait(WINDOW)
    assert "no longer run" not in rolled_back.body
    rolled_back.wait(2 * HOUR)
    assert ("no longer run" in rolled_back.body) == returns


@pytest.mark.long
def test_the_note_outlives_the_record_of_its_release_and_the_quiet_line(rolled_back):
    rolled_back.stop("2.4")
    for number in range(KEPT_RELEASES + 1):
        rolled_back.run_briefly(f"3.{number}")
    rolled_back.wait(DAY)
    assert not rolled_back.desk.known.shared.read(kinds.RUNS, "production").find("2.5")
    first, second, *_ = rolled_back.body.split("\n\n")
    assert first.startswith("**Last seen on")
    assert second.startswith(NOTE)


def test_two_canaries_are_named_together_under_the_names_of_their_errors(shop):
    shop.run_briefly("2.5", fails=True)
    shop.run_briefly("2.6")
    shop.fail("2.6+41")
    shop.wait(2 * HOUR)
    assert "only in releases 2.5 and 2.6+41, which no longer run.**" in shop.body


def replace_everywhere(shop):
    shop.start("2.5")
    shop.fail("2.5")
    shop.stop("2.4")
    shop.wait(HOUR)
    shop.start("2.6")
    shop.stop("2.5")


def keep_running_in_staging(shop):
    shop.start("2.5", "staging")
    shop.run_briefly("2.5", fails=True)


def roll_back_only_in_staging(shop):
    shop.start("2.4", "staging")
    shop.run_briefly("2.5", "staging")
    replace_everywhere(shop)


def run_as_a_job(shop):
    shop.stop("2.4")
    shop.run_briefly("2.5", fails=True)


def fail_in_the_stable_release_too(shop):
    shop.run_briefly("2.5", fails=True)
    shop.fail("2.4")


def fail_in_another_service_too(shop):
    shop.run_briefly("2.5", fails=True)
    shop.fail("2.5", service="mail")


def never_announce(shop):
    shop.fail("2.5")


@pytest.mark.parametrize(
    "deploy",
    [
        replace_everywhere,
        keep_running_in_staging,
        roll_back_only_in_staging,
        run_as_a_job,
        fail_in_the_stable_release_too,
        fail_in_another_service_too,
        never_announce,
    ],
)
def test_other_deploys_cause_no_note(shop, deploy):
    deploy(shop)
    shop.wait(4 * HOUR)
    assert "no longer run" not in shop.body


@pytest.mark.long
@pytest.mark.parametrize(("pause", "edits"), [(5 * MINUTE, 0), (HOUR, 0), (3 * HOUR, 4)])
def test_a_job_beside_an_older_server_causes_no_edit_for_each_start(shop, pause, edits):
    """A job with long pauses looks like a canary until its third run."""
    shop.fail("2.5")
    for _ in range(min(DAY // 4 // pause + 4, 30)):
        shop.run_briefly("2.5")
        shop.wait(pause)
    assert shop.edits == edits
    assert "no longer run" not in shop.body


def test_a_job_that_runs_the_old_release_again_was_rolled_back(shop):
    shop.stop("2.4")
    for _ in range(3):
        shop.run_briefly("2.5", fails=True)
        shop.wait(3 * HOUR)
    shop.run_briefly("2.4")
    shop.wait(WINDOW)
    assert NOTE in shop.body


def test_a_new_error_is_compared_with_the_baseline_and_not_with_the_previous_canary(shop):
    shop.run_briefly("2.5")
    shop.start("2.6")
    shop.fail("2.6")
    assert find_release_before(name(1), "2.6", shop.desk.known, lambda _: True) == "2.4"
