"""Each failed test of a log has its own reason. `data/failed_tests` has real outputs; `LAYOUTS` are imitations."""

import json
from pathlib import Path

import pytest

from tests.unit.ci_logs import analyze, step

DATA = Path(__file__).parents[1] / "data" / "failed_tests"
PYTEST = {
    "a.py::test_total": "assert 24 == 25",
    "b.py::test_total": "TimeoutError",
    "chain": "KeyError",
    "bare": "Gone",
    "[a - b::c]": "ZeroDivisionError",
    "strict": "XPASS",
    "setup": "database is down",
}
SCRIPT = {
    "throws": "out of stock",
    "adds": "25",
    "net": "TypeError",
    "gross": "TypeError",
    "waits": "300",
}
GO = {"Total": "want 25", "Silent": "", "/net": "no net", "/gross": "no gross", "/empty": "out of stock"}
# A part of each name, and of its reason.
REAL = {
    "pytest": PYTEST,
    "pytest-xdist": PYTEST,
    "pytest-no-traceback": PYTEST
    | {"chain": "RuntimeError", "[a - b::c]": "", "setup": "ConnectionError"},
    "pytest-no-summary": {
        "a.py::test_total": "",
        "b.py::test_total": "",
        "chain": "KeyError",
        "bare": "Gone",
        "strict": "",
        "setup": "database",
    },
    "unittest": {"gone": "no such cart", "key": "currency", "sub": "not found", "total": "24 != 25"},
    "jest": SCRIPT,
    "vitest": SCRIPT,
    "mocha": SCRIPT,
    "playwright": {"throws": "out of stock", "adds": "toBe", "waits": "timeout"},
    "go": GO,
    "go-verbose": GO,
    "cargo": {"parses": "no currency", "refuses": "not panic", "stock": "out of stock", "total": "left"},
    "rspec": {"adds": "25", "throws": "RuntimeError: out of stock", "lists": "include 2", "two": "nil"},
    "phpunit": {"Stock": "out of stock", "Total": "identical to 25"},
}
# A part with a name is repeated for each test.
LAYOUTS = {
    "pytest": [
        "=== FAILURES ===",
        "___ {name} ___\n" + "    go()\n" * 50 + "E   {why}",
        "=== short test summary info ===",
        "FAILED a.py::{name} - Val...",
    ],
    "pytest-summary": ["FAILED a.py::{name} - {why}"],
    "unittest": ['======\nERROR: {name} (a.A.{name})\n------\n  File "a.py", line 1, in go\n{why}'],
    "jest": ["  ● {name}\n\n    {why}\n\n      at go (a.js:1:1)"],
    "vitest": [" FAIL  a.js > {name}\n{why}\n⎯⎯⎯"],
    "mocha": ["  {count} failing", "  {n}) cart\n       {name}:\n     {why}\n      at go (a.js:1:1)\n"],
    "playwright": ["  {n}) [webkit] \u203a a.js:1:1 \u203a {name} ───\n\n    {why}\n"],
    "go": ["--- FAIL: TestA (0.00s)", "    --- FAIL: TestA/{name} (0.00s)\n        a_test.go:1: {why}"],
    "go-verbose": [
        "=== RUN   {name}",
        "=== NAME  {name}\n    a_test.go:1: {why}",
        "--- FAIL: {name} (0.00s)",
    ],
    "cargo": [
        "test {name} ... FAILED",
        "---- {name} stdout ----\nthread '{name}' panicked at a.rs:1:1:\n{why}\n",
    ],
    "nextest": ["  FAIL [ 0.1s] shop {name}\n  thread '{name}' panicked at a.rs:1:1:\n  {why}\n"],
    "maven": ["[ERROR] a.A.{name} -- Time elapsed: 0.1 s <<< FAILURE!\n{why}\n\tat a.A.go(A.java:1)\n"],
    "gradle": ["CartTest > {name}() FAILED\n    {why}\n", "12 tests completed, {count} failed"],
    "rspec": [
        "Failures:",
        "  {n}) {name}\n     Failure/Error: go\n       {why}\n     # ./a.rb:1",
        "rspec ./a.rb:1 # {name}",
    ],
    "phpunit": ["{n}) CartTest::{name}\n{why}\n\n/a.php:1\n"],
    "dotnet": ["  Failed A.{name} [1 ms]\n  Error Message:\n   {why}\n  Stack Trace:\n     at A.Go()"],
}


