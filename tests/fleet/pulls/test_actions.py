"""Fixes without a node: the commands of `ci template --fix` and `pulls try --run`, with the real sandbox."""

import json
import os
import subprocess

import pytest

from aggregator.pulls.actions.result import RESULT_BYTES
from tests.fleet.actions_runner import ActionsRunner
from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import eventually
from tests.fleet.workflows import comments, failing, job_log, labels
from tests.isolation import own_variables
from tests.needs import needs_sandbox
from tests.packages import QUICK_VENV
from tests.unit.ci_logs import CHANGED_PACKAGES, install_step

pytestmark = pytest.mark.long

ALL, ONLY_REPORT = ["success"] * 3, ["success", "skipped", "skipped"]
WORKFLOW = ".github/workflows/ci.yml"
FILES = {
    WORKFLOW: "name: CI\non: push\njobs:\n  build:\n    runs-on: ubuntu-24.04\n    steps:\n"
    "      - run: ./build.sh\n      - run: python -m unittest\n",
    "build.sh": "#!/bin/sh\n",
    "db/schema.sql": "--\n",
    **QUICK_VENV,
}
# An engine needs a workflow whose steps can run, or else a guessed check would download pytest.
ONLY_TESTS = {WORKFLOW: FILES[WORKFLOW].replace("      - run: ./build.sh\n", "")}
DENIED = job_log(
    "/home/runner/work/_temp/a.sh: line 1: ./build.sh: Permission denied", command="./build.sh"
)
NO_COMMAND = job_log("./build.sh: line 2: shellcheck: command not found", command="./build.sh")


@pytest.fixture
def ci(shop, tmp_path):
    runner = ActionsRunner(shop, tmp_path)
    runner.push(FILES)
    return runner


def issues(shop):
    return [each for each in shop.issues() if "pull_request" not in each]


def pulls(shop):
    return shop.github.get("pulls?state=all").json()


@needs_sandbox
def test_failed_run_becomes_one_issue_and_one_draft_and_a_second_run_adds_none(ci, shop):
    red = ci.red(log=DENIED)
    assert ci.start(red) == ALL
    (pull,) = pulls(shop)
    assert pull["draft"]
    assert pull["body"].startswith("Fixes #1")
    assert "approve its workflows" in pull["body"]
    assert "`/fix" not in pull["body"]
    assert [each["filename"] for each in shop.github.get("pulls/2/files").json()] == ["build.sh"]

    assert ci.run_job("fix", attempt=2) == "failure"
    assert "cannot be re-run alone" in ci.output
    assert ci.run_job("propose", attempt=2) == "success"
    assert ci.start(ci.red(log=DENIED)) == ci.start(red, "workflow_dispatch") == ONLY_REPORT
    assert len(issues(shop)) == len(pulls(shop)) == 1
    assert ci.start(ci.green()) == ONLY_REPORT
    assert shop.issue(1)["state"] == "closed"


@needs_sandbox
def test_only_a_manual_start_tries_again_and_an_engine_gets_no_token(ci, shop):
    test = "import unittest, cart\nclass Cart(unittest.TestCase):\n  def test_total(self): assert cart.TOTAL == 42\n"
    ci.context["secrets.ERROR_AGGREGATOR_PACKAGE_TOKEN"] = "for-the-private-copy"
    engine = "env | grep -q TOKEN || echo 'TOTAL = 42' >cart.py"
    ci.push({"cart.py": "TOTAL = 41\n", "test_cart.py": test, "engine.sh": engine} | ONLY_TESTS)
    red = ci.red(
        log=job_log(
            "FAIL: test_total (test_cart.Cart.test_total)",
            "AssertionError",
            command="python -m unittest",
        )
    )
    assert ci.start(red) == ALL
    assert "ERROR_AGGREGATOR_MODEL" in comments(shop.issue(1))
    ci.context["vars.ERROR_AGGREGATOR_MODEL"] = "openai/gpt-5"
    assert ci.start(red) == ONLY_REPORT
    assert ci.start(red, "workflow_dispatch") == ALL
    assert "has no key: set the repository secret" in comments(shop.issue(1))
    ci.workflow["env"]["AGGREGATOR_PULLS_ENGINE"] = "sh,engine.sh"
    assert ci.start(red, "workflow_dispatch") == ALL
    assert len(pulls(shop)) == 1, comments(shop.issue(1))
    assert "needs-manual-fix" not in labels(shop.issue(1))


