"""A comment or a closing names the original of a duplicate in this repository, or in another one."""

import pytest

from aggregator.base.reason import Reason
from aggregator.issues.triage.lookups import find_log
from aggregator.state import joined
from tests.unit.desk import WINDOW, Desk, github
from tests.unit.factories import name

SITE = "https://github.com"


@pytest.fixture
def desk():
    """Two errors have the issues 1 and 2."""
    made = Desk(github(), github_site=SITE)
    for error in (1, 2):
        made.see(error, release="1.0")
        made.tick()
    made.world.now += 2 * WINDOW
    return made


def run(desk):
    desk.world.now += 2 * WINDOW
    desk.tick()
    desk.tick()


@pytest.mark.parametrize(
    ("original", "merges"),
    [
        (f"{SITE}/acme/app/issues/2", True),
        (f"<{SITE}/Acme/App/issues/2/>.", True),
        (f"{SITE}/acme/app/issues/2#issuecomment-91", True),
        ("acme/app#2", True),
        (f"{SITE}/acme/lib/issues/2", False),
        (f"{SITE}/other/acme/app/issues/2", False),
        ("https://git.example.com/acme/app/issues/2", False),
        (f"{SITE}/acme/app/discussions/2", False),
        (f"{SITE}/acme/app/issues/2?", False),
        ("2", False),
    ],
)
def test_only_an_address_in_the_same_repository_merges_errors(desk, original, merges):
    desk.github.comment(1, f"Duplicate of {original}")
    desk.github.close(1, "not_planned")
    run(desk)
    assert (name(2) in joined(desk.known.shared, name(1))) == merges


@pytest.mark.parametrize(
    ("original", "reason"), [("acme/lib#2", Reason.DUPLICATE_ELSEWHERE), (None, Reason.DUPLICATE_LOST)]
)
def test_original_in_another_repository_differs_from_one_that_github_does_not_tell(
    desk, original, reason
):
    desk.github.close(1, "duplicate", duplicate_of=original)
    desk.see(1, count=1)
    assert desk.file().reason is reason
    assert len(joined(desk.known.shared, name(1))) == 1


@pytest.mark.parametrize(
    ("event", "reopened"), [("return", [1]), ("own", [1]), ("original", [3]), ("chain", [])]
)
def test_log_names_only_the_issue_that_was_reopened(desk, event, reopened):
    hub = desk.github
    original, other = (hub.report_by_hand("It breaks", "", "maintainer") for _ in range(2))
    hub.close(1, "duplicate", duplicate_of=original)
    hub.close(original, "completed")
    run(desk)
    desk.world.now += 2 * WINDOW
    if event == "chain":
        hub.close(original, "duplicate", duplicate_of=other)
    elif event != "return":
        hub.reopen(1 if event == "own" else original)
    desk.see(1, count=1, release="1.1")
    run(desk)
    deeds = find_log(desk.known.shared, name(1), "acme/app").deeds
    assert [(each.action, each.detail) for each in deeds[:1]] == [("close", "acme/app#3")]
    assert [each.detail for each in deeds[1:]] == [f"acme/app#{number}" for number in reopened]
