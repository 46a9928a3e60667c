"""Guess from a project's files how to install it and run its tests."""

import json
import re
import tomllib
from collections.abc import Callable, Iterator, Mapping
from shlex import join, quote
from typing import Any

from aggregator.base.text import UNREADABLE
from aggregator.ci.workflows import as_list, as_map
from aggregator.pulls.checks.tools import prepare_tools, read_versions
from aggregator.pulls.fix import folders_above, is_for_development
from aggregator.pulls.fixers.python.manifest import Unreadable, dig, read_ini

FOR_TESTS = ("test", "tests", "testing", "dev")  # names of extras and groups
OTHERS = {"go.mod": "go test ./...", "Cargo.toml": "cargo test", "pom.xml": "mvn --batch-mode test"}
NODE_INSTALLS = {
    "pnpm-lock.yaml": "pnpm install --frozen-lockfile",
    "yarn.lock": "yarn install --frozen-lockfile",
    "package-lock.json": "npm ci",
    "package.json": "npm install --no-package-lock",
}
_PYTHON_PROJECT = ("pyproject.toml", "setup.py", "Pipfile")
_SETTINGS = ("pyproject.toml", "setup.cfg", "tox.ini", "pytest.ini")
_LIST = re.compile(r"^(?:(?:dev|tests?)[-_/])?requirements(?:[-_/.](?:base|dev|tests?|testing))?\.txt$")
_TEST = re.compile(r"(?:^|/)(?:test[^/]*|[^/]*_test)\.py$")
# The settings of pytest that need a plugin.
_PLUGINS = {
    "--cov": "pytest-cov",
    "asyncio_mode": "pytest-asyncio",
    "--timeout": "pytest-timeout",
    "-n auto": "pytest-xdist",
    "DJANGO_SETTINGS_MODULE": "pytest-django",
}


def find_folder(files: Mapping[str, str], path: str) -> str:
    """The nearest project with tests above `path`; without a path, the outermost project."""
    marks = (*_PYTHON_PROJECT, "requirements.txt", "package.json", *OTHERS)
    tested = {
        above for each in files if "test" in each or "spec" in each for above in folders_above(each)
    }
    folders = (
        folders_above(path) if path else ["", *sorted(each for each in tested if each.count("/") == 1)]
    )
    projects = [each for each in folders if any(each + mark in files for mark in marks)]
    projects = [each for each in projects if not is_for_development(each)]
    return next(
        (each for each in projects if each in tested or not each), projects[0] if projects else ""
    )


def guess_checks(files: Mapping[str, str], path: str = "") -> Iterator[str]:
    """Scripts for the shell, the most likely first. `path`: the file that raised the error."""
    folder = find_folder(files, path)
    own = {name.removeprefix(folder): text for name, text in files.items() if name.startswith(folder)}
    versions = read_versions(folder, files)
    for line in _guess_lines(own, path):
        if versions.get("yarn", "1").partition(".")[0] != "1":  # Yarn 2 refuses this option.
            line = line.replace("yarn install --frozen-lockfile", "yarn install")
        used = (
            f"{line}\n{own['Makefile']}" if line == "make test" else line.partition("pip install -q ")[0]
        )
        tools = prepare_tools(used or "pip", versions)
        yield "\n".join([*tools, *([f"cd {quote('./' + folder)}"] if folder else []), line])


def _guess_lines(files: Mapping[str, str], path: str) -> list[str]:
    python = list(_guess_python(files)) if any(name.endswith(".py") for name in files) else []
    make = ["make test"] if re.search(r"(?m)^test *:", files.get("Makefile", "")) else []
    node = list[str]()
    script = _read(json.loads, files.get("package.json", ""), "scripts").get("test")
    if script and "no test specified" not in str(script):
        install = next(line for name, line in NODE_INSTALLS.items() if name in files)
        node.append(f"{install} && {install.split()[0]} test")
    if node and re.search(r"\.[cm]?[jt]sx?$", path):
        return node + make
    if python and (files.keys() & _PYTHON_PROJECT or any(map(_LIST.match, files))):
        return python + make
    others = node or [line for name, line in OTHERS.items() if name in files]
    return others + make if others and not path.endswith(".py") else make + python


