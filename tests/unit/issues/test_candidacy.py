"""A node that cannot file withdraws for a while, so that the next candidate files."""

import pytest

from aggregator.base.reason import Reason
from aggregator.issues.creating.election import LONGEST, SHORTEST, Troubles
from aggregator.issues.task import Outcome

PLACE = "Acme/App"
DAY = 86_400.0  # seconds


def came_to(*reasons: Reason) -> list[Outcome]:
    return [Outcome("s1-a", PLACE, "waiting", reason) for reason in reasons]


@pytest.mark.parametrize(
    ("reasons", "trouble"),
    [
        ([Reason.BAD_CREDENTIALS], Reason.BAD_CREDENTIALS),
        ([Reason.GITHUB_AWAY], Reason.GITHUB_AWAY),
        ([Reason.CREATED, Reason.CLAIM_REFUSED], Reason.CLAIM_REFUSED),
        ([Reason.CLAIM_REFUSED, Reason.CREATED], None),
        ([Reason.RATE_LIMITED], None),  # all nodes can share one token
        ([Reason.REJECTED], None),  # this concerns only one issue
        ([Reason.CAP_REACHED], None),
        ([], None),
    ],
)
def test_node_withdraws_if_its_last_outcome_shows_that_it_cannot_file(
    reasons: list[Reason], trouble: Reason | None
) -> None:
    troubles = Troubles()
    troubles.learn(came_to(*reasons), 900.0, 0.0)
    assert troubles.why_not("acme/APP", 1.0) is trouble
    assert troubles.why_not("acme/other", 1.0) is None


def test_node_is_a_candidate_again_later_but_shows_its_problem_until_it_files() -> None:
    troubles = Troubles()
    assert troubles.learn(came_to(Reason.FORBIDDEN), 900.0, 0.0) == {"acme/app": Reason.FORBIDDEN}
    assert troubles.why_not(PLACE, LONGEST - 1) is Reason.FORBIDDEN
    assert troubles.why_not(PLACE, LONGEST + 1) is None
    assert troubles.known == {"acme/app": Reason.FORBIDDEN}
    assert troubles.learn(came_to(Reason.FORBIDDEN), 900.0, DAY) == {}  # the log need not repeat it
    assert troubles.why_not(PLACE, DAY + 1) is Reason.FORBIDDEN
    troubles.learn(came_to(Reason.CREATED), 900.0, 2 * DAY)
    assert troubles.known == {}


@pytest.mark.parametrize(
    ("trouble", "known"),
    [
        (Reason.GITHUB_AWAY, {}),
        (Reason.BAD_CREDENTIALS, {}),
        # reading shows nothing about the right to write
        (Reason.FORBIDDEN, {"acme/app": Reason.FORBIDDEN}),
    ],
)
def test_an_outage_is_over_when_github_answers_although_nothing_has_to_be_written(
    trouble: Reason, known: dict[str, Reason]
) -> None:
    troubles = Troubles()
    troubles.learn(came_to(trouble), 900.0, 0.0)
    troubles.learn(came_to(Reason.NOT_ELECTED), 900.0, 900.0)
    assert troubles.known == {"acme/app": trouble}
    troubles.learn(came_to(Reason.UP_TO_DATE), 900.0, 1800.0)
    assert troubles.known == known


def test_new_token_makes_the_node_a_candidate_at_once() -> None:
    troubles = Troubles()
    troubles.learn(came_to(Reason.BAD_CREDENTIALS), 900.0, 0.0)
    troubles.clear()
    assert troubles.why_not(PLACE, 1.0) is None


@pytest.mark.parametrize(("interval", "seconds"), [(1.0, SHORTEST), (60.0, 60.0), (900.0, LONGEST)])
def test_node_withdraws_for_less_than_a_usual_interval(interval: float, seconds: float) -> None:
    troubles = Troubles()
    troubles.learn(came_to(Reason.FORBIDDEN), interval, 0.0)
    assert troubles.why_not(PLACE, seconds - 1) is Reason.FORBIDDEN
    assert troubles.why_not(PLACE, seconds + 1) is None
