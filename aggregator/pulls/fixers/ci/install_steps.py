"""Whether a step of a workflow installs a command, header, library or module."""

import re
from collections.abc import Collection, Iterator, Mapping
from enum import IntEnum
from itertools import pairwise
from typing import Any

from aggregator.ci.workflows import as_map
from aggregator.pulls.fix import join_path

Step = dict[str, Any]

_WORD = re.compile(r"[a-z0-9][a-z0-9+-]*")
_COMMENT = re.compile(r"(?<!\S)#.*")
_NO_PACKAGE = re.compile(r"(?<!\S)(?:#|\[tool\.).*")  # in a list of dependencies
_SEPARATOR = re.compile(r"[\n;|&]")
_PREFIX = re.compile(r"^(?:sudo|env|time|if|then|else|do|bash|sh|source|python[\d.]{0,9}|-.*|\w+=.*)$")
_SETUP = re.compile(r"(?i)\b(?:install|set[ -]?up|bootstrap|toolchain)")
_ASIDE = re.compile(r" (?:with|for|using|via|from) ")
_ACCESSORIES = ("cache", "config", "credentials", "dependencies", "deps", "matcher", "plugins")
_VERBS = frozenset(
    {"install", "binstall", "i", "ci", "add", "sync", "get", "enable", "prepare", "require"}
)
_PYTHON_LISTS = ("pyproject.toml", "setup.py", "setup.cfg", "Pipfile", "uv.lock", "poetry.lock")
# For each package manager, the endings of the files from which it installs a project.
_MANAGERS = {
    **dict.fromkeys(("pip", "pip3", "uv", "poetry", "pdm", "pipenv", "flit"), _PYTHON_LISTS),
    **dict.fromkeys(
        ("npm", "yarn", "pnpm", "bun"),
        ("package.json", "package-lock.json", "yarn.lock", "pnpm-lock.yaml"),
    ),
    "bundle": ("Gemfile", "Gemfile.lock"),
    "composer": ("composer.json", "composer.lock"),
}
_DOWNLOADERS = ("curl", "wget")
_TAKE_VALUE = (
    "--group",
    "--extra",
    "--with",
    "--only",
    "--extras",
    "-E",
    "--prefix",
    "--python",
    "--filter",
)


class Proof(IntEnum):
    NONE = 0
    LISTED = 1  # it installs from a file that names the package
    NAMED = 2


def list_words(text: str) -> set[str]:
    return set(_WORD.findall(text.lower().replace("_", "-")))


def list_commands(script: object) -> list[list[str]]:
    """The words of each command, without `sudo`, `python -m` and the like."""
    commands = list[list[str]]()
    for line in _SEPARATOR.split(_COMMENT.sub("", str(script or "")).replace("\\\n", " ")):
        words = [word.strip("'\"") for word in line.split()]
        start = next((at for at, word in enumerate(words) if not _PREFIX.match(word)), None)
        if start is not None and words[start] not in ("echo", "printf"):
            commands.append(words[start:])
    return commands


def judge_step(
    step: Step, names: set[str], files: Mapping[str, str], foreign: Collection[str] = ()
) -> Proof:
    """How certainly the step installs one of `names`. `foreign`: package managers that cannot provide it."""
    commands = list_commands(step.get("run"))
    installations = list(filter(is_installation, commands))
    if installations and all(
        each[0] in foreign and "python3-" not in str(each) for each in installations
    ):
        return Proof.NONE
    action = str(step.get("uses", "")).replace("@", "/").lower()
    title = str(step.get("name", ""))
    if _sets_up(action, as_map(step.get("with")), names) or any(
        _installs(each, names) for each in commands
    ):
        return Proof.NAMED
    # "Install protoc", but not "Install dependencies with poetry" or "Set up the cache of pip"
    subject = list_words(_ASIDE.split(title)[0]) if _SETUP.match(title) else set[str]()
    is_user = any(
        each[0] in names and (is_installation(each) or each is commands[0]) for each in commands
    )
    if names & subject and subject.isdisjoint(_ACCESSORIES) and not is_user:
        return Proof.NAMED
    is_listed = any(names & list_words(_NO_PACKAGE.sub("", text)) for text in _read_sources(step, files))
    return Proof.LISTED if is_listed else Proof.NONE


