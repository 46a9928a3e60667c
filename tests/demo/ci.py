"""The scene about CI, in a second repository. The demo plays the runner: it runs the real ruff on each commit."""

import base64
import subprocess
import sys
from importlib.metadata import version

from tests.demo.cast import NODES
from tests.demo.hub import Hub, Issue
from tests.demo.process import CHECKING, Broken, wait_until
from tests.demo.stage import Stage
from tests.fleet.workflows import failing, job_log

REPOSITORY = "acme/site"
FILE, TIDY, UNTIDY = "prices.py", 'PRICES = {"tea": 3}\n', "PRICES = {'tea':3,  'cake':4}\n"
WORKFLOW = """\
name: CI
on: push
jobs:
  format:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - run: pip install ruff=={version}
      - run: ruff format --check
"""


def break_formatting(stage: Stage) -> str:
    site, first = stage.hub.at(REPOSITORY), NODES[:1]
    workflow = WORKFLOW.format(version=version("ruff"))
    site.steer(
        "repositories", full_name=REPOSITORY, files={FILE: TIDY, ".github/workflows/ci.yml": workflow}
    )
    run_workflow(stage, site)
    stage.command(NODES, "config", "set", "github.routes.site", REPOSITORY)
    stage.command(first, "enable", "--ci")
    site.commit({FILE: UNTIDY})
    commit = run_workflow(stage, site)
    issue = wait_issues(site, "open")
    if FILE not in issue.body or commit not in issue.body:
        raise Broken(f"the issue should name {FILE} and the commit {commit}\n{issue.body}")
    return f'{REPOSITORY}#{issue.number} "{issue.title}" names {FILE} and commit {commit[:7]}'


def repair_formatting(stage: Stage) -> str:
    site = stage.hub.at(REPOSITORY)
    if stage.no_sandbox:
        site.commit({FILE: TIDY})
        repair = "a person formatted the file"
    else:
        stage.command(
            NODES, "config", "set", "pulls.repositories", f"{stage.hub.repository},{REPOSITORY}"
        )
        wait_until(lambda: bool(site.pulls()), "a pull request repairs the formatting", CHECKING)
        pull = site.pulls()[0]
        site.steer("issues", action="ready", number=pull["number"])
        site.steer("issues", action="merge", number=pull["number"])
        repair = f'a person merged #{pull["number"]} "{pull["title"]}"'
    run_workflow(stage, site)
    wait_until(lambda: "**Fixed:**" in site.issues()[0].body, "the issue says that the run is green")
    return f"{repair}; the next run is green, and #{wait_issues(site, 'closed').number} is closed"


def fail_by_chance(stage: Stage) -> str:
    site = stage.hub.at(REPOSITORY)
    tests, log = {"workflow": "Tests", "path": ".github/workflows/tests.yml"}, failing("test_expiry")
    site.steer("runs", **tests, conclusion="success", times=10)
    site.steer("runs", **tests, conclusion="failure", log=log)
    site.steer("runs", **tests, conclusion="success")
    wait_issues(site, "closed", "closed")
    site.steer("runs", **tests, conclusion="failure", log=log, times=3)
    issue = wait_issues(site, "closed", "open")
    stage.actor(NODES[0]).node.bundle(dry_run=False)
    if "flaky" not in issue.labels or len(site.pulls()) > 1:
        raise Broken("a flaky test should get the label `flaky`, and no pull request")
    return f"#{issue.number} was closed as flaky, reopened after three more failures, and has no pull request"


def run_workflow(stage: Stage, site: Hub) -> str:
    """Check the newest commit, and return it."""
    folder = stage.directory / "runner"
    folder.mkdir(exist_ok=True)
    (folder / FILE).write_bytes(base64.b64decode(site.read(f"contents/{FILE}")["content"]))
    command = [sys.executable, "-m", "ruff", "format", "--check", "--isolated", "--no-cache"]
    ran = subprocess.run(command, cwd=folder, env={}, capture_output=True, text=True, check=False)
    job = {"name": "format", "log": job_log(*ran.stdout.splitlines(), command="ruff format --check")}
    return site.steer("runs", conclusion="failure" if ran.returncode else "success", jobs=[job])[
        "head_sha"
    ]


def wait_issues(site: Hub, *states: str) -> Issue:
    """Wait until the issues have these states, and return the last one."""
    wait_until(lambda: tuple(each.state for each in site.issues()) == states, f"the issues are {states}")
    return site.issues()[-1]
