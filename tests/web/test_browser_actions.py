"""Each button does what it says, and its notice says what has happened: Chromium, one real node, and the stand-in."""

from contextlib import ExitStack

import pytest

from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.errors import ErrorFilter
from node.api.schemas.patterns import PatternRequest
from tests.fleet.fleet import SETTINGS, make_node, new_repository
from tests.fleet.founding import found
from tests.fleet.shop import Shop, eventually
from tests.integration.standin import started
from tests.refactorings import make_failure
from tests.web.browser import BLANK, browser, printed, visit
from tests.web.month import WINDOW
from tests.web.stage import expect

__all__ = ["browser", "printed", "visit"]
pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def hub():
    with started() as hub:
        yield new_repository(hub, "actions")


@pytest.fixture(scope="module")
def nodes(hub, tmp_path_factory):
    directory = tmp_path_factory.mktemp("actions")
    with ExitStack() as stack:
        founded = found(directory / "founded", stack, ["web1"], WINDOW)
        settings = SETTINGS.replace("[filing]", "threshold = 50\n[filing]\nissues_per_hour = 60")
        node = make_node(
            founded, hub, directory, "web1", settings, False, {"login": "errors", "permission": "push"}
        )
        stack.callback(node.kill)
        node.start()
        yield [node]


@pytest.fixture
def node(nodes):
    return nodes[0]


def list_rows(node, service):
    return node.control.search(ErrorFilter(service=service)).rows


def report(node, service, *messages, count=1):
    """Returns the names of the errors. Each test has its own service."""
    node.report_now([{"message": each, "service": service, "count": count} for each in messages])
    rows = list_rows(node, service)
    return [next(row.signature for row in rows if each in row.title) for each in messages]


def report_callers(node, service):
    """Returns the name of a bug with four callers."""
    calls = [
        (f"{service}.{page}: show_{page}(order)", f"{service}.total: return order['gross']")
        for page in ("cart", "search", "account", "invoice")
    ]
    node.report_now(
        [
            make_failure(*each, kind="KeyError", message="'gross'") | {"service": service}
            for each in calls
        ]
    )
    eventually(lambda: len(list_rows(node, service)) == 1, "the callers are joined")
    return node.control.show(list_rows(node, service)[0].signature).group


def find_issue(node, name):
    return eventually(
        lambda: node.ask_for_bundle() or node.control.show(name).errors[0].issues, "the issue exists"
    )[0].number


def press(page, button):
    """Returns the notice."""
    with page.expect_navigation():
        button.click()
    return page.locator(".notice[role=status]").first


def press_named(page, name):
    return press(page, page.get_by_role("button", name=name, exact=True))


def end_pattern(page, name):
    page.goto(f"/errors/{name}")
    page.locator("#pattern summary").click()
    return press_named(page, "End the pattern")


def test_split_undoes_only_the_merge_however_often_it_is_sent(visit, node):
    bug = report_callers(node, "twice")
    (other,) = report(node, "twice", "the second click")
    node.control.decide(DecisionRequest(action="merge", subject=bug, other=other))
    pages = [visit(f"/errors/{bug}") for _ in range(2)]
    first, second = (
        each.locator(".card", has_text="with one issue")
        .locator("li", has_text="gross")
        .locator("button")
        for each in pages
    )
    with pages[0].expect_navigation():
        first.dblclick()
    expect(pages[0].locator(".notice.good")).to_contain_text("because their merge has ended")
    expect(press(pages[1], second)).to_contain_text("Nothing was changed")
    expect(pages[1].locator("#callers li")).to_have_count(4)
    expect(pages[1].get_by_text("with one issue")).to_have_count(0)
    assert sorted(row.matched for row in list_rows(node, "twice")) == [1, 4]


