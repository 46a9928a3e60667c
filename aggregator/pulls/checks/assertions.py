"""Finds new tests that check no result. Such a test proves only that the crash is gone, so `return 0` passes it.

The tests are found by their text, because a file may use syntax that is newer than our Python, or another language.
"""

import re
from collections.abc import Iterator, Mapping, Sequence

from aggregator.pulls.checks.comparison import TEST_PATH
from aggregator.pulls.fix import Change

_CODE_FILE = re.compile(r"\.(?:py|[cm]?[jt]sx?|go)$")
_TEST_FILE = re.compile(r"(?:^|/)(?:test[^/]*|[^/]*[_.-](?:test|spec))\.\w+$")
# The start of a function, or of a test in JavaScript. The block ends at the next line that is not indented further.
_BLOCK = re.compile(
    r"""^(?P<indent>[ \t]*+)(?:(?:export )?(?:async )?(?:def|func|function) (?P<name>\w+)"""
    r"""|(?:const|let) (?P<arrow>\w+) = (?=(?:async )?(?:\(|function))"""
    r"""|(?:await )?(?:t\.)?(?:it|test)(?:\.only|\.concurrent)?\(\s*+(?P<quote>['"`])(?P<title>.{1,300}?)(?P=quote))"""
    r"""(?P<body>.*+(?:\n(?:(?P=indent)[ \t)\]].*+|[ \t]*+$))*+)""",
    re.MULTILINE,
)
_LONG_TEXT = re.compile(r'''"""[\s\S]*?"""|\'\'\'[\s\S]*?\'\'\'|^[ \t]*+/\*[\s\S]*?\*/''', re.MULTILINE)
_TEXT_OR_COMMENT = re.compile(r""""(?:[^"\\\n]|\\.)*+"|'(?:[^'\\\n]|\\.)*+'|(?:#|//).*""")
_ASSERTION = re.compile(
    r"(?i)\bassert\b(?! ?=| from)|assert\w*+ ?[(.]|\bexpect(?:\.\w+)?\(|\.should\b|\b(?:raise|throw) |\.exit\("
    r"|\b(?:raises|warns|fail|throws|rejects|ok|(?:deep)?(?:strict)?equal|_?(?:check|verify|expect)_?\w*+)\("
    r"|\b(?:t|require)\.(?!run\b|log|test\b|pass\b|end\b|helper|parallel)\w+\("
)
# These assertions hold for every result.
_EMPTY_ASSERTION = re.compile(
    r"(?m)\bassert(?:True|\.ok)?[ (](?:[tT]rue|1)\)?(?= *(?:[,;]|$))|\bexpect\(true\)|\bassert\.doesNot(?:Throw|Reject)"
    r"|\bexpect\((?=(?:(?!expect\()[^;]){0,300}?\.not\.(?:to\.?)?[tT]hrow)"
    r"|^[ \t]*+except\b[^:\n]*+:\s*+(?:self|pytest)\.fail\("
)


def find_empty_tests(changes: Sequence[Change], files: Mapping[str, str]) -> list[str]:
    """The names of the tests that are new or extended, and whose new part asserts nothing."""
    tests = [each for each in changes if TEST_PATH.search(each.path) and _CODE_FILE.search(each.path)]
    return [name for each in tests for name in _find_in_file(each, files.get(each.path, ""))]


def _find_in_file(change: Change, old_text: str) -> Iterator[str]:
    old, new = (_read_tests(change.path, text) for text in (old_text, change.text))
    helpers = {name for name, body in _read_blocks(change.text, tests=False) if _asserts(body)}
    old_bodies, old_by_name = {body for _, body in old}, dict(old)
    for name, body in new:
        # An old test counts only if lines were appended. `weigh_old_tests` judges the other edits.
        start = old_by_name.get(name, "")
        if body in old_bodies or not body.startswith(start):
            continue
        added = body.removeprefix(start)
        if "(" in added and not _asserts(added) and helpers.isdisjoint(re.findall(r"\b(\w++)\(", added)):
            yield name


def _read_tests(path: str, text: str) -> list[tuple[str, str]]:
    """The names and bodies of the tests. A script without test functions counts as one test."""
    tests = list(_read_blocks(text, tests=True))
    return tests if tests or not _TEST_FILE.search(path) else [(path, text.rstrip())]


def _read_blocks(text: str, *, tests: bool) -> Iterator[tuple[str, str]]:
    """The names and bodies of the tests, or of the other functions."""
    for block in _BLOCK.finditer(_LONG_TEXT.sub("0", text.replace("\r\n", "\n"))):
        name = block["title"] or block["name"] or block["arrow"]
        if tests == bool(block["title"] or name.startswith(("test", "Test"))):
            yield name, block["body"].rstrip()


def _asserts(code: str) -> bool:
    return bool(_ASSERTION.search(_EMPTY_ASSERTION.sub("", _TEXT_OR_COMMENT.sub("", code))))
