"""Whether a check can run, and what a change does to each of its tests."""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from typing import Literal, NamedTuple

import msgspec

from aggregator.pulls.checks.crash import count_crash, mask_values
from aggregator.pulls.fix import Change, Comparison, Reported

LINES, LINE_CHARS = 3, 200  # of the output, in a reason
TEST_PATH = re.compile(
    r"(?i)(?:^|/)(?:tests?|specs?|__tests__|__snapshots__|__mocks__)/"
    r"|(?:^|/)(?:test_[^/]*|tests?\.\w+|conftest\.py)$|[_.-](?:tests?|spec)\.[^/]*$"
)
_TEST_CODE = re.compile(r"\bdef test|\b(?:it|test)(?:\.\w+)?\(")
_NO_TESTS = re.compile(r"(?i)no tests? (?:ran|found|files found)|Ran 0 tests")
_PROBLEM = re.compile(r"(?i)error|not found|no such|no module|cannot|could not|missing|fail")
_NOISE = re.compile(
    r"complete log of this run|^note:|^hint:|^make.*Error \d"
    r"|^npm (?:error|ERR!)(?:$| code | errno | syscall | notarget (?:In most cases|a package version))"
)
_FAILED = re.compile(r"\bFAIL|\bnot ok\b|✖")
_SAYS_NOTHING = re.compile(r"(?i)(?:error|\W)*")
_REPEAT = re.compile(r" \(\d+\)$")
_VARYING = re.compile(r"(?<![\w./-])[\w./-]*/|0x[\da-f]+|\d+|\s+")  # folders, numbers and spaces


class Result(NamedTuple):
    # failed: an assertion. error: another exception. unloaded: a file or a class whose tests could not start.
    outcome: Literal["passed", "skipped", "failed", "error", "unloaded"]
    message: str = ""  # further lines may name the causes of the exception


class CheckRun(msgspec.Struct, frozen=True):
    """One run of a check."""

    succeeded: bool  # by its exit status, to which the results in `tests` do not contribute
    output: str = ""
    tests: dict[str, Result] | None = None  # None: it has started no runner that we know
    timed_out: bool = False
    seconds: float = 0
    earlier: str = ""  # the parts before `output` that may show the reported error
    # These names and messages of failed tests come from the output. They explain a verdict, but never decide it.
    printed_failures: tuple[tuple[str, str], ...] = ()

    @property
    def searched(self) -> str:
        return f"{self.earlier}\n{self.output}"

    def select(self, *outcomes: str) -> dict[str, str]:
        """The messages of these tests, by name."""
        return {
            name: each.message for name, each in (self.tests or {}).items() if each.outcome in outcomes
        }

    @property
    def red(self) -> dict[str, str]:
        return self.select("failed", "error", "unloaded")


def is_test(path: str, text: str) -> bool:
    return bool(TEST_PATH.search(path) and _TEST_CODE.search(text))


def list_once(tests: Collection[str]) -> list[str]:
    """The names without repeats. If one check runs a test twice, the sandbox calls the second run `test_a (2)`."""
    known = set(tests)
    return [each for each in tests if not _REPEAT.search(each) or _REPEAT.sub("", each) not in known]


def why_cannot_run(run: CheckRun, reported: Reported, files: Mapping[str, str]) -> str:
    """Why no fix could pass this check, judged by its run on the unchanged files. Empty: it does run."""
    if run.timed_out:
        return f"it still ran after {run.seconds:.0f} seconds, and an attempt must run it three times"
    if find_reported(run, reported) or shows_reported(run, reported):
        return ""
    if run.select("passed", "failed"):
        return "" if run.succeeded else f"a step besides the tests fails: {_quote(run.output, False)}"
    if red := run.red:
        message, _ = Counter(each.partition("\n")[0] for each in red.values()).most_common(1)[0]
        return f"every test ends with an error: {message[:LINE_CHARS]}"
    if run.tests:
        return "it skips every test"
    if _NO_TESTS.search(run.output) or run.tests is not None:
        has_tests = any(is_test(path, text) for path, text in files.items())
        return f"it finds none of the project's tests: {_quote(run.output)}" if has_tests else ""
    return "" if run.succeeded else f"it fails, but not with the reported error: {_quote(run.output)}"


def _quote(output: str, prefers_errors: bool = True) -> str:
    lines = [line.strip()[:LINE_CHARS] for line in output.splitlines() if re.search(r"\w", line)]
    lines = [line for line in lines if not _NOISE.search(line)] or lines
    errors = [line for line in lines if prefers_errors and _PROBLEM.search(line)]
    chosen = errors[:1] + errors[1:][1 - LINES :] or lines[-LINES:]
    return "; ".join(line.removesuffix(".") for line in chosen) or "it prints nothing"


def shows_reported(run: CheckRun, reported: Reported) -> bool:
    """Whether a step fails whose tests we cannot read, and the output has the error or a test that CI named."""
    if run.succeeded:
        return False
    # Without its key, a KeyError may as well be a variable that the check lacks.
    telling = (each for each in reported.crashes if mask_values(each.message))
    failures = [_split_name(line) for line in run.searched.splitlines() if _FAILED.search(line)]
    named = filter(None, map(_split_name, reported.tests))
    return (
        _shows_error(run.searched, reported)
        or any(
            count_crash(each, run.searched, any_runner=True, properties=reported.properties)
            for each in telling
        )
        or any(words <= line for words in named for line in failures)
    )


