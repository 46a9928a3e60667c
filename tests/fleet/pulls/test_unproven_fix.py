"""A change to a Dockerfile, from the failed run to a revised draft, with a real node and sandbox."""

import pytest

from tests.fleet.filing_node import BY_HAND, EAGER
from tests.fleet.shop import eventually
from tests.fleet.workflows import Workflows, comments, job_log
from tests.integration.pulls.fixers.test_engine import PROJECT
from tests.needs import needs_sandbox

LOG = job_log('ERROR: failed to solve: "/average.py": not found', command="docker build .")
ENGINE = """grep -q 'add no test' "$1" && echo 'COPY mean.py .' >>Dockerfile"""


@pytest.mark.long
@needs_sandbox
def test_change_of_a_dockerfile_waits_for_approval_in_each_round(start, shop):
    def wait_comment(number, text):
        eventually(lambda: text in comments(shop.issue(number)), text, 300, shown=node.story)

    def comment(number, body):
        shop.act("comment", number, body=body, login="writer", permission="push")

    def pulls():
        return shop.github.get("pulls").json()

    ci = Workflows(shop)
    ci.push(PROJECT | {"Dockerfile": "FROM python\n", "engine.sh": ENGINE})
    ci.run("failure", log=LOG)
    settings = {
        "ci.enabled": True,
        "pulls.repositories": shop.name,
        "pulls.engine": ["sh", "engine.sh"],
        "pulls.check": ["python3", "-m", "unittest"],
    }
    node = start(BY_HAND | settings, program=EAGER)
    eventually(shop.issues, "the issue", shown=node.story)
    wait_comment(1, "only a run of CI")
    assert comments(shop.issue(1)).count("+COPY") == 1  # A second turn would add another line.
    assert pulls() == []

    comment(1, "/approve")
    eventually(lambda: [row for row in node.cli("pulls", "list") if row["number"]], "the draft", 300)
    assert "**This change is unproven.**" in pulls()[0]["body"]

    comment(2, "/fix copy it twice")
    wait_comment(2, "only a run of CI")
    comment(2, "/approve")
    wait_comment(2, "the whole fix breaks no test")
