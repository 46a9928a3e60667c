"""What a repository says about a package: in its history, its lock files and its other lists.

Only packages from an index count. A stranger may own the public name of one that came from a path or a private server.
"""

import re
from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple, cast

from aggregator.pulls.fix import Checkout, folders_above, is_about_packages
from aggregator.pulls.fixers.python.manifest import (
    Dependency,
    Unreadable,
    dig,
    normalize,
    parse_requirement,
    read_dependencies,
    read_ini,
    read_toml,
)
from aggregator.pulls.fixers.python.poetry_optional import read_poetry_extras
from aggregator.pulls.fixers.python.project import GENERATED, Project, without_comments

_LOCKED = re.compile(r'^name = "([\w.-]+)"\r?\nversion = "(\d[\w.]*)"', re.MULTILINE)
_NOT_FROM_INDEX = re.compile(r"^source = \{ (?!registry)|^\[package\.source\]", re.MULTILINE)
_OWN_INDEX = re.compile(
    r"^(?:-[if] |--(?:extra-)?index-url|--find-links|\[\[tool\.uv\.index).*", re.MULTILINE
)
_FROM_ADDRESS = re.compile(
    r"^[^#\n]+#egg=([\w.-]+)|^(?:-e )?git\+\S{1,300}/([\w.-]+)\.git\b", re.MULTILINE
)
_PIPFILE_LOCK = re.compile(r'"([\w.-]{1,100})": \{[^{}]*?"version": "==(\d[\w.]{0,40})"')
_FLOOR = re.compile(r"(?:^|==|>=|~=|[~^]) ?(\d{1,9}(?:\.\d{1,9}){0,4}(?:\.?(?:post|rc|a|b)\d{1,9})?)")
_EXACT = re.compile(r"\A={0,3}\s*\d[\w.+]*")
_EXTRA = re.compile(r"['\"]([\w-]{1,50})['\"]: ?\[((?:[^\[\]]|\[[\w, -]{0,99}\]){0,5000})")
_QUOTED = re.compile(r"(['\"])(.{1,500}?)\1")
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

    def as_range(self, for_poetry: bool) -> Dependency | None:
        """The entry for another list. None: it has an exact version, or none."""
        written = self.dependency.specifier.strip(" ()")
        if written in ("", "*") or _EXACT.fullmatch(written):
            return None
        if for_poetry or (written.startswith(("<", ">", "=", "!", "~=")) and "|" not in written):
            return self.dependency
        if not self.version:
            return None
        major, minor, *_ = *map(int, re.findall(r"\d+", self.version)), 0
        keeps_minor = "." in self.version and not (major and written.startswith("^"))
        limit = f"{major}.{minor + 1}" if keeps_minor else major + 1
        return self.dependency._replace(specifier=f">={self.version},<{limit}")


def find_own_source(names: Collection[str], checkout: Checkout, folder: str = "") -> str:
    """The list that last took the package from an address or a path, such as a fork. `names` are normalized."""
    lists = [
        path
        for path in checkout.files
        if is_about_packages(path) and not path.endswith((".json", ".lock"))
    ]
    today = (("", path, checkout.files[path]) for path in lists[:_MOST_LISTS] if path.startswith(folder))
    for _, path, text in (*checkout.history, *today):
        for each in read_packages(path, text):
            if normalize(each.name) in names:
                return path if "@" in each.text or not each.is_public else ""
        if any(normalize("".join(each)) in names for each in _FROM_ADDRESS.findall(text)):
            return path
    return ""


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
    found = [
        Evidence(dependency, path, commit, bool(commit) or not all(rank(path)[:2]))
        for commit, path, text in (
            *checkout.history,
            *(("", path, files[path]) for path in paths[:_MOST_LISTS]),
        )
        if indexes.issuperset(_OWN_INDEX.findall(text))
        for dependency in read_packages(path, text)
        if is_wanted(normalize(dependency.name)) and "@" not in dependency.text and dependency.is_public
    ]
    # What another list chooses for one Python or platform vouches only for the name.
    return [
        each._replace(dependency=Dependency(each.dependency.name, "", ""))
        if ";" in each.dependency.text and not each.is_own
        else each
        for each in found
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
        elif name in ("setup.py", "setup.cfg"):
            if "install_requires" in text:
                yield from read_dependencies(name, text)
            yield from (each for _, each in read_extras(name, text))
        elif name.endswith((".txt", ".in")):
            yield from read_dependencies("requirements", text.replace("\\", ""))
    except Unreadable, KeyError:
        return


def read_extras(name: str, text: str) -> Iterator[tuple[str, Dependency]]:
    """The optional packages of a setup file or a pyproject.toml, each with its extra. Raises `Unreadable`."""
    if name == "setup.cfg":
        section = read_ini(text).get("options.extras_require", {})
        extras = [(extra, without_comments(lines).splitlines()) for extra, lines in section.items()]
    else:
        table = (
            without_comments(text).partition("extras_require")[2]
            if name == "setup.py"
            else str(dig(read_toml(text), "project", "optional-dependencies"))
        )
        extras = [
            (extra, [each[2] for each in _QUOTED.finditer(items)])
            for extra, items in _EXTRA.findall(table.partition("}")[0])
        ]
    if name == "pyproject.toml":
        extras += read_poetry_extras(read_toml(text)).items()
    for extra, entries in extras:
        yield from ((extra, found) for each in entries if (found := parse_requirement(each.strip())))


def _items(table: object) -> list[tuple[str, object]]:
    return [*cast("dict[str, object]", table).items()] if isinstance(table, dict) else []


def _read_pyproject(text: str) -> Iterator[Dependency]:
    document = read_toml(text)
    if dig(document, "tool", "poetry", "dependencies"):
        yield from read_dependencies("poetry", text)
    poetry = dig(document, "tool", "poetry")
    tables = [dig(each, "dependencies") for _, each in _items(dig(poetry, "group"))]
    for table in (*tables, dig(poetry, "dev-dependencies")):
        yield from (
            Dependency(name, each, name) for name, each in _items(table) if isinstance(each, str)
        )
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
