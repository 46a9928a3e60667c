"""Add a dependency to the file in which a Python project lists them.

The text is edited, not written anew, so comments, order and line ends stay. Each edit is a guess that is parsed again.
It counts only if the list has the new dependency at the expected place, and nothing else has changed.
"""

import ast
import configparser
import json
import re
import tomllib
from bisect import bisect
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Literal, NamedTuple, TypedDict, cast

import msgspec

from aggregator.pulls.fix import PARSED_CHARS
from aggregator.pulls.fixers.insert import insert_item, insert_line
from aggregator.pulls.fixers.python.distributions import Distribution

Kind = Literal["project", "poetry", "requirements", "setup.cfg", "setup.py"]
# How a version is written: as the others are; so, but even if they have none; or so that no newer major version fits.
Manner = Literal["usual", "known", "capped"]
NO_LIMIT = "999999"  # a version that asks whether a dependency can get a limit at all
BOM = "\ufeff"


class Dependency(NamedTuple):
    name: str
    specifier: str  # as it is written: " >= 2.1"
    text: str  # all of it, as it stands in the file
    heading: str = ""  # the comment above its group, in a requirements file
    extras: str = ""
    is_public: bool = True  # False: Poetry takes it from a path, an address or another index


class Unreadable(ValueError):
    """The file does not have the format that its name promises."""


