"""An old import path gives the same objects as the new one."""

import subprocess
import sys
from importlib import import_module

import pytest

from node.cli.app import find, make_parser
from tests.fleet.harness import ROOT
from tests.surface.old_paths import ALIASES, OLD_PATHS


def run(code):
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def test_moved_module_is_the_new_one():
    for old, parts in OLD_PATHS.items():
        path = ROOT / old.replace(".", "/")
        module, found = import_module(old), [import_module(each) for each in parts]
        if len(found) == 1 and not path.is_dir() and not path.with_suffix(".py").exists():
            assert module is found[0]
            assert module.__spec__.name == parts[0]


def test_module_that_has_left_the_library_is_the_new_one():
    assert len(ALIASES) == 34
    for old in ALIASES:
        module = import_module(old)
        assert module.__name__.startswith("aggregator.reporters.")
        assert module is import_module(module.__name__)


@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "home"),
    [
        ("from aggregator.client import follow as found", "aggregator.reporters.follow.command"),
        ("from aggregator.client.exec import run as found", "aggregator.reporters.exec.command"),
        ("import aggregator.client.hosts.container as found", "aggregator.reporters.exec.container"),
        ("import node.jobs.perform; found = node.jobs.perform.drive", "node.tasks.perform"),
        ("from aggregator.issues import stale as found", "aggregator.issues.life.stale"),
        ("from aggregator.issues.due import judge as found", "aggregator.issues.due.verdict"),
        ("from aggregator.pulls.rules import match_rule as found", "aggregator.output.categories"),
        ("from node.api.schemas import *; found = PullRow", "node.pulls.schemas"),
        ("from node.cli.operate import ban as found", "node.cli.fleet.bans"),
    ],
)
def test_each_form_of_import_works_as_the_first_one(code, home):
    assert run(f"{code}; print(getattr(found, '__module__', found.__name__))") == home


def test_unknown_paths_and_names_fail_as_usual():
    with pytest.raises(ModuleNotFoundError, match=r"node\.jobs\.missing"):
        import_module("node.jobs.missing")
    assert not hasattr(import_module("node.api.schemas"), "Missing")


@pytest.mark.long
def test_library_loads_no_finder():
    library = "aggregator.__main__, aggregator.client.api, aggregator.reporters.follow.command"
    assert run(f"import sys, {library}; print('aggregator.upgrade.names' in sys.modules)") == "False"


@pytest.mark.long
def test_each_verb_names_the_present_file_of_its_function():
    verbs = [make_parser()]
    for verb in verbs:
        verbs += verb.commands.values()
        if named := verb.get_default("run"):
            function = find(named)
            assert f"{function.__module__}.{function.__name__}" in (named, f"node.cli.{named}")
