"""One run of a job as a script for the sandbox."""

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from shlex import quote
from typing import Any, NamedTuple

from aggregator.ci.workflows import ParsedWorkflow, Unsuitable, as_list, as_map
from aggregator.pulls.checks.commands import ASSIGNMENT, Purpose, adapt, find_purpose, split_script
from aggregator.pulls.checks.expressions import UNKNOWN, Values, expand, flatten, may_run
from aggregator.pulls.checks.tools import (
    MANAGERS,
    NODE_MANAGERS,
    prepare_tools,
    read_versions,
    separate_managers,
)
from aggregator.pulls.fix import join_path
from aggregator.pulls.fixers.python.manifest import dig

_STEPS, _COMMAND_CHARS = 100, 1000
_RUNNER = {
    "runner.os": "Linux",
    "runner.temp": "${TMPDIR}",
    "github.workspace": "${GITHUB_WORKSPACE}",
    "strategy.job-index": "0",
    "strategy.job-total": "1",
}
_PROVIDED = {"HOME", "PATH", "PWD", "TMPDIR", "GITHUB_WORKSPACE", "PYTHONPATH"}
# They describe GitHub's machine, or would replace a choice of the sandbox.
_LEFT_OUT = re.compile(
    r"PATH|HOME|TMPDIR|VIRTUAL_ENV|\w*CACHE_(?:DIR|HOME)|\w*COLORS?|UV_\w*PYTHON\w*|UV_PROJECT_ENVIRONMENT"
)
_SEPARATORS = {
    "PYTHONPATH": ":",
    "LD_LIBRARY_PATH": ":",
    "PYTEST_ADDOPTS": " ",
    "NODE_OPTIONS": " ",
}  # the sandbox may set them, too
_TOOLS = "|".join((*MANAGERS, *NODE_MANAGERS))
_INSTALLS_TOOL = re.compile(
    rf"(?:python3? -m )?(?:pip[3x]?|npm) i(?:nstall)?(?: -\S+| pip)* ['\"]?({_TOOLS})(?:(?:==|@)([\d.]+))?['\"]?"
)
_FOR_LATER_STEPS = re.compile(r"""echo (["']?)([A-Za-z_]\w*)=([^"']*)\1 ?>> ?"?\$\{?GITHUB_ENV\}?"?""")
_ACTIONS = {
    "bahmutov/npm-install": "npm install",
    "py-actions/py-dependency-install": "pip install -r requirements.txt",
}


class Line(NamedTuple):
    command: str
    is_test: bool
    folder: str  # empty, or with a slash at its end
    variables: tuple[str, ...]  # assignments for the shell


class JobRun:
    """Reads the steps with one row of the matrix. `failed`: the index of the step that CI reported."""

    def __init__(
        self, workflow: ParsedWorkflow, key: str, row: Values, files: Mapping[str, str], failed: int = -1
    ) -> None:
        self.lines = list[Line]()
        self.pythons = list[str]()
        self._files, self._versions = files, dict[str, str]()
        self._variables = dict[str, str]()  # the assignment for each name
        self._folder, self._steps = "", 0
        values = {**_RUNNER, **row, **_read_inputs(dig(workflow.data, "on", "workflow_call"))}
        for scope in (workflow.data, workflow.jobs[key]):
            values = _read_variables(scope, values, self._variables)
            self._folder = dig(scope, "defaults", "run", "working-directory") or self._folder
        self._common = tuple(self._variables.values())
        for index, step in enumerate(workflow.list_steps(key)):
            self._read_step(step, values, index == failed)
        while self.lines and not self.lines[-1].is_test:
            self.lines.pop()

    def add_tests_of(self, other: JobRun) -> None:
        """A matrix may give each row a part of the tests. Other versions or options select no other tests."""
        if other._describe_setup() == self._describe_setup():
            known = set(map(self._select, self.lines))
            self.lines += [line for line in other.lines if self._select(line) not in known]

    def _describe_setup(self) -> object:
        return self.pythons, {(line.folder, line.is_test or line.command) for line in self.lines}

    def _select(self, line: Line) -> tuple[str, ...]:
        words = re.sub(r"\b[tn]ox\b.*?(?= -- |$)", "", line.command).split()
        return tuple(word for word in words if not re.search(r"^-|=|\d\.\d|^[^/]*\d[^/]*$", word))

    def write_script(self) -> str:
        """Red tests of one command do not keep the next one from running."""
        has_several = sum(line.is_test for line in self.lines) > 1
        body = [f"export {' '.join(('CI=true', *self._common))}"]
        for line in self.lines:
            parts = [f"cd {quote('./' + line.folder)}"] if line.folder else []
            parts += [f"export {each}" for each in line.variables if each not in self._common]
            text = f"({' && '.join([*parts, line.command])})" if parts else line.command
            body.append(f"{text} || failed=$?" if has_several and line.is_test else text)
        if has_several:
            body.append('exit "${failed:-0}"')
        if any("GITHUB_WORKSPACE" in each for each in body):
            body.insert(0, 'export GITHUB_WORKSPACE="$PWD"')
        versions = self._versions | read_versions(self.lines[-1].folder, self._files)
        return "\n".join([*prepare_tools("\n".join(self.list_texts()), versions), *body])

    def list_texts(self) -> Iterator[str]:
        """The commands, and the scripts of the repository that they run."""
        for line in self.lines:
            yield line.command
            for word in line.command.split()[:2]:
                if not word.endswith((".py", ".js")):
                    yield self._files.get(
                        join_path(line.folder, "Makefile" if word == "make" else word), ""
                    )

    def _read_step(self, step: dict[str, Any], values: Values, has_failed: bool) -> None:
        self._steps += 1
        variables = dict(self._variables)
        values = _read_variables(step, values, variables)
        if self._steps > _STEPS or not may_run(step, values):
            return
        if "uses" in step:
            self._read_action(step, values)
        elif str(step.get("shell", "sh")).startswith(("sh", "bash")):
            folder = _enter("", expand(step.get("working-directory", self._folder), values))
            self._read_script(expand(step.get("run", ""), values), folder, variables, has_failed)

    def _read_action(self, step: dict[str, Any], values: Values) -> None:
        action = str(step["uses"]).partition("@")[0]
        inputs = {name: expand(value, values) for name, value in as_map(step.get("with")).items()}
        self.pythons += reversed(re.findall(r"(?m)^3\.\d\d?", inputs.get("python-version", "")))
        if action.startswith("./"):
            own = _read_own_action(action, self._files)
            values = {**values, **_read_inputs(own), **flatten("inputs", inputs)}
            for inner in as_list(dig(own, "runs", "steps")):
                self._read_step({"working-directory": "", **as_map(inner)}, values, False)
        elif action in _ACTIONS and not inputs:
            self.lines.append(Line(_ACTIONS[action], False, "", ()))
        elif tool := re.search(rf"\b(?:{_TOOLS})\b", action):
            version = inputs.get("version") or inputs.get(f"{tool[0]}-version", "")
            if number := re.match(r"\d+(?:\.\d+)*", version):
                self._versions[tool[0]] = number[0]
            if inputs.get("run_install", "false") != "false":
                self.lines.append(Line("pnpm install", False, "", ()))

    def _read_script(
        self, script: str, folder: str, variables: dict[str, str], has_failed: bool
    ) -> None:
        def exists(name: str) -> bool:
            return join_path(folder, name) in self._files

        for written in split_script(script.replace("$(pwd)", "${PWD}").replace("$(nproc)", "2"), exists):
            if written.startswith("cd "):
                folder = _enter(folder, written[3:].strip("'\""))
            elif UNKNOWN in folder or not _is_plain(written, variables):
                continue
            elif later := _FOR_LATER_STEPS.fullmatch(written):
                _assign(self._variables, later[2], f'"{later[3]}"')
            elif not ASSIGNMENT.sub("", written.removeprefix("export ")).strip():
                for each in ASSIGNMENT.findall(written):
                    _assign(variables, *each.split("=", 1))
            elif tool := _INSTALLS_TOOL.fullmatch(written):
                self._versions |= {tool[1]: tool[2]} if tool[2] else {}
            else:
                command = adapt(written)
                purpose = find_purpose(_name_session(command, variables), exists)
                is_test = purpose is Purpose.TEST or (has_failed and purpose is not Purpose.OTHER)
                if is_test or purpose is Purpose.PREPARE:
                    for part in separate_managers(command):
                        self.lines.append(Line(part, is_test, folder, tuple(variables.values())))


