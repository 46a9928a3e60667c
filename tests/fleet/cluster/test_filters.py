"""Filters on real nodes, of this release and of older releases."""

import json
import sys
from contextlib import ExitStack

import httpx
import pytest
from mcp.server.mcpserver.exceptions import ToolError

from node.api.client import Refused
from node.api.schemas.errors import ErrorFilter
from node.cli.command import Cli
from node.cli.errors.mcp import Tools
from tests import forked
from tests.fleet.fleet import PATIENCE, name
from tests.fleet.machines import Machine, let_file, wait_for
from tests.releases import unpack_release
from tests.sender import error
from tests.web.stage import web_process

pytestmark = pytest.mark.long


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def found_with_release(machine, release):
    """Only the node runs the release. Later commands run today's code."""
    today = machine.environment
    machine.environment = today | {"PYTHONPATH": str(unpack_release(release))}
    machine.found()
    machine.environment = today


def list_names(machine, *words):
    return [row["signature"] for row in json.loads(machine.run("errors", "--json", *words))]


def read_page(printed, **query):
    with httpx.Client(timeout=PATIENCE, trust_env=False) as browser:
        browser.get(printed["address"])
        return browser.get(printed["address"].partition("?")[0], params=query)


def test_older_node_never_gives_an_unfiltered_list_and_understands_below_threshold(tmp_path, stack):
    old = Machine(tmp_path / "old", stack)
    found_with_release(old, "91f20e29")
    old.report_now([error(1, service="shop"), error(2, count=5)])
    refusal = "the running node is too old to filter by assignee: restart the node"
    for words in (["--assignee", "ann"], ["--json", "--assignee", "ann"], ["step", "Assignee:ann"]):
        command = [sys.executable, "-m", "node.cli", "--config", str(old.config), "errors", *words]
        done = forked.run(command, env=old.environment, cwd=old.directory)
        assert (done.returncode, done.stdout) == (1, "")
        assert refusal in " ".join(done.stderr.split())
    for words in (["--state", "below-threshold"], ["--state", "new"], ["service:shop"]):
        assert list_names(old, *words) == [name(1)]

    tools = Tools(Cli(socket=old.control.socket))
    assert name(1) in tools.search_errors(state="below-threshold")
    with web_process(old) as printed:
        assert name(1) in read_page(printed, state="below-threshold").text
        for query in ({"assignee": "ann"}, {"text": "assignee:ann"}):
            assert refusal in read_page(printed, **query).text
            with pytest.raises(ToolError, match=refusal):
                tools.search_errors(**query)


def test_node_filters_by_the_assignees_that_an_older_machine_has_read_on_github(tmp_path, stack, shop):
    filer, reader = (Machine(tmp_path / each, stack) for each in ("filer", "reader"))
    let_file(filer, shop)
    found_with_release(filer, "91f20e29")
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


def test_machine_that_shares_no_assignees_is_named(tmp_path, stack, shop):
    filer, reader = (Machine(tmp_path / each, stack) for each in ("filer", "reader"))
    let_file(filer, shop)
    filer.environment["PYTHONPATH"] = str(unpack_release("125679bd"))
    reader.join(filer.found().invite()).start()

    def read_refusal():
        try:
            reader.control.search(ErrorFilter(assignee="alice"))
        except Refused as refusal:
            return str(refusal)
        return ""  # The reader does not know the filer yet.

    assert "too old to share their assignees: upgrade it" in wait_for(read_refusal)
