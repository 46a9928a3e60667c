"""A command and a step in CI get the same reason from the same output."""

import json
from pathlib import Path

import pytest

from aggregator.ci.logs.patterns import Pattern
from aggregator.output.failure import read_failure, read_mixed
from aggregator.output.lines import LineSplitter
from tests.unit.ci_logs import JOBS, analyze, expand_job, step

DATA = Path(__file__).parents[1] / "data"
FILES = sorted(
    f"{folder}/{path.stem}"
    for folder in ("ci", "programs")
    for path in (DATA / folder).glob("*.txt")
    if path.stem != "noisy-jobs"
)
# A pair has the words of a command and of CI, which name a report by its last and by its first line.
REASONS = {
    "ci/cargo": "assertion `left == right` failed",
    "ci/eslint": "'total' is not defined",
    "ci/gcc": "cart.c:3:9: error",
    "ci/go": "got 24, want 25",
    "ci/gradle": "incompatible types",
    "ci/jest": "adds up",
    "ci/make": "undefined reference to `tax'",
    "ci/make-werror": "unused variable",
    "ci/maven": "junit:junit:jar is missing",
    "ci/mypy": ("cart.py:3: error", "cart.py:2: error"),
    "ci/npm": "Missing: lib@1.0.0 from lock file",
    "ci/npm-install-script": "cannot stat 'a.h'",
    "ci/npm-no-lock": "only install with an existing package-lock.json",
    "ci/npm-no-script": 'Missing script: "build"',
    "ci/npm-peer": "unable to resolve dependency tree",
    "ci/npm-version": "No matching version found for ms@99",
    "ci/pip": "flask==99",
    "ci/pip-build": "pg_config executable not found",
    "ci/pre-commit": "ruff format...",
    "ci/prettier": ("Code style issues", "cart.js"),
    "ci/pytest": "assert 24 == 25",
    "ci/ruff": ("F821", "F401"),
    "ci/ruff-format": "would be reformatted",
    "ci/tsc": ("TS2304", "TS2322"),
    "ci/unittest": "24 != 25",
    "ci/vitest": "expected 24 to be 25",
    "programs/dotnet-code": "No such file or directory",
    "programs/dotnet-inner": "cannot load",
    "programs/dotnet-overflow": ("StackOverflow", "Stack overflow"),
    "programs/dotnet-task": "'rye' was not in a correct format",
    "programs/go": "TestPlain",
    "programs/go-subtest": "weight is wrong",
    "programs/go-verbose": "got 3 sacks, want 4",
    "programs/jest": "weighs",
    "programs/minitest": "T#test_w",
    "programs/node-class": "Full: silo",
    "programs/node-object": "silo is full",
    "programs/php": "RuntimeException: cannot load",
    "programs/python-crash": "Segmentation fault",
    "programs/python-indent": "expected an indented block",
    "programs/python-indented": "ValueError: the scale of",
    "programs/rich-narrow-box": "ValueError: the scale of",
    "programs/rich-wrapped": "ValueError: the scale of",
    "programs/rich-wrapped-narrow": "ValueError: the scale of",
    "programs/vitest": "expected 1 to be 2",
}


def by_command(text, read=read_failure):
    reason, trace, _ = read(LineSplitter().feed(f"{text}\n".encode()))
    return f"{trace.raised.type}: {trace.raised.message}" if trace else reason


def by_ci(text, **options):
    found = analyze(step("./check", text), **options)
    return found.key_lines[0].text + (f" {found.reason}" if found.category == "test_failure" else "")


def in_docker_file(text):
    return "\n".join(json.dumps({"log": f"{line}\n", "stream": "stderr"}) for line in text.split("\n"))


@pytest.mark.long
@pytest.mark.parametrize("file", FILES)
def test_each_recorded_output_gives_its_reason_through_both_entrances(file):
    text, words = (DATA / f"{file}.txt").read_text(encoding="utf-8"), REASONS[file]
    of_command, of_ci = (words, words) if isinstance(words, str) else words
    assert of_command in by_command(text, read_mixed)
    for form in (text, in_docker_file(text), "web-1  | " + text.replace("\n", "\nweb-1  | ")):
        assert of_command in by_command(form)
        assert of_ci in by_ci(form)


