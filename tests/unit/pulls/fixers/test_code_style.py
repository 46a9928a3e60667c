"""The fixer that runs the formatters and linters of a project."""

from collections.abc import Iterator

import pytest

from aggregator.base.commands import show
from aggregator.pulls.fix import Checkout
from aggregator.pulls.fixers import find_fix
from aggregator.records.record import ErrorRecord
from tests.unit.pulls.fixers.test_python_package import Files


def failed(output: str) -> ErrorRecord:
    """A command that wrote `output`."""
    return ErrorRecord(message="lint.sh failed with status 1", type="lint.sh", logs=output.splitlines())


RUFF_FORMAT = "Would reformat: app/main.py\n1 file would be reformatted, 7 files already formatted"
RUFF_CHECK = """\
F401 [*] `os` imported but unused
 --> app/main.py:1:8
  |
1 | import os
  |        ^^
help: Remove unused import: `os`

app/jobs.py:3:1: I001 [*] Import block is un-sorted or un-formatted
Found 2 errors.
[*] 2 fixable with the `--fix` option.
"""
BLACK = "would reformat /builds/shop/app/main.py\n\n1 file would be reformatted, 3 files would be left unchanged."
PRETTIER = """\
Checking formatting...
[warn] src/index.ts
[warn] src/mail.ts
[warn] Code style issues found in 2 files. Run Prettier with --write to fix.
"""
ESLINT = """\

/home/runner/work/shop/shop/web/src/index.ts
  1:7   error  'a' is never reassigned. Use 'const' instead  prefer-const
  2:1   error  Missing semicolon                             semi

✖ 2 problems (2 errors, 0 warnings)
  2 errors and 0 warnings potentially fixable with the `--fix` option.
"""
PYTHON = {"app/main.py": "import os\n", "app/jobs.py": "", "tests/test_main.py": ""}
PRE_COMMIT = """\
repos:
  - repo: https://github.com/astral-sh/ruff-pre-commit
    # Ruff version.
    rev: v0.4.8
    hooks:
      - id: ruff
  - repo: https://github.com/psf/black
    rev: 24.4.0
"""
NODE = {
    "package.json": '{"devDependencies": {"prettier": "^3.3.0", "eslint": "^9.0.0"}}',
    "package-lock.json": "{}",
    "eslint.config.mjs": 'export default [{ files: ["**/*.ts"], rules: { "prefer-const": "error" } }];\n',
}

REPAIRED: dict[str, tuple[str, Files, str]] = {
    "ruff format, pinned by uv": (
        RUFF_FORMAT,
        {**PYTHON, "uv.lock": '[[package]]\nname = "ruff"\nversion = "0.6.9"\n'},
        "ruff==0.6.9\nruff format -- app/main.py",
    ),
    "ruff check, pinned by pre-commit": (
        RUFF_CHECK,
        {**PYTHON, ".pre-commit-config.yaml": PRE_COMMIT},
        "ruff==0.4.8\nruff check --fix --no-unsafe-fixes -- app/jobs.py app/main.py",
    ),
    "black, pinned by a requirement": (
        BLACK,
        {**PYTHON, "requirements-dev.txt": "black==24.4.2 \\\n    --hash=sha256:00\npytest\n"},
        "black==24.4.2\nblack -- app/main.py",
    ),
    "Prettier": (
        PRETTIER,
        {**NODE, "src/index.ts": "", "src/mail.ts": ""},
        "npx --no-install prettier --write -- src/index.ts src/mail.ts",
    ),
    "ESLint in a folder": (
        ESLINT,
        {f"web/{path}": text for path, text in {**NODE, "src/index.ts": ""}.items()},
        "cd ./web/\nnpm ci --loglevel=error --no-audit --no-fund\nnpx --no-install eslint --fix -- src/index.ts",
    ),
}


@pytest.mark.parametrize("layout", REPAIRED)
def test_tool_of_the_project_repairs_the_reported_files(layout: str) -> None:
    output, files, command = REPAIRED[layout]
    fix = find_fix(failed(output), Checkout(files))
    assert fix is not None
    assert show(fix.edit[0]).endswith(command)


def test_style_is_left_alone_if_the_tool_or_its_version_is_not_known() -> None:
    pinned = {**PYTHON, "requirements.txt": "ruff==0.4.8\nblack==24.4.0\n"}
    for output, files in [
        (RUFF_FORMAT, PYTHON),
        (RUFF_FORMAT, {**PYTHON, "requirements.txt": "ruff>=0.4\n"}),
        (RUFF_FORMAT, {**pinned, "uv.lock": 'name = "ruff"\nversion = "0.6.9"\n'}),  # two versions
        (RUFF_FORMAT.replace("app/main.py", "app/gone.py"), pinned),
        (RUFF_CHECK.replace("[*] 2 fixable", "No fixes available").replace("`--fix`", ""), pinned),
        (
            PRETTIER,
            {"src/index.ts": "", "src/mail.ts": "", "package.json": NODE["package.json"]},
        ),  # no lock file
        ("Traceback (most recent call last):\n  app/main.py:1:1", pinned),
    ]:
        assert find_fix(failed(output), Checkout(files)) is None


def test_style_is_left_alone_if_the_output_names_too_many_files() -> None:
    lines = "".join(f"Would reformat: {number}/app/main.py\n" for number in range(1_000))
    files = {**PYTHON, "requirements.txt": "ruff==0.4.8\n"}
    assert find_fix(failed(lines + RUFF_FORMAT), Checkout(files)) is None


def test_repository_is_not_searched_once_for_each_name() -> None:
    class Files(dict[str, str]):
        searches = 0

        def __iter__(self) -> Iterator[str]:
            self.searches += 1
            return super().__iter__()

    files = Files(PYTHON)
    lines = "".join(f"Would reformat: {number}/\n" for number in range(900))
    assert find_fix(failed(lines + RUFF_FORMAT), Checkout(files)) is None
    assert files.searches < 10

    names = [f"app/{number}/__init__.py" for number in range(900)]
    files = Files({**PYTHON, **dict.fromkeys(names, ""), "requirements.txt": "ruff==0.4.8\n"})
    lines = "".join(f"Would reformat: /srv/{name}\n" for name in names)
    fix = find_fix(failed(lines + RUFF_FORMAT), Checkout(files))
    assert fix is not None
    assert "901 files" in fix.title
    assert files.searches < 10


def test_file_that_is_reported_under_two_names_is_repaired_once() -> None:
    _, files, command = REPAIRED["black, pinned by a requirement"]
    fix = find_fix(failed(f"would reformat /srv/app/main.py\n{BLACK}"), Checkout(files))
    assert fix is not None
    assert show(fix.edit[0]).endswith(command)
