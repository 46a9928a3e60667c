"""A team's `make generate`, with a real node and sandbox."""

import pytest

from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import eventually
from tests.fleet.workflows import Workflows, job_log
from tests.needs import needs_sandbox

PATTERNS = """\
[generated]
pattern = 'generated files are stale'
command = ["make", "generate"]
check = ["sh", "-ec", "make generate; git diff --exit-code"]
"""
FILES = {
    "Makefile": "generate:\n\trm -f gen/*\n\tfor n in `cat names`; do echo $$n >gen/$$n.txt; done\n"
    "\tsort names >gen/index\n",
    "names": "pear\n",
    "gen/apple.txt": "apple\n",
    "gen/index": "apple\n",
}


@pytest.mark.long
@needs_sandbox
def test_command_of_a_pattern_becomes_a_draft_that_is_followed(start, shop, tmp_path):
    def find_row(**wanted):
        node.cli("bundle", "--now")
        rows = node.cli("pulls", "list")
        return rows and wanted.items() <= rows[0].items()

    (tmp_path / "own.toml").write_text(PATTERNS)
    ci = Workflows(shop)
    ci.push(FILES)
    settings = {"ci.patterns": str(tmp_path / "own.toml"), "pulls.repositories": shop.name}
    node = start({**BY_HAND, "ci.enabled": True, "ci.interval": "200ms", **settings})
    ci.run("failure", log=job_log("the generated files are stale", command="make verify"))
    eventually(lambda: find_row(state="draft"), "a draft", shown=node.story)
    (row,), (pull,) = node.cli("pulls", "list"), shop.github.get("pulls").json()
    assert (row["fixer"], pull["title"]) == ("own-generated", "Run make generate")
    assert sorted(row["files"]) == ["gen/apple.txt", "gen/index", "gen/pear.txt"]
    assert "+pear" in node.cli("pulls", "try", row["group"])["fix"]["diff"]

    ci.run("failure", sha=pull["head"]["sha"], branch=pull["head"]["ref"], event="pull_request")
    ci.push({"gen/index": "plum\n"})
    eventually(lambda: find_row(checks="red", conflict=True), "its standing", shown=node.story)
    assert "checks red, conflict" in node.run_cli("pulls", "list").stdout
    assert "CI / build" in node.run_cli("pulls", "show", str(row["number"])).stdout
    assert "own-generated" in node.cli("pulls", "reset", "generated").values()
