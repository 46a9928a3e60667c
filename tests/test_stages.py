"""The stages of `make test-all` and the jobs of the workflow run each test that is not slow exactly once."""

import json
import os
import re
import shlex
import subprocess

import pytest
from ruamel.yaml import YAML

from tests.forked import ROOT
from tests.forked_pytest import run_pytest

__all__ = ["run_pytest"]
pytestmark = pytest.mark.long

TESTS = """\
import os, pytest

@pytest.fixture(autouse=True)
def note(request):
    with open("ran", "a") as ran:
        ran.write(request.node.nodeid + "\\n")

def test_quick(): ...
@pytest.mark.long
def test_long(): ...
@pytest.mark.slow
def test_slow(): ...
@pytest.mark.long
@pytest.mark.slow
def test_long_and_slow(): ...
"""
# This script stands in for each tool. It notes its command line, and fails if that matches the pattern in FAILING.
TOOL = """\
#!/bin/sh
echo "$(printf "'%s' " "$(basename "$0")" "$@")" >> commands
case "$(basename "$0") $*" in $FAILING) exit 1;; esac
"""


def run_ci(directory, *arguments, failing=""):
    """Runs a copy of `.ci/run` and the Makefile with imitated tools. Returns the status and the tools' commands."""
    scripts = {f".venv/bin/{name}": TOOL for name in ("ruff", "pyright", "python")}
    scripts |= {".ci/install": "", "tools/check_namespaces.sh": "", "commands": ""}
    scripts |= {".ci/run": (ROOT / ".ci/run").read_text()}
    # No target may install packages here.
    scripts["Makefile"] = re.sub(r"(?m)(?<=.) \$\(STAMP\)-\w+", "", (ROOT / "Makefile").read_text())
    for name, text in scripts.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
        (directory / name).chmod(0o755)
    environment = {"PATH": os.environ["PATH"], "FAILING": failing}
    status = subprocess.call([directory / ".ci/run", *arguments], env=environment)
    *commands, summary = map(shlex.split, (directory / "commands").read_text().splitlines())
    assert summary[:3] == ["python", "-m", "tests.costs"], "every run ends with its costs"
    return status, commands


def list_parts_of_workflow():
    job = YAML(typ="safe").load(ROOT / ".github/workflows/ci.yml")["jobs"]["test"]
    assert job["steps"][-1] == {"run": ".ci/run ${{ matrix.part }}/${{ strategy.job-total }}"}
    (parts,) = job["strategy"]["matrix"].values()
    return [f"{part}/{len(parts)}" for part in parts]


@pytest.mark.parametrize(
    ("failing", "tools"),
    [
        ("ruff *", "ruff"),
        ("pyright *", "ruff ruff pyright python"),
        ("python * tests/test_imports.py *", "ruff ruff pyright python"),
        ("python * --ignore=tests/test_imports.py *", "ruff ruff pyright python python"),
    ],
)
def test_any_failure_fails_the_run_and_style_types_and_rules_end_it(tmp_path, failing, tools):
    """Each `python` is a stage of the tests. The rules run beside pyright, so they start even if it fails."""
    status, commands = run_ci(tmp_path, failing=failing)
    assert status != 0
    assert sorted(command[0] for command in commands) == sorted(tools.split())


def test_failure_of_the_summary_does_not_fail_the_run(tmp_path):
    assert run_ci(tmp_path, failing="python -m tests.costs *")[0] == 0


@pytest.mark.parametrize("parts", [[""], list_parts_of_workflow()], ids=["whole", "workflow"])
def test_each_test_runs_exactly_once(run_pytest, tmp_path, parts):
    runs = [run_ci(tmp_path, part) for part in parts]
    assert {status for status, _ in runs} == {0}
    stages = [command[1:] for _, commands in runs for command in commands if command[0] == "python"]
    rules = [word for word in stages[0] if word.endswith(".py")]
    files = [
        *rules,
        *(f"tests/{folder}/test_{number}.py" for folder in ("docs", "new") for number in range(4)),
    ]
    for name in files:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(TESTS)
    (tmp_path / "pytest.ini").write_text("[pytest]\ntestpaths = tests\nmarkers =\n long\n slow")

    # tests/test_shares.py shows that workers lose no test, so one process is enough here.
    options = ["-p", "xdist.plugin", "-n", "0", "--import-mode=importlib"]
    for arguments in stages:
        assert arguments[:2] == ["-m", "pytest"]
        done = run_pytest(tmp_path, *arguments[2:], *options)
        assert done.returncode == 0, done.stdout + done.stderr
    expected = [f"{name}::{test}" for name in files for test in ("test_quick", "test_long")]
    assert sorted((tmp_path / "ran").read_text().splitlines()) == sorted(expected)
    costs = (tmp_path / ".venv/costs.jsonl").read_text().splitlines()
    assert sorted(json.loads(line)["test"] for line in costs) == sorted(expected)
