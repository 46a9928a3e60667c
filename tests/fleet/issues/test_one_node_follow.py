"""Errors that have an issue already: the node reacts to the state of the issue, which people change on GitHub."""

import itertools
import time
from collections.abc import Callable, Generator
from typing import Any

import pytest

from tests.fleet.conftest import Start
from tests.fleet.filing_node import FilingNode
from tests.fleet.shop import Shop, count_in, eventually
from tests.fleet.stories import new_shop
from tests.integration.standin import Hub
from tests.sender import Map, error

A_SECOND = 1.1  # seconds: GitHub's times have no fractions, so events further apart have different times
numbers = itertools.count(100)


class Bug:
    """One error that only this test uses, and its issue."""

    def __init__(self, node: FilingNode, shop: Shop, **fields: Any) -> None:
        self.node, self.shop, self.fields = node, shop, fields
        self.number = next(numbers)
        self.name = f"Error{self.number}"

    def occur(self, times: int = 1) -> None:
        self.node.report(*[self.record()] * times)

    def record(self) -> Map:
        return error(self.number, **self.fields)

    def filed(self) -> int:
        """Report three occurrences and return the number of the new issue."""
        self.occur(3)
        self.node.bundle()
        return self.node.wait_state(self.name, "filed")["issue"]["number"]

    def occur_later(self, times: int = 1) -> None:
        """Report an occurrence at a time that GitHub can distinguish from the last event."""
        time.sleep(A_SECOND)
        self.occur(times)
        self.node.bundle()

    def close(self, number: int, **fields: Any) -> None:
        """Close the issue as a person, at a later time than the last occurrence."""
        time.sleep(A_SECOND)
        self.shop.act("close", number, **fields)

    def group(self) -> str:
        return self.node.error(self.name)["group"]

    def stays(self, state: str, reason: str) -> None:
        """Wait until the error is in this state, and check that two more bundles do not change it."""
        self.node.wait_state(self.name, state, reason)
        self.node.bundles()
        row = self.node.error(self.name)
        assert (row["state"], row["reason"]) == (state, reason)

    def issue(self, number: int) -> dict[str, Any]:
        return self.shop.issue(number)

    def issues(self) -> list[dict[str, Any]]:
        """Issues whose title contains its name."""
        return [each for each in self.shop.issues() if self.name in each["title"].split(":")[0]]

    def wait(self, number: int, look: Callable[[dict[str, Any]], object], what: str) -> dict[str, Any]:
        """Wait until `look` returns True for the issue."""

        def looked() -> dict[str, Any] | None:
            issue = self.issue(number)
            return issue if look(issue) else None

        found = eventually(looked, what, shown=lambda: f"{self.issue(number)}\n{self.node.story()}")
        assert found is not None
        return found


def comments(issue: dict[str, Any]) -> list[str]:
    return [each["body"] for each in issue["comment_list"]]


def is_open(issue: dict[str, Any]) -> bool:
    return issue["state"] == "open"


@pytest.fixture(scope="module")
def common(hub: Hub, tmp_path_factory: pytest.TempPathFactory) -> Generator[FilingNode]:
    """One node for all bugs that use the default settings."""
    with FilingNode(tmp_path_factory.mktemp("node"), new_shop(hub)) as node:
        yield node


@pytest.fixture
def bug(common: FilingNode) -> Bug:
    return Bug(common, common.shop)


# No issue exists.


@pytest.mark.long
def test_new_issue_has_the_exact_count_and_our_labels(bug: Bug) -> None:
    number = bug.filed()
    issue = bug.issue(number)
    assert count_in(issue) == 3
    assert {label["name"] for label in issue["labels"]} >= {"error-aggregator", "bug"}
    claim = bug.shop.claim(bug.group())
    assert (claim["state"], claim["number"]) == ("filed", number)


# Our issue is open.


@pytest.mark.long
def test_open_issue_is_updated_without_a_comment_when_its_count_gains_a_digit(bug: Bug) -> None:
    number = bug.filed()
    bug.occur(4)
    bug.node.bundles()
    assert count_in(bug.issue(number)) == 3  # a change from 7 does not add a digit
    words = bug.issue(number)["body"] + "\nSeen by alice, too."
    bug.shop.act("edit", number, body=words)
    bug.occur(5)
    issue = bug.wait(number, lambda issue: count_in(issue) == 12, "12 occurrences in the body")
    assert "Seen by alice, too." in issue["body"]
    assert comments(issue) == []
    assert len(bug.issues()) == 1


@pytest.mark.long
def test_open_issue_is_updated_at_most_once_per_interval(start: Start, shop: Shop) -> None:
    bug = Bug(start({"filing.update_interval": "1h"}), shop)
    number = bug.filed()
    bug.occur(20)
    bug.node.bundles()
    assert count_in(bug.issue(number)) == 3
    assert bug.node.error(bug.name)["count"] == 23


# The issue was closed as completed, and the error occurred again.


@pytest.mark.long
def test_occurrence_before_the_issue_was_closed_is_no_regression(bug: Bug) -> None:
    number = bug.filed()
    bug.occur()
    bug.close(number)
    bug.node.restart()  # the node checks everything again
    bug.node.bundles()
    assert not is_open(bug.issue(number))


