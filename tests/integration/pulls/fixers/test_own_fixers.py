"""Commands in the file of patterns."""

import re

import pytest

from aggregator.ci.logs.own_commands import name_fixer
from aggregator.ci.logs.patterns import read_patterns
from aggregator.pulls.fix import Checkout, NoFix
from aggregator.pulls.proposing.propose import FIXER
from aggregator.records.record import ErrorRecord
from node.ci.cli.analyze import analyze
from node.cli.command import Cli
from node.cli.settings.config_import import import_settings
from node.config import ConfigError, load
from node.config.fleet import require_shared
from node.pulls.tasks.own_fixers import with_own_fixers
from tests.integration.run_cli import Home
from tests.needs import needs_sandbox

TABLE = "[stale]\npattern = '(\\w+) is out of date'\n"
COMMAND, CHECK = "command = ['make', '\\1', '$1']\n", "check = ['make', 'verify']\n"
FULL = TABLE + COMMAND + CHECK


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        (COMMAND, "a command needs a check"),
        (CHECK, "a check needs the command"),
        (CHECK + "command = 'make all'", 'not a string; write command = ["make", "all"]'),
        (COMMAND + "check = 'a && b'", 'write check = ["sh", "-ec", "a && b"]'),
        (CHECK + "command = ['make all']", 'write command = ["make", "all"]'),
        (CHECK + "command = ['a', '&&', 'b']", '["sh", "-ec", "a && b"]'),
        (CHECK + "command = ['A=1', 'make']", '["sh", "-ec", "A=1 make"]'),
        (CHECK + "command = []", "begins with a program"),
        (CHECK + "command = ''", "begins with a program"),
        (CHECK + "command = ['make', 4]", "a list of strings"),
        (CHECK + 'command = ["a\\u0000"]', "null character"),
    ],
)
def test_mistake_names_the_table_and_the_remedy(lines, message):
    with pytest.raises(ValueError, match=rf"^\[stale\]: .*{re.escape(message)}"):
        read_patterns(TABLE + lines)


def search(folder, text, line="api is out of date", **facts):
    (folder / "patterns.toml").write_text(text)
    loaded = load(None, {"HOME": str(folder), "AGGREGATOR_CI_PATTERNS": str(folder / "patterns.toml")})
    job = {"workflow": "ci.yml", "clues": [line], **facts}
    record = ErrorRecord(message=line, logs=[line], context={"ci": job})
    return with_own_fixers(lambda: loaded)(record, Checkout({"run.sh": "#!/bin/sh\n"}))


@needs_sandbox
def test_command_takes_nothing_from_the_record(tmp_path):
    fix = search(tmp_path, FULL, command="make other")
    assert (fix.fixer, fix.edit, fix.check) == (
        "own-stale",
        (("make", "\\1", "$1"),),
        (("make", "verify"),),
    )


@needs_sandbox
def test_only_the_table_that_describes_the_failure_runs(tmp_path):
    assert not search(tmp_path, FULL, "something else", category="stale")
    assert not search(tmp_path, FULL + "fix = false")
    assert not search(tmp_path, "[first]\npattern = 'api'\n" + FULL)
    assert not search(tmp_path, FULL + "fallback = true", category="test_failure")
    assert search(tmp_path, FULL + "fallback = true", category="stale")
    assert search(tmp_path, FULL, "[redacted] is out of date", category="stale")


@needs_sandbox
def test_built_in_fixers_come_second_and_outlast_a_broken_file(tmp_path):
    line, table = "Error: spawn /app/run.sh EACCES", "[mode]\npattern = 'EACCES'\n" + COMMAND
    assert search(tmp_path, table + CHECK, line).fixer == "own-mode"
    assert search(tmp_path, table, line).fixer == "executable"
    with pytest.raises(NoFix, match=r"ci\.patterns"):
        search(tmp_path, table)


def test_each_table_has_its_own_name_that_a_commit_can_carry():
    tables = ("engine", "a b", "a.b", "a-b", "x" * 50, "x" * 51, "!", "")
    assert len({FIXER.search(f"\nFixer: {name_fixer(each)}")[1] for each in tables}) == len(tables)


@pytest.fixture
def cli(tmp_path):
    (tmp_path / "config.toml").touch()
    return Cli(tmp_path / "config.toml", tmp_path / "control.sock", Home(tmp_path).environment())


def test_neither_an_import_nor_the_fleet_brings_a_command(cli, tmp_path):
    other = tmp_path / "other.yml"
    other.write_text("error_patterns:\n  stale: {pattern: old, command: [make], check: [make]}\n")
    done = import_settings(cli, [other], write=True).value
    (file,) = tmp_path.glob("*patterns.toml")
    assert [each.command for each in read_patterns(file.read_text())] == [()]
    assert "error_patterns.*.command" in done.left_out
    with pytest.raises(ConfigError, match="stays on its machine"):
        require_shared("ci.patterns")


def test_analysis_shows_the_command_and_its_check(cli, tmp_path):
    (tmp_path / "own.toml").write_text(FULL)
    (tmp_path / "job.log").write_text("api is out of date\n")
    answer = analyze(cli, str(tmp_path / "job.log"), patterns=tmp_path / "own.toml")
    assert answer.value["fixer"]["check"] == ("make", "verify")
    assert "Command   make '\\1' '$1'\nCheck     make verify" in answer.text