@pytest.mark.parametrize("name", JOBS)
@pytest.mark.long
def test_reason_of_a_noisy_command_comes_from_a_decisive_line(name):
    _, text = expand_job(name)
    end = by_command(text.replace("»", "")).partition("\n")[0].rpartition(": ")[2]
    assert end
    assert any(end in line for line in text.split("\n") if "»" in line), end


@pytest.mark.long
@pytest.mark.parametrize(
    "reason",
    [
        *(f"{name} service answered 503" for name in ("billing", "training", "grinding")),
        *("routing loop detected", "scoring model produced NaN", "training diverged", "sack torn"),
        *("pricing feed returns garbage", "staging database went away"),
    ],
)
def test_grammar_tells_a_reason_from_progress_and_closing_words(reason):
    for last in (
        *(
            "",
            "Backup failed",
            "Harvest failed",
            "Harvest could not be completed",
            "loading cached data",
        ),
        *("copying files changed since May", "checking tenant north\nchecking tenant united"),
    ):
        text = f"opening silo\n{reason}\n{last}"
        assert by_command(text) == by_ci(text) == reason, last


@pytest.mark.parametrize(
    "above", ["the database is ready", "Mill version 1.2", "north", "dry run\nsending rye"]
)
def test_harmless_line_does_not_explain_what_failed(above):
    assert by_command(f"{above}\nupload failed") == "upload failed"


@pytest.mark.parametrize(
    "earlier", ["a.c:1:2: error: no x", "FAIL: north", "modified: a.txt", "Fixing a.csv"]
)
def test_script_that_goes_on_after_a_tool_keeps_its_own_reason(earlier):
    assert by_command(f"{earlier}\ncannot reach the silo") == "cannot reach the silo"


def test_data_that_resembles_the_line_of_a_tool_stays_private():
    for row in (
        "ann | payment failed",
        "Fixing ann.csv",
        "12:30 error ann,7",
        "Severity: high",
        "modified: ann",
        "/home/ann.txt",
    ):
        assert read_failure([], [row, "Ann Miller"]) == ("", None, []), row
    for row in ("1) Ann::Miller", "Ann > Bob FAILED", "ERROR in row 3"):
        assert "Miller,7" not in str(read_failure([], [row, "Ann Miller,7"])), row


def test_fallback_pattern_ranks_between_recognised_failures_and_other_lines():
    patterns = [Pattern("(?i)timeout", "slow", fallback=True)]
    passed = (
        "a.py::test_timeout PASSED\n✓ has a timeout\n--- PASS: TestTimeout (0s)\ntest timeout ... ok\n"
    )
    for text, reason, category in (
        ("E   assert 1 == 2\n" + "copied\n" * 500 + "timeout 5", "assert 1 == 2", "test_failure"),
        ("error: no rye\n" + "copied\n" * 100 + "timeout 5", "no rye", "unknown"),
        ("timeout 5\nsack torn", "timeout 5", "slow"),
        ("error: timeout of the scale", "of the scale", "slow"),
        ("the timeout is too short\nerror: no rye", "too short", "slow"),
        ("sack torn", "sack torn", "unknown"),
    ):
        found = analyze(step("./check", passed + text), patterns=patterns)
        assert reason in found.key_lines[0].text
        assert found.category == category


@pytest.mark.parametrize("last", ["ERROR:mill:the licence has expired", "the licence has expired"])
def test_stack_trace_under_a_debug_line_is_the_reason_only_if_it_was_not_caught(last):
    trace = 'Traceback (most recent call last):\n  File "/a.py", line 1, in probe\n    x()\nKeyError: 7'
    text = f"DEBUG:mill:probe\n{trace}\n{last}"
    for read in (by_command, by_ci):
        assert read(text).endswith("the licence has expired")
        assert read(text.replace("in probe", "in <module>")) == "KeyError: 7"


@pytest.mark.parametrize(
    "cause",
    ["git@mill: Permission denied (publickey).", "fatal: 'x' does not appear to be a git repository"],
)
def test_advice_of_git_is_no_reason(cause):
    advice = "Please make sure you have the correct access rights\nand the repository exists."
    text = f"{cause}\nfatal: Could not read from remote repository.\n\n{advice}"
    assert by_command(text) == by_ci(text).removeprefix("fatal: ") == cause.removeprefix("fatal: ")
