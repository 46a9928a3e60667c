"""`aggregator pulls try`, with the real sandbox and a package index on loopback."""

import json
import os
import random
import subprocess
import sys
from importlib import import_module

import pytest

from aggregator.pulls.fix import Change, Fix, Load
from node import sandbox
from node.sandbox.folder import pack_folder
from node.sandbox.inside.files import is_ignored
from tests import forked
from tests.fleet.package_index import package_index
from tests.integration.projects import INDEX, changed_files, check_fix
from tests.isolation import own_variables
from tests.needs import needs_sandbox
from tests.packages import QUICK_VENV

TRACE = 'Traceback (most recent call last):\n  File "/srv/jobs.py", line 1, in <module>\n    pass\n'
MISSING = TRACE + "ModuleNotFoundError: No module named 'arrow'\n"
DEPOT = {"jobs.py": "import arrow\n", "requirements.txt": "six==1.0\n"}
TOUCH = {
    "fixer": "",
    "title": "",
    "reason": "",
    "changes": (Change("new", b""),),
    "check": (("test", "-e", "new"),),
}


def write(folder, files):
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text)


def git(folder, *arguments, given=""):
    command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments]
    return subprocess.run(command, cwd=folder, input=given, text=True, capture_output=True).stdout


def run(folder, error, *options, **variables):
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        **own_variables(),
        **forked.ENVIRONMENT,
        "AGGREGATOR_PULLS_ENVIRONMENT": ",".join(variables),
        **variables,
    }
    command = [sys.executable, "-m", "aggregator", "pulls", "try", "--checkout", str(folder), *options]
    return forked.run(
        command, cwd=forked.ROOT, env=environment, given=error, timeout=sandbox.LIMITS.seconds
    )


def attempt(folder, files, error, *options, **variables):
    write(folder, files)
    done = run(folder, error, "--json", *options, **variables)
    assert done.returncode == 0, done.stderr
    answer = json.loads(done.stdout)
    return answer["fix"] and answer["fix"]["diff"], answer["reason"]


@pytest.fixture(scope="module")
def index():
    releases = [
        ("arrow", "1.2", "arrow", "old = 1"),
        ("arrow", "2.0", "arrow"),
        ("arrow", "3.0", "arrow", "", "Requires-Dist: six>=2"),
        ("arrow", "4.0", "arrow", "", "Requires-Python: >=3.10"),
    ]
    with package_index({"six": ("1.0", "six")}, *releases) as url:
        yield url


@pytest.mark.long
def test_diff_comes_from_the_history_and_applies(tmp_path):
    git(tmp_path, "init")
    for text in ("arrow==0.9\nsix==1.0", "six==1.0"):
        write(tmp_path, DEPOT | {"requirements.txt": text})
        git(tmp_path, "add", ".")
        git(tmp_path, "commit", "-m", "change")
    record = json.dumps({"message": "No module named 'arrow'", "stack_trace": MISSING}, indent=2)
    diff, reason = attempt(tmp_path, {}, f"\ufeff{record}", "--no-check")
    assert "comes from the history" in reason
    assert git(tmp_path, "status", "--short") == ""
    git(tmp_path, "apply", given=diff)
    assert (tmp_path / "requirements.txt").read_text() == "six==1.0\narrow==0.9\n"


@pytest.mark.long
def test_reason_and_wrong_input_are_explained(tmp_path):
    diff, reason = attempt(tmp_path, DEPOT | {"Pipfile": ""}, MISSING)
    assert diff is None
    assert "unsupported layout: Pipenv" in reason
    done = run(tmp_path, "{broken")
    assert (done.returncode, "must have one record" in done.stderr) == (2, True)


@pytest.mark.long
@needs_sandbox
def test_resolver_respects_the_oldest_python_and_the_other_pins(tmp_path, index):
    """It takes several CPU seconds, because the real pip resolves and installs in each run of the check."""
    project = '[project]\nrequires-python = ">=3.8"\ndependencies = ["six==1.0"]\n'
    files = {"jobs.py": "import arrow\nraise OSError('no database')\n", "pyproject.toml": project}
    diff, reason = attempt(tmp_path, files | QUICK_VENV, MISSING, PIP_INDEX_URL=index)
    assert '"arrow==2.0"' in diff
    assert all(words in reason for words in ("is a guess", "does not prove", "no database"))


@pytest.mark.slow
@needs_sandbox
def test_older_major_version_is_chosen_if_the_file_needs_it(tmp_path, index):
    diff, reason = attempt(
        tmp_path, DEPOT | {"jobs.py": "from arrow import old\n"}, MISSING, PIP_INDEX_URL=index
    )
    assert "+arrow==1.2\n" in diff
    assert "`jobs.py` loads" in reason


