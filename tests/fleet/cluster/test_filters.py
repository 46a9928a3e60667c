"""Filters on real nodes, of this release and of older releases."""

import json
from contextlib import ExitStack

import httpx
import pytest

from node.api.schemas.errors import ErrorFilter
from node.cli.command import Cli
from node.cli.errors.mcp import Tools
from tests.fleet.fleet import PATIENCE, name
from tests.fleet.machines import Machine, let_file, wait_for
from tests.sender import error
from tests.web.stage import web_process

pytestmark = pytest.mark.long


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def list_names(machine, *words):
    return [row["signature"] for row in json.loads(machine.run("errors", "--json", *words))]


def read_page(printed, **query):
    with httpx.Client(timeout=PATIENCE, trust_env=False) as browser:
        browser.get(printed["address"])
        return browser.get(printed["address"].partition("?")[0], params=query)


def test_each_interface_understands_below_threshold(tmp_path, stack):
    machine = Machine(tmp_path / "node", stack).found()
    machine.report_now([error(1, service="shop"), error(2, count=5)])
    for words in (["--state", "below-threshold"], ["--state", "new"], ["service:shop"]):
        assert list_names(machine, *words) == [name(1)]
    assert name(1) in Tools(Cli(socket=machine.control.socket)).search_errors(state="below-threshold")
    with web_process(machine) as printed:
        assert name(1) in read_page(printed, state="below-threshold").text


def test_node_filters_by_the_assignees_that_another_machine_has_read_on_github(tmp_path, stack, shop):
    filer, reader = (Machine(tmp_path / each, stack) for each in ("filer", "reader"))
    let_file(filer, shop)
    filer.found()
    reader.join(filer.invite()).start()
    reader.wait_linked(filer)
    filer.report_now([error(1, count=3, context={"tags": {"order": "48213"}})])
    wait_for(lambda: filer.control.bundle(dry_run=False).created)
    shop.act("assign", 1, assignees=["alice"])
    wait_for(lambda: filer.ask_for_bundle() or list_names(reader, "--assignee", "@Alice") == [name(1)])

    def list_matches(text):
        return [
            (row.signature, row.kept_matching) for row in reader.control.errors(ErrorFilter(text=text))
        ]

    wait_for(lambda: list_matches("48213 assignee:alice") == [(name(1), 1)])
    with web_process(reader) as printed:
        page = read_page(printed, text="48213 assignee:alice", list="1").text
    assert f'href="/errors/{name(1)}?text=48213#' in page

    # Searches for a tag with this name worked before the filter existed.
    filer.report_now([error(2, context={"tags": {"assignee": "alice", "order": "48213"}})])
    wait_for(lambda: list_matches("tags.assignee:alice") == [(name(2), 1)])
    assert dict(list_matches("assignee:alice")).keys() == {name(1), name(2)}
    assert list_names(reader, "--assignee", "alice") == [name(1)]
    for login, count in {"alice": 1, "bob": 0}.items():
        listed = reader.run("occurrences", name(2), f"assignee:{login}", "--json")
        assert json.loads(listed)["matching"] == count
