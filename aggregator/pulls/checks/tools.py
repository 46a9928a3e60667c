"""The lines that give a script what a runner of GitHub and its setup actions would: an environment and tools."""

import re
from collections.abc import Iterator, Mapping, Sequence
from shlex import join, quote

from aggregator.base.commands import Command

VENV = 'python3 -m venv "$TMPDIR/tests"\n. "$TMPDIR/tests/bin/activate"'
# They get an environment of their own, because they remove packages from that of the tests.
MANAGERS = ("uv", "poetry", "pdm", "pipenv")
NODE_MANAGERS = ("pnpm", "yarn", "bun")
# Most releases of Yarn 2 were never published on npm, so its last release stands in for all of them.
_YARN_2 = "yarn@2.4.3"
_RUNNERS = ("tox", "nox", "hatch")
_SETTINGS = {
    "uv": 'UV_PYTHON="$VIRTUAL_ENV/bin/python" UV_PROJECT_ENVIRONMENT="$VIRTUAL_ENV"',
    # Without these, tox runs every environment, and hides the variables of the sandbox.
    "tox": "TOXENV=py TOX_OVERRIDE='testenv.pass_env=*;testenv:.pkg.pass_env=*'",
}
PYTHON = re.compile(
    r"\b(?:python3?|pip3?|py\.?test|coverage run|uvx?|poetry|pdm|pipenv|[tn]ox|hatch)\b|\.py\b"
)
NODE = re.compile(r"\b(?:node|np[mx]|pnpm|yarn|bun)\b")
_TOOLS_PIP = '"$TMPDIR/tools/bin/pip"'
_PIP_INSTALL = re.compile(r"(?:python3? -I?m )?pip3?(?: -\S+)* install (.*)")
# An option with its value, or one word.
_ARGUMENT = re.compile(
    r"(?:(?:-[cefir]|--(?:constraint|editable|group|requirement|find-links|[\w-]*index-url)) )?"
    r"""(?:'[^']*'|"[^"]*"|\S)+"""
)
# A plugin would bring Poetry along.
_MANAGER = re.compile(rf"""(?i)['"]?(?:{"|".join(MANAGERS)}|poetry[-_](?!core)[\w-]+)(?![\w./-])""")
_OPTION = re.compile(r"-(?![er]|-editable|-group|-requirement)")
# Pip knows `--group` since 25.1. Other checks keep their pip, because a newer pip refuses some old packages.
_UPGRADE_PIP = "pip install -q 'pip>=25.1'"
_INSTALLS_GROUP = re.compile(
    r"""(?i)(?<!\buv )\bpip[\d.]{0,5}[)}"]{0,2}(?: -\S{1,80}){0,5} +install\b(?:\\\n|[^\n;&|#]){0,500}?\s--group\b"""
)


def add_pip_upgrade(commands: Sequence[Command]) -> Sequence[Command]:
    """Give an operator's check a pip that knows `--group`, if it needs one. A suggested check upgrades its own pip."""
    text = "\n".join(" ".join(command) for command in commands)
    if _UPGRADE_PIP in text or not _INSTALLS_GROUP.search(text):
        return commands
    # The check may bring another pip, so it also runs if the upgrade fails.
    return (("sh", "-c", f"{_UPGRADE_PIP} || true"), *commands)


def separate_managers(command: str) -> list[str]:
    """Split a command such as `pip install poetry pytest`, so that each package gets into its environment."""
    install = _PIP_INSTALL.fullmatch(command)
    arguments: list[str] = _ARGUMENT.findall(install[1]) if install else []
    managers = [each for each in arguments if _MANAGER.match(each)]
    if not managers:
        return [command]
    options = [each for each in arguments if _OPTION.match(each)]
    others = [each for each in arguments if each not in managers + options]
    return [
        " ".join([pip, "install", *options, *packages])
        for pip, packages in ((_TOOLS_PIP, managers), ("pip", others))
        if packages
    ]


def prepare_tools(script: str, versions: Mapping[str, str]) -> Iterator[str]:
    """`script` includes the text of the files that it runs. `versions`: of tools, by name."""
    used = set(re.findall(r"(?<![\w./=-])([a-z]+)(?![\w./:-])", script.replace("uvx ", "uv ")))

    def pin(name: str) -> str:
        return f"{name}=={versions[name]}.*" if name in versions else name

    if PYTHON.search(script):
        yield VENV
        if _INSTALLS_GROUP.search(script):
            yield _name_on_failure(_UPGRADE_PIP, "pip>=25.1")
    managers = [pin(name) for name in MANAGERS if name in used]
    if managers or _TOOLS_PIP in script:
        yield 'python3 -m venv "$TMPDIR/tools"'
        if managers:
            yield _name_on_failure(f"{_TOOLS_PIP} install -q {join(managers)}", *managers)
        yield 'export PATH="$VIRTUAL_ENV/bin:$TMPDIR/tools/bin:$PATH"'
    for name in _RUNNERS:
        if name in used and not re.search(rf"(?:pip3? install|uvx|uv run) .{{0,200}}\b{name}\b", script):
            yield _name_on_failure(f"pip install -q {join([pin(name)])}", pin(name))
    yield from (f"export {line}" for name, line in _SETTINGS.items() if name in used)
    if NODE.search(script):
        yield 'export CI=true npm_config_prefix="$TMPDIR/node" PATH="$TMPDIR/node/bin:$PATH"'
    for name in NODE_MANAGERS:
        if name in used:
            version = versions.get(name, "latest")
            package = _choose_package(name, version)
            yield _name_on_failure(
                f"npm install --global --loglevel=error {package}", f"{name}@{version}"
            )
            if package == _YARN_2:  # Its Plug'n'Play cannot load today's modules, such as `node:assert`.
                yield "export YARN_NODE_LINKER=node-modules"


def _name_on_failure(install: str, *tools: str) -> str:
    """An installer that cannot reach its registry may not say what it was installing."""
    message = quote(f"cannot install {', '.join(tools)}")
    return f"{install} || {{ echo {message}; exit 1; }}"


def _choose_package(tool: str, version: str) -> str:
    """The npm package that contains this version of a package manager."""
    major = version.partition(".")[0]
    if tool != "yarn" or major in ("0", "1", "latest"):
        return f"{tool}@{version}"
    return _YARN_2 if major == "2" else f"@yarnpkg/cli-dist@{version}"


def read_versions(folder: str, files: Mapping[str, str]) -> dict[str, str]:
    """The version of the package manager that the files of a Node project ask for."""
    manifests = files.get(f"{folder}package.json", "") + files.get("package.json", "")
    if named := re.search(r'"packageManager": *"(\w+)@(\d[\d.]*)', manifests):
        return {named[1]: named[2]}
    if lock := re.match(r"lockfileVersion: '?([569])", files.get(f"{folder}pnpm-lock.yaml", "")):
        return {"pnpm": {"5": "7", "6": "8", "9": "10"}[lock[1]]}
    # A newer Yarn would convert the lock file, which an installation in CI refuses to do.
    if lock := re.search(r"(?m)^__metadata:\s+version: (\d+)", files.get(f"{folder}yarn.lock", "")):
        return {"yarn": {"4": "2", "5": "3", "6": "3"}.get(lock[1], "4")}
    return {}