@pytest.mark.long
@needs_sandbox
def test_sandbox_finds_the_release_that_removed_a_name(tmp_path):
    """It takes several CPU seconds, because the real pip installs each release that the search tries."""
    releases = [("tide", f"1.{minor}", "tide", "old = 1" * (minor < 2)) for minor in range(4)]
    files = {"jobs.py": "from tide import old\n", "requirements.txt": "tide>=1\n"} | QUICK_VENV
    with package_index({}, *releases) as url:
        diff, _ = attempt(
            tmp_path,
            files,
            TRACE + "ImportError: cannot import name 'old' from 'tide'",
            PIP_INDEX_URL=url,
        )
    assert "+tide>=1,<1.2\n" in diff


@pytest.mark.slow
@needs_sandbox
def test_application_of_express_4_gets_express_4_despite_its_prepare_script(tmp_path):
    manifest = {"scripts": {"prepare": "lefthook install"}, "dependencies": {"ws": "^8.0.0"}}
    files = {
        "web.js": "require('express')().get('/:id?', () => {}).listen(0)\n",
        "package.json": json.dumps(manifest),
    }
    diff, _ = attempt(
        tmp_path, files, "Error: Cannot find module 'express'\nRequire stack:\n- /srv/web.js", **INDEX
    )
    assert '"express": "^4.' in diff


@needs_sandbox
async def test_file_is_loaded_without_network_and_without_pidfd(monkeypatch):
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    load = Load(
        "a.py", "arrow", ("python3", "-c", "import socket; socket.socketpair(); socket.socket()")
    )
    checked = await check_fix(Fix(**TOUCH, load=load), {})
    assert checked.passed_after
    assert "Network is unreachable" in checked.notes[0]


@needs_sandbox
async def test_package_that_lacks_a_needed_name_fails_the_check():
    load = Load("a.py", "json", ("python3", "-c", "from json import gone"))
    checked = await check_fix(Fix(**TOUCH, load=load), {})
    assert not checked.passed_after
    assert "cannot import name 'gone'" in checked.output


@pytest.mark.long
@needs_sandbox
async def test_missing_python_is_named():
    assert "uses Python 3.98" in (await check_fix(Fix(**TOUCH, pythons=("3.98",)), {})).notes[0]
    with pytest.raises(sandbox.SandboxError, match=r"lacks Python 3\.98"):
        await check_fix(Fix(**TOUCH, pythons=("3.98",)), {}, ("false",))


async def test_refusal_by_apparmor_has_its_remedy(tmp_path, monkeypatch):
    write(
        tmp_path,
        {"bwrap": "#!/bin/sh\necho 'bwrap: setting up uid map: Permission denied' >&2\nexit 1\n"},
    )
    (tmp_path / "bwrap").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "{ userns, }` to /etc/apparmor.d/bwrap" in await sandbox.why_not()


@needs_sandbox
async def test_ignored_files_stay_out_unless_they_are_committed():
    edit = ("sh", "-c", "mkdir out; echo 1 | tee out/a run.log kept.log")
    checked = await check_fix(
        Fix(**TOUCH, edit=(edit,)), {".gitignore": "/out/\r\n*.log\r\n", "kept.log": ""}
    )
    assert set(changed_files(checked)) == {"new", "kept.log"}


@pytest.mark.long
def test_gitignore_is_read_as_git_reads_it(tmp_path):
    choose = random.Random(1)
    rules = "a a/ /a b/* *.c !*.c !b **/b a/** a/**/x.c /*.c !a/b/ [ab]/y ? #y y/ * !*/".split()  # noqa: SIM905
    paths = [
        folder + name for folder in ("", "a/", "b/", "a/b/", "b/a/", "a/a/b/") for name in ("x.c", "y")
    ]
    write(tmp_path, dict.fromkeys(paths, ""))
    git(tmp_path, "init")
    for _ in range(60):
        files = {f"{folder}.gitignore": "\n".join(choose.sample(rules, 3)) for folder in ("", "a/")}
        write(tmp_path, files)
        assert [path for path in paths if is_ignored(str(tmp_path), path)] == git(
            tmp_path, "check-ignore", *paths
        ).split(), files


def test_much_data_does_not_make_a_repository_too_large(tmp_path, monkeypatch):
    monkeypatch.setattr(import_module("node.sandbox.check"), "MAX_DATA", 1000)
    monkeypatch.setattr(import_module("node.sandbox.check"), "MAX_TEXTS", 8000)
    write(tmp_path / "depot", DEPOT | {f"corpus/{number}.csv": "x" * 900 for number in range(20)})
    pack_folder(tmp_path / "depot", tmp_path / "archive")
    assert DEPOT.items() <= sandbox.read_checkout(tmp_path / "archive").files.items()
