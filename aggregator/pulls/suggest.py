"""Guess from a project's files how to install it and run its tests."""

import json
import re
import tomllib
from collections.abc import Callable, Mapping
from shlex import join
from typing import Any, cast

from aggregator.text import UNREADABLE

VENV = "python3 -m venv $TMPDIR/tests && . $TMPDIR/tests/bin/activate"
FOR_TESTS = ("test", "tests", "testing", "dev")  # names of extras and groups
OTHERS = {"go.mod": "go test ./...", "Cargo.toml": "cargo test", "pom.xml": "mvn --batch-mode test"}
NODE_INSTALLS = {
    "pnpm-lock.yaml": "npx --yes pnpm install --frozen-lockfile",
    "yarn.lock": "npx --yes yarn install --frozen-lockfile",
    "package-lock.json": "npm ci",
    "package.json": "npm install --no-package-lock",
}
_LIST = re.compile(r"^(?:(?:dev|test)[-_])?requirements(?:[-_/](?:base|dev|tests?))?\.txt$")


def suggest_check(files: Mapping[str, str]) -> str:
    """A line for the shell; empty if the files do not tell."""
    has_python = any(path.endswith(".py") for path in files)
    if has_python and (files.keys() & {"pyproject.toml", "setup.py"} or any(map(_LIST.match, files))):
        return _check_python(files)
    script = _read(json.loads, files.get("package.json", ""), "scripts").get("test")
    if script and "no test specified" not in str(script):
        install = next(line for name, line in NODE_INSTALLS.items() if name in files)
        return f"{install} && CI=true npm test"
    if line := next((line for name, line in OTHERS.items() if name in files), ""):
        return line
    if "\ntest:" in "\n" + files.get("Makefile", ""):
        return "make test"
    return _check_python(files) if has_python else ""


def _check_python(files: Mapping[str, str]) -> str:
    project = files.get("pyproject.toml", "")
    is_django = "manage.py" in files and not any("pytest-django" in text for text in files.values())
    run = "python manage.py test" if is_django else "python -m pytest -q"
    extras = _read(tomllib.loads, project, "project", "optional-dependencies")
    extra = next((name for name in FOR_TESTS if name in extras), "")
    if "uv.lock" in files:
        options = f"--frozen --extra {extra}" if extra else "--frozen"
        return f"{VENV} && pip install -q uv && uv run {options} --with pytest {run}"
    if "poetry.lock" in files:
        return f"{VENV} && pip install -q poetry pytest && poetry install -q && {run}"
    wanted = [word for path in sorted(files) if _LIST.match(path) for word in ("-r", path)]
    if "setup.py" in files or _read(tomllib.loads, project, "build-system"):
        wanted += ["-e", f".[{extra}]" if extra else "."]
    else:
        wanted += _texts(_read(tomllib.loads, project, "project").get("dependencies"))
        wanted += _texts(extras.get(extra))
    groups = _read(tomllib.loads, project, "dependency-groups")
    wanted += [each for name in FOR_TESTS for each in _texts(groups.get(name))]
    return f"{VENV} && pip install -q {join(['pytest', *wanted])} && {run}"


def _read(parse: Callable[[str], Any], text: str, *keys: str) -> dict[str, Any]:
    """The table under these keys; empty if the file has none."""
    try:
        value = parse(text.lstrip("\ufeff"))
        for key in keys:
            value = value[key]
        return dict(value)
    except (*UNREADABLE, ValueError, LookupError, TypeError):
        return {}


def _texts(value: object) -> list[str]:
    items = cast("list[object]", value) if isinstance(value, list) else []
    return [each for each in items if isinstance(each, str)]
