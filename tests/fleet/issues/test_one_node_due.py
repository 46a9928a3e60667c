"""When an error becomes an issue: at the first bundle after its threshold, once, and only if filing is enabled."""

import time

import pytest

from tests.fleet.conftest import Start
from tests.fleet.filing_node import BY_HAND, FilingNode
from tests.fleet.shop import Shop, count_in, eventually
from tests.sender import error

WINDOW = 2.0  # seconds, as in SHORT


def next_window() -> None:
    """Wait until a new window has begun."""
    time.sleep(WINDOW - time.time() % WINDOW + 0.05)


@pytest.mark.long
def test_third_occurrence_in_a_later_window_creates_an_issue_at_the_next_bundle(
    shop: Shop, start: Start
) -> None:
    node = start(BY_HAND)
    node.report(error(1), error(1))
    assert node.cli("bundle", "--now")["created"] == 0
    row = node.error("Error1")
    assert (row["count"], row["state"], row["reason"]) == (2, "new", "BELOW_THRESHOLD")
    assert shop.issues() == []
    next_window()
    node.report(error(1))
    assert node.error("Error1")["state"] == "due"
    assert shop.issues() == []  # not before the bundle
    assert node.cli("bundle", "--now")["created"] == 1
    (issue,) = shop.open_issues()
    assert count_in(issue) == 3
    assert node.error("Error1")["issue"]["number"] == issue["number"]
    assert node.cli("bundle", "--now")["created"] == 0
    assert len(shop.issues()) == 1


def test_one_critical_occurrence_creates_an_issue_at_the_next_bundle(shop: Shop, start: Start) -> None:
    node = start(BY_HAND)
    node.report(error(1, severity="critical"), error(2, severity="high"))
    assert shop.issues() == []
    assert node.cli("bundle", "--now")["created"] == 1
    (issue,) = shop.open_issues()
    assert issue["title"].startswith("Error1")
    assert count_in(issue) == 1
    assert node.error("Error2")["reason"] == "BELOW_THRESHOLD"


@pytest.mark.long
def test_bundles_run_automatically(shop: Shop, start: Start) -> None:
    node = start()
    node.report(*[error(1)] * 3)
    node.wait_state("Error1", "filed")
    assert len(shop.open_issues()) == 1


def asked(node_shop: Shop) -> list[str]:
    """All requests to GitHub, for any repository."""
    every = node_shop.hub.steer("/requests", method="GET")
    return [f"{each['method']} {each['path']}" for each in every]


@pytest.mark.long
def test_new_installation_sends_no_request_until_filing_is_enabled(shop: Shop, start: Start) -> None:
    node = start({"filing.issues": False})
    node.report(*[error(1)] * 5)
    node.wait_bundles(1)
    assert node.bundle()["created"] == 0
    row = node.wait_reason("Error1", "FILING_OFF")
    assert row["state"] == "due"
    node.restart()
    node.bundles()
    assert node.cli("status")["github_token"]["present"] is True
    assert asked(shop) == []
    assert node.run_cli("enable").returncode == 0
    node.wait_state("Error1", "filed")
    (issue,) = shop.issues()
    assert count_in(issue) == 5


@pytest.mark.long
def test_errors_that_became_due_while_filing_was_disabled_are_filed_later(
    shop: Shop, start: Start
) -> None:
    node: FilingNode = start({"filing.paused": True})
    node.report(*[error(1)] * 3)
    node.wait_state("Error1", "due", "FILING_OFF")
    node.restart()
    assert asked(shop) == []
    assert node.run_cli("resume").returncode == 0
    eventually(shop.open_issues, "one issue", shown=node.story)
    assert len(shop.issues()) == 1
