"""Patterns as people see them: commands, the page and MCP in front of a real node. Each test has its own service."""

import itertools
import json
import re

import pytest

from node.api.schemas.errors import ErrorFilter
from node.api.schemas.patterns import PatternRequest
from node.cli.command import Cli
from node.cli.errors.mcp import Tools
from tests import forked
from tests.fleet.fleet import PATIENCE, FleetNode, Patient
from tests.fleet.harness import DaemonProcess
from tests.web.stage import chromium, command, expect, web_process

NAMES = ["".join(each) for each in itertools.product("gklmnprstv", "aiou", "klmnprtv", "aiou")]


class Node(DaemonProcess):
    @property
    def control(self):
        return Patient(self.directory / "control.sock")

    def report(self, service, form, names):
        FleetNode.report_now(
            self, [{"message": form.format(each), "service": service} for each in names]
        )

    def rows(self, service, **more):
        return self.control.search(ErrorFilter(service=service, **more)).rows

    def say(self, *arguments, code=0, given=b""):
        done = forked.run(command(self, *arguments), env=self.environment, given=given)
        assert done.returncode == code, done.stderr
        return done.stdout + done.stderr


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Node(tmp_path_factory.mktemp("like")) as node:
        yield node


@pytest.mark.long
def test_learned_pattern_is_one_error_with_its_values_everywhere(node):
    node.report("pay", "payment declined for user {}", NAMES[:30])
    (row,) = node.rows("pay")
    name = row.signature[:11]
    assert (row.count, row.total, row.matched) == (30, 30, 30)
    assert re.search(
        rf"{name} +30 .*\[pattern\] Error: payment declined for user \*", node.say("errors", name)
    )
    rows = node.control.errors(ErrorFilter(service="pay"))
    assert (sum(each.total for each in rows), {each.pattern for each in rows}) == (30, {row.signature})
    tools = Tools(Cli(node.config, environment=node.environment))
    record = b'{"message": "payment declined for user zoe", "service": "pay"}'
    for text in (
        node.say("show", name),
        node.say("explain", given=record),
        tools.show_error(name),
        tools.explain_error(name),
    ):
        assert all(each in text for each in (row.signature, "for user *", "learned", "gaka, gaki")), text
    assert (
        json.loads(node.say("explain", "--json", given=record.replace(b'"pay"', b'"x"')))["pattern"]
        is None
    )
    assert [(each.kind, each.machine) for each in node.control.show(name).decisions] == [("pattern", "")]


@pytest.mark.long
def test_pattern_is_tried_added_and_split(node):
    node.report("login", "{} cannot log in", NAMES[:3])
    like = ("merge", "--like", "* cannot log in")
    assert "gako cannot log in" in node.say(*like, "--dry-run")
    member, _, _ = node.rows("login")
    merged = node.say(*like)
    name = merged.split()[-1]
    assert merged.startswith(f"Merged 3 errors with 3 occurrences into {name}.")
    assert "already exists" in node.say(*like)
    assert [(row.signature[:11], row.matched) for row in node.rows("login", text='"* cannot"')] == [
        (name, 3)
    ]
    assert node.say("report", "zoe cannot log in", "--service", "login", "--count", "5").startswith(name)
    assert "has left the pattern" in node.say("split", member.signature)
    assert [row.matched for row in node.rows("login", sort="count")] == [7, 1]
    ended = node.say("split", name)
    assert "2 errors are separate again" in ended
    assert "keeps the 5 occurrences" in ended
    assert [row.matched for row in node.rows("login", sort="count")] == [5, 1, 1, 1]
    assert "already split" in node.say("split", name, code=1)


def test_pattern_without_occurrences_has_a_name_and_gets_values_later(node):
    added = node.say("merge", "--like", "no seat for *", "--service", "seats")
    name = added.split()[-1]
    assert added.startswith("No error matches yet.")
    for arguments in (["patterns"], ["show", name], ["show", name, "--markdown"], ["explain", name]):
        assert "no seat for *" in node.say(*arguments)
    assert "has no occurrences" in node.say("preview", name, code=1)
    node.say("mute", name)
    node.report("seats", "no seat for {}", ["zoe"])
    detail = node.control.show(name)
    assert (detail.pattern.values, detail.errors[0].state) == (["zoe"], "muted")


@pytest.mark.long
def test_split_names_the_learned_pattern_that_still_applies(node):
    node.report("mail", "mail bounced for user {}", NAMES[:12])
    (learned,) = node.rows("mail")
    wider = node.control.merge_like(PatternRequest(text="mail bounced")).pattern.name
    assert [(row.signature, row.matched) for row in node.rows("mail")] == [(wider, 12)]
    assert f"aggregator split {learned.signature[:11]}" in node.say("split", wider)


@pytest.mark.long
def test_wrong_usage_names_the_fix(node):
    assert "in quotes" in node.say("merge", "--like", "no", "seat", "README.md", code=2)
    assert "--like" in node.say("merge", "no seat for *", code=2)
    assert "needs a pattern" in node.say("merge", "1", "--dry-run", "2", code=2)
    for text in ("", "*"):
        assert "needs words" in node.say("merge", "--like", text, code=1)


@pytest.mark.long
def test_answers_stay_short_with_a_thousand_members(node):
    node.report("many", "{} has no quota", NAMES[:1_003])
    node.say("mute", min(row.signature for row in node.rows("many")))
    merged = node.say("merge", "--like", "* has no quota")
    name = merged.split()[-1]
    assert "counts of 3 more" in merged
    assert "because one of its errors was muted" in merged
    for text in (merged, node.say("show", name), node.say("explain", name), node.say("errors", "quota")):
        assert len(text) < 3_000
    assert [each.kind for each in node.control.show(name).decisions] == ["pattern", "mute"]


@pytest.mark.long
def test_page_adds_and_splits_a_pattern_without_javascript(node):
    node.report("carts", "{} lost a <b>cart", NAMES[:3])
    with web_process(node) as printed, chromium() as browser:
        page = browser.new_page(java_script_enabled=False)
        page.set_default_timeout(1000 * PATIENCE)
        page.goto(printed["address"] + "&service=carts")
        page.get_by_role("link", name="gaka lost").click()
        page.locator("summary", has_text="Merge").click()
        page.get_by_role("link", name="Merge all like this").click()
        for text, answer in (("*", "needs words"), ("* lost a <b>cart", "Would merge 3 errors")):
            page.get_by_label("A part of the message").fill(text)
            page.get_by_role("button", name="Show matches").click()
            expect(page.locator("main")).to_contain_text(answer)
        page.get_by_role("button", name="Add pattern").click()
        expect(page.locator("#pattern")).to_contain_text("* lost a <b>cart")
        expect(page.locator("#pattern")).to_contain_text("gaka, gaki, gako")
        page.locator("#members button").first.click()
        expect(page.locator("#members li")).to_have_count(2)
        page.locator("#pattern summary").click()
        page.get_by_role("button", name="End the pattern").click()
        expect(page.locator(".notice.good")).to_contain_text(re.compile(r"The pattern p1-\w+ has ended"))
    assert len(node.rows("carts")) == 3
