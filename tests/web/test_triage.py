"""A triage from the link in a chat to the regression: Chromium, one real node, and the stand-in for GitHub."""

import re
from contextlib import ExitStack
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import msgspec
import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.erase import EraseRequest
from node.api.schemas.errors import ErrorFilter
from node.api.schemas.rules import RuleRequest
from tests.fleet.fleet import SETTINGS, make_node, name, new_repository
from tests.fleet.founding import found
from tests.fleet.shop import eventually
from tests.integration.standin import started
from tests.sender import error
from tests.web.browser import browser, printed, visit
from tests.web.month import WINDOW
from tests.web.stage import expect

__all__ = ["browser", "printed", "visit"]
pytestmark = pytest.mark.long
ZONE = "Asia/Kolkata"  # 5:30 ahead of UTC, all year


@pytest.fixture(scope="module")
def hub():
    with started() as hub:
        yield new_repository(hub, "triage")


@pytest.fixture(scope="module")
def node(hub, tmp_path_factory):
    directory = tmp_path_factory.mktemp("triage")
    with ExitStack() as stack:
        founded = found(directory / "founded", stack, ["web1"], WINDOW)
        token = {"login": "errors", "permission": "push"}
        node = make_node(founded, hub, directory, "web1", SETTINGS, False, token)
        stack.callback(node.kill)
        node.start()
        yield node


@pytest.fixture(scope="module")
def nodes(node):
    return [node]


@pytest.fixture
def follow_link(visit, printed):
    """Opens a path for a visitor whose link has no secret, and who must therefore sign in first."""

    def open_page(path, **options):
        page = visit(path, secret=None, **options)
        page.get_by_label("Address or secret").fill(printed["address"])
        press(page, "Sign in")
        assert page.url.endswith(path)
        return page

    return open_page


def press(page, button):
    with page.expect_navigation():
        page.get_by_role("button", name=button, exact=True).click()


def reload_until(page, path, selector, text):
    eventually(
        lambda: page.goto(path) and page.locator(selector, has_text=text).count(), f"{path} shows {text}"
    )


def report_sample(node, number, **fields):
    record = error(number, **fields)
    node.report_now([record])
    signature = sign(msgspec.convert(record, ErrorRecord)).name
    eventually(lambda: node.control.show(signature).records, "the sample is stored")


def test_resolved_error_leaves_active_and_a_new_release_brings_it_back_with_a_badge(
    follow_link, node, hub
):
    node.control.add_rule(RuleRequest(service="billing", assignees=("alice",)))
    failure = error(1, service="billing", environment="production", release="1.0")
    node.report_now([failure | {"user": user} for user in "abc"])
    [issue] = eventually(lambda: node.ask_for_bundle() or node.control.issues(), "the issue exists")
    own, active = f"/errors/{name(1)}", "/?service=billing"

    def state():
        return hub.get(f"issues/{issue.number}").json()["state"]

    page = follow_link(own)
    expect(page.locator("#rules")).to_contain_text("alice")
    press(page, "Resolve")
    expect(page.locator(".heading .badge")).to_have_text("Resolved")
    eventually(lambda: state() == "closed", "the filer closes the issue")
    page.goto(active)
    expect(page.locator("li.row")).to_have_count(0)
    reload_until(page, f"{active}&state=resolved", "li.row", f"Closed #{issue.number}")

    node.report_now([failure | {"release": "1.1"}])
    reload_until(page, active, "li.row .badge", "Regression")
    eventually(lambda: node.ask_for_bundle() or state() == "open", "the filer reopens the issue")
    reload_until(page, own, "#history", "Reopened")
    expect(page.locator("#history")).to_contain_text("Resolved by the web page")
    reload_until(page, active, "li.row", "@alice")
    for text in ("Regression", "production", "3 users"):
        expect(page.locator("li.row")).to_contain_text(text)


def test_selected_errors_without_issues_are_resolved_until_they_return(follow_link, node):
    node.report_now([error(number, service="rare") for number in (2, 3)])
    page = follow_link("/?service=rare", java_script_enabled=False)
    for box in page.locator("li.row input").all():
        box.check()
    press(page, "Resolve")
    expect(page.locator("li.row")).to_have_count(0)
    node.report_now([error(2, service="rare")])
    reload_until(page, "/?service=rare", "li.row", "step_2")
    page.get_by_role("link", name="Resolved").click()
    expect(page.locator("li.row")).to_contain_text("step_3")
    page.locator("li.row input").check()
    press(page, "Unresolve")
    page.get_by_role("link", name="Active", exact=True).click()
    expect(page.locator("li.row")).to_have_count(2)


