"""The API and the notifications show an outage as one thing, and count the month of a job."""

import msgspec
import pytest

from aggregator.notify import NewErrors, new_error
from aggregator.notify.alerts import Spikes
from aggregator.state import Fact, FactKey, IssueState
from aggregator.steps import finish
from node.api.commands import BadRequestError, Commands
from node.api.queries import Queries
from node.api.schemas import DecisionRequest, ErrorFilter, ErrorRow
from node.api.words import state_text
from node.cli.errors import detail_text, errors_table
from tests.integration.view import NOW, REPOSITORY, WINDOW, FakeView, examine
from tests.unit.desk import expire
from tests.unit.factories import name, tally

DAY = 86_400
CAUSE = "db" * 8
OUTAGE = f"c1-{CAUSE}"


def strike(view, numbers, cause=CAUSE):
    for number in numbers:
        view.count(tally(number, 1 + number % 2 * 4, cause=cause, first=NOW, last=NOW), number=number)


async def rows_of(view):
    rows = await Queries(view.services).errors(ErrorFilter())
    return [msgspec.json.decode(row, type=ErrorRow) for row in rows]


async def test_dry_run_plans_one_issue_before_any_tick(tmp_path):
    view = FakeView(tmp_path)
    strike(view, range(30))
    (plan,) = (await Queries(view.services).dry_run()).planned
    assert plan.group == OUTAGE
    assert await Queries(view.services).preview(name(3)) == msgspec.structs.replace(
        plan, reason="OUTAGE"
    )


async def test_each_error_has_a_row_with_the_issue_of_the_outage(tmp_path):
    view = FakeView(tmp_path)
    strike(view, range(7))
    view.file(6, 3)
    await view.issues.outages.cover_new_errors()
    view.known.shared.put_fact(FactKey(REPOSITORY, OUTAGE), Fact(IssueState.FILED, NOW, 8))
    shown = {row.signature: (row.outage, row.issue.number) for row in await rows_of(view)}
    assert shown == {name(number): (OUTAGE, 8) for number in range(6)} | {name(6): ("", 3)}
    assert len((await Queries(view.services).show(OUTAGE[:11])).errors) == 6
    assert view.issues.url_of(name(1), "").endswith("/issues/8")


async def test_list_shows_an_outage_as_one_row_and_show_lists_its_errors(tmp_path):
    view = FakeView(tmp_path)
    strike(view, range(7))
    view.file(6, 3)
    await view.issues.outages.review()
    queries = Queries(view.services)
    _, outage, single = errors_table((await queries.search(ErrorFilter())).rows).splitlines()
    assert outage.split()[:2] == [OUTAGE[:11], "18"]
    assert "[outage, 6 errors]" in outage
    assert "issue #3" in single
    assert f"{OUTAGE}: 6 errors with one cause" in detail_text(await queries.show(OUTAGE))


async def test_outage_can_be_muted_but_not_merged(tmp_path):
    view = FakeView(tmp_path)
    strike(view, range(5))
    await view.issues.outages.review()
    commands = Commands(view.services, examine)
    await commands.decide(DecisionRequest(action="mute", subject=OUTAGE[:11]))
    assert {row.state for row in await rows_of(view)} == {"muted"}
    with pytest.raises(BadRequestError, match="outage cannot be merged"):
        await commands.decide(DecisionRequest(action="merge", subject=name(1), other=OUTAGE))


async def test_cause_is_news_four_times_and_then_once_as_an_outage(tmp_path):
    view = FakeView(tmp_path)
    new = NewErrors(view.known, 900)
    told = finish(new.take(NOW, True))
    for number in range(30):
        strike(view, [number], "aa" * 8 if number == 7 else CAUSE)
        if number % 10 == 9:
            await view.issues.outages.cover_new_errors()
        told += finish(new.take(NOW + number, True))
    assert told == [*map(name, (0, 1, 2, 3, 7)), OUTAGE]
    event = finish(new_error(OUTAGE, view.known, REPOSITORY, NOW))
    assert event.text.startswith("29 errors with one cause: Outage: ValueError")


async def test_errors_of_an_outage_send_no_spikes(tmp_path):
    view = FakeView(tmp_path)
    view.count(*(tally(number) for number in range(6)), window=WINDOW - 900)
    view.count(tally(5, 500), *(tally(n, 500, cause=CAUSE, first=NOW, last=NOW) for n in range(5)))
    await view.issues.outages.review()
    assert [each.group for each in finish(Spikes(view.known, 900).find(NOW, ()))] == [name(5)]


@pytest.mark.parametrize(("weeks", "state"), [(2, "2 of 3"), (3, "due")])
async def test_row_of_a_weekly_job_counts_its_history(tmp_path, weeks, state):
    view = FakeView(tmp_path)
    for ago in range(0, weeks * 7 * DAY, 7 * DAY):
        view.count(tally(1, ended=True, first=NOW - ago, last=NOW - ago), window=WINDOW - ago)
    expire(view.known, WINDOW - DAY)
    assert [state_text(row) for row in await rows_of(view)] == [state]