def test_split_beside_a_caller_keeps_the_merge(visit, node):
    bug = report_callers(node, "beside")
    (other,) = report(node, "beside", "a merged neighbour")
    node.control.decide(DecisionRequest(action="merge", subject=bug, other=other))
    page = visit(f"/errors/{bug}")
    caller = page.locator("#callers").get_by_role("button", name="Split", exact=True).first
    expect(press(page, caller)).to_contain_text("is a separate error again")
    page.goto(f"/errors/{bug}")
    expect(press_named(page, "Split all")).to_contain_text("its 2 other callers")
    assert node.control.show(other).group == node.control.show(bug).group
    assert sorted(row.matched for row in list_rows(node, "beside")) == [1, 1, 1, 2]


def test_duplicate_of_a_persons_issue_is_neither_resolved_nor_unresolved(visit, node, hub):
    shop = Shop(hub, hub.repository)
    original = shop.act("open", title="The export loses its last row")["number"]
    (name,) = report(node, "export", "the export stops", count=50)
    shop.act("close", find_issue(node, name), duplicate_of=original)
    eventually(
        lambda: node.ask_for_bundle() or node.control.show(name).errors[0].issue.original,
        "the mark is known",
    )
    page = visit(f"/errors/{name}")
    expect(press_named(page, "Resolve")).to_contain_text(
        f"stays active, because that issue is a duplicate of #{original}"
    )
    expect(page.locator(".notice.good")).to_have_count(0)
    shop.act("close", original)
    eventually(
        lambda: node.ask_for_bundle() or node.control.show(name).errors[0].resolved,
        "the closing is known",
    )
    page.reload()
    expect(press_named(page, "Unresolve")).to_contain_text(f"so reopen #{original} on GitHub")
    expect(page.locator(".notice.good")).to_have_count(0)


def test_merge_says_that_it_mutes_and_the_end_of_a_pattern_takes_that_back(visit, node):
    fay, gus, _ = report(
        node, "carts", *(f"{each} lost the whole cart" for each in ("fay", "gus", "hal"))
    )
    node.control.decide(DecisionRequest(action="mute", subject=fay))
    page, stale = visit(f"/errors/{fay}"), visit(f"/errors/{gus}")
    page.locator("summary", has_text="Merge").click()
    page.get_by_label("Name of the other error").fill(gus)
    expect(press(page, page.locator(".menu[open] button"))).to_contain_text(
        f"the merge also mutes {gus[:11]}"
    )
    expect(press_named(stale, "Resolve")).to_contain_text("merged with other errors since it was shown")
    page.goto("/patterns?like=*+lost+the+whole+cart")
    expect(press_named(page, "Add pattern")).to_contain_text("The whole pattern is muted")
    end_pattern(page, node.control.show(fay).group)
    node.control.decide(DecisionRequest(action="split", subject=gus))
    page.goto("/?service=carts")
    expect(page.locator("li.row")).to_have_count(2)
    assert [row.signature for row in list_rows(node, "carts") if row.state == "muted"] == [fay]


def test_end_of_a_pattern_reopens_the_duplicate(visit, node, hub):
    names = report(node, "seats", "no seat for kim", "no seat for lee", count=50)
    duplicate = max(find_issue(node, each) for each in names)
    pattern = node.control.merge_like(PatternRequest(text="no seat for *")).pattern.name

    def wait_for(state):
        eventually(
            lambda: node.ask_for_bundle() or hub.get(f"issues/{duplicate}").json()["state"] == state,
            f"it is {state}",
        )

    wait_for("closed")
    page = visit(BLANK)
    expect(end_pattern(page, pattern)).to_contain_text(f"#{duplicate}")
    wait_for("open")
    page.goto("/?service=seats")
    expect(page.locator("li.row")).to_have_count(2)


def test_separated_callers_need_their_own_threshold_after_file_now(visit, node):
    bug = report_callers(node, "early")
    page, stale = (visit(f"/errors/{bug}") for _ in range(2))
    press_named(page, "File now")
    number = find_issue(node, bug)
    expect(press_named(stale, "File now")).to_contain_text(
        f"already has the issue acme/actions#{number}"
    )
    press_named(page, "Split all")
    node.ask_for_bundle()
    assert sorted(row.state for row in list_rows(node, "early")) == ["filed", "new", "new", "new"]
