"""Finds the first failed test in the report of pytest, `go test`, Jest, Vitest, Minitest, RSpec or TAP."""

import re
from collections.abc import Sequence
from itertools import takewhile

LINES = 40  # that are kept of a report

_PYTEST_PART = re.compile(r"^={1,200} (?:FAILURES|ERRORS|short test summary info) =")
_PYTEST_TEST = re.compile(
    r"^_{1,200} (?:ERROR (?:at \w{1,9} of |collecting ))?(?P<name>[^\s\[_][^\[]{0,255}?)(?:\[.{0,999})? _{1,200}$"
)
_PYTEST_SUMMARY = re.compile(
    r"^(?:FAILED|ERROR) [^\s:]{1,255}::(?P<name>[^\s\[]{1,255})(?:\[.{0,999}?\])?(?: - (?P<why>.*))?$"
)
_PYTEST_PLACE = re.compile(r"^\S{1,255}\.py:\d{1,9}: ")
_EXCEPTION = re.compile(r"^[\w.]{1,99}(?:Error|Exception)\b")
_GO_TEST = re.compile(r"^--- FAIL: (\S{1,255})")
_GO_SAYS = re.compile(r"^(?: {4,40}\S{1,255}\.go:\d{1,9}:| {4,40}\tError: {1,20}\t|panic:) ?(\S.*)")
_GO_TURN = re.compile(r"^=== (?:RUN|CONT|NAME) {1,9}(\S{1,255})")

# The line that names a failed test, and the one below it that says why.
_OTHERS = (
    (re.compile(r"^([A-Z][\w:]{0,255}#test_.{1,255}?)(?: \[.{1,999}\])?:$"), re.compile(r"^(\S.*)")),
    (re.compile(r"^rspec \S{1,255} # (.+)"), re.compile(r"^ {1,9}Failure/Error: (.+)")),
    (
        re.compile(r"^ {0,40}not ok \d{1,9} (?:- )?([^#]++)$"),
        re.compile(r"^ {1,40}(?:error|message): '?([^|>].*?)'?$"),
    ),
    (re.compile(r"^  ● (?!Console)(.+)"), re.compile(r"^    (\S.*)")),
    (re.compile(r"^ FAIL  \S{1,255} > (.+)"), re.compile(r"^(\w{0,99}Error.*)")),
)


def find_failed_test(lines: Sequence[str]) -> tuple[str, list[str]]:
    """`test_total: assert 24 == 25`, and the lines of the report that show it. Both are empty if no test failed."""
    for index, line in enumerate(lines):
        if _PYTEST_PART.match(line):
            return _read_pytest(lines[index:])
        if named := _GO_TEST.match(line):
            return _read_go(named[1], lines, index)
        for test, why in _OTHERS:
            if named := test.match(line):
                below = takewhile(
                    lambda each: not each.startswith(("---", "===", "ok ", "not ok ")),
                    lines[index + 1 : index + LINES],
                )
                said = next(filter(None, map(why.match, below)), None)
                return (f"{named[1]}: {said[1]}", [line, said.string]) if said else (named[1], [line])
    return "", []


def _read_go(name: str, lines: Sequence[str], index: int) -> tuple[str, list[str]]:
    """A failure looks like a log line, so the last line of the test counts. With `-v`, it stands above the result."""
    below = list(
        takewhile(lambda line: line.startswith((" ", "panic: ")), lines[index + 1 : index + LINES])
    )
    failed = {name, *(found[1] for line in below if (found := _GO_TEST.match(line.lstrip())))}
    above: list[str] = []
    running = ""
    for line in lines[:index]:
        if turn := _GO_TURN.match(line):
            running = turn[1]
        elif running in failed:
            above.append(line)
    said = next(filter(None, map(_GO_SAYS.match, reversed(above + below))), None)
    if not said:
        return name, [lines[index]]
    return f"{name}: {said[1].partition(' [recovered')[0]}", [lines[index], said.string]


def _read_pytest(lines: Sequence[str]) -> tuple[str, list[str]]:
    summaries = [found for line in lines if (found := _PYTEST_SUMMARY.match(line))]
    name = why = ""
    shown: list[str] = []
    for line in lines[1:]:
        test = _PYTEST_TEST.match(line)
        if line.startswith(("==", "--")) or (test and name):  # the next test, or the output of this one
            break
        name = test["name"] if test else name
        if line.startswith("E  "):
            text = line[1:].strip()
            is_first = not (shown and shown[-1].startswith("E  "))
            why = text if is_first or (why.startswith('File "') and _EXCEPTION.match(text)) else why
        if test or line.startswith(("E  ", ">  ")) or _PYTEST_PLACE.match(line):
            shown.append(line)
    if summaries and not why:
        name, why = summaries[0]["name"].replace("::", "."), summaries[0]["why"]
    shown = shown[:LINES] + [found.string for found in summaries[:LINES]]
    return f"{name}: {why}" if name and why else name, shown