def test_times_are_local_and_in_utc_without_javascript(visit, node):
    at = datetime.now(UTC).replace(microsecond=0)
    report_sample(node, 4, time=at.timestamp())
    node.control.decide(DecisionRequest(action="mute", subject=name(4), until="time", seconds=7_200))
    ends = datetime.fromtimestamp(node.control.show(name(4)).mute["ends"], UTC)
    for is_scripted, zone in ((False, UTC), (True, ZoneInfo(ZONE))):
        page = visit(f"/errors/{name(4)}", timezone_id=ZONE, java_script_enabled=is_scripted)
        expect(page.locator("#sample time")).to_contain_text(f"{at.astimezone(zone):%H:%M:%S}")
        expect(page.locator(".items time")).to_contain_text(f"{ends.astimezone(zone):%H:%M}")
        assert ("UTC" in page.locator("#history").text_content()) != is_scripted
    page.clock.install()
    page.goto("/activity")
    page.mouse.move(0, 0)
    page.evaluate("document.querySelector('#live').dataset.old = 1")
    eventually(
        lambda: page.clock.fast_forward(61_000) or not page.locator("[data-old]").count(), "it renews"
    )
    expect(page.locator("#decisions")).to_contain_text(f"{ends.astimezone(zone):%H:%M}")


def test_sample_shows_its_lines_and_folded_variables_until_it_is_erased(visit, node):
    exceptions = error(5)["exceptions"]
    exceptions[0]["frames"][-1] |= {"snippet": ["before()", "fail()", "after()"], "snippet_start": 19}
    report_sample(node, 5, exceptions=exceptions, context={"env": {"LANG": "de_DE"}})
    page = visit(f"/errors/{name(5)}")
    expect(page.locator(".source.failed")).to_have_text("20fail()")
    expect(page.locator(".source.near code")).to_have_text(["before()", "after()"])
    expect(page.locator("#sample time")).to_have_text(re.compile(r"\d:\d\d:\d\d"))  # the record had none
    expect(page.get_by_text("de_DE")).to_be_hidden()
    page.get_by_text("Environment variables").click()
    expect(page.get_by_text("de_DE")).to_be_visible()
    node.control.erase(EraseRequest(errors=[name(5)]))
    reload_until(page, page.url, ".note", "were erased")
    assert "de_DE" not in page.content()


def test_sample_says_that_its_disk_was_full_and_lists_its_packages(visit, node):
    facts, versions = {"disk": "100", "memory": "12"}, {"tiktoken": "0.7.1"}
    report_sample(node, 47, machine_facts=facts, package_versions=versions)
    page = visit(f"/errors/{name(47)}")
    expect(page.locator("#sample .note")).to_have_text("The disk was 100 % full.")
    expect(page.locator(".pairs div", has_text="tiktoken")).to_have_text("tiktoken 0.7.1")
    expect(page.locator(".pairs div", has_text="memory")).to_have_text("memory 12 %")


def test_long_pasted_message_finds_its_error_and_an_empty_result_says_why(visit, node):
    message = (
        "the order {} could not be shipped, because "
        + "the warehouse has not answered in time and " * 30
    )
    report_sample(node, 6, message=message.format(48_213))
    page = visit("/")
    for text, expected in (
        (message.format(77_001), "could not be shipped"),
        ("zeppelin", 'No errors match "zeppelin" in the last 30 days.'),
        ("97731", "keeps only some occurrences"),
    ):
        page.locator("#search").fill(text)
        with page.expect_navigation():
            page.locator("#search").press("Enter")
        expect(page.locator("#search")).to_have_value(text.strip())
        expect(page.locator(".list")).to_contain_text(expected)


def test_shared_row_has_the_environments_and_users_of_all_its_errors(node):
    seen = ((7, "staging", "a"), (8, "production", "a"), (8, "production", "b"), (7, "staging", "c"))
    node.report_now([error(n, service="pair", environment=place, user=user) for n, place, user in seen])
    node.control.decide(DecisionRequest(action="merge", subject=name(7), other=name(8)))
    [row] = node.control.search(ErrorFilter(service="pair")).rows
    assert (row.environments, row.affected, row.repository) == (
        {"staging": 2, "production": 2},
        3,
        "acme/triage",
    )
