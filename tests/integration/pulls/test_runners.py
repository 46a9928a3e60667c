"""The real pytest, Django, Jest and Vitest report each test, however the check starts them.

A comparison takes several CPU seconds, because the sandbox starts the runner four times.
"""

import json

import pytest

from aggregator.pulls.checks.judge import why_wrong
from aggregator.pulls.checks.suggest import suggest_check
from aggregator.pulls.fix import Comparison
from tests.integration.projects import check_fix
from tests.integration.pulls.fixers.test_engine import PROVE, REPAIR
from tests.integration.pulls.test_workplace import RED, plan
from tests.needs import needs_sandbox
from tests.packages import TESTS
from tests.packages.prepared import LINK_NPM, prepare_npm, prepare_python, unpack
from tests.packages.registry import publish_fetched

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
    "tox.ini": f"""[testenv]
skip_install = true
allowlist_externals = sh
commands_pre = sh -c '{unpack("{env_dir}")}'
commands = pytest -x
""",
}
CHANGE = r"""
pytest --version
echo 'RATE = 1' >shop.py
printf 'from shop import RATE\ndef test_new(): assert RATE\n' >test_b.py
sed -i 's/^def test_lost/@pytest.mark.xfail\n&/' test_a.py
"""
# Python starts once in the new environment, as it does when pip installs there, and so the watcher gets into it.
ENVIRONMENT = f"""python3 -m venv --without-pip "$TMPDIR/tests"; . "$TMPDIR/tests/bin/activate"
python -c pass; {unpack("$VIRTUAL_ENV")}"""
TOOLS = unpack("~/.local")


def install_once(packages):
    """Returns shell commands with which all runs of a check share one installation and its bytecode."""
    return f"""shared="$XDG_CACHE_HOME/packages"
        test -e "$shared" || pip install -q --target "$shared" {packages}
        export PATH="$PATH:$shared/bin" PYTHONPATH="$PYTHONPATH:$shared\""""


@pytest.mark.parametrize(
    ("prepared", "check"),
    [
        ((PYTEST, "pytest-xdist==3.6.1"), f"{ENVIRONMENT}; make test"),
        ((PYTEST, "tox==4.23.2"), f"{TOOLS}; VIRTUALENV_NO_SEED=1 tox -e py --no-list-dependencies"),
        ((), f"{install_once('uv==0.8.22')}; uv venv; uv pip install {PYTEST}; uv run pytest"),
    ],
    ids=["make", "tox", "uv"],
)
async def test_pytest_is_compared_test_by_test(prepared, check):
    served = prepare_python(*prepared) if prepared else None
    checked = await check_fix(plan(check, CHANGE), PYTHON, served=served)
    assert why_wrong(checked) == "", checked.cannot_run
    assert checked.comparison == Comparison(
        ("test_b.py::test_new",), (), ("test_a.py::test_red",), ("test_a.py::test_lost",)
    )


async def test_parallel_runner_of_django_is_compared_test_by_test():
    install = install_once("django==5.1.4 tblib==3.0.0")
    check = f"{install}; python -m django test --settings conf --parallel 2 --failfast"
    checked = await check_fix(plan(check, REPAIR, PROVE), RED | {"conf.py": ""})
    assert why_wrong(checked) == ""
    assert checked.comparison == Comparison(("test_empty.Test.test_empty",), (), ("test_a.T.test_it",))


@pytest.mark.parametrize(
    ("folder", "command", "is_downloaded"),
    [
        ("jest-29", "NODE_OPTIONS=--no-warnings jest --bail", False),
        ("jest-30", "jest --silent", False),
        ("vitest-2", "vitest --globals --bail 1", False),
        ("vitest-4", "vitest run --globals --reporter=dot", False),
        pytest.param("vitest-4", "vitest run --globals", True, marks=pytest.mark.slow),
    ],
)
async def test_jest_and_vitest_are_compared_test_by_test(folder, command, is_downloaded):
    """The slow case installs its runner from the real registry, as the check of a real project does."""
    manifest = json.loads((TESTS / "packages" / folder / "package.json").read_text())
    files = {
        "package.json": json.dumps(
            {"scripts": {"test": command}, "devDependencies": manifest["dependencies"]}
        ),
        "a.test.js": "test('red', () => expect(1).toBe(2)); describe('cart', () => { it('lost', () => {}) })",
    }
    runner = folder.partition("-")[0]
    change = f"""{runner} --version; echo 'exports.rate = 1' >shop.js; sed -i 's/it(/it.skip(/' a.test.js
        echo 'const shop = require("./shop.js"); test("new", () => expect(shop.rate).toBe(1))' >b.test.js"""
    install = "npm install --prefer-offline --no-audit" if is_downloaded else LINK_NPM
    fix = plan(f"{install}\nnpm test", change)
    checked = await check_fix(fix, files, served=prepare_npm(folder), online=is_downloaded)
    assert why_wrong(checked) == ""
    assert [each.path for each in checked.changes] == ["a.test.js", "b.test.js", "shop.js"]
    assert checked.comparison == Comparison(
        ("b.test.js > new",), (), ("a.test.js > red",), ("a.test.js > cart > lost",)
    )


async def test_files_that_npm_installs_are_no_part_of_the_change():
    files = {"package.json": json.dumps({"dependencies": {"is-number": "7.0.0"}}), "shop.js": ""}
    fix = plan("npm install && node -r is-number shop.js", "ls package-lock.json node_modules >shop.js")
    checked = await check_fix(fix, files, served=publish_fetched("is-number"))
    assert ([each.path for each in checked.changes], checked.left_out) == (["shop.js"], ())
    assert b"is-number" in checked.changes[0].content


@pytest.mark.parametrize(("yarn", "protocol"), [("1.22.22", "file"), ("4.19.0", "portal")])
async def test_results_are_read_if_a_script_of_yarn_replaces_node_options(yarn, protocol):
    """Yarn downloads one small package through the node's proxy, and links a Jest that is already installed."""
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
    check = f"""{tools}
        (mkdir vendor; cd vendor; {unpack()}; cd node_modules/jest; npm pkg delete dependencies)
        export YARN_ENABLE_IMMUTABLE_INSTALLS=false YARN_NODE_LINKER=node-modules
        export NODE_PATH="$PWD/vendor/node_modules"
        yarn install; yarn test"""
    served = prepare_npm("jest-29") | publish_fetched("yarn", "@yarnpkg/cli-dist", "is-number")
    checked = await check_fix(plan(check, edit=()), files, served=served)
    assert (checked.cannot_run, checked.tests_run) == ("", 1), checked.output_before


async def test_tool_that_cannot_be_installed_is_named_with_the_words_of_its_installer():
    manifest = {"packageManager": "yarn@3.99.0", "scripts": {"test": "jest"}}
    files = {"package.json": json.dumps(manifest), "yarn.lock": ""}
    checked = await check_fix(
        plan(suggest_check(files)), files, served=publish_fetched("@yarnpkg/cli-dist")
    )
    assert "No matching version found for @yarnpkg/cli-dist@3.99.0" in checked.cannot_run
    assert "cannot install yarn@3.99.0" in checked.cannot_run
