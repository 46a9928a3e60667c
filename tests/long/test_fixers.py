"""Each fixer repairs the layouts of its unit tests in the real sandbox, with packages from PyPI and npm.

The unit tests have only the first lines of lock files. Here the real tools write them first.
"""

import re

import pytest

from aggregator.pulls.fix import Checkout, Fix, script, use_environment
from aggregator.pulls.fixers import find_fix
from aggregator.records.record import ErrorRecord
from tests.integration.projects import EXEC, changed_files, check_fix, record_crash
from tests.needs import needs_sandbox
from tests.unit.pulls.fixers import test_code_style as style
from tests.unit.pulls.fixers import test_node_package as node
from tests.unit.pulls.fixers import test_python_package as python
from tests.unit.pulls.fixers import test_small_fixers as small
from tests.unit.pulls.fixers.test_fixer_layouts import CODE, POETRY, missing
from tests.unit.pulls.fixers.test_python_package import Files

pytestmark = [pytest.mark.slow, needs_sandbox]

# Some commands choose old versions, so that the tests notice if a fix upgrades other packages.
NPM = "npm install --package-lock-only --before 2025-01-01"
LOCKS = {
    "uv.lock": (*use_environment("tools", "uv"), "uv lock --upgrade-package boto3==1.35.0"),
    "poetry.lock": (*use_environment("tools", "poetry==1.8.3"), "poetry lock"),
    "requirements/main.txt": (
        *use_environment("tools", "pip-tools"),
        "pip-compile -P requests==2.32.3 --no-emit-index-url -o requirements/main.txt requirements/main.in",
    ),
    "package-lock.json": (NPM,),
    "web/package-lock.json": ("cd web", NPM),
    "pnpm-lock.yaml": ("npx --yes pnpm@9 install --lockfile-only",),
    "yarn.lock": ("npx --yes yarn@1 install",),
}
LINTERS = {
    "ruff format, pinned by uv": (*use_environment("tools", "ruff==0.6.9"), "ruff format --check >&2"),
    "ruff check, pinned by pre-commit": (*use_environment("tools", "ruff==0.4.8"), "ruff check >&2"),
    "black, pinned by a requirement": (*use_environment("tools", "black==24.4.2"), "black --check ."),
    "Prettier": ("npm ci", "npx prettier --check src"),
    "ESLint in a folder": ("cd web", "npm ci", "npx eslint src >&2"),
}
UNTIDY = {
    "app/main.py": "import os\nprint( 'hello' )\n",
    "src/index.ts": "console.log( 'hello' )\n",
    "web/src/index.ts": "let a = 1;\nconsole.log(a);\n",
}


async def write_lock(files: Files, path: str, *lines: str) -> Files:
    """`files` with the lock file that the lines of a shell script write."""
    others = {name: text for name, text in files.items() if name != path}
    fix = Fix(fixer="", title="", reason="", edit=(script("", *lines),), check=(("test", "-e", path),))
    return others | changed_files(await check_fix(fix, others, online=True))


async def repair(record: ErrorRecord, files: Files, failure: str = "") -> Files:
    """The files that the fix changes. Without them, the check must print `failure`."""
    fix = find_fix(record, Checkout(files))
    assert fix is not None, record
    checked = await check_fix(fix, files, online=True)
    changed = changed_files(checked)
    assert failure in checked.output_before
    return changed


def assert_keeps_lines(old: str, new: str) -> None:
    """A renewed lock file has all its old lines, apart from commas and the hash of the manifest."""
    before, after = (set(re.split(r",?\n", text)) for text in (old, new))
    assert [line for line in before - after if not line.startswith("content-hash")] == []


async def assert_adds_package(record: ErrorRecord, files: Files, failure: str) -> None:
    locks = LOCKS.keys() & files.keys()
    for path in locks:
        files = await write_lock(files, path, *LOCKS[path])
    changed = await repair(record, files, failure)
    for path in locks:
        assert_keeps_lines(files[path], changed.pop(path))
    assert len(changed) == 1


@pytest.mark.parametrize("layout", python.REPAIRED)
async def test_python_package_is_added(layout: str) -> None:
    record, files, _ = python.REPAIRED[layout]
    await assert_adds_package(record, files, record.message)


@pytest.mark.parametrize(
    ("tool", "command", "lock"),
    [
        ("uv==0.5.31", "uv lock", "uv.lock"),
        ("uv==0.7.22", "uv lock", "uv.lock"),
        ("uv==0.9.5", "uv lock", "uv.lock"),
        (
            "uv",
            "uv pip compile pyproject.toml --generate-hashes -o requirements.txt",
            "requirements.txt",
        ),
        ("poetry==2.1.3", "poetry lock", "poetry.lock"),
    ],
)
async def test_lock_file_keeps_its_format(tool: str, command: str, lock: str) -> None:
    record, files, _ = python.REPAIRED["Poetry 2, the last item has no comma"]
    files = await write_lock(files, lock, *use_environment("tools", tool), command)
    changed = await repair(record, files, record.message)
    assert set(changed) == {"pyproject.toml", lock}
    assert_keeps_lines(files[lock], changed[lock])


@pytest.mark.parametrize("poetry", ["poetry==1.8.3", "poetry==2.1.3"])
async def test_optional_package_of_poetry_becomes_required(poetry):
    text = '[tool.poetry]\nname = "depot"\nversion = "1"\ndescription = ""\nauthors = []\n' + POETRY
    text += 'arrow = {version = "^1", optional = true}\n[tool.poetry.extras]\nall = ["arrow"]\n'
    lock = (*use_environment("tools", poetry), "poetry lock")
    files = await write_lock(CODE | {"pyproject.toml": text}, "poetry.lock", *lock)
    assert set(await repair(missing(), files, "arrow")) == {"pyproject.toml", "poetry.lock"}


@pytest.mark.parametrize("layout", node.REPAIRED)
async def test_node_package_is_added(layout: str) -> None:
    record, files, _, _ = node.REPAIRED[layout]
    await assert_adds_package(record, files, "Cannot find")


@pytest.mark.parametrize("layout", style.REPAIRED)
async def test_style_is_repaired_after_the_real_tool_has_failed(layout: str) -> None:
    files = {path: UNTIDY.get(path, text) for path, text in style.REPAIRED[layout][1].items()}
    for path in files.keys() & {"package-lock.json", "web/package-lock.json"}:
        files = await write_lock(files, path, *LOCKS[path])
    record = record_crash(files, *EXEC, *script("", *LINTERS[layout]))
    assert set(await repair(record, files)) == UNTIDY.keys() & files.keys()


@pytest.mark.parametrize("layout", small.VARIABLES)
async def test_variable_is_added(layout: str) -> None:
    record, files, _ = small.VARIABLES[layout]
    assert len(await repair(record, files)) == 1


@pytest.mark.parametrize("layout", small.NOT_STARTED)
async def test_script_is_made_executable(layout: str) -> None:
    record, files, path = small.NOT_STARTED[layout]
    assert set(await repair(record, files)) == {path}


@pytest.mark.parametrize(("message", "text", "expected"), small.TABS, ids=range(len(small.TABS)))
async def test_tabs_are_replaced(message: str, text: str, expected: str) -> None:
    record = small.crash("ScannerError", message)
    changed = await repair(record, {"config/app.yml": text}, "cannot start any token")
    assert changed == {"config/app.yml": expected}
