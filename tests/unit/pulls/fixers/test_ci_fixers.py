"""Fixes for failed CI jobs, from the log to the changed lines."""

import pytest
from msgspec.structs import replace

from aggregator.base.commands import show
from aggregator.ci.logs.facts import read_facts
from aggregator.pulls.failed_job import why_no_agent
from aggregator.pulls.files.workflow_file import diff_workflows
from aggregator.pulls.fix import Change, Checkout
from aggregator.pulls.fixers import find_fix
from aggregator.pulls.fixers.engine import describe
from aggregator.pulls.proposing.propose import body
from node.sandbox.workflows import why_invalid
from tests.unit.ci_logs import WORKFLOW, failed_job
from tests.unit.pull_desk import PullDesk, PullGitHub

PLAIN = """\
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 10  # keep it short
    steps:
      - uses: actions/setup-python@v6
      # The real work
      - run: COMMAND
"""
MATRIX = """\
on: [push]
permissions:
    contents: read
jobs:
    lint:
        runs-on: ubuntu-latest
        timeout-minutes: 10
        steps:
        -   run: COMMAND
    test:
        name: Test on ${{ matrix.os }}
        strategy:
            matrix:
                os: [ubuntu-latest, macos-latest]
        runs-on: ${{ matrix.os }}
        timeout-minutes: 10
        steps:
        -   uses: actions/setup-python@v6

        -   name: Work
            run: |
                COMMAND
"""
WINDOWS = """\ufeff# Prüfung 🧪
"on": {push: {}}
jobs:
  test:
    permissions: {contents: read}
    timeout-minutes: 10
    runs-on: [ubuntu-24.04]
    steps:
    - if: ${{ !cancelled() }}
      run: "COMMAND\"""".replace("\n", "\r\n")
NAMES = {MATRIX: "Test on ubuntu-latest"}
SHARED = PLAIN.replace("test:", "test: &job") + "  copy: *job\n"

SLOW = (
    "make",
    "##[error]The operation was canceled.",
    {"kind": "timeout", "seconds": 612, "earlier_seconds": (500, 570)},
)
NO_DOT = ("dot -V", "/tmp/1.sh: line 1: dot: command not found", {})
NO_PYTEST = ("python -m pytest", "/opt/bin/python: No module named pytest", {})
NO_RUFF = ("ruff check", "/tmp/1.sh: line 1: ruff: command not found", {})
REFUSED = "GraphQL: Resource not accessible by integration"
NO_ISSUE = ("gh issue create", REFUSED, {})
NO_PUSH = ("git push", "remote: Permission to a/b.git denied to github-actions[bot].", {})
NO_FILE = ("cat out/report.xml", "cat: out/report.xml: No such file or directory", {})
BROKEN = ("make", "error: the link is dead", {})
APT = "run: sudo apt-get update && sudo apt-get install -y graphviz"
GUARD = "hashFiles('out/report.xml') != ''"

REPAIRED = [
    (
        "timeout",
        PLAIN,
        SLOW,
        ["- timeout-minutes: 10 # keep it short", "+ timeout-minutes: 15 # keep it short"],
    ),
    ("timeout", MATRIX, SLOW, ["- timeout-minutes: 10", "+ timeout-minutes: 15"]),
    ("timeout", WINDOWS, SLOW, ["- timeout-minutes: 10", "+ timeout-minutes: 15"]),
    (
        "install",
        PLAIN,
        NO_PYTEST,
        ["+ - name: Install pytest", '+ run: python -m pip install "pytest>=8,<9"'],
    ),
    (
        "install",
        MATRIX,
        NO_DOT,
        ["+ - name: Install graphviz", "+ if: runner.os == 'Linux'", f"+ {APT}", "+"],
    ),
    (
        "install",
        WINDOWS,
        NO_RUFF,
        ["+ - name: Install ruff", "+ if: ${{ !cancelled() }}", "+ run: pipx install ruff"],
    ),
    ("permission", PLAIN, NO_PUSH, ["+ permissions:", "+ contents: write"]),
    ("permission", PLAIN + "permissions:\n  contents: read # least", NO_ISSUE, ["+ issues: write"]),
    ("permission", MATRIX, NO_ISSUE, ["+ permissions:", "+ contents: read", "+ issues: write"]),
    (
        "permission",
        WINDOWS,
        NO_ISSUE,
        ["- permissions: {contents: read}", "+ permissions: {contents: read, issues: write}"],
    ),
    (
        "guard",
        PLAIN,
        NO_FILE,
        ["- - run: cat out/report.xml", f"+ - if: {GUARD}", "+ run: cat out/report.xml"],
    ),
    ("guard", MATRIX, NO_FILE, [f"+ if: {GUARD}"]),
    (
        "guard",
        WINDOWS,
        NO_FILE,
        ["- - if: ${{ !cancelled() }}", "+ - if: ${{ !cancelled() && " + GUARD + " }}"],
    ),
    *(
        ("optional", layout, BROKEN, ["+ continue-on-error: true"])
        for layout in (PLAIN, MATRIX, WINDOWS)
    ),
]


