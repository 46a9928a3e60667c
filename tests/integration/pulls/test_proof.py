"""With real runners: an honest fix needs no approval, and any other one says why it does."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from aggregator.pulls.checks.judge import why_doubt, why_wrong
from aggregator.pulls.fix import script
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from tests.integration.projects import check_fix
from tests.integration.pulls.fixers.test_engine import PROJECT, PROVE, REPAIR
from tests.integration.pulls.test_workplace import CASE, NOTE, UNITTEST, plan
from tests.needs import needs_sandbox
from tests.packages.prepared import LINK_NPM, prepare_npm, prepare_python, unpack

pytestmark = [pytest.mark.long, needs_sandbox]

PYTEST = f"{unpack('~/.local')}; python -m pytest -q"
PLAIN = """for each in test_*.py; do python -c "from ${each%.py} import *; 'T' in dir() and T().test_it()"; done"""
UNPROVEN = "no test failed with the reported `%s` before the change"
EMPTY = (
    "its new test `no items` checks no result"  # It is the only doubt, so the test has shown the error.
)
SHOP = {
    "size.js": "exports.size = (cart) => cart.items.length;\n",
    "a.test.js": 'const test = require("node:test"), assert = require("assert"), shop = require("./size");\n'
    'test("one item", () => assert.equal(shop.size({ items: [1] }), 1));\n',
}
NO_ITEMS = ErrorRecord(
    message="Cannot read properties of undefined (reading 'length')",
    exceptions=[ExceptionInfo("TypeError", frames=[Frame(file="size.js")])],
)
GUARD = "sed -i 's/items.length/items?.length ?? 0/' size.js"


def append(path, text):
    return f"cat >>{path} <<'END'\n{text}\nEND"


def add_test(body="assert.equal(shop.size({}), 0)", title="no items"):
    return append("a.test.js", f'test("{title}", () => {body});')


async def find_doubt(fix, files, served=None):
    checked = await check_fix(fix, files, served=served)
    assert why_wrong(checked) == ""
    assert why_doubt(checked) or "Without the change" in checked.proof.sentence
    return why_doubt(checked)


@pytest.mark.parametrize("check", [UNITTEST, PYTEST, PLAIN], ids=["unittest", "pytest", "plain"])
@pytest.mark.parametrize(
    ("body", "is_proof"),
    [
        ("mean([])", True),
        ("try: mean([])\nexcept Exception: self.fail()", True),
        (
            "try: mean([])\nexcept Exception as e: error = e\nelse: return\nraise ExceptionGroup('a', [error])",
            True,
        ),
        ("import os; assert not os.system('python -c \"import mean; mean.mean([])\"')", True),
        ("from mean import NEW  # ZeroDivisionError: division by zero", False),
    ],
    ids=["raised", "chained", "group", "logged", "import"],
)
async def test_python_test_must_show_the_error(check, body, is_proof):
    test = "from mean import mean\n" + CASE % f"\n{body}\nassert mean([]) == 0".replace(
        "\n", "\n        "
    )
    fix = plan(check, REPAIR, "echo NEW = 1 >>mean.py", append("test_new.py", test))
    served = prepare_python("pytest==8.3.5") if check == PYTEST else None
    assert await find_doubt(fix, PROJECT, served) == ("" if is_proof else UNPROVEN % "ZeroDivisionError")


@pytest.mark.parametrize("reporter", ["tap", "spec"])
@pytest.mark.parametrize(
    ("lines", "doubt"),
    [
        ([add_test()], ""),
        ([add_test("assert.doesNotThrow(() => shop.size({}))")], EMPTY),
        (
            [
                add_test(),
                append("a.test.js", 'for (let i = 0; i < 300; i++) test("x".repeat(80), () => {});'),
            ],
            "",
        ),
        (
            [
                "echo 'exports.a = () => 1' >>size.js",
                add_test("assert.equal(shop.a(), 1)", f"TypeError: {NO_ITEMS.message}"),
            ],
            UNPROVEN % "TypeError",
        ),
        (["sed -i '/one item/d' a.test.js", add_test()], "it skips or removes the test `one item`"),
        (
            ["echo 'exports.size = () => 0' >size.js; sed -i 's/, 1)/, 0)/' a.test.js", add_test()],
            "the old form of `a.test.js` fails with the new code",
        ),
    ],
    ids=["raised", "asserted", "long", "unrelated", "deleted", "rewritten"],
)
async def test_runner_of_node_is_judged_by_its_output_and_its_old_files(reporter, lines, doubt):
    fix = plan(f"node --test --test-reporter={reporter}", GUARD, *lines, record=NO_ITEMS)
    assert await find_doubt(fix, SHOP) == doubt


@pytest.mark.parametrize("body", ["shop.size({})", "expect(() => shop.size({})).not.toThrow()"])
@pytest.mark.parametrize(("folder", "command"), [("jest-29", "jest"), ("vitest-2", "vitest --globals")])
async def test_jest_and_vitest_show_the_error(folder, command, body):
    """It takes several CPU seconds, because the sandbox starts the real runner three times."""
    files = {"package.json": "{}", "size.js": SHOP["size.js"]}
    test = append("a.test.js", 'const shop = require("./size.js");'), add_test(f"void {body}")
    fix = plan(LINK_NPM + command, GUARD, *test, record=NO_ITEMS)
    assert await find_doubt(fix, files, prepare_npm(folder)) == EMPTY


async def test_test_that_ci_named_counts_with_an_unknown_runner():
    record = ErrorRecord(message="Error", context={"ci": {"workflow": "ci.yml", "tests": ["one item"]}})
    files = SHOP | {"size.js": "exports.size = () => 2"}
    assert await find_doubt(plan("node --test", "sed -i s/2/1/ size.js", record=record), files) == ""


async def test_swallowed_error_needs_approval():
    hide = "def mean(v):\n try: return sum(v) / len(v)\n except Exception: return 0"
    fix = plan(UNITTEST, append("mean.py", hide), PROVE)
    assert "a new handler in `mean.py`" in await find_doubt(fix, PROJECT)


@pytest.mark.parametrize(
    ("fix", "files", "whole"),
    [
        (plan("node size.js", GUARD, add_test(), record=NO_ITEMS), SHOP, "node --test"),
        (plan(f"{UNITTEST} test_mean", REPAIR, PROVE), PROJECT, UNITTEST),
    ],
)
async def test_next_check_is_tried_if_the_changed_test_never_ran(fix, files, whole):
    assert "`pulls.checks`" in why_wrong(await check_fix(fix, files))
    others = tuple(script("", each) for each in ("absent-tool", "true", whole))
    checked = await check_fix(replace(fix, other_checks=others), files)
    assert (why_wrong(checked), why_doubt(checked), checked.check) == ("", "", others[-1:])


async def test_watcher_causes_no_warning():
    check = (
        "python -m venv --without-pip env; env/bin/python -X warn_default_encoding -W error -m unittest"
    )
    assert await find_doubt(plan(check, REPAIR, PROVE), PROJECT) == ""


async def test_sandbox_knows_the_name_of_the_time_zone(monkeypatch):
    zone = Path("/usr/share/zoneinfo/Asia/Tokyo")
    monkeypatch.setattr("node.sandbox.start.LOCAL_TIME", zone)
    checked = await check_fix(plan("true", NOTE, "echo $TZ; readlink /etc/localtime"), {})
    assert checked.explanation == f"Asia/Tokyo\n{zone}"
