"""The reason in the log of a CI job. `data/ci` has the real output of tools that ran on small broken projects."""

import tracemalloc
from pathlib import Path

import pytest

from aggregator.ci.logs.advice import ADVICE
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.patterns import read_patterns
from aggregator.output.categories import CATEGORIES
from tests.unit.ci_logs import analyze, step

RECORDED = {
    "cargo": ("panicked at src/lib.rs:3", "test_failure", "adds_up"),
    "eslint": ("'total' is not defined", "lint"),
    "gcc": ("cart.c:3:9: error", "compile_error"),
    "go": ("--- FAIL: TestTotal", "test_failure", "TestTotal/empty"),
    "gradle": ("Cart.java:1: error", "compile_error"),
    "jest": ("● cart", "test_failure", "cart \u203a adds up"),
    "make": ("undefined reference to `tax'", "compile_error"),
    "maven": ("junit:junit:jar is missing", "configuration_error"),
    "mypy": ("cart.py:2: error", "type_error"),
    "npm": ("Missing: lib@1.0.0 from lock file", "dependency_missing"),
    "pip": ("requirement flask==99", "dependency_missing"),
    "pre-commit": ("ruff format...", "formatting"),
    "prettier": ("[warn] cart.js", "formatting"),
    "pytest": ("assert 24 == 25", "test_failure", "test_cart.py::test_total", "test_cart.py::test_tax"),
    "ruff": ("F401", "lint"),
    "ruff-format": ("would be reformatted", "formatting"),
    "tsc": ("TS2322", "type_error"),
    "unittest": ("FAIL: test_total", "test_failure", "test_total (test_cart.Cart.test_total)"),
    "vitest": ("FAIL  cart.test.js", "test_failure", "cart.test.js > adds up"),
}
BEFORE = step("./prepare", "error: no cache\nFAILED old.py::test_a - expected", status=0)
AFTER = "Post job cleanup.\nfatal: not a git repository\n"
PROGRESS = "".join(f"copied file {number}\n" for number in range(1_500))


def recorded(tool):
    return (Path(__file__).parents[1] / "data" / "ci" / f"{tool}.txt").read_text(encoding="utf-8")


def first(log, **options):
    return analyze(log, **options).key_lines[0].text


@pytest.mark.parametrize("tool", RECORDED)
@pytest.mark.long
def test_first_key_line_is_decisive(tool):
    text, category, *tests = RECORDED[tool]
    output = recorded(tool)
    for log in (output, BEFORE + step("./check", PROGRESS + output + PROGRESS) + AFTER):
        found = analyze(log)
        assert text in found.key_lines[0].text
        assert text in found.excerpt
        assert (found.category, list(found.tests)) == (category, tests)
        assert found.excerpt.count("\n") < 60
    assert (found.step, found.command) == ("Run ./check", "./check")


# Imitations. The decisive line begins with `=>`.
@pytest.mark.long
@pytest.mark.parametrize(
    ("category", "output"),
    [
        (
            "dependency_missing",
            "ReadTimeoutError: timed out\nretrying\n=>ModuleNotFoundError: No module named 'a'",
        ),
        ("command_missing", "pip --timeout 60\n=>/tmp/1.sh: line 2: helm: command not found"),
        (
            "file_missing",
            "=>cp: cannot stat 'a': No such file or directory\nmake: *** [Makefile:2: all] Error 1",
        ),
        (
            "rate_limited",
            "=>gh: API rate limit exceeded (HTTP 403)\nError: Command failed with exit code 1",
        ),
        (
            "network_timeout",
            "=>curl: (7) Failed to connect to db port 80: Connection refused\nBuild failed",
        ),
        ("resource_exhausted", "=>tar: a: Cannot write: No space left on device\ncleaning up"),
        ("timeout", "building\n=>##[error]The action 'Build' has timed out after 5 minutes."),
        (
            "type_error",
            "=>web:build: a.ts(1,2): error TS2304: no name\n ERROR  run failed: command exited (2)",
        ),
        (
            "compile_error",
            "=>#9 1.20 ./main.go:4:2: undefined: tax\nERROR: failed to solve: exit code: 1",
        ),
        (
            "lint",
            "warning: old\n --> a.rs:1:1\n=>error: unused import\n --> b.rs:1:5\nerror: could not compile `a`",
        ),
        (
            "test_failure",
            "=>[ERROR] a.CartTest.sum -- Time elapsed: 0.1 s <<< FAILURE!\nexpected: <1>\n"
            "[ERROR] Failed to execute goal a",
        ),
        (
            "test_failure",
            "=>CartTest > sum() FAILED\n  AssertionError at A.java:3\nExecution failed for task ':test'.",
        ),
        (
            "test_failure",
            "  1) Cart sums\n=>     Failure/Error: expect(1).to eq(2)\nrspec ./a_spec.rb:3 # Cart sums",
        ),
        (
            "test_failure",
            "##[group]Run unit tests\n=>not ok 3 - sums\n##[endgroup]\n##[group]Run more\nok 4",
        ),
        (
            "unknown",
            "● db.service - Database\nchecking links\n=>the page /about is missing its title\ndone",
        ),
    ],
)
def test_reason_is_not_the_last_error(category, output):
    found = analyze(step("./check", output.replace("=>", "")))
    assert found.key_lines[0].number == 5 + output.partition("=>")[0].count("\n")
    assert found.category == category