def _guess_python(files: Mapping[str, str]) -> Iterator[str]:
    project = _read(tomllib.loads, files.get("pyproject.toml", ""))
    settings = "\n".join(files.get(name, "") for name in _SETTINGS)
    run, extra = _choose_runner(files, settings), _find_extra(project, files)
    groups = as_map(project.get("dependency-groups"))
    group = next((name for name in FOR_TESTS if name in groups), "")
    if "uv.lock" in files:
        options = (f" --extra {extra}" if extra else "") + (f" --group {group}" if group else "")
        yield f"uv run --frozen{options} --with pytest {run}"
    elif "poetry.lock" in files:  # without it, Poetry resolves for minutes
        yield f"poetry install{f' --extras {extra}' if extra else ''} && pip install -q pytest && {run}"
    elif "Pipfile" in files:
        yield f"pipenv install --dev && pip install -q pytest && {run}"
    wanted = ["pytest", *(name for sign, name in _PLUGINS.items() if sign in settings)]
    lists = sorted(filter(_LIST.match, files))
    if any("test" in name for name in lists):
        lists = [name for name in lists if "dev" not in name]
    # pip wants a hash for every package of a command if one has it.
    hashed = [name for name in lists if "--hash=" in files[name]]
    wanted += [word for name in lists if name not in hashed for word in ("-r", name)]
    if "setup.py" in files or "build-system" in project or ("project" in project and _has_src(files)):
        wanted += ["-e", f".[{extra}]" if extra else "."]
    else:
        wanted += _texts(dig(project, "project", "dependencies"))
        wanted += _texts(dig(project, "project", "optional-dependencies", extra))
        run = f'PYTHONPATH="src:$PYTHONPATH" {run}' if _has_src(files) else run
    wanted += _list_group(groups, group) or _list_tool_packages(project)
    installs = [*(["-r", name] for name in hashed), wanted]
    yield " && ".join([*(f"pip install -q {join(each)}" for each in installs), run])
    if "[testenv]" in settings or dig(project, "tool", "tox") or "tox.toml" in files:
        yield "tox"


def _has_src(files: Mapping[str, str]) -> bool:
    return any(name.startswith("src/") and name.endswith(".py") for name in files)


def _choose_runner(files: Mapping[str, str], settings: str) -> str:
    managers = [
        name
        for name in files
        if re.fullmatch(r"(?:\w+/)?manage\.py", name) and "django" in files[name].lower()
    ]
    managers = [name for name in managers if not is_for_development(name)]
    if managers and "DJANGO_SETTINGS_MODULE" not in settings and "--ds" not in settings:
        manager = min(managers, key=len)
        return f"python {manager} test {manager.rpartition('/')[0]}".rstrip()
    names = {name.rpartition("/")[2] for name in files if _TEST.search(name)}
    if names & {"test.py", "tests.py"} and not any("_" in name for name in names):
        return "python -m pytest -q -o 'python_files=test*.py'"
    return "python -m pytest -q"


def _find_extra(project: dict[str, Any], files: Mapping[str, str]) -> str:
    extras = {
        *as_map(dig(project, "project", "optional-dependencies")),
        *_read(read_ini, files.get("setup.cfg", ""), "options.extras_require"),
    }
    if "extras_require" in (setup := files.get("setup.py", "")):
        extras.update(re.findall(r"['\"](\w+)['\"](?::|\] =)", setup))
    return next((name for name in FOR_TESTS if name in extras), "")


def _list_group(groups: dict[str, Any], name: str) -> list[str]:
    names = [name]
    for each in names:
        included = _texts([dig(entry, "include-group") for entry in as_list(groups.get(each))])
        names += sorted({*included} - {*names})
    return [package for each in names for package in _texts(groups.get(each))]


def _list_tool_packages(project: dict[str, Any]) -> list[str]:
    """The packages for tests in the tables of PDM, Hatch, uv and Poetry. Those of Poetry lose their versions."""
    places = [
        *(("pdm", "dev-dependencies", name) for name in FOR_TESTS),
        *(("hatch", "envs", name, "dependencies") for name in (*FOR_TESTS, "default")),
        ("hatch", "envs", "hatch-test", "extra-dependencies"),
        ("uv", "dev-dependencies"),
    ]
    lists = [_texts(dig(project, "tool", *keys)) for keys in places]
    for keys in (*(("group", name, "dependencies") for name in FOR_TESTS), ("dev-dependencies",)):
        table = as_map(dig(project, "tool", "poetry", *keys))
        # A table may name a private source, and the index may have a stranger's package of that name.
        lists.append([name for name, version in table.items() if isinstance(version, str)])
    return max(lists, key=bool)


def _read(parse: Callable[[str], Any], text: str, *keys: str) -> dict[str, Any]:
    """The table under these keys; empty if the file has none."""
    try:
        return as_map(dig(parse(text.lstrip("\ufeff")), *keys))
    except (*UNREADABLE, ValueError, Unreadable):
        return {}


def _texts(value: object) -> list[str]:
    return [each for each in as_list(value) if isinstance(each, str)]
