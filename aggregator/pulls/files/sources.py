"""What the project's own code needs when it runs."""

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from aggregator.pulls.fix import NoFix, find_files, find_raising_file, folders_above, is_for_development
from aggregator.records.record import ErrorRecord

_TOOLS = re.compile(r"(?:^|(?<=/))(?:docs?|examples?|samples?|benchmarks?|tools?|scripts?|notebooks?)/")
_STARTERS = re.compile(
    r"Dockerfile|Procfile|compose[\w.]{0,20}\.ya?ml$|\.service$|crontab|setup\.(?:py|cfg)$"
)
_LONG_TEXT = re.compile(r'"""[\s\S]*?(?:"""|\Z)|\'\'\'[\s\S]*?(?:\'\'\'|\Z)')
_IMPORT = re.compile(r"^(?:from ([A-Za-z_][\w.]*) +import\b[ (\\]*(\w*)|import ([\w., ]+))")
_IMPORT_CALL = re.compile(r"""\bimport_module\(['"]([A-Za-z_][\w.]{0,200})['"]\)""")
_CATCHES = re.compile(r"^except(?: ?:|.*\b(?:ImportError|ModuleNotFoundError|(?:Base)?Exception)\b)")
_OPTIONAL = re.compile(
    r"^(?:if .*(?:TYPE_CHECKING|sys\.(?:platform|version)|os\.name|platform\.)|with [\w.]*suppress)"
)


class Import(NamedTuple):
    name: str  # `a.b` for `from a import b`
    text: str  # a statement that imports only this
    line: int


def find_running_file(record: ErrorRecord, files: Mapping[str, str]) -> str:
    """The project's file that raised the error. Raises `NoFix`."""
    return require_running(find_raising_file(record, files), record, files)


def require_running(path: str | None, record: ErrorRecord, files: Mapping[str, str]) -> str:
    if path is None:
        raise NoFix(
            "the file that crashed belongs to a library, or matches no single file of the repository"
        )
    if not is_run(path, record, files):
        raise NoFix(f"`{path}` is for development, so the program itself may not need the package")
    return path


def is_run(path: str, record: ErrorRecord, files: Mapping[str, str]) -> bool:
    """Whether a file is part of the program. The name of a folder such as `tools` is only a weak sign against that."""
    if not is_for_development(path):
        return True
    tools = _TOOLS.search(path)
    if not tools or is_for_development(_TOOLS.sub("", path)):
        return False
    above = path[: tools.start()]
    if above and (f"{above}__init__.py" in files or {"src", "lib", "app"} & {*above.split("/")}):
        return True
    names = [frame.file.replace("\\", "/") for each in record.exceptions[:1] for frame in each.frames]
    names += [
        line[2:] for line in record.message.splitlines() if line.startswith("- ")
    ]  # Node's require stack
    for name, found in zip(names, find_files(names, files), strict=True):
        # The file was installed elsewhere, or the program imported it.
        if found == path and ("-packages/" in name or tools[0] not in name):
            return True
        if found and not is_for_development(found):
            return True
    return any(
        path.removeprefix(above) in text for name, text in files.items() if _STARTERS.search(name)
    )


def is_own_module(module: str, importing: str, files: Mapping[str, str]) -> bool:
    """Whether the repository has a module of this name where Python could find it: in a folder that is no package."""
    name, near = re.escape(module.partition(".")[0]), folders_above(importing)
    places = re.compile(rf"((?:.*/)?){name}(\.py|/(?:.*/)?[^/]+\.py)")
    for match in filter(None, map(places.fullmatch, files)):
        if match[1] and f"{match[1]}__init__.py" in files:
            continue
        # A folder such as `docker` or `alembic` may have scripts without being a package.
        is_module = match[2] in (".py", "/__init__.py") or module not in (
            "docker",
            "alembic",
            "kubernetes",
            "redis",
        )
        if (
            is_module
            and match[0] != importing
            and (match[1] in near or not is_for_development(match[1]))
        ):
            return True
    return False


def find_imports(source: str) -> Iterator[Import]:
    """The imports that Python code cannot do without, also in functions.

    This goes by lines and their indentation, because the code may have a newer syntax than our parser.
    """
    lines = _LONG_TEXT.sub(
        lambda text: "''" + "\n" * text[0].count("\n"), source.lstrip("\ufeff")
    ).split("\n")
    blocks = list[tuple[int, str, list[Import]]]()  # open ones that may make their imports optional
    for number, line in enumerate([*lines, "pass"], 1):
        code, indent = line.partition("#")[0].strip(), len(line) - len(line.lstrip())
        found = list[Import]()
        while code and blocks and blocks[-1][0] >= indent:
            level, header, inside = blocks[-1]
            inside += found
            if level == indent and code.startswith(("except", "else", "elif")):
                found = []
                if _CATCHES.match(code):
                    inside.clear()
                break
            found = inside if header == "try:" else []
            blocks.pop()
        for statement in code.split(";"):
            found += _read_import(statement.strip(), "".join(lines[number : number + 1]), number)
        if blocks:
            blocks[-1][2].extend(found)
        else:
            yield from found
        if code == "try:" or _OPTIONAL.match(code):
            blocks.append((indent, code, []))


def _read_import(code: str, next_line: str, number: int) -> list[Import]:
    match = _IMPORT.match(code + next_line.strip() if code.endswith(("(", "\\")) else code)
    if not match:
        return [Import(name, f"import {name}", number) for name in _IMPORT_CALL.findall(code)]
    if match[2]:
        return [Import(f"{match[1]}.{match[2]}", f"from {match[1]} import {match[2]}", number)]
    names = [name for each in (match[1] or match[3]).split(",") for name in each.split()[:1]]
    return [Import(name, f"import {name}", number) for name in names]
