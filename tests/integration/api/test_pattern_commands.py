"""`merge --like` and `split` for errors that have issues."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio
from starlette.applications import Starlette

from aggregator.state import issue_subject, joined
from node.api.client import Refused
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.patterns import PatternRequest
from node.api.triage.pattern_commands import PatternCommands
from node.api.triage.splits import split
from node.cli.triage.patterns import merge_text
from node.grouping.patterns.service import PatternService
from tests.integration.api.test_control import serving
from tests.integration.view import REPOSITORY, FakeView
from tests.unit.factories import name, tally

LIKE = PatternRequest(text="no seat for *")


@pytest.fixture
def view(tmp_path):
    """Three errors with the issues 1 to 3."""
    view = FakeView(tmp_path)
    for number, user in enumerate(("ann", "bob", "eve"), 1):
        view.count(tally(number, 5, title=f"Error: no seat for {user}"), number=number)
        view.file(number, number)
    patterns = PatternService(view.known, view.services.state, view.store, view.clock)
    view.services = replace(view.services, patterns=patterns)
    return view


@pytest.mark.long
@pytest.mark.parametrize(
    ("subject", "other", "staying"),
    [
        ("#1", "", []),
        ("#2", "", [1, 3]),
        ("#1", "#2", [1, 3]),
        (name(2), "1", [1, 3]),
        (name(1), "", [2, 3]),
    ],
)
async def test_only_the_issue_that_stays_stands_for_the_pattern(view, subject, other, staying):
    commands = PatternCommands(view.services)
    pattern = (await commands.merge_like(LIKE)).pattern.name
    ruled = await split(view.services, DecisionRequest(action="split", subject=subject, other=other), "")
    assert joined(view.known.shared, pattern) == {pattern, *map(name, staying)}
    assert ruled.pattern.split == (ruled.subject == pattern) == (not staying)


@pytest.mark.parametrize("declined", [1, 2])
async def test_merge_says_which_issue_stays_and_whether_it_was_declined(view, declined):
    await view.services.state.decide(
        "suppress", issue_subject(name(declined), REPOSITORY), "NOT_PLANNED"
    )
    text = merge_text(await PatternCommands(view.services).merge_like(LIKE))
    assert (f"The oldest issue will stay: {REPOSITORY}#1." in text) == (declined == 2)
    assert ("The whole pattern is declined" in text) == (declined == 1)


async def test_node_without_the_route_is_called_too_old(tmp_path):
    async with serving(SimpleNamespace(application=Starlette()), tmp_path / "control.sock") as client:
        with pytest.raises(Refused, match="too old for this: restart the node"):
            await trio.to_thread.run_sync(client.merge_like, LIKE)
