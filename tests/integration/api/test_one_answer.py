"""The list, `show` and the activity describe an error or its issue alike. The real services run in memory."""

from types import SimpleNamespace

import pytest
from starlette.requests import Request

from aggregator.counts.affected import estimate, pack
from node.api.queries import Queries
from node.api.schemas.errors import ErrorFilter
from node.api.words.markdown import error_markdown
from node.cli.errors.detail import detail_text
from node.web import pages
from node.web.render import render
from tests.integration.search_world import World
from tests.integration.view import ON, FakeView
from tests.integration.whole_filer import OLD, WholeFiler
from tests.refactorings import make_failure

VIEWS = ["cart", "search", "account", "invoice"]


@pytest.fixture
async def node():
    """The four views are the callers of one bug."""
    made = await WholeFiler().start()
    made.names, made.queries = [], Queries(made.services)
    for view in VIEWS:
        made.clock.time += 1
        calls = f"views.{view}: {view}()", "money.total: order['gross']"
        made.names += await made.send(make_failure(*calls, kind="KeyError", message="'gross'"))
    await made.renames.catch_up()
    return made


async def list_titles(node, **wanted):
    return {row.signature: row.title for row in (await node.queries.search(ErrorFilter(**wanted))).rows}


def test_estimate_of_users_is_at_most_their_occurrences():
    bitmap = pack(2**40 - 1)
    assert estimate(bitmap, 40) == 40 < estimate(bitmap)


async def test_short_period_shows_no_more_users_than_occurrences(tmp_path):
    world = World(tmp_path)
    world.occur(1, 9, 5 * 3_600, affected=pack(0b11111))
    world.occur(1, 2, affected=pack(0b1))
    assert [(row.matched, row.affected) for row in (await world.page(since="1h")).rows] == [(2, 2)]


async def test_merge_is_named_after_the_bug_whose_callers_are_more_frequent_together(node):
    [other] = await node.send({"message": "the export stops"}, count=5)
    await node.order("merge", other, node.names[2])
    [row] = (await node.queries.search(ErrorFilter())).rows
    assert (row.signature, row.members, row.count) == (node.names[0], 2, 17)
    for name in (other, *node.names):
        detail = await node.queries.show(name)
        assert detail.heading == row
        assert ("export" in detail.records[0]["message"]) == (name == other)
        assert [(each.signature, each.total) for each in detail.members] == [
            (row.signature, 12),
            (other, 5),
        ]
    assert detail_text(detail).count(row.title) == 2  # It is the heading, and one of the members.
    assert error_markdown(detail).startswith(f"## `{row.title}`")
    assert "**Size:** 2 errors" in error_markdown(detail)


async def test_separated_callers_have_different_titles_everywhere(node):
    (head, second, *_), [title] = node.names, (await list_titles(node)).values()
    await node.order("split", second)
    assert await list_titles(node) == {head: title, second: f"{title}, called by views.search"}
    assert (await node.queries.show(second)).titles == {head: title}

    await node.order("split", head)
    expected = {
        name: f"{title}, called by views.{view}" for name, view in zip(node.names, VIEWS, strict=True)
    }
    assert await list_titles(node) == expected
    assert {each["signature"]: each["title"] for each in await node.rows()} == expected
    detail = await node.queries.show(head)
    assert {head: detail.row.title, **detail.titles} == expected
    assert second in await list_titles(node, text=expected[second])


@pytest.mark.parametrize(
    ("text", "is_found"),
    [
        ("#1", True),
        (f"{OLD}#1", True),
        (f"https://github.com/{OLD}/issues/1", True),
        ("#1 gross", True),
        ("#1 export", False),
        ("#2", False),
        ("acme/other#1", False),
    ],
)
async def test_search_finds_an_error_by_its_issue(node, text, is_found):
    await node.send({"message": "the export stops"}, count=1)
    await node.file()
    assert list(await list_titles(node, text=text)) == node.names[:is_found]


@pytest.mark.parametrize(("settings", "is_off"), [("", True), (ON, False)])
async def test_activity_advises_enable_only_while_issues_are_off(tmp_path, settings, is_off):
    status = await Queries(FakeView(tmp_path, settings).services).status()
    empty = dict.fromkeys(("pulls", "issues", "actions", "rules"), list)
    client = SimpleNamespace(**empty, decisions=lambda history: [], status=lambda: status)
    request = Request({"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": []})
    html = render(pages.activity(client, request), request, "read").body.decode()
    assert ("<code>aggregator enable" in html) == is_off


async def test_issues_have_their_state_and_the_log_names_a_closing(node):
    for message in ("the export stops", "no file to import"):
        await node.file()
        await node.send({"message": message})
    await node.file()
    await node.order("merge", "1", "2")
    await node.order("resolve", "3")
    await node.file()
    assert [each.state for each in await node.queries.issues()] == ["open", "replaced", "closed"]
    log = await node.queries.actions()
    assert {each.subject for each in log if each.action == "close"} == {f"{OLD}#2", f"{OLD}#3"}
