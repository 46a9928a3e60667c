"""The errors that real programs report trigger the fixers."""

import shutil
import sys

import pytest

from aggregator.pulls.fix import Checkout
from aggregator.pulls.fixers import find_fix
from tests.integration.projects import EXEC, record_crash
from tests.unit.pulls.fixers.test_node_package import EXPRESS
from tests.unit.pulls.fixers.test_python_package import Files
from tests.unit.pulls.fixers.test_small_fixers import SCRIPT

PROJECT = {
    **SCRIPT,
    "requirements.txt": "requests\nruff==0.17.7\n",
    "package.json": EXPRESS,
    ".env.example": "PORT=80\n",
    "config/app.yml": "mail:\n\thost: a\n",
    "worker/jobs.py": "import arrow\n",
    "worker/untidy.py": "import os\nx=1\n",
}
PYTHON = [
    ("python-package", "import arrow"),
    ("python-package", "from worker import jobs"),
    ("python-package", "import importlib; importlib.import_module('worker.jobs')"),
    ("environment-example", "import os; os.environ['S3_BUCKET']"),
    ("environment-example", "import os; os.environ['STRIPE_SECRET_KEY']"),
    ("executable", "import subprocess; subprocess.run(['scripts/backup.sh'])"),
    ("yaml-tabs", "from ruamel.yaml import YAML; YAML().load(open('config/app.yml'))"),
]
NODE = [
    ("node-package", "main.js", "const pino = require('pino')"),
    ("node-package", "main.mjs", "import pino from 'pino'"),
    (
        "environment-example",
        "main.js",
        "if (!process.env.JWT_SECRET) throw Error('JWT_SECRET is not set')",
    ),
    ("executable", "main.js", "require('child_process').spawn('scripts/backup.sh')"),
    ("executable", "main.js", "require('child_process').execFileSync('scripts/backup.sh')"),
]
SHELL = [
    ("executable", "sh", "scripts/backup.sh"),
    ("executable", "bash", "./scripts/backup.sh"),
    ("code-style", "sh", f"{sys.executable} -m ruff format --check >&2"),
    ("code-style", "sh", f"{sys.executable} -m ruff check >&2"),
]


def assert_triggers(fixer: str, program: Files, *command: str) -> None:
    files = PROJECT | program
    record = record_crash(files, *command)
    fix = find_fix(record, Checkout(files))
    assert fix is not None, (record.type, record.message)
    assert fix.fixer == fixer


@pytest.mark.parametrize(("fixer", "code"), PYTHON)
@pytest.mark.long
def test_python_triggers_its_fixer_with_the_library_and_with_exec(fixer: str, code: str) -> None:
    installed = f"import aggregator\naggregator.install()\n{code}"
    assert_triggers(fixer, {"main.py": installed}, sys.executable, "main.py")
    assert_triggers(fixer, {"main.py": code}, *EXEC, sys.executable, "main.py")


@pytest.mark.skipif(not shutil.which("node"), reason="needs Node")
@pytest.mark.parametrize(("fixer", "name", "code"), NODE)
@pytest.mark.long
def test_node_triggers_its_fixer(fixer: str, name: str, code: str) -> None:
    assert_triggers(fixer, {name: code}, *EXEC, "node", name)


@pytest.mark.parametrize(("fixer", "shell", "code"), SHELL)
@pytest.mark.long
def test_shell_script_triggers_its_fixer(fixer: str, shell: str, code: str) -> None:
    assert_triggers(fixer, {"nightly.sh": code}, *EXEC, shell, "nightly.sh")


def test_script_that_exec_cannot_start_triggers_its_fixer() -> None:
    assert_triggers("executable", {}, *EXEC, "scripts/backup.sh")


@pytest.mark.long
def test_script_that_a_shell_cannot_write_is_left_alone() -> None:
    """Bash says the same as for a script that it cannot start, but ends with another status."""
    program = {"update.sh": "echo 'update.sh: line 1: scripts/backup.sh: Permission denied' >&2; exit 1"}
    assert find_fix(record_crash(program, *EXEC, "bash", "update.sh"), Checkout(PROJECT)) is None