def with_setting(line):
    return PLAIN.replace("    steps:", f"    {line}\n    steps:")


LEFT_ALONE = [
    ("timeout", PLAIN, (*SLOW[:2], SLOW[2] | {"earlier_seconds": (60, 70)})),
    ("timeout", PLAIN.replace("10", "${{ fromJSON(vars.LIMIT) }}"), SLOW),
    ("timeout", PLAIN.replace("10", "11"), SLOW),
    ("timeout", SHARED, SLOW),
    ("install", with_setting("container: alpine"), NO_DOT),
    ("install", PLAIN.replace("ubuntu", "windows"), NO_DOT),
    ("install", PLAIN.replace("uses: actions/setup-python@v6", APT), NO_DOT),
    ("install", PLAIN, ("deploy-it", "/tmp/1.sh: line 1: deploy-it: command not found", {})),
    ("install", PLAIN, ("uv run python -m pytest", *NO_PYTEST[1:])),
    ("permission", with_setting("permissions: read-all"), NO_ISSUE),
    ("permission", with_setting("permissions: {issues: write}"), NO_ISSUE),
    ("permission", PLAIN, ("gh issue create && gh pr create", REFUSED, {})),
    ("permission", PLAIN.replace("setup-python", "create-github-app-token"), NO_ISSUE),
    ("guard", PLAIN + "        working-directory: web\n", NO_FILE),
    ("guard", PLAIN + "      - run: COMMAND\n", NO_FILE),
    ("guard", PLAIN, ("cat requirements.txt", "cat: requirements.txt: No such file or directory", {})),
    ("optional", with_setting("continue-on-error: false"), BROKEN),
    ("optional", PLAIN + "  deploy:\n    needs: [test]\n", BROKEN),
    ("optional", "jobs:\n  test:\n    uses: ./.github/workflows/other.yml\n", BROKEN),
    *(("optional", layout, BROKEN) for layout in (SHARED, "", "jobs: [", "- a", "jobs: &a {test: *a}")),
]


def repair(layout, failure, optional=("ci.yml:test",)):
    command, output, facts = failure
    files = {WORKFLOW: layout.replace("COMMAND", command), "requirements.txt": "pytest >=8, <9\n"}
    record = failed_job(command, output, NAMES.get(layout, "test"), **facts)
    return find_fix(record, Checkout(files, optional_jobs=optional)), files


@pytest.mark.parametrize(
    ("fixer", "layout", "failure", "lines"), REPAIRED, ids=[each[0] for each in REPAIRED]
)
def test_fix_changes_only_the_needed_lines(fixer, layout, failure, lines):
    fix, files = repair(layout, failure)
    assert fix.fixer == f"workflow-{fixer}"
    diff = diff_workflows(fix.changes, files).split("\n")[2:]
    assert [" ".join(line.split()) for line in diff if line[0] in "+-"] == lines
    assert why_invalid(fix.changes) == ""
    text = fix.changes[0].content.decode()
    assert text.partition("test:")[0] == files[WORKFLOW].partition("test:")[0]
    assert text.count("\r\n") == (text.count("\n") if layout is WINDOWS else 0)


@pytest.mark.long
@pytest.mark.parametrize(
    ("fixer", "layout", "failure"), LEFT_ALONE, ids=[each[0] for each in LEFT_ALONE]
)
def test_uncertain_fixer_changes_nothing(fixer, layout, failure):
    fix, _ = repair(layout, failure)
    assert fix is None or fix.fixer == "workflow-optional" != f"workflow-{fixer}"


