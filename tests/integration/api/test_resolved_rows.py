"""Lists and histories show what was resolved, what has returned, and who did it."""

import pytest

from aggregator.state import Fact, FactKey, IssueState
from aggregator.state.closing import Closing
from aggregator.state.declaration import as_value
from node.api.commands import Commands
from node.api.queries import Queries
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.errors import ErrorFilter
from node.api.words.answers import author_text, decision_text
from node.cli.triage.decisions import write_answer
from tests.integration.view import NOW, REPOSITORY, FakeView, examine
from tests.unit.factories import name, tally


class Triage(FakeView):
    pages = 0

    def occur(self, number, **more):
        self.clock.time += 1
        self.pages += 1
        self.count(
            tally(number, 3, first=self.clock.time, last=self.clock.time, **more), number=self.pages
        )

    async def decide(self, action, *numbers, **more):
        self.clock.time += 1
        first, *further = map(name, numbers)
        request = DecisionRequest(action=action, subject=first, further=further, **more)
        return await Commands(self.services, examine).decide(request, "ann")

    async def close(self, number, issue, repository=REPOSITORY):
        closing = Closing(issue, f"{repository}#{issue}", int(self.clock.time), "completed", "fixed")
        await self.services.state.decide("closing", f"{name(number)} {repository}", as_value(closing))

    async def rows(self, state):
        page = await Queries(self.services).search(ErrorFilter(state=state))
        return {int(row.signature[3:], 16): row for row in page.rows}


@pytest.fixture
def view(tmp_path):
    return Triage(tmp_path)


async def test_resolved_and_closed_errors_leave_only_the_active_list_until_they_return(view):
    for number in range(1, 5):
        view.occur(number)
    view.file(2, 7)
    await view.decide("resolve", 1)
    await view.close(2, 7)
    await view.decide("mute", 3)
    for state, numbers in {
        "active": {4},
        "resolved": {1, 2},
        "unmuted": {1, 2, 4},
        "active,filed": {2, 4},
        "resolved,muted": {1, 2, 3},
        "": {1, 2, 3, 4},
    }.items():
        assert (await view.rows(state)).keys() == numbers, state
    assert "already resolved" in write_answer(await view.decide("resolve", 1, 2), has_several=True)
    view.clock.time += 1_000
    view.occur(1)
    view.occur(2)
    rows = await view.rows("active")
    assert {number: row.regression for number, row in rows.items()} == {1: True, 2: True, 4: False}
    assert (rows[1].reason, rows[2].reason) == ("DUE", "REOPENING")


@pytest.mark.parametrize("action", ["unresolve", "refile"])
async def test_resolved_error_can_be_made_due_again(view, action):
    view.occur(1)
    await view.decide("resolve", 1)
    assert (await view.rows("resolved"))[1].reason == "RESOLVED"
    await view.decide(action, 1)
    assert (await view.rows("active"))[1].state == "due"


async def test_error_stays_active_while_one_of_its_issues_is_open(view):
    view.occur(1)
    view.file(1, 7)
    view.known.shared.put_fact(FactKey("acme/billing", name(1)), Fact(IssueState.FILED, NOW, 2))
    await view.close(1, 7)
    assert await view.rows("active")
    assert [each.number for each in (await view.decide("resolve", 1)).issues] == [2]
    assert not await view.rows("active")


async def test_one_error_of_an_outage_resolves_the_outage(view):
    for number in range(6):
        view.occur(number, cause="db" * 8)
    await view.issues.outages.cover_new_errors()
    assert write_answer(await view.decide("resolve", 3), has_several=False).startswith("The outage c1-")
    (row,) = (await view.rows("resolved")).values()
    assert (row.members, row.resolved, row.reason) == (6, True, "RESOLVED")
    assert not await view.rows("active,due")
    assert not (await Queries(view.services).dry_run()).planned
    view.occur(0, cause="db" * 8)
    assert [row.state for row in (await view.rows("active")).values()] == ["due"]


async def test_history_and_activity_name_each_command_once(view):
    await view.services.state.decide("machine", "alice", "web-1")
    view.occur(1)
    view.occur(2)
    await view.decide("mute", 1, 2, until="time", seconds=7_200)
    await view.decide("merge", 1, other=name(2))
    await view.decide("unmute", 2)
    await view.decide("resolve", 2)
    queries = Queries(view.services)
    assert [each.text for each in (await queries.show(name(2))).events[2:]] == [
        f"{each} by ann on web-1" for each in ("Muted for 2 hours", "Merged", "Unmuted", "Resolved")
    ]
    rows = await queries.decisions(history=True)
    assert [decision_text(each).split()[0] for each in rows] == [
        "muted",
        "merged",
        "unmuted",
        "resolved",
    ]
    assert {author_text(each) for each in rows} == {"by ann on web-1"}
    assert [each.kind for each in await queries.decisions()] == ["merge"]
