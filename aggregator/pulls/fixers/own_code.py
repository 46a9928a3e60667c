"""Find the project's own code in a checkout."""

import ast
import re
from collections.abc import Mapping

from aggregator.records.record import ErrorRecord
from aggregator.signature.frames import INTERPRETER, place_of

_INSTALLED = re.compile(r"^.*/(?:site|dist)-packages/")
# Files that a program does not need when it runs.
_FOR_DEVELOPMENT = re.compile(
    r"(?:^|/)(?:tests?|testing|__tests__|docs?|examples?|samples?|benchmarks?|tools?|scripts?|notebooks?|\.[^/]+)/"
    r"|(?:^|/)(?:test_[^/]*|[^/]*_tests?|tests?|testing|conftest|setup|noxfile|fabfile|dodo)\.py$"
    r"|[.-](?:test|spec|stories|config|conf)\.[cm]?[jt]sx?$"
)


def find_raising_file(record: ErrorRecord, files: Mapping[str, str]) -> str | None:
    """The project's own file that raised the error. None: it was other code, or it is not certain."""
    frames = record.exceptions[0].frames if record.exceptions else []
    frame = next((each for each in reversed(frames) if place_of(each).rank != INTERPRETER), None)
    return find_file(frame.file, files) if frame else None


def find_file(file: str, files: Mapping[str, str]) -> str | None:
    """The path in the checkout of a `file` on some machine: the only one that has most of its last parts in common."""
    file = file.replace("\\", "/")
    installed = _INSTALLED.match(file)
    wanted = file[installed.end() if installed else 0 :].split("/")
    best, found = 0, list[str]()
    for path in files:
        if not path.endswith(wanted[-1]):
            continue
        common = _count_common(wanted, path.split("/"))
        if common > best:
            best, found = common, [path]
        elif common and common == best:
            found.append(path)
    is_own = not installed or best == len(wanted)
    return found[0] if len(found) == 1 and is_own else None


def _count_common(one: list[str], other: list[str]) -> int:
    """How many of the last parts are equal."""
    pairs = zip(reversed(one), reversed(other), strict=False)
    return next((number for number, (a, b) in enumerate(pairs) if a != b), min(len(one), len(other)))


def is_for_development(path: str) -> bool:
    return bool(_FOR_DEVELOPMENT.search(path))


def folders_above(path: str) -> list[str]:
    """`a/b/c.py` gives `a/b/`, `a/` and an empty text."""
    parts = path.split("/")[:-1]
    return ["".join(f"{part}/" for part in parts[:length]) for length in range(len(parts), -1, -1)]


def find_needed_modules(source: str) -> set[str]:
    """The modules that Python code always imports. One in a `try`, an `if` or a function may be optional."""
    try:
        statements = ast.parse(source).body
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return set()
    found = set[str]()
    for statement in statements:
        if isinstance(statement, ast.Import):
            found |= {alias.name for alias in statement.names}
        elif isinstance(statement, ast.ImportFrom) and statement.module and not statement.level:
            found |= {f"{statement.module}.{alias.name}" for alias in statement.names}
    return found
