"""Tests of the demo's verdict: it must describe every kind of wrong result."""

from collections.abc import Callable

import msgspec
import pytest

from aggregator.issues.text.issue_status import IssueStatus
from aggregator.issues.text.status_text import status_line
from node.api.schemas.errors import ErrorRow, IssueRef
from tests.demo.cast import Bug
from tests.demo.hub import Issue
from tests.demo.verdict import Facts, judge
from tests.unit.issues.text.test_render import BUNDLE

BUG = Bug("checkout", "PaymentError", "high", "with its cause")
RARE = Bug("greeting", "KeyError", "high", "only once")
PEERS = {"id-alice": "alice", "id-bob": "bob"}


def error(
    bug: Bug, count: int, issue: int = 0, state: str = "filed", nodes: str = "alice bob"
) -> ErrorRow:
    return ErrorRow(
        signature=f"s1-{bug.name}", group=f"s1-{bug.name}", title=f"{bug.type}: it broke in pay", count=count,
        total=count, nodes=[f"id-{name}" for name in nodes.split()], machines=[], services={bug.name: count},
        releases={}, first_seen="", last_seen="", severity=bug.severity, threshold=3, state=state, reason="UP_TO_DATE",
        issue=IssueRef("acme/shop", issue, "") if issue else None,
    )  # fmt: skip


def issue(number: int, says: int) -> Issue:
    line = status_line(BUNDLE, IssueStatus(count=says, first=0, last=0))
    return Issue(number, "PaymentError: it broke", ("error-aggregator", "severity:high"), line, "open")


OFTEN, ONCE = error(BUG, 4, 1), error(RARE, 1, state="new", nodes="bob")
RIGHT = Facts(
    did={"checkout": {"alice": 3, "bob": 1}, "greeting": {"bob": 1}},
    errors={"alice": [OFTEN, ONCE], "bob": [OFTEN, ONCE]},
    issues=[issue(1, 4)],
    filers={1: "bob"},
    peers=PEERS,
    asked_for=2,
    lost=1,
)


def problems(facts: Facts) -> list[str]:
    return judge((BUG, RARE), facts)[1]


def test_right_result_has_no_problems_and_complete_rows() -> None:
    rows, wrong = judge((BUG, RARE), RIGHT)
    assert wrong == []
    assert [(row.happened, row.counted, row.issue, row.issue_says) for row in rows] == [
        (4, 4, 1, 4),
        (1, 1, 0, 0),
    ]
    assert [(row.reported_on, row.filed_by) for row in rows] == [
        (["alice", "bob"], "bob"),
        (["bob"], ""),
    ]
    assert rows[0].counts == {"alice": 4, "bob": 4}


def did(checkout: dict[str, int]) -> dict[str, dict[str, int]]:
    return {"checkout": checkout, "greeting": {"bob": 1}}


def on_bob(*rows: ErrorRow) -> dict[str, list[ErrorRow]]:
    """A result in which only bob shows other errors."""
    return {"alice": [OFTEN, ONCE], "bob": list(rows)}


WRONG: dict[str, tuple[Callable[[Facts], Facts], str]] = {
    "one too many": (
        lambda f: f._replace(did=did({"alice": 3})),
        "happened 3 times, but alice counted 4",
    ),
    "one lost": (lambda f: f._replace(did=did({"alice": 5})), "happened 5 times, but issue #1 says 4"),
    "lost on one node": (
        lambda f: f._replace(errors=on_bob(error(BUG, 3, 1), ONCE)),
        "4 times, but bob counted 3",
    ),
    "missing on one node": (
        lambda f: f._replace(errors=on_bob(OFTEN)),
        "happened 1 time, but bob counted 0",
    ),
    "nothing happened": (
        lambda f: f._replace(did={"checkout": {"bob": 4}}),
        "greeting: has not happened at all",
    ),
    "on another node": (
        lambda f: f._replace(errors=on_bob(error(BUG, 4, 1, nodes="alice"), ONCE)),
        "happened on alice, bob, but bob shows it on alice",
    ),
    "two issues": (
        lambda f: f._replace(issues=[issue(1, 4), issue(2, 4)]),
        "checkout: has 2 issues, but should have 1",
    ),
    "no issue": (lambda f: f._replace(issues=[]), "checkout: has 0 issues, but should have 1"),
    "an issue without a filer": (lambda f: f._replace(filers={}), "no node created issue #1"),
    "two names": (
        lambda f: f._replace(errors=on_bob(error(BUG, 2, 1), error(BUG, 2, 1), ONCE)),
        "bob shows this bug as 2 errors",
    ),
    "another severity": (
        lambda f: f._replace(errors=on_bob(msgspec.structs.replace(OFTEN, severity="low"), ONCE)),
        "severity is low on bob, but should be high",
    ),
    "filed too early": (
        lambda f: f._replace(errors=on_bob(OFTEN, error(RARE, 1, state="due", nodes="bob"))),
        "greeting: state is due on bob, but should be new",
    ),
    "unknown to a node": (
        lambda f: f._replace(errors=on_bob(error(BUG, 4), ONCE)),
        "bob does not know issue #1",
    ),
    "closed": (
        lambda f: f._replace(issues=[issue(1, 4)._replace(state="closed")]),
        "issue #1 is closed",
    ),
    "asked too often": (
        lambda f: f._replace(asked_for=3),
        "GitHub received 3 requests for a new issue, but 2 were needed",
    ),
    "an unknown error": (
        lambda f: f._replace(errors=on_bob(OFTEN, ONCE, error(BUG._replace(type="OSError"), 1))),
        "no program reported this error, but it was counted: OSError",
    ),
    "an unknown issue": (
        lambda f: f._replace(issues=[*f.issues, issue(2, 1)._replace(title="OSError: no")]),
        "no program reported this error, but it has an issue: OSError",
    ),
}


@pytest.mark.long
@pytest.mark.parametrize("name", WRONG)
def test_verdict_describes_each_kind_of_wrong_result(name: str) -> None:
    change, expected = WRONG[name]
    assert any(expected in problem for problem in problems(change(RIGHT))), problems(change(RIGHT))