@pytest.mark.long
def test_encoding_and_pieces_do_not_matter():
    log = BEFORE + step("jest", "x" * 200_000 + "\n10%\r90%\n" + recorded("jest")) + AFTER
    expected = analyze(log)
    assert "● cart" in log.split("\n")[expected.key_lines[0].number - 1]
    by_gh = "".join(
        f"test\tUNKNOWN STEP\t{line}\n" if line[:1] == "2" else f"{line}\n" for line in log.split("\n")
    )
    forms = (log.replace("\n", "\r\n"), log.replace("2026", "\ufeff2026"), by_gh.replace("\x1b", "^["))
    for data in (log.encode("utf-16"), *map(str.encode, forms)):
        analyzer = Analyzer()
        for start in range(0, len(data), 97):
            analyzer.feed(data[start : start + 97])
        assert analyzer.finish() == expected


def test_step_that_was_allowed_to_fail_counts_only_if_the_failed_one_is_silent():
    allowed = step("mypy", recorded("mypy"))
    since = "2026-01-02T04:00:00"
    assert (
        first(allowed + step("make", "error: no key", time="04:00:00"), since=since) == "error: no key"
    )
    assert "cart.py:2" in first(allowed + step("exit 1", time="04:00:00"), since=since)


def test_silent_step_shows_its_script():
    found = analyze(BEFORE + step("test -f a\ntest -f b") + AFTER)
    assert (found.category, found.command) == ("no_output", "test -f a\ntest -f b")
    assert analyze("").key_lines == ()


@pytest.mark.long
def test_own_patterns_take_precedence_in_their_order():
    patterns = read_patterns(
        "[cold]\npattern = 'is cold'\nadvice = 'Warm it.'\nfix = false\n[any]\npattern = 'FAILED'"
    )
    found = analyze(recorded("pytest"), patterns=patterns)
    assert (found.category, found.advice, found.fix) == ("cold", "Warm it.", False)
    assert "cache is cold" in found.key_lines[0].text


@pytest.mark.parametrize(
    "text", ["[a]\npattern = '('", "[a]\npattern = 'b*'", "[a]\npatern = 'b'", "a = 1"]
)
def test_wrong_pattern_is_named(text):
    with pytest.raises(ValueError, match=r"^\[a\]"):
        read_patterns(text)


def test_no_part_of_a_private_key_is_shown():
    key = ["-----BEGIN RSA PRIVATE KEY-----", *["QUJD" * 16] * 50, "-----END RSA PRIVATE KEY-----"]
    assert "QUJD" not in repr(analyze(step("./deploy", "\n".join([*key, "error: bad key"]))))


def test_every_category_has_advice():
    assert set(CATEGORIES) <= set(ADVICE)


@pytest.mark.long
def test_memory_does_not_grow_with_the_log():
    def peak(lines):
        analyzer = Analyzer()
        tracemalloc.start()
        for number in range(lines):
            analyzer.feed(b"FAILED a.py::test_%d - no\nerror: no item %d\n" % (number, number))
        most = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        return most

    assert peak(6_000) < 1.5 * peak(1_500)


@pytest.mark.parametrize(("table", "is_variable"), [("os.environ", True), ("LABELS", False)])
def test_missing_key_is_a_variable_only_if_the_stack_reads_the_environment(table, is_variable):
    trace = f'Traceback (most recent call last):\n  File "a.py", line 1, in f\n    {table}[name]\n'
    found = analyze(step("python a.py", trace + "KeyError: 'ON_HOLD'"))
    assert (found.category == "environment_variable") == is_variable