@pytest.mark.long
def test_occurrence_within_the_grace_period_after_closing_is_no_regression(
    start: Start, shop: Shop
) -> None:
    bug = Bug(start({"filing.closing_grace": "1h"}), shop)
    number = bug.filed()
    bug.close(number)
    bug.occur_later(3)
    bug.stays("filed", "CLOSED_GRACE")
    assert not is_open(bug.issue(number))


@pytest.mark.long
def test_issue_and_regression_comment_link_to_the_page(start: Start, shop: Shop) -> None:
    bug = Bug(start({"web.url": "https://errors.example/", "filing.closing_grace": "0s"}), shop)
    number = bug.filed()
    bug.close(number)
    bug.occur_later()
    bug.wait(number, comments, "commented")
    issue = bug.issue(number)
    for text in (issue["body"], *comments(issue)):
        assert "](https://errors.example/errors/" in text


def test_completed_issue_is_reopened_with_one_comment_when_its_error_returns(bug: Bug) -> None:
    number = bug.filed()
    bug.close(number)
    bug.occur_later()
    bug.wait(number, is_open, "reopened")
    bug.node.bundles()
    issue = bug.issue(number)
    assert len(comments(issue)) == 1
    assert count_in(issue) == 4
    assert len(bug.issues()) == 1


# The issue was closed as not planned.


@pytest.mark.long
def test_issue_that_a_writer_closed_as_not_planned_is_never_filed_again(bug: Bug) -> None:
    number = bug.filed()
    bug.close(number, state_reason="not_planned")
    bug.occur_later(20)
    bug.stays("refused", "NOT_PLANNED")
    bug.node.restart()
    bug.occur(20)
    bug.stays("refused", "NOT_PLANNED")
    assert not is_open(bug.issue(number))
    assert len(bug.issues()) == 1


@pytest.mark.long
def test_issue_that_a_triager_closed_as_not_planned_stays_closed(bug: Bug) -> None:
    number = bug.filed()
    bug.close(number, login="trent", state_reason="not_planned")
    bug.occur_later()
    bug.stays("refused", "NOT_PLANNED")
    assert len(bug.issues()) == 1


# The issue was closed as a duplicate.


@pytest.mark.long
def test_duplicate_of_an_open_issue_stays_closed_and_gets_no_new_one(bug: Bug) -> None:
    number = bug.filed()
    canonical = bug.shop.act("open", title="The shop is down", body="All of it")["number"]
    bug.close(number, duplicate_of=canonical)
    bug.occur_later(2)
    bug.node.bundles()
    assert not is_open(bug.issue(number))
    assert len(bug.issues()) == 1


@pytest.mark.long
def test_duplicate_is_reopened_if_the_error_returns_after_the_other_issue_was_closed(bug: Bug) -> None:
    number = bug.filed()
    canonical = bug.shop.act("open", title="The shop is down", body="All of it")["number"]
    bug.close(number, duplicate_of=canonical)
    bug.shop.act("close", canonical)
    bug.occur_later()
    bug.wait(number, is_open, "reopened")
    assert not is_open(bug.issue(canonical))


# The issue was deleted or transferred.


@pytest.mark.long
def test_a_deleted_issue_is_never_filed_again_until_an_operator_refiles_it(bug: Bug) -> None:
    number = bug.filed()
    bug.shop.act("delete", number)
    bug.occur_later(20)
    bug.stays("refused", "GONE")
    bug.node.restart()
    bug.occur(3)
    bug.stays("refused", "GONE")
    assert len(bug.issues()) == 1
    bug.node.cli("refile", bug.node.error(bug.name)["signature"])
    bug.node.wait_state(bug.name, "filed")
    assert len([each for each in bug.shop.open_issues() if bug.name in each["title"]]) == 1
    assert bug.node.error(bug.name)["issue"]["number"] != number


@pytest.mark.long
def test_node_follows_an_issue_that_was_transferred_to_another_of_its_repositories(
    start: Start, shop: Shop
) -> None:
    other = Shop(shop.hub, f"{shop.name}-2")
    shop.hub.steer("/repositories", {"full_name": other.name})
    bug = Bug(start({"github.routes": {"warehouse": other.name}}), shop)
    number = bug.filed()
    there = bug.shop.act("transfer", number, to=other.name)
    bug.occur_later(10)
    moved = Bug(bug.node, other)
    moved.wait(
        there["number"], lambda issue: count_in(issue) == 13, "the status is kept up where the issue is"
    )
    assert shop.open_issues() == []
    assert len(other.open_issues()) == 1


@pytest.mark.long
def test_issue_that_was_transferred_elsewhere_is_left_alone(start: Start, shop: Shop) -> None:
    other = Shop(shop.hub, f"{shop.name}-2")
    shop.hub.steer("/repositories", {"full_name": other.name})
    bug = Bug(start(), shop)
    number = bug.filed()
    there = bug.shop.act("transfer", number, to=other.name)
    bug.occur_later(10)
    bug.node.wait_reason(bug.name, "TRANSFERRED")
    bug.node.bundles()
    assert count_in(other.issue(there["number"])) == 3
    assert shop.open_issues() == []