@needs_sandbox
def test_engine_gets_a_second_turn_and_a_manual_start_tells_it_the_last_refusal(ci, shop):
    test = "import unittest, cart\nclass Cart(unittest.TestCase):\n  def test_total(self): assert cart.TOTAL == 42\n"
    test += "  def test_tax(self): assert cart.TAX\n"
    engine = """echo 'TOTAL = 42' >cart.py
    sed -n '/^# An earlier attempt/,/^]/p' "$1" | grep test_tax && grep 'second turn' "$1" && echo 'TAX = 1' >>cart.py
    true"""
    ci.push({"cart.py": "TOTAL = TAX = 1\n", "test_cart.py": test, "engine.sh": engine} | ONLY_TESTS)
    ci.workflow["env"]["AGGREGATOR_PULLS_ENGINE"] = "sh,engine.sh"
    failure = "FAIL: test_total (test_cart.Cart.test_total)"
    red = ci.red(log=job_log(failure, "AssertionError", command="python -m unittest"))
    assert (ci.start(red), pulls(shop)) == (ALL, [])
    assert ci.start(red, "workflow_dispatch") == ALL
    assert "revised in a second turn" in pulls(shop)[0]["body"]


@needs_sandbox
def test_same_fix_for_another_error_gets_no_draft_but_a_person_may_ask_for_a_new_one(ci, shop):
    red, other = ci.red(log=DENIED), ci.red(log=DENIED, path=".github/workflows/other.yml")
    assert ci.start(red) == ci.start(other) == ALL
    assert "#2 changes the same file" in comments(shop.issue(3))
    shop.act("close", 2)
    assert ci.start(other, "workflow_dispatch") == ALL
    assert "closed the same fix in #2" in comments(shop.issue(3))
    assert ci.start(red) == ONLY_REPORT
    assert ci.start(red, "workflow_dispatch") == ALL
    assert [each["state"] for each in pulls(shop)] == ["open", "closed"]


def test_forks_branches_tags_and_the_errors_of_a_fleet_get_no_attempt(ci, shop, start):
    red = ci.red()
    node = start({**BY_HAND, "ci.enabled": True})
    eventually(shop.issues, "the fleet's issue", shown=node.story)
    node.kill()
    assert ci.start(red, "workflow_dispatch") == ONLY_REPORT
    assert "belongs to a fleet" in ci.output
    for fields in ({"fork": "stranger/shop"}, {"branch": "topic"}, {"tag": "v1.0"}):
        assert ci.start(ci.red(log=DENIED, **fields), "workflow_dispatch") == ONLY_REPORT
    assert ci.start(ci.red(log=DENIED, event="workflow_run")) == ONLY_REPORT


@needs_sandbox
def test_patterns_of_the_repository_forbid_and_make_fixes(ci, shop):
    patterns = "[a]\npattern = 'no seat'\nfix = false\n[b]\npattern = 'is stale'\n"
    patterns += "command = ['cp', 'build.sh', 'copy.sh']\ncheck = ['test', '-e', 'copy.sh']\n"
    ci.push({".github/patterns.toml": patterns})
    ci.workflow["env"]["AGGREGATOR_CI_PATTERNS"] = ".github/patterns.toml"
    jobs = [{"name": "a", "log": job_log("no seat")}, {"name": "b", "log": job_log("the copy is stale")}]
    assert ci.start(ci.red(jobs=jobs)) == ALL
    assert (len(issues(shop)), len(pulls(shop))) == (2, 1)
    assert ci.start(ci.red(jobs=jobs)) == ONLY_REPORT


def test_change_of_a_workflow_only_appears_in_the_issue(ci, shop):
    assert ci.start(ci.red(log=NO_COMMAND)) == ALL
    assert "needs approval" in comments(shop.issue(1))
    assert "+++ b/.github/workflows/ci.yml" in comments(shop.issue(1))
    assert shop.github.get("git/matching-refs/heads/error-aggregator").json() == []


@needs_sandbox
def test_refused_draft_names_the_setting_and_blocks_no_later_attempt(ci, shop):
    permissions = ci.workflow["jobs"]["propose"]["permissions"]
    permissions["pull-requests"] = "read"
    assert ci.start(ci.red(log=DENIED))[-1] == "failure"
    assert "Allow GitHub Actions to create" in comments(shop.issue(1))
    permissions["pull-requests"] = "write"
    assert ci.start(ci.red(log=DENIED), "workflow_dispatch") == ALL
    assert len(pulls(shop)) == 1


@needs_sandbox
def test_refused_branch_names_its_permissions_and_not_the_setting(ci, shop):
    ci.start(ci.red(log=DENIED), jobs=["report", "fix"])
    shop.fault("FLT-03", "POST", "git/trees$", times=9, status=403)
    assert ci.run_job("propose") == "failure"
    assert "the branch was refused" in comments(shop.issue(1))
    assert "Workflows: write" in comments(shop.issue(1))
    assert "Allow GitHub Actions to create" not in comments(shop.issue(1))