@pytest.mark.parametrize("failure", [NO_FILE, BROKEN])
def test_failure_is_hidden_only_in_an_optional_job(failure):
    assert repair(PLAIN, failure, ("lint", "other.yml:test"))[0] is None


def test_schema_refuses_a_wrong_workflow():
    assert "jobs.test" in why_invalid([Change(WORKFLOW, with_setting("timeout: 3").encode())])
    assert "YAML" in why_invalid([Change(WORKFLOW, b"jobs: [")])


@pytest.mark.long
def test_formatter_gets_all_files_with_the_version_and_options_of_the_job():
    paths = [f"shop/m{number:02}.py" for number in range(70)]
    output = "".join(f"Would reformat: {path}\n" for path in paths) + "70 files would be reformatted"
    files = dict.fromkeys(paths, "") | {WORKFLOW: PLAIN.replace("COMMAND", "pip install ruff==0.6.1")}
    fix = find_fix(failed_job("ruff format --check --line-length 99 .", output), Checkout(files))
    assert fix.only == tuple(paths)
    assert "ruff==0.6.1\nruff format --line-length 99 -- shop/m00.py" in show(fix.edit[0])


@pytest.mark.parametrize(
    ("fixer", "output"),
    [
        (
            "code-style",
            "ruff format......Failed\n- hook id: ruff-format\ndiff --git a/shop/app.py b/shop/app.py",
        ),
        ("executable", "/tmp/1.sh: line 1: ./build.sh: Permission denied"),
        (
            "python-package",
            "shop/app.py:1: in <module>\n    import yaml\nE   ModuleNotFoundError: No module named 'yaml'",
        ),
        (
            "python-package",
            'Traceback (most recent call last):\n  File "/w/shop/app.py", line 1, in <module>\n'
            "    import yaml\nModuleNotFoundError: No module named 'yaml'",
        ),
        (
            "node-package",
            "  ● Test suite failed to run\n\n    Cannot find module 'lodash' from 'src/a.js'",
        ),
    ],
)
def test_fixers_for_programs_repair_jobs(fixer, output):
    files = {
        WORKFLOW: PLAIN,
        "build.sh": "#!/bin/sh\n",
        "shop/app.py": "import yaml\n",
        "requirements.txt": "flask\n",
        "src/a.js": "require('lodash')\n",
        "package.json": '{\n  "dependencies": {\n    "ms": "^2.0.0"\n  }\n}\n',
    }
    assert find_fix(failed_job("COMMAND", output), Checkout(files)).fixer == fixer


def test_invalid_workflow_loses_its_tabs():
    fix, _ = repair(PLAIN.replace("    runs-on", "\t\truns-on"), ("make", "", {"kind": "invalid"}))
    assert fix.changes[0].content.decode() == PLAIN.replace("COMMAND", "make")


@pytest.mark.parametrize(
    ("output", "file"),
    [
        (
            "Dockerfile:7\n-----\n   7 | >>> RUNN make\n-----\nERROR: failed to solve: unknown instruction",
            "Dockerfile",
        ),
        (
            '  File "/home/runner/work/a/a/b/c.py", line 7\n    def f(\n         ^\nSyntaxError: invalid syntax',
            "b/c.py",
        ),
        ("src/a.ts(7,3): error TS1005: ';' expected.", "src/a.ts"),
    ],
)
def test_agent_gets_file_and_line(output, file):
    record = failed_job("make", output)
    assert why_no_agent(read_facts(record)) == ""
    assert f'"file": "{file}",\n    "line": "7"' in describe(record, ("make",))


def test_agent_gets_no_image_whose_download_failed():
    output = "#7 0.4 curl: (6) Could not resolve host: example.org\nERROR: failed to solve: exit code: 6"
    assert "outside the code" in why_no_agent(read_facts(failed_job("docker build .", output)))


def test_pull_request_for_a_workflow_claims_no_proof():
    fix, files = repair(PLAIN, SLOW)
    proposal = PullDesk(PullGitHub()).proposal(fix=fix)
    text = body(replace(proposal, diff=diff_workflows(fix.changes, files)))
    assert "Only its own run proves this fix" in text
    assert "**passes**" not in text
