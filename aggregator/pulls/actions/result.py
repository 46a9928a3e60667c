"""The file that the second job hands to the third one.

The project's code and a coding agent ran in the second job. So the file names no repository, commit or issue, and its
reader checks every path.
"""

import re
from collections.abc import Collection, Sequence

import msgspec
from msgspec.structs import replace

from aggregator.base.text import UNREADABLE
from aggregator.pulls.fix import Change, Checked, Fix, folders_above

MIB = 2**20
RESULT_BYTES = 16 * MIB
TEXT_BYTES = 2 * MIB  # of everything but the changed files
FIXER_NAME = re.compile(r"[\w-]{1,100}")


class BadResult(Exception):
    """The text says what is wrong with the file, and quotes nothing from it."""


class Result(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    nonce: str  # of the plan
    fix: Fix | None = None
    checked: Checked | None = None
    why: str = ""  # there is no fix


def encode_result(result: Result) -> bytes:
    """Everybody who can read the repository can download it. So it lacks the agent's task and command."""
    fix = result.fix and replace(result.fix, task="", edit=(), changes=(), resolver=None)
    return msgspec.json.encode(replace(result, fix=fix))


def decode_result(data: bytes, nonce: str) -> Result:
    """Raises `BadResult`."""
    if len(data) > RESULT_BYTES:
        raise BadResult(f"is larger than {RESULT_BYTES // MIB} MiB")
    try:
        result = msgspec.json.decode(data, type=Result)
    except UNREADABLE:
        raise BadResult("is damaged") from None
    if result.nonce != nonce:
        raise BadResult("belongs to another attempt")
    if result.fix and not FIXER_NAME.fullmatch(result.fix.fixer):
        raise BadResult("names no fixer")
    texts = replace(result, checked=result.checked and replace(result.checked, changes=()))
    if len(encode_result(texts)) > TEXT_BYTES:
        raise BadResult(f"has more than {TEXT_BYTES // MIB} MiB of text")
    return result


def check_paths(changes: Sequence[Change], files: Collection[str]) -> None:
    """Raises `BadResult` if a change would touch another file than it seems to. `files`: those of the commit."""
    paths = {each.path for each in changes}
    if len(paths) < len(changes):
        raise BadResult("changes a file twice")
    remaining = paths.union(files) - {each.path for each in changes if each.removed}
    for path in paths:
        if "\\" in path or not path.isprintable():
            raise BadResult("has a path with a backslash or an invisible character")
        if path in remaining and any(each.rstrip("/") in remaining for each in folders_above(path)):
            raise BadResult("puts a folder in the place of a file")
