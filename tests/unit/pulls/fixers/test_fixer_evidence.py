"""Layouts in which the nearest list or the first version is the wrong one, although the check would pass."""

import json
import re

import pytest

from aggregator.base.commands import show
from aggregator.github.calls import OldFile
from aggregator.pulls.fix import Checkout, NoFix
from aggregator.pulls.fixers import search_fix
from aggregator.records.record import ErrorRecord, Frame
from tests.unit.pulls.fixers.test_fixer_layouts import (
    CODE,
    NODE,
    PLAIN,
    POETRY,
    PROJECT,
    added,
    missing,
    unloaded,
)

LIST, DEV, TOML = "requirements.txt", "requirements-dev.txt", "pyproject.toml"
PNPM = "lockfileVersion: '9.0'\n"


@pytest.mark.parametrize(
    ("files", "entries"),
    [
        ({TOML: PROJECT, DEV: "arrow==1.2.3\n"}, ['"arrow>=1.2.3,<2",']),
        (PLAIN | {DEV: "arrow>=1\n"}, ["arrow>=1"]),
        (PLAIN | {DEV: "arrow==1.2.*\n"}, ["arrow==1.2.*"]),
        (PLAIN | {DEV: "arrow<1; python_version<'3.6'\n"}, ["arrow==1.4.0"]),
        (PLAIN | {TOML: POETRY + 'arrow = "^1.1"\n'}, ["arrow>=1.1,<2"]),
        (PLAIN | {TOML: POETRY + 'arrow = "~1.1"\n'}, ["arrow>=1.1,<1.2"]),
        ({TOML: POETRY + '[tool.poetry.group.dev.dependencies]\narrow="^0.17"\n'}, ['arrow = "^0.17"']),
    ],
)
def test_version_of_another_list_keeps_its_meaning(files, entries):
    assert [*added(missing(), CODE | files).values()] == entries


def test_entries_for_all_markers_come_back():
    entries = ['arrow==0.17.0; python_version<"3.8"', 'arrow==1.3.0; python_version>="3.8"']
    history = OldFile("b", LIST, "\n".join(entries)), OldFile("a", LIST, "arrow==0.1")
    assert added(missing(), PLAIN, *history) == {LIST: " ".join(entries)}


@pytest.mark.parametrize(
    ("files", "paths"),
    [
        ({LIST: "-r dev.txt\n", "dev.txt": "-r run.txt\npytest\n", "run.txt": "six\n"}, {"run.txt"}),
        (
            {LIST: "-r run.txt\nruff\n", "run.txt": "six\n", "Dockerfile": "RUN pip install -r run.txt"},
            {"run.txt"},
        ),
        (
            PLAIN | {"ops/Dockerfile": "RUN pip install -r ops/a.txt", "ops/a.txt": "six\nuwsgi\n"},
            {LIST, "ops/a.txt"},
        ),
        (PLAIN | {"Dockerfile.proxy": "RUN pip install -r a.txt", "a.txt": "uwsgi\n"}, {LIST}),
        (
            PLAIN | {"bot/Dockerfile": "RUN pip install -r a.txt", "bot/a.txt": "six\n", "bot/a.py": ""},
            {LIST},
        ),
    ],
)
def test_only_the_lists_of_the_running_program_change(files, paths):
    assert {*added(missing(), CODE | files)} == paths


def test_list_in_the_source_folder_of_a_package_is_left_alone():
    files = {TOML: PROJECT, f"src/{LIST}": "attrs\n", "src/depot/jobs.py": "import arrow\n"}
    assert {*added(missing(), files)} == {TOML}


@pytest.mark.parametrize(
    ("more", "reason"),
    [
        ({"depot/jobs.py": "# /// script\n# dependencies = []\n# ///\nimport arrow\n"}, "in a comment"),
        ({f"depot/{TOML}": '[project]\nname = "depot"\n'}, f"depot/{TOML}"),
        ({"setup.py": "setup(install_requires=read())", LIST: "-e .\npytest\n"}, "not a literal list"),
    ],
)
def test_another_list_is_no_substitute_for_one_that_cannot_be_edited(more, reason):
    with pytest.raises(NoFix, match=reason):
        added(missing(), PLAIN | more)


@pytest.mark.parametrize(
    ("record", "path", "text"),
    [
        (missing(), LIST, "arrow @ git+https://git.example/arrow"),
        (missing(), LIST, "-e git+https://git.example/fork#egg=arrow"),
        (unloaded(), "package.json", '{"dependencies": {"koa": "acme/koa#patched"}}'),
    ],
)
def test_public_package_does_not_replace_a_fork(record, path, text):
    with pytest.raises(NoFix, match="source of its own"):
        added(record, PLAIN | NODE, OldFile("a", path, text))


@pytest.mark.parametrize(
    ("name", "manifest", "version"),
    [
        ("koa", {"overrides": {"koa": "2.1.0"}}, "2.1.0"),
        ("koa", {"devDependencies": {"@types/koa": "^2.3.0"}}, "^2.0.0"),
        ("react-dom", {"dependencies": {"react": "^17.0.2"}}, "^17.0.2"),
        ("express", {"dependencies": {"xss-clean": "^0.1.4"}}, "^4.21.2"),
    ],
)
def test_own_package_json_goes_before_the_version_of_a_library(name, manifest, version):
    files = {
        "src/web.js": f"require('{name}')",
        "package.json": json.dumps(manifest),
        "pnpm-lock.yaml": f"{PNPM}  {name}@30.0.0:\n",
    }
    assert json.loads(added(unloaded(name), files)["package.json"])["dependencies"][name] == version


