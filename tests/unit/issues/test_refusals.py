"""When GitHub counts as refusing new issues, and which event follows."""

import pytest

from aggregator.base.reason import Reason
from aggregator.issues.creating.refusals import Refusal, Refusals
from aggregator.issues.task import Outcome
from aggregator.notify.events import OUTAGE, Dedup

SHOP = "Acme/Shop"
DUE = {(SHOP, "cart")}


def outcome(reason, text="", again=0.0, group="cart"):
    return Outcome(group, SHOP, "waiting", reason, again=again, text=text)


def list_failures(refusals, last):
    dedup = Dedup()
    dedup.learn(refusals.restate([last]), 0.0)
    return [each.outcome.text for each in dedup.due(OUTAGE) if each.kind == "failure"]


@pytest.mark.parametrize(
    "reason", [Reason.REJECTED, Reason.FORBIDDEN, Reason.GONE, Reason.CLAIM_REFUSED]
)
def test_certain_refusal_counts_at_once_and_keeps_its_words_while_the_node_waits(reason):
    refusals = Refusals()
    refusals.learn([outcome(reason, "no")], DUE, 0.0)
    refusals.learn([outcome(reason)], DUE, 30.0)
    assert refusals.list_lasting() == [Refusal("acme/shop", reason.name, "no")]
    assert list_failures(refusals, outcome(reason)) == ["no"]


@pytest.mark.parametrize(
    ("reason", "attempts"),
    [(Reason.RATE_LIMITED, 3), (Reason.OUTCOME_UNKNOWN, 2), (Reason.GITHUB_AWAY, 3)],
)
def test_passing_fault_counts_only_after_several_attempts(reason, attempts):
    refusals = Refusals()
    for start in (0.0, 600.0, 1200.0)[:attempts]:
        assert refusals.list_lasting() == []
        refusals.learn([outcome(reason, "later", 600.0)], DUE, start)
        # A run that only waits is no attempt. The client repeats the words of a rate limit.
        waiting = outcome(reason, "later" if reason is Reason.RATE_LIMITED else "", 300.0)
        refusals.learn([waiting], DUE, start + 300.0)
    assert refusals.list_lasting() == [Refusal("acme/shop", reason.name, "later")]
    assert list_failures(refusals, waiting) == ["later"]


def test_rate_limit_that_lets_issues_through_is_no_refusal():
    refusals, limited = Refusals(), outcome(Reason.RATE_LIMITED, "later", 60.0)
    for number in range(5):
        refusals.learn([outcome(Reason.CREATED, group=str(number)), limited], DUE, 60.0 * number)
    assert refusals.list_lasting() == list_failures(refusals, limited) == []


@pytest.mark.parametrize(
    ("outcomes", "due", "stays"),
    [
        ([outcome(Reason.CREATED)], set(), False),
        ([], set(), False),  # The error was muted.
        ([outcome(Reason.FILING_OFF)], DUE, False),
        ([outcome(Reason.CREATED, group="other")], DUE, True),
    ],
)
def test_refusal_ends_when_it_no_longer_holds_its_error_back(outcomes, due, stays):
    refusals = Refusals()
    refusals.learn([outcome(Reason.REJECTED, "no")], DUE, 0.0)
    refusals.learn(outcomes, due, 900.0)
    assert bool(refusals.list_lasting()) is stays
