"""The page, the commands and JSON give one true answer: Chromium, two real nodes, and the stand-in for GitHub.

The page runs on web1. Only gpu1 knows the repository and has a token.
"""

import json
import re
from contextlib import ExitStack

import pytest

from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.errors import ErrorFilter
from node.api.words.answers import problems_in
from tests.fleet.fleet import name, new_repository
from tests.fleet.machines import Machine, let_file
from tests.fleet.shop import Shop, eventually
from tests.fleet.workflows import Workflows, failing
from tests.integration.standin import started
from tests.refactorings import make_failure
from tests.sender import error
from tests.web.browser import browser, printed, visit
from tests.web.stage import expect

__all__ = ["browser", "printed", "visit"]

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def shop():
    with started() as hub:
        yield Shop(hub, new_repository(hub, "answers").repository)


@pytest.fixture(scope="module")
def nodes(shop, tmp_path_factory):
    directory = tmp_path_factory.mktemp("answers")
    with ExitStack() as stack:
        web, filer = (Machine(directory / each, stack).with_programs() for each in ("web1", "gpu1"))
        for each in web, filer:
            each.environment["AGGREGATOR_NODE_NAME"] = each.name
        let_file(filer, shop)
        filer.environment |= {
            "AGGREGATOR_CI_ENABLED": "true",
            "AGGREGATOR_CI_INTERVAL": "200ms",
            "AGGREGATOR_FILING_CLOSING_GRACE": "1ms",
            "AGGREGATOR_FILING_UPDATE_INTERVAL": "1s",
        }
        web.environment["AGGREGATOR_GITHUB_API_URL"] = shop.hub.url
        filer.found()
        web.join(filer.invite()).start()
        web.wait_linked(filer)
        yield web, filer


def wait_filed(nodes, look, what):
    """Let the filer run until `look` returns something."""
    return eventually(lambda: nodes[1].ask_for_bundle() or look(), what)


def file_error(nodes, number):
    """Returns the number of the error's issue."""
    nodes[0].report_now([error(number, count=3, release="1.0")])
    issues = nodes[0].control.issues
    [issue] = wait_filed(
        nodes, lambda: [each for each in issues() if each.group == name(number)], "an issue"
    )
    return issue.number


def test_list_page_show_and_json_agree_on_a_bug_with_callers_and_on_its_merge(visit, nodes):
    node, users = nodes[0], iter(range(100))
    for view, count in {"cart": 13, "search": 5, "account": 20, "invoice": 2}.items():
        failure = make_failure(f"views.{view}: {view}()", "money.total: order['gross']", kind="KeyError")
        node.report_now([failure | {"user": f"user{next(users)}"} for _ in range(count)])
    node.report_now([error(1, service="shop", count=25, user="user0")])

    def list_rows():
        return node.control.search(ErrorFilter(service="shop", sort="count")).rows

    bug, _ = eventually(lambda: len(rows := list_rows()) == 2 and rows, "the callers are joined")
    assert 36 <= bug.affected <= bug.count == 40
    page = visit("/?service=shop")
    expect(page.locator("li.row").first).to_contain_text(f"{bug.affected} users")
    page.locator("li.row .title", has_text="money.total").click()
    expect(page.locator(".heading")).to_contain_text(f"{bug.affected} users")

    node.control.decide(DecisionRequest(action="merge", subject=bug.signature, other=name(1)))
    [row] = list_rows()
    assert (row.signature, row.title, row.members, row.count) == (bug.signature, bug.title, 2, 65)
    page.goto("/?service=shop")
    expect(page.locator("li.row .badge", has_text="errors")).to_have_text("2 errors")
    title = page.locator("li.row .title").inner_text()
    page.locator("li.row .title").click()
    expect(page.locator("h1")).to_have_text(title)
    expect(page.locator(".crumbs code")).to_have_text(row.signature[:11])
    expect(page.locator(".heading")).to_contain_text(f"{row.affected} users")
    expect(page.get_by_role("heading", name="2 errors with one issue")).to_be_visible()
    shown = " ".join(node.run("show", name(1)).split())
    assert f"Error {row.signature} Title {row.title} Size 2 errors" in shown
    assert f"Affected {row.affected} users" in shown
    heading = json.loads(node.run("show", name(1), "--json"))["heading"]
    for field in ("signature", "title", "members", "affected", "count"):
        assert heading[field] == getattr(row, field)


