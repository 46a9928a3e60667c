"""What a repository says about a package: in its history, its lock files and its other lists.

Only packages from an index count. A stranger may own the public name of one that came from a path or a private server.
"""

import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from aggregator.pulls.fix import Checkout, folders_above, is_about_packages
from aggregator.pulls.fixers.python_manifest import (
    Dependency,
    Unreadable,
    dig,
    normalize,
    parse_requirement,
    read_dependencies,
    read_toml,
)
from aggregator.pulls.fixers.python_project import GENERATED, Project

_LOCKED = re.compile(r'^name = "([\w.-]+)"\r?\nversion = "(\d[\w.]*)"', re.MULTILINE)
_NOT_FROM_INDEX = re.compile(r"^source = \{ (?!registry)|^\[package\.source\]", re.MULTILINE)
_OWN_INDEX = re.compile(
    r"^(?:-[if] |--(?:extra-)?index-url|--find-links|\[\[tool\.uv\.index).*", re.MULTILINE
)
_PIPFILE_LOCK = re.compile(r'"([\w.-]{1,100})": \{[^{}]*?"version": "==(\d[\w.]{0,40})"')
_FLOOR = re.compile(r"(?:^|==|>=|~=|[~^]) ?(\d{1,9}(?:\.\d{1,9}){0,4}(?:\.?(?:post|rc|a|b)\d{1,9})?)")
_MOST_LISTS = 100


class Evidence(NamedTuple):
    dependency: Dependency
    path: str
    commit: str = ""  # empty: the file has it now
    is_own: bool = True  # False: the file is a list for another purpose

    @property
    def version(self) -> str:
        found = _FLOOR.search(self.dependency.specifier)
        return found[1] if found else ""


def find_evidence(
    is_wanted: Callable[[str], bool], project: Project, checkout: Checkout
) -> list[Evidence]:
    """The best comes first. `is_wanted` gets normalized names."""
    files, above = checkout.files, folders_above(project.folder)
    own = {each.path for each in project.manifests}
    indexes = {line for path in own for line in _OWN_INDEX.findall(files[path])}

    def rank(path: str) -> tuple[bool, bool, bool, int]:
        is_lock = (path.endswith(".lock") and folders_above(path)[0] in above) or (
            path.startswith(project.folder) and bool(GENERATED.search(files[path][:500]))
        )
        return path not in own, not is_lock, not path.startswith(project.folder), path.count("/")

    paths = sorted(
        (path for path in files if is_about_packages(path) and not path.endswith(".json")), key=rank
    )
    return [
        Evidence(dependency, path, commit, bool(commit) or not all(rank(path)[:2]))
        for commit, path, text in (
            *checkout.history,
            *(("", path, files[path]) for path in paths[:_MOST_LISTS]),
        )
        if indexes.issuperset(_OWN_INDEX.findall(text))
        for dependency in read_packages(path, text)
        if is_wanted(normalize(dependency.name)) and "@" not in dependency.text and dependency.is_public
    ]


def read_packages(path: str, text: str) -> Iterator[Dependency]:
    """The packages in a list or a lock file of any kind, as far as it can be read."""
    name = path.rpartition("/")[2]
    try:
        if name == "Pipfile.lock":
            yield from (Dependency(each[1], f"=={each[2]}", "") for each in _PIPFILE_LOCK.finditer(text))
        elif name.endswith(".lock"):
            for block in text.split("[[package]]"):
                if (found := _LOCKED.search(block)) and not _NOT_FROM_INDEX.search(block):
                    yield Dependency(found[1], f"=={found[2]}", "")
        elif name == "pyproject.toml":
            yield from _read_pyproject(text)
        elif name == "setup.py" or (name == "setup.cfg" and "install_requires" in text):
            yield from read_dependencies(name, text)
        elif name.endswith((".txt", ".in")):
            yield from read_dependencies("requirements", text.replace("\\", ""))
    except (Unreadable, KeyError):
        return


def _read_pyproject(text: str) -> Iterator[Dependency]:
    document = read_toml(text)
    if dig(document, "tool", "poetry", "dependencies"):
        yield from read_dependencies("poetry", text)
    sources = normalize(str(dig(document, "tool", "uv", "sources")))
    lists = [
        dig(document, "project", "dependencies"),
        dig(document, "project", "optional-dependencies"),
        dig(document, "tool", "uv", "dev-dependencies"),
        document.get("dependency-groups"),
    ]
    for item in lists:
        match item:
            case {**groups}:
                lists.extend(value for name, value in groups.items() if name != "include-group")
            case [*items]:
                lists.extend(items)
            case _:
                found = parse_requirement(item) if isinstance(item, str) else None
                if found and f"'{normalize(found.name)}':" not in sources:
                    yield found
