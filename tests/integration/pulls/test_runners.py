"""The real pytest, Django, Jest and Vitest report each test, however the check starts them."""

import json
from contextlib import nullcontext

import pytest

from aggregator.pulls.checks.judge import why_wrong
from aggregator.pulls.checks.suggest import suggest_check
from aggregator.pulls.fix import Comparison, use_environment
from tests.integration.npm_packages import INSTALL, serve_installed
from tests.integration.projects import check_fix
from tests.integration.pulls.fixers.test_engine import PROVE, REPAIR
from tests.integration.pulls.test_workplace import RED, plan
from tests.needs import needs_sandbox

pytestmark = [pytest.mark.long, needs_sandbox]

PYTEST = "pytest==8.3.5"
PYTHON = {
    "shop.py": "",
    "test_a.py": """import pytest
def test_red(): assert False
@pytest.mark.parametrize("value", ["a b", __file__])
def test_values(value): pass
def test_lost(): pass
""",
    "Makefile": "test:\n\tPYTHONPATH=. pytest -qx -n2\n",
    "tox.ini": f"[testenv]\nskip_install = true\ndeps = {PYTEST}\ncommands = pytest -x\n",
}
CHANGE = r"""
pytest --version
echo 'RATE = 1' >shop.py
printf 'from shop import RATE\ndef test_new(): assert RATE\n' >test_b.py
sed -i 's/^def test_lost/@pytest.mark.xfail\n&/' test_a.py
"""


@pytest.mark.parametrize(
    "lines",
    [
        (*use_environment("tests", PYTEST, "pytest-xdist==3.6.1"), "make test"),
        ("pip install -q tox==4.23.2", "tox -e py"),
        ("pip install -q uv==0.8.22", "uv venv", f"uv pip install {PYTEST}", "uv run pytest"),
    ],
    ids=["make", "tox", "uv"],
)
async def test_pytest_is_compared_test_by_test(lines):
    checked = await check_fix(plan("\n".join(lines), CHANGE), PYTHON)
    assert why_wrong(checked) == ""
    assert checked.comparison == Comparison(
        ("test_b.py::test_new",), (), ("test_a.py::test_red",), ("test_a.py::test_lost",)
    )


async def test_parallel_runner_of_django_is_compared_test_by_test():
    check = "pip install -q django==5.1.4 tblib==3.0.0; python -m django test --settings conf --parallel 2 --failfast"
    checked = await check_fix(plan(check, REPAIR, PROVE), RED | {"conf.py": ""})
    assert why_wrong(checked) == ""
    assert checked.comparison == Comparison(("test_empty.Test.test_empty",), (), ("test_a.T.test_it",))


@pytest.mark.parametrize(
    ("packages", "command"),
    [
        ({"jest": "29.7.0"}, "NODE_OPTIONS=--no-warnings jest --bail"),
        ({"jest": "30.2.0"}, "jest --silent"),
        ({"vitest": "2.1.9"}, "vitest --globals --bail 1"),
        ({"vitest": "4.0.8", "vite": "6.4.1"}, "vitest run --globals --reporter=dot"),
    ],
)
async def test_jest_and_vitest_are_compared_test_by_test(packages, command):
    """The last case also installs its packages in the sandbox, as the check of a real project does."""
    files = {
        "package.json": json.dumps({"scripts": {"test": command}, "devDependencies": packages}),
        "a.test.js": "test('red', () => expect(1).toBe(2)); describe('cart', () => { it('lost', () => {}) })",
    }
    change = f"""{next(iter(packages))} --version; echo 'exports.rate = 1' >shop.js; sed -i 's/it(/it.skip(/' a.test.js
        echo 'const shop = require("./shop.js"); test("new", () => expect(shop.rate).toBe(1))' >b.test.js"""
    source = nullcontext((INSTALL, {})) if "vite" in packages else serve_installed(packages)
    with source as (install, variables):
        checked = await check_fix(plan(f"{install} && npm test", change), files, **variables)
    assert why_wrong(checked) == ""
    assert [each.path for each in checked.changes] == ["a.test.js", "b.test.js", "shop.js"]
    assert checked.comparison == Comparison(
        ("b.test.js > new",), (), ("a.test.js > red",), ("a.test.js > cart > lost",)
    )


@pytest.mark.parametrize(("yarn", "protocol"), [("1.22.22", "file"), ("4.19.0", "portal")])
async def test_results_are_read_if_a_script_of_yarn_replaces_node_options(yarn, protocol):
    """Yarn downloads one small package through the node's proxy, and links a Jest that is already installed.

    To download Jest, Yarn 4 would open hundreds of connections, and it fails if the registry drops one of them.
    """
    manifest = {
        "packageManager": f"yarn@{yarn}",
        "scripts": {"test": "NODE_OPTIONS=--no-warnings jest"},
        "devDependencies": {"jest": f"{protocol}:vendor/node_modules/jest", "is-number": "7.0.0"},
    }
    files = {
        "package.json": json.dumps(manifest),
        "a.test.js": "test('green', () => { require('is-number') })",
    }
    tools = suggest_check(files | {"yarn.lock": ""}).rpartition("\n")[0]
    with serve_installed({"jest": "29.7.0"}) as (install, variables):
        check = f"""{tools}
            (mkdir vendor; cd vendor; {install}; cd node_modules/jest; npm pkg delete dependencies)
            registry=$(npm config get registry); export YARN_NPM_REGISTRY_SERVER="${{registry%/}}"
            export YARN_ENABLE_IMMUTABLE_INSTALLS=false YARN_NODE_LINKER=node-modules
            export NODE_PATH="$PWD/vendor/node_modules"
            yarn install; yarn test"""
        checked = await check_fix(plan(check, edit=()), files, **variables)
    assert (checked.cannot_run, checked.tests_run) == ("", 1)


async def test_tool_that_cannot_be_installed_is_named_with_the_words_of_its_installer():
    manifest = {"packageManager": "yarn@3.99.0", "scripts": {"test": "jest"}}
    files = {"package.json": json.dumps(manifest), "yarn.lock": ""}
    checked = await check_fix(plan(suggest_check(files)), files)
    assert "No matching version found for @yarnpkg/cli-dist@3.99.0" in checked.cannot_run
    assert "cannot install yarn@3.99.0" in checked.cannot_run