def test_history_names_the_reopened_duplicate_and_not_its_original(visit, nodes, shop):
    own, theirs = file_error(nodes, 2), shop.act("open", title="The export loses a row")["number"]
    shop.act("close", own, duplicate_of=theirs)
    shop.act("close", theirs)

    def read_history():
        return " ".join(each.text for each in nodes[0].control.show(name(2)).events)

    wait_filed(nodes, lambda: f"#{theirs} closed" in read_history(), "the closing is known")
    # An occurrence counts as a return only if it is later than the second of the closing.
    wait_filed(
        nodes,
        lambda: nodes[0].report_now([error(2, release="1.1")]) or "reopened" in read_history(),
        "the error has returned",
    )
    page = visit(f"/errors/{name(2)}")
    expect(page.locator("#history")).to_contain_text(f"#{own} reopened")
    expect(page.locator("#history")).not_to_contain_text(f"#{theirs} reopened")


def test_duplicate_of_another_repositorys_issue_is_closed_but_not_lost(visit, nodes, shop):
    own, original = file_error(nodes, 3), new_repository(shop.hub, "lib").issue()
    closing = {"state": "closed", "state_reason": "duplicate", "duplicate_issue_id": original["id"]}
    assert shop.github.patch(f"issues/{own}", closing).status_code == 200
    wait_filed(
        nodes,
        lambda: nodes[0].report_now([error(3)]) or nodes[0].control.show(name(3)).row.closed,
        "the closing is known",
    )
    page = visit(f"/?text=%23{own}")
    page.locator("li.row .title").click()
    issue = page.get_by_label("Issue and pull request")
    expect(issue).to_contain_text("duplicate of an issue in another repository")
    assert "in another repository" in " ".join(nodes[0].run("show", f"#{own}").split())
    page.goto("/activity")
    expect(page.locator("#issues li", has_text="step_3").locator(".pill")).to_have_text(f"Closed #{own}")


def test_header_counts_a_gpu_fault_until_it_is_muted(visit, nodes):
    page = visit("/jobs")
    expect(page.locator("#health")).to_contain_text("Working")
    nodes[1].report_now(
        [{"type": "RuntimeError", "message": "CUDA error: uncorrectable ECC error encountered"}]
    )
    [fault] = eventually(nodes[0].control.faults, "the fault is known")
    page.goto("/machines")
    expect(page.locator("#health")).to_contain_text("1 problem")
    expect(page.locator(".notice:visible")).to_contain_text("gpu1 reported a GPU fault")
    assert "gpu1 reported a GPU fault" in nodes[0].run("status")
    assert len(problems_in(nodes[1].control.status())) == 1
    nodes[0].control.decide(DecisionRequest(action="mute", subject=fault.error))
    page.reload()
    expect(page.locator("#health")).to_contain_text("Working")


def test_failed_job_leads_to_an_error_that_names_it(visit, nodes):
    node, command = nodes[0], ["sh", "-c", "echo no tape >&2; exit 3"]
    node.run("exec", "--every", "1d", "--name", "nightly-backup", "--", *command, check=False)
    [job] = eventually(lambda: [each for each in node.control.jobs().jobs if each.error], "the run")
    assert f"aggregator show {job.error[:11]}" in node.run("jobs")
    page = visit("/jobs")
    expect(page.locator("tbody tr")).to_contain_text("on web1")
    page.get_by_role("link", name="Failed").click()
    expect(page.locator("h1")).to_contain_text("no tape, in the job nightly-backup")
    assert job.error[:11] in node.run("errors", node.control.show(job.error).row.title)


def test_page_asks_to_sign_in_when_its_secret_is_refused(visit):
    page = visit("/?service=shop")
    page.context.clear_cookies()  # A new `web.key` also gives the cookie another name.
    page.evaluate("refreshLive()")
    expect(page.locator(".notice:visible")).to_contain_text("no longer valid")
    page.get_by_role("link", name="Sign in again").click()
    expect(page.locator("h1")).to_have_text("This page needs a secret")
    assert page.url.endswith("/?service=shop")


def test_ci_page_names_the_failed_jobs_also_while_the_filer_is_down(visit, nodes, shop):
    (node, filer), names = nodes, ["api", "cart", "docs", "lint", "mail", "pay", "web"]
    Workflows(shop).red(
        jobs=[{"name": each, "log": failing(f"test_{each}", why=each)} for each in names]
    )
    eventually(lambda: [len(each.errors) for each in node.control.ci().workflows] == [7], "the run")
    filer.stop()
    try:
        eventually(lambda: node.sees(filer, "left"), "the filer has left")
        page = visit("/ci")
        expect(page.locator(".failed-jobs a")).to_have_text([*names[:5], "and 2 more"])
        expect(page.locator("#live .notice")).to_have_text(re.compile(f"{shop.name}: .* not available"))
        shown = node.run("ci")
        assert all(each in shown for each in ("fails in api: aggregator show", "has 2 more errors"))
        assert "none is configured" not in shown + node.warnings()
        page.get_by_role("link", name="and 2 more").click()
        expect(page.locator(".chips")).to_contain_text(f"ci/{shop.name}")
    finally:
        filer.start()
        node.wait_linked(filer)
