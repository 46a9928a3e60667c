"""The version and the workflow of the project."""

import subprocess
import sys
from pathlib import Path

import pytest

from aggregator import __version__

ROOT = Path(__file__).parents[1]


def python(*arguments):
    done = subprocess.run([sys.executable, *arguments], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_command_prints_the_version_without_any_dependency():
    assert python("-S", "-m", "aggregator", "--version") == f"aggregator {__version__}\n"


@pytest.mark.long
def test_package_is_built_with_the_same_version():
    assert python("-c", "import setuptools; setuptools.setup()", "--version").strip() == __version__


@pytest.mark.long
def test_workflow_is_valid_and_runs_the_ci_script():
    workflow = ROOT / ".github/workflows/ci.yml"
    python("-m", "check_jsonschema", "--builtin-schema", "vendor.github-workflows", workflow)
    assert "run: .ci/run" in workflow.read_text()
    assert "run: make test" in workflow.read_text()
    assert "run: make slow" in workflow.read_text()
