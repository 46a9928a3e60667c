"""A month of CI gets no wrong verdict. `python -m tests.month --first SEED --seeds 1 --story` explains a failure."""

from math import inf

import pytest

from aggregator.github.calls import Comment
from tests.month import verdicts
from tests.month.actions import VirtualActions
from tests.month.plan import draw_plan
from tests.month.play import play
from tests.month.runner import Runner


@pytest.mark.long
@pytest.mark.parametrize(
    "seed", [14, *(pytest.param(each, marks=pytest.mark.slow) for each in range(1, 6))]
)
def test_a_month_has_no_wrong_verdict(seed):
    """This test is expensive, because flaky tests and reopened issues need weeks of CI runs to show."""
    judge = play(seed)
    assert judge.wrong == {}
    assert sum(course.third_red < inf for course in judge.courses.values()) >= 11


@pytest.mark.long
def test_the_judge_notices_each_kind_of_wrong_verdict():
    plan, github = draw_plan(1), VirtualActions()
    Runner(plan, github).run_all()
    judge = verdicts.Judge(plan, github)
    for word in ("mermaid", "voucher", "nothing", *(each.word for each in plan.flakes)):
        last = github.report_by_hand(word, "", "maintainer")
    github.issues[last].comments += [Comment("<!-- -->\nIt is back.", "maintainer")] * 7
    judge.look(github.world.now)
    early = next(course.third_red for each, course in judge.courses.items() if each.word == "mermaid")
    for at in sorted({at for course in judge.courses.values() for at in course} - {inf}):
        github.world.now = at
        if at == early:
            github.close(1, "completed")
        judge.look(at)
    judge.finish(4_097)
    assert {kind for kind, _ in judge.wrong} == set(verdicts.KINDS)
