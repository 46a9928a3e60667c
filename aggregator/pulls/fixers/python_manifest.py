"""Add a dependency to the file in which a Python project lists them.

The text is edited, not written anew, so comments, order and line ends stay. Each edit is a guess that is parsed again.
It counts only if the list has the new dependency at the expected place, and nothing else has changed.
"""

import configparser
import re
import tomllib
from bisect import bisect
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any, Literal, NamedTuple, TypedDict

import msgspec

from aggregator.pulls.fixers.distributions import Distribution
from aggregator.pulls.fixers.insert import insert_item, insert_line

Kind = Literal["project", "poetry", "requirements", "setup.cfg"]


class Dependency(NamedTuple):
    name: str
    specifier: str  # as it is written: " >= 2.1"
    text: str  # all of it, as it stands in the file
    heading: str = ""  # the comment above its group, in a requirements file


class Unreadable(ValueError):
    """The file does not have the format that its name promises."""


_LONGEST = 500  # characters of a requirement
_REQUIREMENT = re.compile(  # possessive, because a long line of spaces must not take seconds
    r"^(?P<name>[A-Za-z0-9][\w.-]*+)(?>(?:\s*+\[[^\]]*+\])?)"
    r"(?P<specifier>\s*+\(?+\s*+(?>(?:[<>=!~]=?+=?+\s*+[\w.*+-]++\s*+(?:,\s*+)?)*)\)?+)\s*+(?:@.*|;.*)?"
)
_COMMENT = re.compile(r"(?:^|\s)#.*")
_FOR_ANYTHING = re.compile(r"\b(?:misc|other|util|common|general|core|base|third.party)", re.IGNORECASE)
_VERSION = re.compile(r"(?P<operator>[<>=~^!]{0,3})(?P<space>\s{0,8})(?P<version>\d[\w.*+-]*)")
# The operators of specifiers that a new dependency can copy. An empty operator is an exact version of Poetry.
_STYLES = {("==",), (">=",), ("~=",), ("^",), ("~",), ("",), (">=", "<")}


def normalize(name: str) -> str:
    """The name of a distribution as PyPI compares it."""
    return re.sub(r"[-_.]+", "-", name).lower()


def read_dependencies(kind: Kind, text: str) -> list[Dependency]:
    """Raises `Unreadable`."""
    return _READ[kind](text)[0]


def add_dependency(kind: Kind, text: str, new: Distribution) -> str | None:
    """`text` with one dependency more, written like the others. None: there is no safe way. Raises `Unreadable`."""
    old, rest = _READ[kind](text)
    if not old:
        return None
    has_capitals = any(each.name != each.name.lower() for each in old)
    name = new.name if has_capitals else new.name.lower()
    specifier = choose_specifier([each.specifier for each in old if each.name != "python"], new.version)
    position = _find_position(old, name)
    neighbour = old[max(position - 1, 0)].text

    added = name if kind == "poetry" else name + specifier
    if kind == "project":
        candidates = (
            candidate
            for quote in "\"'"
            for candidate in insert_item(
                text, f"{quote}{neighbour}{quote}", f"{quote}{added}{quote}", before=position == 0
            )
        )
    else:
        line = f'{name} = "{specifier or "*"}"' if kind == "poetry" else added
        is_apart = position == len(old) and _ends_with_a_topic(old)
        candidates = insert_line(text, neighbour, line, before=position == 0, apart=is_apart)

    expected = [each.text for each in old]
    expected.insert(position, added)
    for candidate in candidates:
        try:
            now, now_rest = _READ[kind](candidate)
        except Unreadable:
            continue
        if [each.text for each in now] == expected and now_rest == rest:
            return candidate
    return None


# Read. Each function returns the dependencies, and everything else for comparison.


def parse_requirement(text: str) -> Dependency | None:
    """`requests[socks] >= 2.1; python_version < "3.12"`. None for an address, a path or an option."""
    match = _REQUIREMENT.fullmatch(text) if len(text) <= _LONGEST else None
    return match and Dependency(match["name"], match["specifier"].rstrip(), text)


class _Project(TypedDict, total=False):
    dependencies: list[str]


class _Poetry(TypedDict, total=False):
    dependencies: dict[str, Any]


class _Tools(TypedDict, total=False):
    poetry: _Poetry


class _PyProject(TypedDict, total=False):
    project: _Project
    tool: _Tools


