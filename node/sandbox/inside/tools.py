"""Give a copy what a developer's clone has: git, a version and the project's Python. Watch its tests."""

import contextlib
import json
import os
import re
import shutil
import subprocess
from collections import Counter
from pathlib import Path
from shlex import join
from typing import Any

from node.sandbox.inside.watch_python import plant

NAME_CHARS, MESSAGE_CHARS = 300, 2000
ALL_MESSAGES_CHARS = 4_000_000  # thousands of red tests must fit into one answer
# Tests often point these at a mock, but the agent must reach its model and the package index.
_STEERS_AGENT = re.compile(r"(?i)^(?:AGENT|OPENAI|ANTHROPIC|LITELLM|MSWEA|PIP|SSL)_|_PROXY$")
_COMMIT = """\
git -c init.defaultBranch=main init --quiet
git config user.name sandbox
git config user.email sandbox@localhost
git config gc.auto 0
git config maintenance.auto false
git add --all --force
git commit --quiet --allow-empty --message "Add the files of the project"
git tag --annotate --message "$0" -- "$0"
"""
# It hides any other module with this name, so it loads that one as well.
_SITECUSTOMIZE = """\
import sys
if sys.version_info >= (3, 6):
    import importlib.machinery, importlib.util, watch_python
    others = [each for each in sys.path if each != watch_python.HERE]
    spec = importlib.machinery.PathFinder.find_spec(__name__, others)
    if spec and spec.loader:
        sys.modules[__name__] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(sys.modules[__name__])
"""


def succeeds(environment: dict[str, str], folder: str | Path, *command: str) -> bool:
    done = subprocess.run(command, cwd=folder, env=environment, input=b"", capture_output=True)  # noqa: S603
    return done.returncode == 0


def commit_files(code: str, tag: str, environment: dict[str, str]) -> None:
    """Many projects compute their version from the tag. A variable would also set that of their dependencies."""
    with contextlib.suppress(OSError):
        released = re.search(r"(?m)^Version: ([\w.]+)", Path(code, "PKG-INFO").read_text("latin-1"))
        tag = tag or (f"v{released[1]}" if released else "")
    tag = tag or "v0.0.1"
    if not succeeds(environment, code, "sh", "-ec", _COMMIT, tag):
        shutil.rmtree(Path(code, ".git"), ignore_errors=True)
        Path(code, ".git_archival.txt").write_text(f"describe-name: {tag}\n")  # for setuptools-scm


def write_command(path: Path, *command: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f'#!/bin/sh\nexec {join(command)} "$@"\n')
    path.chmod(0o755)


def provide_python(root: Path, python: str, environment: dict[str, str]) -> dict[str, str]:
    """The environment in which `python3`, `python` and `pip` belong to `python`. Pip installs into the home."""
    folder = root / "python"
    if not folder.exists():
        has_pip = succeeds(environment, root, python, "-c", "import pip")
        venv = (python, "-m", "venv", "--system-site-packages", str(folder))
        if has_pip or not succeeds(environment, root, *venv):
            shutil.rmtree(folder, ignore_errors=True)
            for suffix in ("", "3"):
                write_command(folder / f"bin/python{suffix}", python)
                write_command(folder / f"bin/pip{suffix}", python, "-m", "pip")
    path = f"{folder}/bin:{root}/home/.local/bin:{os.path.dirname(python)}:{environment['PATH']}"
    provided = environment | {"PATH": path, "PIP_BREAK_SYSTEM_PACKAGES": "1"}
    if provided.get("UV_PYTHON") == python:  # `uv pip` would prefer it to an active environment
        del provided["UV_PYTHON"]
    return provided


def find_reusable_packages(root: Path) -> list[Path]:
    """The environments of a suggested check, and the packages that pip has installed into the home."""
    found = [root / "tmp" / name for name in ("tests", "tools")]
    found = [each for each in found if (each / "pyvenv.cfg").exists()]
    # Anything else in this directory may be the state of the tests.
    if {each.name for each in root.glob("home/.local/*")} == {"bin", "lib"}:
        found.append(root / "home/.local")
    return [each for each in found if not _has_copied_code(each)]


