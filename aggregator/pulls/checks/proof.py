"""Whether the tests of an engine concern the reported error, and whether the old tests are still there."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.pulls.checks.assertions import find_empty_tests
from aggregator.pulls.checks.comparison import (
    CheckRun,
    alters_lines,
    find_reported,
    find_rewritten,
    list_once,
    shows_reported,
)
from aggregator.pulls.checks.crash import choose_keyword, count_crash, shows_exactly
from aggregator.pulls.checks.handlers import find_silencing
from aggregator.pulls.checks.judge import describe_edit, list_names
from aggregator.pulls.fix import Change, Checked, Crash, Proof, Reported

_TITLE = re.compile(
    r"""^[ \t]*+(?:(?:await )?(?:t\.)?(?:it|test)\(\s*+(['"`])((?>(?:(?!\1).)+))\1(?!, *\{ *(?:skip|todo))"""
    r"|(?:async )?(?:def|func) ([Tt]est\w*))",
    re.MULTILINE,
)
_COMMENTED = re.compile(r"(?ms)^[ \t]*+/\*.*?(?:\*/|\Z)")
_MISSING_NAME = re.compile(r"^.*?\b(?:no attribute|name) '(\w+)'.*", re.MULTILINE)
_DEFINITION = re.compile(r"\b(?:def|class) (\w+)")
_PASSED = re.compile(r"\s*+(?:ok \d|# Subtest|[✔✓])")  # The title of a test may quote the error.
_FAILED = re.compile(r"\bFAIL|\bnot ok\b|✖|\bFailures?:")
_LINES_BEFORE, _LINES_AFTER = 6, 6  # This many lines of output are quoted around a failure.


class Runs(NamedTuple):
    baseline: CheckRun  # on the unchanged files
    before: CheckRun  # with the tests of the change
    after: CheckRun  # with all of it


def weigh_proof(checked: Checked, runs: Runs, reported: Reported, files: Mapping[str, str]) -> Checked:
    """Add to a fix that passed its check what that proves, or why a person must approve it."""
    doubts = list(checked.doubts)
    sentence, test = (
        _find_crash(checked, runs, reported) or _find_ci_failure(checked, runs, reported) or ("", "")
    )
    misses_error = not sentence and bool(reported.crashes or reported.tests)
    if misses_error:
        error = list_names([reported.crashes[0].type]) if reported.crashes else "error"
        about = f" (the crash is about {list_names(reported.properties)})" if reported.properties else ""
        doubts.append(f"no test failed with the reported {error} before the change{about}")
    doubts += doubt_handlers(checked.changes, files)
    if names := find_empty_tests(checked.changes, files):
        subject = "tests" if len(names) > 1 else "test"
        doubts.append(
            f"its new {subject} {list_names(names, 1)} check{'s' * (len(names) == 1)} no result"
        )
    if not sentence:
        test = next(iter(_list_repaired(checked)), "")
        sentence = f"Without the change, {_name_test(test)} fails."
    proof = Proof(
        sentence,
        _quote_failure(test, runs, reported),
        test,
        len(list_once(runs.after.select("passed"))),
        is_weak=misses_error or bool(names),
    )
    return replace(checked, doubts=tuple(doubts), proof=proof)


def doubt_handlers(changes: Sequence[Change], files: Mapping[str, str]) -> tuple[str, ...]:
    if not (paths := find_silencing(changes, files)):
        return ()
    return (
        f"it may hide the error: a new handler in {list_names(paths, 1)} only passes, logs or returns a constant",
    )


def _list_repaired(checked: Checked) -> tuple[str, ...]:
    return checked.comparison.repaired if checked.comparison else ()


def _name_test(test: str) -> str:
    return list_names([test]) if test else "the check"


def _quote_failure(test: str, runs: Runs, reported: Reported) -> str:
    """The message with which `test` failed. Without one: the lines of the output around the error."""
    for run in (runs.before, runs.baseline):
        unloaded = (message for name, message in run.select("unloaded").items() if test.startswith(name))
        if message := run.red.get(test) or next(unloaded, ""):
            return message
    run = runs.baseline if runs.before.succeeded else runs.before
    lines = run.searched.strip().splitlines()
    keywords = [*map(choose_keyword, reported.crashes), *reported.lines, *reported.tests]
    exact = (
        at for crash in reported.crashes for at, line in enumerate(lines) if shows_exactly(crash, line)
    )
    showing = (
        at
        for word in keywords
        for at, line in enumerate(lines)
        if word in line and not _PASSED.match(line)
    )
    failing = (at for at, line in enumerate(lines) if _FAILED.search(line))
    at = next(chain(exact, showing, failing), len(lines) - _LINES_AFTER)
    return "\n".join(lines[max(0, at - _LINES_BEFORE) : at + _LINES_AFTER])


def _find_crash(checked: Checked, runs: Runs, reported: Reported) -> tuple[str, str] | None:
    """A sentence, and the test that it names."""
    for crash in reported.crashes:
        if (test := _find_witness(checked, runs, crash, reported.properties)) is not None:
            error = list_names([crash.type])
            return f"Without the change, {_name_test(test)} fails with the reported {error}.", test
    return None


def _find_witness(checked: Checked, runs: Runs, crash: Crash, properties: Sequence[str]) -> str | None:
    """The test that failed with this exception before the change. It is empty if only the output shows the failure."""
    _, before, after = runs
    new_names = {name for each in checked.changes for name in _DEFINITION.findall(each.text)}
    new_names -= set(re.findall(r"\w+", crash.message))

    def count(text: str, any_runner: bool = False) -> int:
        # A call of a method that the change adds looks like any other AttributeError.
        text = _MISSING_NAME.sub(lambda line: "" if line[1] in new_names else line[0], text)
        return count_crash(crash, text, any_runner, properties)

    repaired = _list_repaired(checked)
    crashed = [name for name, message in before.red.items() if count(message)]
    unloaded = tuple(before.select("unloaded").keys() & crashed)
    if names := [name for name in repaired if name in crashed or name.startswith(unloaded)]:
        exact = (name for name in names if name in crashed and shows_exactly(crash, before.red[name]))
        return next(exact, names[0])
    if not before.succeeded:
        is_gone = count(before.searched, True) > count(after.searched, True)
        return "" if is_gone else None
    # A web framework logs the exception, and the test only sees the status 500.
    failed = sorted(before.select("failed", "error").keys() & repaired)
    is_logged = not crashed and failed and count(before.searched) > count(after.searched)
    return failed[0] if is_logged else None


def _find_ci_failure(checked: Checked, runs: Runs, reported: Reported) -> tuple[str, str] | None:
    """A sentence, and the test that it names."""
    if not reported.from_ci:
        return None
    for run in (runs.baseline, runs.before):
        named = find_reported(run, reported)
        unloaded = tuple(named & run.select("unloaded").keys())
        for test in _list_repaired(checked):
            if test in named or test.startswith(unloaded):
                return f"Without the change, {_name_test(test)} fails as it did in CI.", test
    # A runner may also print the names of green tests, so only the unchanged files can tell.
    if shows_reported(runs.baseline, reported):
        return "Without the change, the check fails as in CI.", ""
    return None


def is_watched(path: str, run: CheckRun) -> bool:
    """Whether the run has results of single tests from this file."""
    module = re.compile(rf"(?:^|\.){re.escape(path.rpartition('/')[2].removesuffix('.py'))}\.")
    return any(path in name or module.search(name) for name in run.tests or ())


def _count_titles(texts: Iterable[str]) -> Counter[str]:
    return Counter(
        title or name for text in texts for _, title, name in _TITLE.findall(_COMMENTED.sub("", text))
    )


def weigh_old_tests(
    checked: Checked,
    tests: Sequence[Change],
    runs: Runs,
    mixed: CheckRun | None,
    files: Mapping[str, str],
) -> Checked:
    """Add what the change does to them. `mixed` had the old tests and the new code; None: no time was left."""
    old = [each for each in tests if each.path in files]
    if checked.comparison:
        rewritten = find_rewritten(runs.baseline, mixed or runs.before, runs.after)
        checked = replace(checked, comparison=replace(checked.comparison, rewritten=rewritten))
        # The exit status says nothing about a known runner's files: the old tests may just cover too little.
        old = [each for each in old if not is_watched(each.path, runs.baseline)]
        old = [each for each in old if not each.path.endswith("conftest.py")]
    if not old:
        return checked
    had = _count_titles(files[each.path] for each in old if not each.removed)
    names = list_names([each.path for each in old], 1)
    if mixed and not mixed.succeeded:
        doubt = f"the old form of {names} fails with the new code"
    elif dropped := had - _count_titles(each.text for each in tests):
        doubt = describe_edit("skips or removes", sorted(dropped), 1)
    elif not mixed and any(alters_lines(each, files) for each in old):
        doubt = f"no time was left to run the old form of {names}"
    else:
        return checked
    return replace(checked, doubts=(doubt,))


def has_run(tests: Sequence[Change], run: CheckRun, files: Mapping[str, str]) -> bool | None:
    """Whether the check has run a changed test. None: neither its results nor its output tell."""
    added = _count_titles(each.text for each in tests)
    added -= _count_titles(files.get(each.path, "") for each in tests)
    started = "\n".join(run.select("passed", "failed", "error")) or run.output
    if any(re.search(rf"(?<!\w){re.escape(title)}(?!\w)", started) for title in added):
        return True
    return not added if any(is_watched(each.path, run) for each in tests) else None