def _name_session(command: str, variables: Mapping[str, str]) -> str:
    """The command with the values of the variables that decide what it does."""
    if re.search(r"\b[tn]ox\b", command):
        command += " $TOXENV $NOXSESSION"
    return re.sub(
        r"\$\{?(\w+)\}?", lambda name: variables.get(name[1], "").partition("=")[2][:100], command
    )


def _is_plain(command: str, variables: Mapping[str, str]) -> bool:
    if len(command) > _COMMAND_CHARS or re.search(rf"{UNKNOWN}|[$<]\(|`|\bsudo\b|&(?!\d|>)", command):
        return False
    return {*re.findall(r"\$\{?(\w++)(?!:-)", command)} <= {*variables, *_PROVIDED, "GITHUB_ENV"}


def _enter(folder: str, name: str) -> str:
    name, is_from_top = re.subn(r"^\$\{?GITHUB_WORKSPACE\}?", ".", name)
    if name.startswith(("/", "~", "-")) or "$" in name:
        return UNKNOWN
    path = join_path("" if is_from_top else folder, name)
    return path and f"{path}/"


def _read_variables(scope: Mapping[str, Any], values: Values, variables: dict[str, str]) -> Values:
    """Add `env` to `variables`, and return the values with it."""
    found = {name: expand(value, values).strip() for name, value in as_map(scope.get("env")).items()}
    for name, value in found.items():
        if UNKNOWN in value or "\n" in value:
            variables.pop(name, None)
        elif name.isascii() and name.isidentifier():
            parts = filter(None, re.split(r"(\$\{(?:TMPDIR|GITHUB_WORKSPACE)\})", value))
            _assign(
                variables,
                name,
                "".join(
                    f'"{each}"' if each in _RUNNER.values() and "$" in each else quote(each)
                    for each in parts
                ),
            )
    return {**values, **flatten("env", found)}


def _assign(variables: dict[str, str], name: str, quoted: str) -> None:
    if name in _SEPARATORS:
        quoted += f'"${{{name}:+{_SEPARATORS[name]}${name}}}"'
    if not _LEFT_OUT.fullmatch(name):
        variables[name] = f"{name}={quoted}"


def _read_inputs(declaration: object) -> dict[str, str]:
    inputs = as_map(dig(declaration, "inputs"))
    return flatten("inputs", {name: as_map(each).get("default", "") for name, each in inputs.items()})


def _read_own_action(folder: str, files: Mapping[str, str]) -> dict[str, Any]:
    texts = (files.get(join_path(folder, f"/action.{ending}"), "") for ending in ("yml", "yaml"))
    return _parse_action(max(texts))


@lru_cache(maxsize=8)  # each row of each job may use it
def _parse_action(text: str) -> dict[str, Any]:
    try:
        return ParsedWorkflow(text).data
    except Unsuitable:
        return {}
