"""A person's issue on a real node, as the command line shows and steers it."""

import pytest

from tests.fleet.filing_node import EAGER
from tests.fleet.shop import eventually
from tests.needs import needs_sandbox


@pytest.mark.long
@needs_sandbox
def test_operator_approves_the_fix_of_a_labelled_issue(shop, start):
    shop.hub.steer("/commits", {"repository": shop.name, "files": {"backup.sh": "#!/bin/sh\n"}})
    issue = {
        "title": "No backups",
        "body": "```\nError: spawn /app/backup.sh EACCES\n```",
        "labels": ["auto-heal"],
    }
    shop.hub.steer(
        "/issues", {"repository": shop.name, "login": "writer", "permission": "push", **issue}
    )
    node = start(
        changed={
            "pulls.repositories": [shop.name],
            "pulls.protected": ["*.sh"],
        },
        program=EAGER,
    )

    def wait_for(state):
        def is_reached():
            return [(row["title"], row["state"]) for row in node.cli("pulls", "list")] == [
                ("No backups", state)
            ]

        eventually(is_reached, state, 300, shown=node.story)

    wait_for("waiting")
    assert node.run_cli("pulls", "approve", f"{shop.name}#1").returncode == 0
    wait_for("draft")
    assert node.run_cli("pulls", "analyze").stdout.split()[-6:] == [
        "executable",
        "1",
        "0",
        "0",
        "0",
        "-",
    ]