_LONGEST = 500  # characters of a requirement
_REQUIREMENT = re.compile(  # possessive, because a long line of spaces must not take seconds
    r"^(?P<name>[A-Za-z0-9][\w.-]*+)(?>(?:\s*+\[(?P<extras>[^\]]*+)\])?)"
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
    return _READ[kind](text.removeprefix(BOM))[0]


def add_dependency(
    kind: Kind, text: str, new: Distribution, manner: Manner = "usual", model: Dependency | None = None
) -> str | None:
    """`text` with one dependency more, written like the others, or with the limits and markers of `model`.

    None: there is no safe way. Raises `Unreadable`.
    """
    mark, text = BOM * text.startswith(BOM), text.removeprefix(BOM)
    old, rest = _READ[kind](text)
    has_capitals = any(each.name != each.name.lower() for each in old)
    name = new.name if has_capitals else new.name.lower()
    if model:
        specifier = model.specifier + (
            "" if kind == "poetry" else "".join(model.text.partition(";")[1:])
        )
    else:
        specifier = _write_specifier(
            [each.specifier for each in old if each.name != "python"], new.version, manner
        )
    if kind in ("project", "setup.py"):
        specifier = specifier.replace('"', "'")
    added = name if kind == "poetry" else name + (f"[{new.extras}]" if new.extras else "") + specifier
    line = _write_for_poetry(name, specifier, new.extras) if kind == "poetry" else added
    position = _find_position(old, name) if old else 0
    expected = [each.text for each in old]
    expected.insert(position, added)
    for candidate, now in _parse_edits(kind, _insert(kind, text, old, position, line), rest):
        if [each.text for each in now] == expected:
            return mark + candidate
    return None


def limit_dependency(kind: Kind, text: str, name: str, limit: str) -> str | None:
    """`text` with the package below the version `limit`. None: its entry rules that out, or says so already."""
    old, rest = _READ[kind](text.removeprefix(BOM))
    entries = [each for each in old if normalize(each.name) == normalize(name)]
    if not entries:
        return add_dependency(
            kind, text, Distribution(name, ""), model=Dependency(name, f"<{limit}", "")
        )
    entry, bounds = entries[0], list[str]()
    for operator, _, version in _VERSION.findall(entry.specifier):
        is_upper, is_exact = (
            operator.startswith("<"),
            operator in ("", "==", "===") and "*" not in version,
        )
        if is_exact or (not is_upper and operator != "!=" and _numbers(version) >= _numbers(limit)):
            return None
        if is_upper and limit != NO_LIMIT and _numbers(version) <= _numbers(limit):
            return None
        bounds += [] if is_upper else [operator + version]
    specifier = ",".join([*bounds, f"<{limit}"])
    if kind == "poetry":
        before, after = entry.specifier or "*", specifier
    else:
        start, semicolon, marker = entry.text.partition(";")
        before, after = (
            entry.text,
            start.rstrip().removesuffix(entry.specifier) + specifier + semicolon + marker,
        )
    edits = (
        text[: each.start()] + after + text[each.end() :]
        for each in re.finditer(re.escape(before), text)
    )
    expected = [(each.name, specifier if each is entry else each.specifier) for each in old]
    for candidate, now in _parse_edits(kind, edits, rest):
        if len(entries) == 1 and [each[:2] for each in now] == expected:
            return candidate
    return None


def _numbers(version: str) -> list[int]:
    return [*map(int, re.findall(r"\d{1,9}", version)), 0, 0, 0][:3]


def _parse_edits(
    kind: Kind, candidates: Iterable[str], rest: object
) -> Iterator[tuple[str, list[Dependency]]]:
    """The candidates that change nothing but dependencies."""
    for candidate in candidates:
        try:
            now, now_rest = _READ[kind](candidate.removeprefix(BOM))
        except Unreadable, KeyError:
            continue
        if now_rest == rest:
            yield candidate, now


def _insert(
    kind: Kind, text: str, old: Sequence[Dependency], position: int, added: str
) -> Iterator[str]:
    end, is_first = "\r\n" if "\r\n" in text else "\n", position == 0
    neighbour = old[max(position - 1, 0)].text if old else ""
    if kind in ("project", "setup.py") and old:
        for written in (f'"{neighbour}"', f"'{neighbour}'", json.dumps(neighbour)):
            quote = '"' if "'" in added else written[0]
            yield from insert_item(text, written, f"{quote}{added}{quote}", before=is_first)
    elif kind in ("project", "setup.py"):
        for each in re.finditer(r"= ?\[", text):
            yield f'{text[: each.end()]}"{added}"{text[each.end() :]}'
    elif old:
        is_apart = position == len(old) and _ends_with_a_topic(old)
        for written in (neighbour, f'"{neighbour}"'):
            yield from insert_line(text, written, added, before=is_first, apart=is_apart)
    elif kind == "requirements":
        yield text + (end if text[-1:].strip("\n") else "") + added + end
    if kind == "setup.cfg":
        yield from insert_line(text, "install_requires", f"    {added}", before=False)


def _write_for_poetry(name: str, specifier: str, extras: str) -> str:
    value = json.dumps(specifier.strip(" ()") or "*")
    if extras:
        value = f"{{ version = {value}, extras = {json.dumps(extras.split(','))} }}"
    return f"{json.dumps(name) if '.' in name else name} = {value}"


def _write_specifier(others: Sequence[str], version: str, manner: Manner) -> str:
    if not version:
        return ""
    specifier = choose_specifier(others, version)
    is_open = _style_of(specifier) in ((), (">=",)) or (version.startswith("0.") and "<" in specifier)
    if (manner == "capped" and is_open) or (manner == "known" and not specifier):
        major, minor, _ = _numbers(version)
        return f">={version},<{major + 1}" if major else f">={version},<0.{minor + 1}"
    return specifier


# Read. Each function returns the dependencies, and everything else for comparison.


def parse_requirement(text: str) -> Dependency | None:
    """`requests[socks] >= 2.1; python_version < "3.12"`. None for an address, a path or an option."""
    match = _REQUIREMENT.fullmatch(text) if len(text) <= _LONGEST else None
    return match and Dependency(
        match["name"], match["specifier"].rstrip(), text, extras=match["extras"] or ""
    )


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
        document = tomllib.loads(text.removeprefix(BOM))
        msgspec.convert(document, _PyProject)
    except (ValueError, msgspec.ValidationError, RecursionError) as error:
        raise Unreadable(str(error)) from None
    return document


def dig(value: object, *keys: str) -> Any:
    """The value below these keys of nested tables. None: there is none."""
    for key in keys:
        value = cast("dict[str, object]", value).get(key) if isinstance(value, dict) else None
    return value


def read_ini(text: str) -> dict[str, dict[str, str]]:
    """Raises `Unreadable`."""
    parser = configparser.ConfigParser(interpolation=None)
    try:
        parser.read_string(text.removeprefix(BOM))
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
        version = value if isinstance(value, str) else str(dig(value, "version") or "")
        extras = ",".join(re.findall(r"[\w-]+", str(dig(value, "extras") or "")))
        is_public = bool(version) and not dig(value, "source")
        dependencies.append(Dependency(name, version, name, extras=extras, is_public=is_public))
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


def _read_setup_py(text: str) -> tuple[list[Dependency], object]:
    """`install_requires` must be a list of texts, or the name of one."""
    try:
        tree = ast.parse(text if len(text) <= PARSED_CHARS else "")
    except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
        raise Unreadable(str(error)) from None
    nodes = list(ast.walk(tree))
    values = [
        each.value for each in nodes if isinstance(each, ast.keyword) and each.arg == "install_requires"
    ]
    if len(values) == 1 and isinstance(name := values[0], ast.Name):
        values = [
            each.value
            for each in nodes
            if isinstance(each, ast.Assign) and ast.unparse(each.targets[0]) == name.id
        ]
        values += [
            each.value
            for each in nodes
            if isinstance(each, ast.AnnAssign) and each.value and ast.unparse(each.target) == name.id
        ]
        if any(isinstance(each, ast.List) and not each.elts for each in values):  # a loop fills it
            values = []
    if len(values) != 1 or not isinstance(items := values[0], ast.List | ast.Tuple):
        raise Unreadable("install_requires is not a literal list")
    listed = [
        each.value
        for each in items.elts
        if isinstance(each, ast.Constant) and isinstance(each.value, str)
    ]
    items.elts = [each for each in items.elts if not isinstance(each, ast.Constant)]
    return [parse_requirement(each) or Dependency("", "", each) for each in listed], ast.dump(tree)


_READ: dict[Kind, Callable[[str], tuple[list[Dependency], object]]] = {
    "project": _read_project,
    "poetry": _read_poetry,
    "requirements": _read_requirements,
    "setup.cfg": _read_setup_cfg,
    "setup.py": _read_setup_py,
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
        parts = [str(_numbers(version)[0] + 1)] + ["0"] * (length - 1)
    elif old["operator"] == ">=":
        major = parts[: 2 if parts[0] == "0" else 1]
        parts = major + ["0"] * (length - len(major))
    elif old["version"].endswith("*"):
        parts = [*parts[: length - 1], "*"]
    elif old["operator"] not in ("", "=="):
        parts = [*parts, "0"][:length]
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