def _has_copied_code(prefix: Path) -> bool:
    """Whether a package was copied from the repository. An installer might keep that copy although the code changed."""
    origins = (each.read_bytes() for each in prefix.glob("lib/*/site-packages/*/direct_url.json"))
    return any(b'"file:' in each and not re.search(rb'"editable": ?true', each) for each in origins)


def watch_tests(root: Path, python: str, environment: dict[str, str]) -> dict[str, str]:
    """The environment in which test runners report. Checks often replace a variable, so there are two ways in."""
    folder = root / "watch"
    (folder / "results").mkdir(parents=True)
    for name in ("watch_python.py", "watch_node.cjs"):
        shutil.copyfile(Path(__file__).with_name(name), folder / name)
    (folder / "sitecustomize.py").write_text(_SITECUSTOMIZE)
    packages = root / "home/.local/lib" / os.path.basename(python) / "site-packages"
    packages.mkdir(parents=True, exist_ok=True)
    plant(str(packages), str(folder))
    require = f"--require={folder}/watch_node.cjs"
    if node := shutil.which("node", path=environment["PATH"]):
        write_command(folder / "bin/node", node, require)
    return environment | {
        "PATH": f"{folder}/bin:{environment['PATH']}",
        "PYTHONPATH": f"{folder}:{environment.get('PYTHONPATH', '')}".rstrip(":"),
        "NODE_OPTIONS": f"{require} {environment.get('NODE_OPTIONS', '')}".rstrip(),
    }


def collect_tests(root: Path) -> tuple[dict[str, list[str]] | None, list[str], dict[str, str]]:
    """End the watch. Returns the results (None: no runner has reported), and the tests' PATH and variables."""
    reports = list[dict[str, Any]]()
    for file in sorted(root.glob("watch/results/*")):
        with contextlib.suppress(ValueError):  # its runner was killed
            reports.append(json.loads(file.read_bytes()))
    shutil.rmtree(root / "watch/results", ignore_errors=True)

    def clean(text: str, chars: int) -> str:
        return text.replace(f"{root}/", "")[:chars].encode(errors="replace").decode()

    tests, seen = dict[str, list[str]](), Counter[str]()
    rows = [row for report in reports for row in report["tests"]]
    share = ALL_MESSAGES_CHARS // (1 + sum(bool(message) for _, _, message in rows))
    for name, outcome, message in rows:
        name = clean(name, NAME_CHARS)
        seen[name] += 1
        tests[f"{name} ({seen[name]})" if seen[name] > 1 else name] = [
            outcome,
            clean(message, min(share, MESSAGE_CHARS)),
        ]
    if not reports:
        return None, [], {}
    return tests, [folder for report in reports for folder in report["path"]], reports[0]["variables"]


def select_assigned(variables: dict[str, str], commands: list[list[str]]) -> dict[str, str]:
    """Those that the commands set, such as the `env` of a workflow. An engine needs them to run single tests."""
    assigned = {name for command in commands for name in re.findall(r"\b(\w+)=", " ".join(command))}
    return {
        name: variables[name] for name in assigned & variables.keys() if not _STEERS_AGENT.search(name)
    }


def activate(root: Path, used: list[str], environment: dict[str, str]) -> dict[str, str]:
    """The environment with all that the check has installed. `used`: the PATH of its tests, if that is known."""
    made = [str(each.with_name("bin")) for each in sorted(root.glob("*/*/pyvenv.cfg"))]
    usual = environment["PATH"].split(":")
    # The directory of the tests' own Python is first in `used`. It may also be at the end of the usual PATH.
    folders = [each for each in used or made if each not in usual or each in used[:1]]
    folders += [f"{root}/repository/node_modules/.bin", *usual]
    active = {"PATH": ":".join(dict.fromkeys(folders))}
    active["SHELL"] = shutil.which("bash", path=environment["PATH"]) or "/bin/sh"
    if venvs := [Path(each).parent for each in folders if Path(each, "../pyvenv.cfg").exists()]:
        active["VIRTUAL_ENV"] = active["UV_PROJECT_ENVIRONMENT"] = str(venvs[0])
    return environment | active
