"""Reads the owners of a file from CODEOWNERS."""

import re
from collections.abc import Iterable

from aggregator.issues.creating.consent import may_assign

# GitHub uses the first of these files that exists.
LOCATIONS = (".github/CODEOWNERS", "CODEOWNERS", "docs/CODEOWNERS")

_OWNERS = 8  # Each login that GitHub refuses costs a request.
_CATCH_ALL = frozenset({"*", "**", "/**", "**/*", "/**/*"})
_COMMENT = re.compile(r"(?:\A|\s)#.*")
# GitHub knows neither negations nor ranges of characters, and it refuses three stars in a row.
_UNSUPPORTED = re.compile(r"\A!|(?<!\\)\[|\*\*\*")
_OWNER = re.compile(r"@[\w\-]+(?:/[\w.\-]+|\[bot\])?|[^@,;]+@[\w\-][\w.\-]*", re.ASCII)
_TEAM = re.compile(r"[A-Za-z0-9][\w\-]{0,38}/[\w.\-]{1,60}", re.ASCII)


def find_owners(codeowners: str, paths: Iterable[str]) -> tuple[str, tuple[str, ...]]:
    """The first of `paths` that has an owner, with its logins and teams without their `@`. Both may be empty.

    The catch-all line is ignored, because it would give one person every issue. An e-mail address, an app or a coding
    agent counts as an owner, but is left out of the names.
    """
    from codeowners import CodeOwners  # Many repositories have no such file.

    lines = (_COMMENT.sub("", line).strip() for line in codeowners.lstrip("\ufeff").splitlines())
    rules = [line for line in lines if line and line.split()[0] not in _CATCH_ALL]
    owners = CodeOwners("\n".join(line for line in rules if _is_valid(line)))
    for path in paths:
        if found := owners.of(path):
            names = dict.fromkeys(name[1:] for kind, name in found if kind != "EMAIL")
            usable = [name for name in names if may_assign(name) or _TEAM.fullmatch(name)]
            return path, tuple(usable[:_OWNERS])
    return "", ()


def _is_valid(line: str) -> bool:
    """GitHub skips a line with invalid syntax, such as an owner without `@`, so an earlier line applies."""
    pattern, *owners = line.replace("\\ ", "_").split()  # An escaped space belongs to the pattern.
    return not _UNSUPPORTED.search(pattern) and all(map(_OWNER.fullmatch, owners))