def write(layout, tests):
    return "\n".join(
        part.format(n=n, name=name, why=why, count=len(tests))
        for part in LAYOUTS[layout]
        for n, (name, why) in enumerate(tests if "{name}" in part else tests[:1], 1)
    )


def others(count):
    return [(f"other{n}", f"ValueError: problem {n}") for n in range(count)]


def read(output):
    return analyze(step("make test", output)).failed_tests


@pytest.mark.parametrize("runner", REAL)
def test_real_output_gives_each_failed_test_its_reason(runner):
    found = read((DATA / f"{runner}.txt").read_text(encoding="utf-8"))
    assert len(found) == len(REAL[runner])
    for name, words in REAL[runner].items():
        (test,) = (each for each in found if name in each.name)
        assert words in test.reason if words else not test.reason, test
        assert words in " ".join(test.excerpt.split())
        assert test.line in test.excerpt


@pytest.mark.long
@pytest.mark.parametrize("why", ["KeyError: 'currency'", ""])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_name_and_reason_are_the_same_alone_first_and_tenth(layout, why):
    own = [("pays", why or ("..." if layout == "pytest-summary" else ""))]
    (alone,) = read(write(layout, own))
    assert why in alone.reason if why else not alone.reason
    for at in (0, 9):
        test = read(write(layout, others(12)[:at] + own + others(12)[at:]))[at]
        assert (test.name, test.reason) == (alone.name, alone.reason)
        assert "problem" not in test.excerpt


@pytest.mark.parametrize("count", [100, 101, 310])
@pytest.mark.parametrize("layout", ["pytest", "go", "mocha"])
@pytest.mark.long
def test_a_hundred_tests_are_listed(layout, count):
    found = analyze(step("make test", write(layout, others(count))))
    assert [each.reason.split()[-1] for each in found.failed_tests] == [*map(str, range(100))]
    assert found.has_more_tests == (count > 100)


def test_reports_of_two_packages_do_not_mix():
    outputs = [
        [f"{name}:test: {line}" for line in write("jest", [(name, f"no {name}")]).split("\n")]
        for name in ("web", "api")
    ]
    found = read("\n".join(line for pair in zip(*outputs, strict=True) for line in pair))
    assert [(each.name, each.reason) for each in found] == [("web", "no web"), ("api", "no api")]


def test_a_flake_of_maven_has_not_failed():
    found = read(write("maven", others(2)) + "\n[WARNING] Flakes: \n[WARNING] a.A.other0\n")
    assert [each.name for each in found] == ["a.A.other1"]


def test_events_of_go_give_reasons():
    lines = write("go-verbose", [("TestA", "no price")]).split("\n")
    event = {"Time": "now", "Action": "fail", "Package": "shop", "Test": "TestA"}
    events = [*(event | {"Action": "output", "Output": f"{line}\n"} for line in lines), event]
    (test,) = read("\n".join(json.dumps(each, separators=(",", ":")) for each in events))
    assert test.reason == "a_test.go:1: no price"


def test_excerpts_show_no_local_variables():
    found = analyze(
        step("pytest", write("pytest", [("pays", "KeyError: 1\n    pay(pin)\n        └ 'RYE'")]))
    )
    assert "pay(pin)" in found.failed_tests[0].excerpt
    assert "RYE" not in found.excerpt + found.failed_tests[0].excerpt
