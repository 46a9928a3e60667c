"""Finds new tests that check no result. Such a test proves only that the crash is gone, so `return 0` passes it.

The tests are found by their text, because a file may use syntax that is newer than our Python, or another language.
A test checks a result if it has an assertion, or if it calls a helper of the test suite that has one.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from aggregator.pulls.checks.comparison import TEST_PATH
from aggregator.pulls.fix import Change

_LINE_CHARS = 500  # The rest of a line is ignored, so that generated data cannot make a search slow.
_HELPER_DEPTH = 3  # helpers that call each other

_CODE_FILE = re.compile(r"\.(?:py|[cm]?[jt]sx?|go)$")
_TEST_FILE = re.compile(r"(?:^|/)(?:tests?|test[_-][^/]*|[^/]*[_.-](?:tests?|spec))\.\w+$")
_QUOTED = r""""(?:[^"\\\n]|\\.)*+"|'(?:[^'\\\n]|\\.)*+'"""
_PYTHON_TEXT = re.compile(rf'(?P<comment>#.*)|"""[\s\S]*?"""|\'\'\'[\s\S]*?\'\'\'|{_QUOTED}')
_SCRIPT_TEXT = re.compile(rf"(?P<comment>//.*|/\*[\s\S]*?(?:\*/|\Z))|`(?:[^`\\]|\\[\s\S])*+`|{_QUOTED}")

# A function, or a test in JavaScript. Its body ends before the next line that is not indented further.
_BODY = r"(?=(?P<body>.*+(?:\n(?:(?P=indent)[ \t)\]].*+|[ \t]*+$))*+))"
_FUNCTION = re.compile(
    r"^(?P<indent>[ \t]*+)(?P<fixture>@[\w.]*fixture.*\s*+)?(?:export )?(?:async )?"
    rf"(?:def|func|function|const(?= [^=\n]*+= (?:async )?(?:\(|function|\w+ =>))) (?P<name>\w+){_BODY}",
    re.MULTILINE,
)
_SCRIPT_TEST = re.compile(
    rf"^(?P<indent>[ \t]*+)(?:await )?(?:t\.)?(?:it|test)(?:\.(?:only|concurrent|each))*+(?=[(`]){_BODY}",
    re.MULTILINE,
)
_TITLE = re.compile(r"""(?:^|[)`])\(\s*+['"`](_*+)""")
_CALL = re.compile(r"\b(\w++)\(")

_ASSERTION = re.compile(
    r"\bassert\b(?! ?=| from)|(?i:assert)\w*+ ?[(.]|\bexpect(?:\.\w+|TypeOf|<.*?>)?\(|\.should\b"
    r"|\b(?:raise|throw) |\.exit\(|regression\.check\("
    r"|\b(?:raises|warns|deprecated_call|fail|throws|rejects|fnmatch_lines|(?:find|get)(?:All)?By[A-Z]\w++)\("
    r"|(?<![.\w])(?i:ok|eq|match|(?:deep)?(?:strict)?equal)\("
    r"|\b(?:t|require)\.(?!(?i:run|logf?|test|pass|end|helper|parallel|cleanup|tempdir)\b)\w+\("
)
# These assertions hold for nearly every result.
_EMPTY_ASSERTION = re.compile(
    r"\bassert(?:True|\.ok)?[ (](?:[tT]rue|1)\)?(?= *(?:[,;]|$))|\bexpect\(true\)"
    r"|\bassert (?=(?:(?! and |[=<>]).)*is not None *(?:,.*)?$|isinstance\((?:(?! and ).)*$)"
    r"|\bassertIs(?:NotNone|Instance)\(|\bassert\.doesNot(?:Throw|Reject)"
    r"|\bexpect\((?=(?:(?!expect\()[^;]){0,300}?\.(?:not\.(?:to\.?)?[tT]hrow|toBeDefined|not\.toBe(?:Null|Undefined)))"
    r"|\bexcept\b[^:\n]*+:\s*+(?:(?:self|pytest)\.fail\(|assert False)",
    re.MULTILINE,
)


class _Block(NamedTuple):
    name: str
    code: str  # without comments, and with underscores in place of the content of its strings


def find_empty_tests(changes: Sequence[Change], files: Mapping[str, str]) -> list[str]:
    """The names of the new tests that assert nothing. `files` has the texts before the change."""
    changed = {each.path: each.text for each in changes if _is_test_code(each.path)}
    suite = {path: text for path, text in files.items() if _is_test_code(path)} | changed
    new, extended = list[_Block](), list[_Block]()
    for path, text in changed.items():
        before, after = list(_find_tests(path, files.get(path, ""))), list(_find_tests(path, text))
        added = Counter(each.name for each in after) - Counter(each.name for each in before)
        old_code = {each.name: each.code for each in before}
        for test in after:
            if test.name in added and test not in before:
                new.append(test)
            elif test not in before and test.code.startswith(old_code[test.name]):
                extended.append(test._replace(code=test.code.removeprefix(old_code[test.name])))
    if new:
        return [each.name for each in new if not _checks_result(each.code, suite)]
    # Without a new test, the proof is in lines that were appended to an old test, or in a script without functions.
    others = extended or [
        _Block(path, _mask_text(path, text))
        for path, text in changed.items()
        if _TEST_FILE.search(path) and not any(_find_tests(path, text))
    ]
    is_checked = any(_checks_result(each.code, suite) for each in others)
    return [] if is_checked else [each.name for each in others if _CALL.search(each.code)]


def _is_test_code(path: str) -> bool:
    return bool(_CODE_FILE.search(path) and TEST_PATH.search(path))


def _cut_lines(text: str) -> str:
    return "\n".join(line[:_LINE_CHARS] for line in text.splitlines())


def _mask_text(path: str, text: str) -> str:
    """The code without the words of its comments and strings. Every character keeps its position."""

    def mask(found: re.Match[str]) -> str:
        token = found[0]
        return " " * len(token) if found["comment"] else token[0] + "_" * (len(token) - 2) + token[-1]

    return (_PYTHON_TEXT if path.endswith(".py") else _SCRIPT_TEXT).sub(mask, _cut_lines(text))


def _find_tests(path: str, text: str) -> Iterator[_Block]:
    code = _mask_text(path, text)
    if not path.endswith((".py", ".go")):
        text = _cut_lines(text)
        for test in _SCRIPT_TEST.finditer(code):
            if title := _TITLE.search(test["body"]):
                start, end = (test.start("body") + each for each in title.span(1))
                yield _Block(text[start:end], test["body"].rstrip())
    elif _TEST_FILE.search(path):
        end = 0  # The last test ends here. A function inside a test is not a test.
        for function in _FUNCTION.finditer(code):
            name = function["name"]
            is_test = (
                name.startswith("test") if path.endswith(".py") else re.match(r"Test(?!Main$)", name)
            )
            if is_test and not function["fixture"] and function.start() >= end:
                end = function.end("body")
                yield _Block(name, function["body"].rstrip())


def _checks_result(code: str, suite: Mapping[str, str], depth: int = _HELPER_DEPTH) -> bool:
    if _ASSERTION.search(_EMPTY_ASSERTION.sub("", code)):
        return True
    called = set(_CALL.findall(code))
    if not called or not depth:
        return False
    definition = re.compile(rf"(?:def|func|function|const) (?:{'|'.join(sorted(called))})\b")
    helpers = (
        function["body"]
        for path, text in suite.items()
        if definition.search(text)
        for function in _FUNCTION.finditer(_mask_text(path, text))
        if function["name"] in called
    )
    return _checks_result("\n".join(helpers), suite, depth - 1)
