"""The tests depend neither on the machine's installation nor on the developer's shell."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from aggregator.client.settings import Settings, socket_paths, spool_directory
from node.cli.running.doctor import SYSTEM_CONTROL
from node.config import load, places
from node.ingest.sockets import PATH_CHARS
from node.sandbox.start import SOCKET as SANDBOX_SOCKET
from tests import forked
from tests.base_directory import FAILED, remove_old_runs
from tests.isolation import NOWHERE, own_variables
from tests.short_paths import find_short_parent

INNER_TEST = """
import json, os, tempfile

def test_with_a_name_that_is_longer_than_pytest_keeps(tmp_path):
    seen = {"tmp_path": str(tmp_path), "tempfile": tempfile.gettempdir(), "variables": dict(os.environ)}
    with open("seen.json", "w") as file:
        json.dump(seen, file)
"""


def test_default_paths_never_lead_to_the_installation_of_the_machine():
    environment = {"HOME": f"{NOWHERE}/home"}
    loaded, client = load(None, environment), Settings(environ={})
    node = places(loaded.config, environment, user=0)
    paths = [node.directory, node.ingest, node.control, *node.spools, SYSTEM_CONTROL, SANDBOX_SOCKET]
    paths += [*socket_paths(client, environment), spool_directory(client, environment)]
    assert loaded.path is None
    assert [path for path in paths if not Path(path).is_relative_to(NOWHERE)] == []


def test_fork_does_not_see_the_installation_of_the_machine():
    program = "from node.config.load import SYSTEM_FILE; print(SYSTEM_FILE)\n"
    done = forked.run([sys.executable, "-m", "code"], env=forked.ENVIRONMENT, given=program)
    assert f"{NOWHERE}/etc/error-aggregator/config.toml" in done.stdout


def test_inherited_environment_has_an_empty_settings_file_and_its_own_socket():
    loaded = load(None, os.environ)
    directory = Path(own_variables()["XDG_CONFIG_HOME"]).parent
    node = places(loaded.config, os.environ)
    assert loaded.path.read_text() == ""
    for path in (loaded.path, node.directory, node.control, *node.spools, *socket_paths(Settings())):
        assert Path(path).is_relative_to(directory)


def test_long_directory_for_temporary_files_is_replaced(monkeypatch):
    for usual, parent in (("/a/short", "/a/short"), ("/a/much/longer/path", "/tmp")):
        monkeypatch.setattr(tempfile, "tempdir", usual)
        assert find_short_parent() == parent


def test_only_the_oldest_failed_runs_are_removed(tmp_path):
    for number in range(6):
        (base := tmp_path / f"pytest-0000000{number}").mkdir()
        if number:  # The first run is still going.
            (base / FAILED).touch()
            os.utime(base / FAILED, (number, number))
    remove_old_runs(tmp_path)
    assert sorted(each.name[-1] for each in tmp_path.iterdir()) == ["0", "3", "4", "5"]


@pytest.mark.long
def test_run_ignores_the_shell_has_short_paths_and_removes_its_files(tmp_path):
    (long_tmpdir := tmp_path / ("t" * 100)).mkdir()
    (tmp_path / "test_inner.py").write_text(INNER_TEST)
    foreign = ("GITHUB_TOKEN", "AGGREGATOR_FILING_ISSUES", "AGGREGATOR_SOCKET", "XDG_RUNTIME_DIR")
    shell = dict.fromkeys(foreign, "of the developer") | {"AGGREGATOR_TEST_RELEASE": "kept"}
    shell |= forked.ENVIRONMENT | {"TMPDIR": str(long_tmpdir), "LOGNAME": "n" * 32}
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "-n", "1", "test_inner.py"]
    done = subprocess.run(command, env=shell, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr

    seen = json.loads((tmp_path / "seen.json").read_text())
    assert "of the developer" not in seen["variables"].values()
    assert seen["variables"]["AGGREGATOR_TEST_RELEASE"] == "kept"
    assert seen["tempfile"] == seen["variables"]["TMPDIR"] == "/tmp"
    assert len(f"{seen['tmp_path']}/a-long-name/datagram.sock") <= PATH_CHARS
    assert not Path(seen["tmp_path"]).parents[1].exists()
    assert not Path(seen["variables"]["XDG_CONFIG_HOME"]).parent.exists()