def is_installation(command: list[str]) -> bool:
    """Whether a package manager installs something."""
    program, *rest = (word for word in command if not word.startswith("-"))
    if program in ("git", "gh", "docker", "kubectl", "helm", "aws", "systemctl") or rest[:1] == ["run"]:
        return False
    return not _VERBS.isdisjoint(rest[:3]) or (program, rest) == ("yarn", [])


def _installs(command: list[str], names: set[str]) -> bool:
    if command[:2] == ["corepack", "enable"] and names & {"yarn", "pnpm"}:
        return True
    words = list_words(" ".join(command[1:]))
    if command[0] in _DOWNLOADERS:
        is_program = bool(words & {"install", "releases", "bin", "sh", "tar", "tgz", "zip", "deb"})
        return is_program and any(f"-{name}-" in f"-{word}-" for name in names for word in words)
    # apt's `python3-yaml` and `clang-format-18`
    words |= {word.removeprefix("python3-").rstrip("0123456789").rstrip("-") for word in words}
    return is_installation(command) and bool(names & words)


def _sets_up(action: str, inputs: dict[str, Any], names: set[str]) -> bool:
    if not _SETUP.search(action) and "apt" not in action and "-poetry/" not in action:
        return False
    tools = (
        value
        for key, value in inputs.items()
        if key.startswith(("tool", "package", "component", "crate"))
    )
    parts = f"-{action.replace('/', '-')}-"
    return any(f"-{name}-" in parts for name in names) or bool(
        names & list_words(" ".join(map(str, tools)))
    )


def _read_sources(step: Step, files: Mapping[str, str]) -> Iterator[str]:
    """The texts in the repository that say what the step installs."""
    action = str(step.get("uses", ""))
    if action.startswith("./"):
        for name in ("action.yml", "action.yaml"):
            text = files.get(join_path(f"{action}/", name), "")
            yield from (_SETUP.sub(" ", line) for line in text.splitlines() if _SETUP.search(line))
            yield from _read_lists(list_commands(text.replace("run:", "\n")), "", files)
    folder, commands = str(step.get("working-directory", "")), list_commands(step.get("run"))
    yield from _read_lists(commands, folder, files)
    for program, *arguments in commands:
        script = files.get(join_path(f"{folder}/", "Makefile" if program == "make" else program), "")
        inner = list_commands(_read_recipes(script, arguments) if program == "make" else script)
        yield from (
            " ".join(each[1:]) for each in inner if is_installation(each) or each[0] in _DOWNLOADERS
        )
        yield from _read_lists(inner, folder, files)


def _read_recipes(makefile: str, targets: list[str]) -> str:
    rules = makefile.replace("\r", "").replace("\n\t@", ";").replace("\n\t", ";").split("\n")
    return "\n".join(each.partition(";")[2] for each in rules if each.partition(":")[0] in targets)


def _read_lists(commands: list[list[str]], folder: str, files: Mapping[str, str]) -> Iterator[str]:
    """The lists of dependencies from which the commands install."""
    for command in commands:
        if command[0] == "cd" and command[1:]:
            folder = join_path(f"{folder}/", command[1])
        if not is_installation(command):
            continue
        arguments = [
            word.removeprefix("-r").partition("[")[0]
            for before, word in pairwise(command)
            if word not in _VERBS and before not in _TAKE_VALUE
        ]
        paths = [join_path(f"{folder}/", word) for word in arguments if word and word[0] != "-"]
        lists = [path for path in paths if path in files]
        for path in lists:  # it grows
            yield files[path]
            for line in files[path].splitlines():
                inner = join_path(f"{path}/../", line.removeprefix("-r").strip())
                if line.startswith("-r") and inner in files and inner not in lists:
                    lists.append(inner)
        endings = _MANAGERS.get(command[0].rpartition("/")[2], ())
        for project in paths or [join_path(folder, "")]:
            start = f"{project}/" if project else ""
            yield from (
                files[path] for path in files if path.startswith(start) and path.endswith(endings)
            )
