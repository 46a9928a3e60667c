"""A statement that raises or logs an error may have several lines. Its format tells which words are values."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

LINES = 5  # after the first one; Sentry's SDKs send no more
_LOG_CALLS = (".error(", ".critical(", ".aerror(", ".acritical(")


def is_unfinished(line: str) -> bool:
    reports = line.startswith(("raise ", "throw ")) or line.endswith(_LOG_CALLS)
    return reports and line.count("(") > line.count(")")


def join_statement(line: str, following: Iterable[str]) -> str:
    """The unfinished `line` with the rest of its statement."""
    for _, more in zip(range(LINES), following, strict=False):
        more = more.strip()
        line += more if line.endswith("(") or more.startswith(")") else f" {more}"
        if line.count("(") <= line.count(")"):
            break
    return line
