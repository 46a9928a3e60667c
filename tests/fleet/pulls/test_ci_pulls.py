"""Which CI failures get a pull request, with a real node and sandbox."""

import pytest

from tests.fleet.filing_node import BY_HAND, EAGER
from tests.fleet.shop import eventually
from tests.fleet.workflows import Workflows, comments, job_log
from tests.needs import needs_sandbox


@pytest.mark.long
@needs_sandbox
def test_failure_that_returns_after_a_merge_gets_a_new_pull_request_and_a_flaky_one_gets_none(
    start, shop
):
    def fail(script, **fields):
        ci.push({script: None} if shop.github.get(f"contents/{script}").is_success else None)
        ci.push({script: "#!/bin/sh\n"})  # it is not executable
        return ci.run("failure", log=job_log(f"Error: spawn /app/{script} EACCES"), **fields)

    def wait_pulls(number):
        eventually(lambda: len(pulls()) == number, f"{number} pull requests", shown=node.story)
        return pulls()[0]

    def pulls():
        return shop.github.get("pulls?state=all").json()

    ci = Workflows(shop)
    node = start({**BY_HAND, "ci.enabled": True, "ci.interval": "200ms"})
    shop.wait_request("GET", "actions/runs$", 2)
    ci.rerun(fail("flaky.sh", path="other.yml"), "success")
    fail("flaky.sh", path="other.yml", times=3)
    eventually(lambda: any("4 of 4" in each["body"] for each in shop.open_issues()), "a flaky issue")
    node.cli("config", "set", "pulls.repositories", shop.name)

    fail("build.sh")
    first = wait_pulls(1)
    shop.act("ready", first["number"])
    shop.act("merge", first["number"])
    ci.run("success")
    fail("build.sh")
    second = wait_pulls(2)
    assert "build.sh" in first["title"] == second["title"]
    assert second["head"]["ref"] == first["head"]["ref"] + ".2"
    eventually(
        lambda: [row["number"] for row in node.cli("pulls", "list")] == [second["number"]], "its record"
    )


@needs_sandbox
def test_failure_on_a_release_branch_gets_a_draft_against_that_branch_after_a_comment(start, shop):
    def pulls():
        return shop.github.get("pulls?state=all").json()

    ci, release = Workflows(shop), "release/1.2"
    commit = ci.push(
        {"build.sh": "#!/bin/sh\n"}, branch=release
    )  # The default branch lacks this script.
    settings = {"ci.enabled": True, "ci.interval": "200ms", "ci.branches": ["release/*"]}
    node = start({**BY_HAND, **settings, "pulls.repositories": shop.name}, program=EAGER)
    shop.wait_request("GET", "actions/runs$", 2)
    ci.run("failure", branch=release, sha=commit, log=job_log("Error: spawn /app/build.sh EACCES"))
    eventually(shop.issues, "the issue", shown=node.story)
    node.wait_state("CI failed", "filed")

    shop.act("comment", 1, body="/fix", login="writer", permission="push")
    eventually(pulls, "the draft", 300, shown=node.story)
    (pull,) = pulls()
    assert (pull["draft"], pull["base"]["ref"]) == (True, release)
    assert [each["filename"] for each in shop.github.get("pulls/2/files").json()] == ["build.sh"]

    shop.act("ready", 2)
    shop.act("merge", 2)
    assert shop.issue(1)["state"] == "open"
    ci.run("success", branch=release, sha=release)
    eventually(lambda: shop.issue(1)["state"] == "closed", "the closed issue", shown=node.story)


@pytest.mark.long
def test_removed_step_returns_to_a_workflow_that_the_schema_refuses(start, shop):
    def find_comment():
        return next((text for text in map(comments, shop.open_issues()) if "approve" in text), "")

    path = ".github/workflows/ci.yml"
    head = "on: push\njobs:\n  build:\n    runs-on: ubuntu-latest\n    colour: red\n    steps:\n"
    install, work = "      - run: cargo install mdbook --locked\n", "      - run: mdbook build\n"
    ci = Workflows(shop)
    for text in (head + install + work, head + work, f"# Book\n{head}{work}"):
        ci.push({path: text})
    node = start(
        {**BY_HAND, "ci.enabled": True, "ci.interval": "200ms", "pulls.repositories": shop.name}
    )
    ci.run("failure", path=path, log=job_log("sh: 1: mdbook: not found", command="mdbook build"))
    eventually(find_comment, "a diff to approve", shown=node.story)
    assert f"+{install}" in find_comment()
