"""Pull requests stay few, small and right."""

import random

import pytest

from aggregator.pulls.calls import Pull, Pulls
from aggregator.pulls.fix import Change, Checked
from aggregator.pulls.proposing.propose import why_wrong
from aggregator.pulls.proposing.restraint import is_off, room, why_ask, why_off, why_wait
from aggregator.state import SharedState

RUNS = 20_000


def share_off(right: float, proposals: int) -> float:
    """The share of runs in which a fixer that is `right` this often is off after so many proposals."""
    draw = random.Random(1)
    return sum(is_off(draw.random() < right for _ in range(proposals)) for _ in range(RUNS)) / RUNS


@pytest.mark.long
def test_breaker_stops_a_bad_fixer_soon_and_leaves_a_good_one_on() -> None:
    assert share_off(0.9, 100) < 0.05
    assert share_off(0.4, 15) > 0.9


def test_breaker_counts_all_repositories_and_begins_anew_after_a_reset() -> None:
    shared = SharedState()

    def decide(kind: str, subject: str, value: object) -> None:
        shared.put_decision(shared.decide(kind, subject, value, "alice"))

    for number in range(1, 5):
        assert not why_off("yaml-tabs", shared)
        failed = {
            "state": "failed",
            "fixer": "yaml-tabs",
            "number": number,
            "at": number,
            "checks": "red",
        }
        decide("pull", f"group{number} acme/app{number % 2}", failed)
    assert "pulls reset yaml-tabs" in why_off("yaml-tabs", shared)
    assert not why_off("python-package", shared)
    decide("breaker", "yaml-tabs", 4)
    assert not why_off("yaml-tabs", shared)
    for number in range(5, 8):
        assert not why_wait("yaml-tabs", shared, "acme/app")
        decide(
            "pull",
            f"group{number} acme/app",
            {"state": "draft", "fixer": "yaml-tabs", "number": number, "at": 9},
        )
    assert "#5, #6, #7 have not finished" in why_wait("yaml-tabs", shared, "acme/app")


def test_three_pull_requests_an_hour_and_ten_a_day() -> None:
    def listed(*ages: float, branch: str = "error-aggregator/fix/x") -> Pulls:
        def pull(number: int, age: float) -> Pull:
            return Pull(
                number=1,
                node_id="",
                branch=f"{branch}{number}",
                head="",
                open=False,
                draft=False,
                merged=False,
                created_at=1e9 - age,
                closed_at=0,
            )

        return Pulls(tuple(pull(*each) for each in enumerate(ages)), 1e9)

    assert room(listed(), {}, "bot") == 3
    assert room(listed(10, 20, 30), {}, "bot") == 0
    assert room(listed(10, 4000), {}, "bot") == 2
    assert room(listed(*[5000] * 9), {}, "bot") == 1
    assert room(listed(*[90_000] * 50), {}, "bot") == 3
    assert room(listed(10, 20, 30, branch="feature"), {}, "bot") == 3


def test_operator_approves_large_and_risky_changes() -> None:
    for paths, asks in (
        (["pyproject.toml", "uv.lock"], False),
        (["a", "b", "c", "d", "e"], True),
        ([".github/workflows/ci.yml"], True),
        (["shop/migrations/0001_first.py"], True),
        (["deploy/prod/app.yaml"], True),
        ([".github"], True),
        (["ci/Jenkinsfile.release"], True),
        ([".azure-pipelines/build.yaml"], True),
        ([".gitlab/ci/test.yml"], True),
        (["db/migrate/1_first.rb"], True),
        (["shop/alembic/versions/1_first.py"], True),
    ):
        assert bool(why_ask([Change(path, b"") for path in paths], ["deploy/*"])) is asks, paths


def test_approval_of_many_protected_files_does_not_cover_another_one() -> None:
    migrations = [Change(f"migrations/{number}.py", b"") for number in range(4)]
    lasts = ("app.py", "migrations/4.py", ".github/workflows/ci.yml")
    assert len({why_ask([*migrations, Change(last, b"")], ()) for last in lasts}) == 3


def test_output_of_a_failed_check_loses_words_that_look_random() -> None:
    output = "cannot reach https://index.example/q7Zx9Kp2Vw4Rt8LmN3bY/simple"
    why = why_wrong(Checked(failed_before=True, passed_after=False, changes=(), output=output))
    assert "cannot reach" in why
    assert "q7Zx9Kp2Vw4Rt8LmN3bY" not in why
