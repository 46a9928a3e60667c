"""The history in the agent's task is bounded and optional. `tests/integration/pulls` reads it from the stand-in."""

import pytest
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.github.calls import Compute
from aggregator.github.failures import NotSent
from aggregator.pulls.agent.history import History, add_history
from aggregator.pulls.calls import ListPatches, ListPulls, Patch, Pull, Pulls, branch_of
from aggregator.pulls.fix import Reported
from aggregator.state import SharedState
from tests.unit.pull_desk import FIX

ERROR = replace(FIX, task="Task\n", reported=Reported(places=(("cart.py", 2),), commit="a" * 40))


def closed_pull(number, group="", **fields):
    usual = {
        "node_id": "",
        "head": "",
        "open": False,
        "draft": False,
        "merged": True,
        "title": f"Title {number}",
    }
    return Pull(
        number=number,
        branch=branch_of(group or f"s1-{number}"),
        created_at=0,
        closed_at=1,
        **usual | fields,
    )


def write_task(pulls=None, patches=None):
    """A request for which no answer is given fails."""
    answers = {ListPulls: pulls and Pulls(tuple(pulls), 0), ListPatches: patches}
    steps = add_history(ERROR, History("acme/shop", "b" * 40, SharedState()))

    def answer(call):
        if isinstance(call, Compute):
            return steps.send(call.work())
        found = answers[type(call)]
        return steps.send(found) if found else steps.throw(NotSent(Reason.GITHUB_AWAY))

    def run(call):
        while True:
            call = answer(call)

    with pytest.raises(StopIteration) as end:
        run(next(steps))
    return end.value.value.task


def test_failed_requests_only_cost_their_diffs():
    task = write_task()
    assert task.startswith("Task\n")
    assert task.endswith("## aaaaaaaaaaaa\n\nCI failed on this commit.\n")


def test_task_has_the_three_newest_closed_fixes_with_bounded_diffs():
    pulls = [
        closed_pull(9, outsider="stranger"),
        closed_pull(8, open=True),
        closed_pull(7, "revert-5"),
        closed_pull(6, merged=False),
        *map(closed_pull, (5, 4, 3)),
    ]
    task = write_task(pulls, (Patch("cart.py", "+line\n" * 100_000), Patch("tax.py", "+other")))
    fixes = [each.split("\n\n")[:2] for each in task.split("## Pull request ")[1:]]
    assert fixes == [
        ['6: "Title 6"', "It was closed without a merge."],
        ['5: "Title 5"', "It was merged, and then reverted."],
        ['4: "Title 4"', "It was merged. Whether it worked is not known."],
    ]
    assert "+other" not in task
    assert len(task) < 20_000


def test_commit_that_changed_no_failing_file_shows_its_other_code():
    task = write_task(patches=(Patch("size.py", "+w + h"), Patch("docs/notes.md", "+note")))
    assert "--- size.py\n+w + h" in task
    assert 'Other files that changed: "docs/notes.md".' in task
