"""A real node files, closes and reopens the issue of a CI outage."""

from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import eventually
from tests.fleet.workflows import Workflows, comments, job_log

DOWN = job_log("npm error 503 Service Unavailable - GET https://bot:hunter2@pkg.example/left-pad")
UNPAID = (
    "The job was not started because recent account payments have failed or your spending limit needs to be "
    "increased. Please check the 'Billing & plans' section in your settings"
)


def test_outage_has_one_issue_that_closes_and_reopens(start, shop):
    def fail(*names, **fields):
        for name in names:
            ci.run("failure", workflow=name, path=f".github/workflows/{name}.yml", **fields)

    def wait(condition, words):
        return eventually(condition, words, shown=node.story)

    ci = Workflows(shop)
    fail("api", "web", "docs", log=DOWN, ago=9_000, seconds=60)
    node = start({**BY_HAND, "ci.interval": "200ms", "ci.enabled": True})
    (issue,) = wait(shop.open_issues, "the issue")
    assert "Outage: pkg.example failed: 503" in issue["title"]
    assert all(f"[{name}](" in issue["body"] for name in ("api", "web", "docs"))
    assert "hunter2" not in str(issue)
    assert [len(row["errors"]) for row in node.cli("ci")["workflows"]] == [1, 1, 1]

    ci.green(ago=8_000, seconds=60)
    wait(lambda: not shop.open_issues(), "the end of the outage")
    fail("lint", "mail", "api", log=DOWN)
    wait(lambda: shop.issue(1)["state"] == "open", "its return")
    assert "[mail](" in comments(shop.issue(1))

    fail("web", jobs=[{"name": "build", "runner": False, "steps": [], "annotations": [UNPAID]}])
    wait(lambda: any("spending limit" in each["title"] for each in shop.issues()), "the spending limit")