@pytest.mark.parametrize("fault", ["FLT-01", "FLT-02"])
@needs_sandbox
def test_third_job_can_be_repeated_after_a_lost_request_or_answer(ci, shop, fault):
    shop.fault(fault, "POST", "pulls$")
    ci.start(ci.red(log=DENIED))
    assert ci.run_job("propose", attempt=2) == "success"
    assert len(pulls(shop)) == 1


@needs_sandbox
def test_third_job_checks_the_result_itself(ci, shop):
    ci.workflow["env"]["AGGREGATOR_PULLS_PROTECTED"] = "deploy/*"
    ci.start(ci.red(log=DENIED), jobs=["report", "fix"])
    good = json.loads(ci.artifacts["result"]["result.json"])

    def changing(*paths):
        changes = [{"path": path, "content": "eAo="} for path in paths]
        return good | {"checked": good["checked"] | {"changes": changes}}

    for result, reason in [
        (None, "is missing"),
        (good | {"issue": 7}, "is damaged"),
        (good | {"nonce": "0"}, "another attempt"),
        (good | {"why": "x" * RESULT_BYTES}, "larger than 16 MiB"),
        (changing("a/../.github/x"), "not a file in the repository"),
        (changing("a", "a"), "twice"),
        (changing("a\nb"), "invisible character"),
        (changing("db/schema.sql/x"), "in the place of a file"),
        (changing("db"), "would overwrite db"),
        (changing(".GitHub/CODEOWNERS"), "needs approval"),
        (changing("deploy/run"), "needs approval"),
    ]:
        ci.artifacts["result"] = {"result.json": json.dumps(result)} if result else {}
        before = comments(shop.issue(1))
        ci.run_job("propose")
        assert reason in comments(shop.issue(1)).removeprefix(before)
    ci.artifacts["result"] = {"result.json": json.dumps(good)}
    shop.act("close", 1)
    assert ci.run_job("propose") == "success"
    assert shop.github.get("git/matching-refs/heads/error-aggregator").json() == []


@needs_sandbox
def test_try_takes_a_run_a_job_or_a_log(ci, shop, tmp_path):
    def attempt(*options, log=""):
        variables = {
            "PATH": os.environ["PATH"],
            "HOME": tmp_path,
            **own_variables(),
            "GITHUB_TOKEN": ci.token(actions="read", contents="read"),
            "AGGREGATOR_GITHUB_API_URL": shop.hub.url,
        }
        command = [tmp_path / "aggregator", "pulls", "try", "--repo", shop.name, *options]
        done = subprocess.run(command, env=variables, input=log, text=True, capture_output=True)
        return done.stdout + done.stderr

    red = ci.red(jobs=[{"name": "build", "log": DENIED}, {"name": "test", "log": failing("test_a")}])
    assert "new mode 100755" in attempt("--run", str(red["id"]))
    assert attempt("--run", red["jobs"][1]["html_url"]).startswith("No fix")
    assert "no failed job" in attempt("--run", ci.green()["html_url"])
    assert "from a fork" in attempt("--run", ci.red(fork="stranger/shop")["html_url"])
    assert "+++ b/.github/workflows/ci.yml" in attempt("--log", "-", log=NO_COMMAND)
    assert "shows no failure" in attempt("--log", "-")
    assert "only one of" in attempt("--log", "-", "--run", "1")


@pytest.mark.slow
@needs_sandbox
def test_issue_and_engine_get_the_changed_packages_of_the_first_red_run(ci, shop):
    test = "import unittest, cart\nclass Cart(unittest.TestCase):\n  def test_total(self): assert cart.TOTAL == 42\n"
    line = f"Since the last green run: {', '.join(CHANGED_PACKAGES)}."
    engine = f"grep '{line}' $1 && grep 'same commit' $1 && echo 'TOTAL = 42' >cart.py"
    failure = job_log(
        "FAIL: test_total (test_cart.Cart.test_total)", "AssertionError", command="python -m unittest"
    )
    ci.push({"cart.py": "TOTAL = 41\n", "test_cart.py": test, "engine.sh": engine} | ONLY_TESTS)
    ci.run("success", log=install_step("uv-sync", "green"))
    assert ci.start(ci.run("failure", log=install_step("uv-sync", "red") + failure)) == ALL
    ci.workflow["env"]["AGGREGATOR_PULLS_ENGINE"] = "sh,engine.sh"
    assert ci.start(ci.red(log=failure), "workflow_dispatch") == ALL
    assert line in shop.issue(1)["body"]
    assert len(pulls(shop)) == 1, comments(shop.issue(1))