def read_toml(text: str) -> dict[str, Any]:
    """A pyproject.toml whose lists of dependencies have the right types. Raises `Unreadable`."""
    try:
        document = tomllib.loads(text)
        msgspec.convert(document, _PyProject)
    except (ValueError, msgspec.ValidationError, RecursionError) as error:
        raise Unreadable(str(error)) from None
    return document


def read_ini(text: str) -> dict[str, dict[str, str]]:
    """Raises `Unreadable`."""
    parser = configparser.ConfigParser(interpolation=None)
    try:
        parser.read_string(text)
    except configparser.Error as error:
        raise Unreadable(str(error)) from None
    return {name: dict(section) for name, section in parser.items()}


def _read_project(text: str) -> tuple[list[Dependency], object]:
    document = read_toml(text)
    listed = document["project"].pop("dependencies")
    return [parse_requirement(each) or Dependency("", "", each) for each in listed], document


def _read_poetry(text: str) -> tuple[list[Dependency], object]:
    document = read_toml(text)
    listed: dict[str, Any] = document["tool"]["poetry"].pop("dependencies")
    dependencies = list[Dependency]()
    for name, value in listed.items():
        version = value.get("version") if isinstance(value, dict) else value  # pyright: ignore
        dependencies.append(Dependency(name, version if isinstance(version, str) else "", name))
    return dependencies, document


def _read_requirements(text: str) -> tuple[list[Dependency], object]:
    dependencies, rest, heading = list[Dependency](), list[str](), ""
    for line in text.splitlines():
        content = _COMMENT.sub("", line).strip()
        if content.endswith("\\"):
            raise Unreadable("a requirement has several lines, as in a lock file")
        dependency = parse_requirement(content)
        if dependency:
            dependencies.append(dependency._replace(heading=heading))
        elif line.strip():
            rest.append(line)
            heading = line if line.startswith("#") else heading
    return dependencies, rest


def _read_setup_cfg(text: str) -> tuple[list[Dependency], object]:
    document = read_ini(text)
    dependencies, rest = _read_requirements(document["options"].pop("install_requires"))
    return dependencies, (document, rest)


_READ: dict[Kind, Callable[[str], tuple[list[Dependency], object]]] = {
    "project": _read_project,
    "poetry": _read_poetry,
    "requirements": _read_requirements,
    "setup.cfg": _read_setup_cfg,
}


# Write


def choose_specifier(others: Sequence[str], version: str) -> str:
    """A specifier for `version` in the style of most others. If they look like ` >= 2.1`, it is ` >= 6.0`."""
    styles = Counter(_style_of(each) for each in others)
    style = styles.most_common(1)[0][0] if styles else ()
    if style not in _STYLES:
        return ""
    model = next(each for each in others if _style_of(each) == style)
    return _VERSION.sub(lambda old: _replace_version(old, version), model)


def _style_of(specifier: str) -> tuple[str, ...]:
    return tuple(match["operator"] for match in _VERSION.finditer(specifier))


def _replace_version(old: re.Match[str], version: str) -> str:
    """An exact version is whole. Any other has as many parts as before.

    Limits are major versions, because nobody knows which minor version the code needs.
    """
    parts, length = version.split("."), old["version"].count(".") + 1
    if old["operator"] == "<":
        parts = [str(int(parts[0]) + 1)] + ["0"] * (length - 1)
    elif old["operator"] == ">=":
        major = parts[: 2 if parts[0] == "0" else 1]
        parts = major + ["0"] * (length - len(major))
    elif old["version"].endswith("*"):
        parts = [*parts[: length - 1], "*"]
    elif old["operator"] not in ("", "=="):
        parts = parts[:length]
    return old["operator"] + old["space"] + ".".join(parts)


def _find_position(old: Sequence[Dependency], name: str) -> int:
    """Where `name` belongs if the list is sorted, else the end of the list or of the group for anything."""
    names = [each.name for each in old]
    start = int(names[0] == "python")  # Poetry lists Python itself first
    for key in (normalize, str):
        keys = [key(each) for each in names[start:]]
        if len(keys) > 1 and keys == sorted(keys):
            return start + bisect(keys, key(name))
    last = [number for number, each in enumerate(old, 1) if _FOR_ANYTHING.search(each.heading)]
    return last[-1] if last else len(old)


def _ends_with_a_topic(old: Sequence[Dependency]) -> bool:
    """Whether the last group has a heading that may not fit others."""
    return old[-1].heading != old[0].heading and not _FOR_ANYTHING.search(old[-1].heading)
