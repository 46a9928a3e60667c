"""Real libraries fail with markers in their input. The tests list the markers that take each way out of the fleet."""

import re
import sys
from contextlib import ExitStack
from pathlib import Path

import msgspec
import pytest

from aggregator.pulls.fixers.engine import describe
from aggregator.records.record import ErrorRecord
from node.cli.command import Cli
from node.cli.errors.mcp import Tools
from node.ingest.sentry import load_key
from tests import forked
from tests.fleet.founding import HOST, reserve
from tests.fleet.shop import eventually

PROGRAM = Path(__file__).with_name("library_failures.py")
IN_BREADCRUMBS = {"key", "cached", "outgoing", "argument"}
# Each type of error has these markers in its message. An issue has none of them.
# An MCP client gets the first set, which libraries have not quoted from a request or an input.
MARKERS = {
    "HTTPError": ({"path"}, {"query"}),
    "ConnectionError": ({"path"}, {"query"}),
    "HTTPStatusError": ({"path"}, {"query"}),
    "ResponseError": (set(), {"piped"}),
    "ValidationError": (set(), {"input"}),
    "CalledProcessError": ({"command"}, set()),
}
ALL = IN_BREADCRUMBS.union(*(public | private for public, private in MARKERS.values()))


def find_markers(*texts):
    return set(re.findall(r"M([a-z]+)", " ".join(texts))) & ALL


@pytest.mark.long
def test_only_mcp_gets_the_failed_path_and_command_line(start, shop, tmp_path):
    told = tmp_path / "told"
    told.touch()
    notify = {"notify.command": ["sh", "-c", f"cat >> {told}"], "notify.interval": "10ms"}
    with ExitStack() as stack:
        address = f"{HOST}:{reserve(stack)}"
        node = start({"sentry.listen": address, "bundle.threshold": 1, **notify})
    dsn = f"http://{load_key(node.directory / 'state')}@{address}/1"
    done = forked.run([sys.executable, str(PROGRAM), dsn], env=node.environment, cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    eventually(lambda: len(shop.issues()) == len(MARKERS), "the issues")
    eventually(lambda: all(kind in told.read_text() for kind in MARKERS), "the notifications")
    assert find_markers(told.read_text()) == set()

    cli = Cli(node.config, environment=node.environment)
    tools = Tools(cli)
    for row in node.errors():
        name, kind = row["signature"], row["title"].partition(":")[0]
        public, private = MARKERS[kind]
        (issue,) = (each for each in shop.issues() if each["title"].startswith(kind))
        assert find_markers(issue["title"], issue["body"]) == set()
        assert "INFO redis: SET\n" in issue["body"]
        assert re.search(
            r"httplib: GET http://localhost:\d+ 404\n.* INFO subprocess: true\n", issue["body"]
        )

        record = msgspec.convert(cli.node.show(name).records[0], ErrorRecord)
        assert find_markers(record.message) == public | private
        assert find_markers(*record.logs) >= IN_BREADCRUMBS
        assert find_markers(describe(record, ("pytest",))) == set()

        eventually(lambda id=record.id: "occurrences" in tools.search_errors(id), "the occurrence")
        answers = tools.show_error(name), tools.explain_error(name), tools.search_errors(record.id)
        assert find_markers(*answers) == public


@pytest.mark.long
def test_pattern_shows_no_values_that_a_library_has_quoted(start):
    node = start()
    text = "Command # {} (GET {}) of pipeline caused error: busy"
    for guest in ("Mkey", "Mcached"):
        node.report({"type": "ResponseError", "message": text.format(1, guest)})
    eventually(lambda: len(node.errors()) == 2, "the errors")
    name = node.cli("merge", "--like", text.format("<n>", "*"))["pattern"]["name"]
    assert find_markers(node.run_cli("show", name).stdout) == {"key", "cached"}
    tools = Tools(Cli(node.config, environment=node.environment))
    answers = tools.show_error(name), tools.explain_error(name), tools.search_errors()
    assert find_markers(*answers, node.cli("preview", name)["body"]) == set()
