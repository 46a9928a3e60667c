"""The filters of the error list, and the words about a search that finds nothing."""

from types import SimpleNamespace

import pytest
import trio
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

from aggregator.state import Fact, FactKey, IssueState, merge_subject
from aggregator.state.declaration import as_value
from aggregator.state.triage import Assigned
from node.api.client import Refused
from node.api.schemas.errors import FILTERS_HEADER, ErrorFilter
from node.api.words.search import explain_no_match
from tests.integration.api.test_control import serving
from tests.integration.search_world import World
from tests.integration.view import NOW, REPOSITORY
from tests.unit.factories import name

WORDS = " A search for words reads only a few occurrences of each error, so try the whole message."


@pytest.fixture
def world(tmp_path):
    return World(tmp_path)


def assign(world, group, issue, *logins):
    world.decide("assignees", f"{group} {REPOSITORY}", as_value(Assigned(issue, logins)))


async def list_numbers(world, **wanted):
    return sorted(number for number, _ in await world.found(**wanted))


async def test_assignee_is_a_whole_login_in_any_letter_case(world):
    for number in range(1, 5):
        world.occur(number, 3, service=f"app{number}")
    for number, logins in {1: ["Alice"], 2: ["bob", "Alice"], 3: []}.items():
        world.file(number, 10 + number)
        assign(world, name(number), 10 + number, *logins)
    for login, numbers in {"alice": [1, 2], "@ALICE": [1, 2], "bob": [2], "ali": [], "@": []}.items():
        assert await list_numbers(world, assignee=login) == numbers, login
        assert await list_numbers(world, text=f"assignee:{login}") == numbers, login
    assert await list_numbers(world, text="assignee:alice service:app2", state="filed") == [2]


async def test_assignee_of_an_earlier_issue_does_not_count(world):
    world.occur(1, 3)
    world.file(1, 12)
    assign(world, name(1), 11, "alice")
    assert await world.found(assignee="alice") == []


async def test_merged_errors_have_the_assignees_of_their_common_issue(world):
    world.occur(1, 3)
    world.occur(2, 4)
    world.file(2, 12)
    assign(world, name(2), 12, "alice")
    world.decide("merge", merge_subject(name(1), name(2)), True)
    [row] = (await world.page(assignee="alice")).rows
    assert (row.members, row.matched, row.assignees) == (2, 7, ["alice"])


async def test_errors_of_an_outage_have_its_assignees_unless_they_have_their_own_issue(world):
    cause = "db" * 8
    for number in range(7):
        world.occur(number, 5, cause=cause)
    world.file(6, 3)
    assign(world, name(6), 3, "bob")
    await world.issues.outages.review()
    world.known.shared.put_fact(FactKey(REPOSITORY, f"c1-{cause}"), Fact(IssueState.FILED, NOW, 8))
    assign(world, f"c1-{cause}", 8, "alice")
    for login, members in {"alice": 6, "bob": 1}.items():
        [row] = (await world.page(assignee=login)).rows
        assert (row.members, row.assignees) == (members, [login])


@pytest.mark.long
@pytest.mark.parametrize(
    ("wanted", "text"),
    [
        ({}, "No errors occurred in the last 24 hours."),
        ({"since": "36h"}, "No errors occurred in the last 36 hours."),
        ({"since": "62h"}, "No errors occurred in the last 62h."),
        ({"text": "timeout"}, 'No errors match "timeout" in the last 30 days.' + WORDS),
        (
            {"text": '"no route"', "since": "90d"},
            'No errors match "no route" in the last 30 days.' + WORDS,
        ),
        ({"text": "a\x1b\nb", "since": "1h"}, 'No errors match "a\ufffd b" in the last hour.' + WORDS),
        ({"change": "rising", "since": "yesterday"}, "No rising errors occurred since yesterday."),
        (
            {"state": "new", "since": "7d"},
            'No errors match the state "below-threshold" in the last 7 days.',
        ),
        (
            {"text": "release:2", "service": "shop"},
            'No errors match "release:2" and the service "shop" in the last 30 days. '
            "A filter by service or release needs the whole name.",
        ),
        (
            {"assignee": "kim"},
            'No errors match the assignee "kim" in the last 24 hours. '
            "Only an error with an issue can match a filter by assignee.",
        ),
        (
            {"text": "state:due"},
            'No errors match "state:due" in the last 30 days. '
            "The search text cannot filter by state. Use the option or filter of that name.",
        ),
    ],
)
async def test_empty_result_names_the_search_its_period_and_only_the_given_filters(world, wanted, text):
    assert explain_no_match(ErrorFilter(**wanted), await world.page(**wanted)) == text


async def test_answer_of_a_node_that_has_ignored_a_filter_is_refused(tmp_path):
    answer = JSONResponse([], headers={FILTERS_HEADER: "service,state"})
    older = SimpleNamespace(application=Starlette(routes=[Route("/v1/errors", lambda _: answer)]))
    async with serving(older, tmp_path / "control.sock") as client:
        assert await trio.to_thread.run_sync(client.errors, ErrorFilter(service="shop")) == []
        with pytest.raises(Refused, match="too old to filter by assignee: restart the node"):
            await trio.to_thread.run_sync(client.errors, ErrorFilter(assignee="ann"))
