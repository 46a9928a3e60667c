"""The pages about releases in a real Chromium, in front of a node that has not reached its fleet."""

from contextlib import ExitStack

import pytest

from node.api.schemas.releases import ReleaseFilter
from tests.fleet.fleet import SETTINGS, make_node, new_repository
from tests.fleet.founding import found
from tests.integration.standin import started
from tests.sender import error
from tests.web.month import WINDOW
from tests.web.stage import chromium, expect, web_process

pytestmark = pytest.mark.long


@pytest.fixture
def node(tmp_path):
    with ExitStack() as stack:
        hub = new_repository(stack.enter_context(started()), "releases")
        founded = found(tmp_path / "founded", stack, ["absent", "web1"], WINDOW)
        token = {"login": "errors", "permission": "push"}
        node = make_node(founded, hub, tmp_path, "web1", SETTINGS, False, token)
        stack.callback(node.kill)
        node.start()
        yield node


def test_the_pages_claim_no_verdict_that_the_check_lacks_and_say_what_they_omit(node):
    # One error has room for only four releases in a window, so each release has an error of its own.
    node.report_now([error(number, service="billing", release=f"1.{number}") for number in range(11)])
    node.report_now([error(10, service="billing", release="1.11")])
    verdict = node.control.release("1.11", ReleaseFilter())
    assert (verdict.passed, verdict.doubts) == (None, [])
    with web_process(node) as printed, chromium() as browser:
        page = browser.new_page(base_url=printed["address"].partition("/?")[0])
        page.goto(printed["address"])
        expect(page.locator("#latest")).to_contain_text("no verdict")
        expect(page.locator("#latest .dot.warn")).to_have_count(1)
        page.goto("/releases")
        expect(page.locator(".deploys .badge", has_text="No verdict").first).to_be_visible()
        expect(page.locator("main")).to_contain_text("The list omits 2 older releases of billing.")
        page.goto("/releases?service=Billing")
        expect(page.locator("main")).to_contain_text("The fleet knows the service 'billing'")
        expect(page.locator(".empty")).to_contain_text("No program of the service Billing")