def _shows_error(text: str, reported: Reported) -> bool:
    masked = _VARYING.sub("", text)
    signs = (_VARYING.sub("", line) for line in reported.lines)
    return any(each in masked for each in signs if not _SAYS_NOTHING.fullmatch(each))


def find_reported(run: CheckRun, reported: Reported) -> set[str]:
    """The red tests that CI has named, or else those that fail with the reported error."""
    # Each runner prints names in several ways, which consist of the same words.
    wanted = [words for name in reported.tests if (words := _split_name(name))]
    red = run.red
    words = {name: _split_name(name) for name in red}
    named = {name for name in red if any(each <= words[name] for each in wanted)}
    return named or {name for name, message in red.items() if _shows_error(message, reported)}


def _split_name(name: str) -> set[str]:
    return set(re.findall(r"\w+", name)) - {"py", "__main__"}


def compare_runs(
    baseline: CheckRun, before: CheckRun, after: CheckRun, reported: Reported
) -> Comparison | None:
    """`baseline` had the unchanged files, `before` also the tests of the change, and `after` all of it."""
    if not baseline.tests and not after.tests:
        return None
    old, was_red, is_red, is_green = (
        baseline.tests or {},
        baseline.red,
        after.red,
        after.select("passed"),
    )
    named, red_before = find_reported(baseline, reported), before.red
    named |= {
        name
        for name in was_red
        if any(
            count_crash(each, was_red[name], properties=reported.properties) for each in reported.crashes
        )
    }
    unloaded, unloaded_before = (
        _prefixes(baseline.select("unloaded")),
        _prefixes(before.select("unloaded")),
    )
    within_named = _prefixes(named)

    def is_repaired(name: str) -> bool:
        if name in was_red:
            return name in named
        if name in red_before or (name not in old and name.startswith(within_named)):
            return True
        has_not_started = not before.succeeded and name not in (before.tests or {})
        is_new = name not in old and not name.startswith(unloaded)
        return is_new and (has_not_started or name.startswith(unloaded_before))

    still_red = {
        name for name in is_red if name in was_red or (name not in old and name.startswith(unloaded))
    }
    renamed = _find_renamed(baseline, before, after)
    return Comparison(
        repaired=tuple(sorted(filter(is_repaired, is_green))),
        broken=tuple(sorted(is_red.keys() - still_red)),
        still_red=tuple(sorted(still_red)),
        lost=tuple(sorted(baseline.select("passed").keys() - is_green.keys() - is_red.keys() - renamed)),
    )


def _prefixes(groups: Iterable[str]) -> tuple[str, ...]:
    return tuple(group + separator for group in groups for separator in ("::", ".", "/", " > "))


def _find_renamed(*runs: CheckRun) -> set[str]:
    """The tests of the first run whose parameters differ in every run, such as a time or a random value."""
    times = Counter(name for run in runs for name in run.tests or ())
    single = [
        {name: name.partition("[")[0] for name in run.select("passed") if times[name] == 1}
        for run in runs
    ]
    counts = [Counter(each.values()) for each in single]
    return {
        name for name, test in single[0].items() if all(each[test] >= counts[0][test] for each in counts)
    }


def alters_lines(change: Change, files: Mapping[str, str]) -> bool:
    """Whether it does more to a file than add lines."""
    new = iter(change.text.splitlines())
    return not change.removed and not all(
        line in new for line in files.get(change.path, "").splitlines()
    )


def find_rewritten(baseline: CheckRun, mixed: CheckRun, after: CheckRun) -> tuple[str, ...]:
    """The tests that pass without the change and with all of it, but not in `mixed`, which had a part of it."""
    both = baseline.select("passed").keys() & after.select("passed").keys()
    return tuple(sorted(both - mixed.select("passed").keys()))


def is_proven(
    baseline: CheckRun, before: CheckRun, after: CheckRun, comparison: Comparison | None
) -> bool:
    """Whether something fails without the change. That may be a step besides the tests that we can read."""
    if comparison is None:
        return not before.succeeded
    has_new_tests = bool((after.tests or {}).keys() - (baseline.tests or {}).keys())
    was_failing = (
        not baseline.succeeded and baseline.tests != {} and not _NO_TESTS.search(baseline.output)
    )
    return bool(comparison.repaired) or was_failing or (not before.succeeded and not has_new_tests)


def compare_failures(baseline: CheckRun, after: CheckRun) -> Comparison:
    """For a fixer that brings no test. A test that lacked a package, and now fails in another way, blocks it."""

    def kind(result: Result) -> tuple[str, str]:
        return result.outcome, "" if result.outcome == "failed" else re.split(r"[:\n]", result.message)[
            0
        ]

    old, new = baseline.tests or {}, after.tests or {}
    same = {name for name in after.red if name in old and kind(old[name]) == kind(new[name])}
    return Comparison(broken=tuple(sorted(after.red.keys() - same)), still_red=tuple(sorted(same)))
