"""The local variables of a failed function stay in the fleet, unless the program or the operator lets them go."""

import sys

import pytest

from node.cli.command import Cli
from node.cli.errors.mcp import Tools
from tests import forked
from tests.fleet.shop import eventually

STREET = "9 Wren Lane"
PROGRAM = """
import sys, aggregator
aggregator.install("post", with_variables=True)
def label(street):
    return street.missing
label(sys.stdin.read())
"""


def find_street(node):
    """The places that show the street."""
    (name,) = (row["signature"] for row in node.errors())
    texts = {
        "show": node.run_cli("show", name).stdout,
        "issue": node.cli("preview", name)["body"],
        "mcp": Tools(Cli(node.config, environment=node.environment)).show_error(name),
    }
    assert all("in label" in text for text in texts.values())
    return [place for place, text in texts.items() if STREET in text]


def test_stored_variables_of_an_sdk_follow_the_setting(start):
    node = start()
    frame = {"function": "label", "file": "post.py", "variables": {"street": STREET}}
    raised = {"type": "KeyError", "frames": [frame]}
    node.report(
        {"message": "zip", "exceptions": [raised], "context": {"library": "sentry.python 3.0.0"}}
    )
    assert find_street(node) == ["show"]
    node.cli("config", "set", "filing.variables", "true")
    assert find_street(node) == ["show", "issue", "mcp"]


@pytest.mark.long
def test_variables_that_a_program_asked_for_need_no_setting(start, tmp_path):
    node = start()
    (tmp_path / "post.py").write_text(PROGRAM)
    forked.run([sys.executable, "post.py"], env=node.environment, cwd=tmp_path, given=STREET)
    eventually(node.errors, "the error")
    assert find_street(node) == ["show", "issue", "mcp"]