@pytest.mark.parametrize(
    "lock",
    [
        {
            "pnpm-lock.yaml": f"{PNPM}  .:\n    dependencies:\n      koa:\n        specifier: ~2.1.0\n  koa@3.0.0:\n"
        },
        {
            "package-lock.json": json.dumps(
                {"packages": {"": {"dependencies": {"koa": "~2.1.0"}}}}, indent=2
            )
        },
    ],
)
def test_lock_file_remembers_the_range_of_the_project(lock):
    assert added(unloaded(), NODE | lock) == {"package.json": '"koa": "~2.1.0",'}


def test_package_manager_chooses_among_lock_files():
    files = NODE | {"package-lock.json": "{}", "pnpm-lock.yaml": PNPM}
    with pytest.raises(NoFix, match="different tools"):
        added(unloaded(), files)
    files["package.json"] = '{"packageManager": "pnpm@10.2.0"}'
    assert "pnpm@10.2.0" in show(search_fix(unloaded(), Checkout(files)).edit[0])


@pytest.mark.parametrize(("end", "major"), [("", 2), (".default", 3)])
def test_plain_require_gets_no_es_module(end, major):
    files = NODE | {"src/web.js": f"const fetch = require('node-fetch'){end}\n"}
    assert f'"^{major}.' in added(unloaded("node-fetch"), files)["package.json"]


EXTRA = PROJECT + '[project.optional-dependencies]\ndates = ["arrow>=1.1"]\n'


@pytest.mark.parametrize(
    "files",
    [
        {TOML: EXTRA},
        {TOML: EXTRA, "Dockerfile": "RUN pip install .[web]"},
        {
            "setup.cfg": "[options]\ninstall_requires =\n  six\n[options.extras_require]\nall = arrow>=1.1\n"
        },
        {"setup.py": "setup(install_requires=[\n  'six',\n], extras_require={'all': ['arrow>=1.1']})"},
        PLAIN | {"requirements-gpu.txt": "-r requirements.txt\narrow>=1.1\n"},
        PLAIN | {"requirements/windows.txt": "arrow>=1.1\n", "Dockerfile.arm": "RUN pip install arrow"},
    ],
)
def test_extra_or_list_for_other_machines_gives_only_the_version(files):
    assert [each.strip("'\",") for each in added(missing(), CODE | files).values()] == ["arrow>=1.1"]


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({TOML: EXTRA, "Dockerfile": "RUN uv sync --extra dates"}, "`Dockerfile` already provides"),
        ({LIST: 'arrow; sys_platform == "win32"'}, "only under a condition"),
        (
            PLAIN | {"requirements-gpu.txt": "git+https://example.com/a/arrow.git\n"},
            "a source of its own",
        ),
    ],
)
def test_package_that_comes_in_another_way_gets_a_reason(files, reason):
    with pytest.raises(NoFix, match=reason):
        added(missing(), CODE | files)


@pytest.mark.parametrize("end", ["\n", "\r\n"])
@pytest.mark.parametrize(
    "entry",
    [
        'arrow = { version = "^1"<, optional = true> }',
        'Arrow = {<optional=true, >version = "^1"}',
        '[tool.poetry.dependencies.arrow]\n<optional = true\n>version = "^1"',
    ],
)
def test_optional_package_of_poetry_loses_its_mark_and_leaves_the_extras(entry, end):
    extras = 'a = [<"arrow">]\nb = ["lxml"<, "arrow">]\nc = [\n<  "arrow",\n>  "lxml",\n]\n'
    text = f'{POETRY}lxml = {{version = "*", optional = true}}\n{entry}\n[tool.poetry.extras]\n{extras}'
    before, after = (re.sub(gone, "", text.replace("\n", end)) for gone in ("[<>]", "<[^>]*>"))
    (change,) = search_fix(missing(), Checkout(CODE | {TOML: before})).changes
    assert change.content.decode() == after


def test_module_of_an_extra_keeps_its_package_optional_unless_the_program_always_loads_it():
    files, error = (
        CODE | {TOML: EXTRA, "depot/dates.py": "import arrow\n"},
        missing("arrow", "/srv/depot/dates.py"),
    )
    with pytest.raises(NoFix, match="belongs to the extra `dates`"):
        added(error, files)
    assert added(error, files | {"depot/__init__.py": "from . import dates\n"}) == {
        TOML: '"arrow>=1.1",'
    }


@pytest.mark.long
@pytest.mark.parametrize("path", ["bin/backup", "scripts/backup", "backup.py"])
@pytest.mark.parametrize("folder", ["/usr/bin", "/usr/local/sbin", "/opt/depot/venv/bin"])
def test_script_in_a_system_folder_belongs_to_the_project(path, folder):
    error = missing()
    error.exceptions[0].frames[:] = [Frame(function="<module>", file=f"{folder}/backup", line=2)]
    assert [*added(error, PLAIN | {path: "#!/usr/bin/python3\nimport arrow\n"})] == [LIST]


def test_globally_installed_node_program_belongs_to_the_project():
    files = NODE | {"package.json": '{"name": "depot", "dependencies": {"ws": "^8.1.0"}}'}
    message = "Cannot find module 'koa'\nRequire stack:\n- /usr/lib/node_modules/{}/src/web.js"
    assert [*added(ErrorRecord(message=message.format("depot")), files)] == ["package.json"]
    with pytest.raises(NoFix, match="belongs to a library"):
        added(ErrorRecord(message=message.format("depot/node_modules/other")), files)
