"""A program says that its failure is reported only if it is, and names the fix if permissions prevent it."""

import contextlib
import grp
import os
import socket
import subprocess
import sys

import pytest

from aggregator.client import access
from aggregator.reporters.job import read_outputs
from node.store import database
from tests.integration.fake_node import FakeNode
from tests.integration.powers import without_powers
from tests.integration.programs import SECONDS, environment, run

PRELUDE = """
import aggregator, os, sys
from aggregator.client import client, journal, settings
journal.SOCKET, settings.SYSTEM_SPOOL = "journal", "shared"
if os.access("ingest.sock", os.W_OK):
    client.WAIT_SECONDS = 20
"""
CRASH = "aggregator.install()\nraise ValueError('no rate')"
PROGRAMS = {
    "crash": CRASH,
    "captured before": "aggregator.install()\ntry: 1 / 0\nexcept Exception: aggregator.capture(); raise",
    "watched": "with aggregator.watch(): 1 / 0",
    "exec": "from aggregator.reporters.exec.command import run; sys.exit(run(['false']))",
}
GROUP = os.getgid() or 1


@pytest.fixture
def node(tmp_path):
    """A node of the system, as a unit with DynamicUser=yes sees it."""
    for name in ("shared", "home"):
        (tmp_path / name).mkdir(0o500)
    with FakeNode(tmp_path / "ingest.sock") as node:
        os.chown(node.path, -1, GROUP)
        node.path.chmod(0o060)
        yield node


def fail(folder, code, **variables):
    """Returns whether the program has marked its failure as reported, and its lines on permissions."""
    unit = {"INVOCATION_ID": "ab", "AGGREGATOR_SPOOL": "", "AGGREGATOR_REPORTED": "mark", **variables}
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as journal:
        journal.bind(str(folder / "journal"))
        done = subprocess.run(
            without_powers([sys.executable, "-c", PRELUDE + code]), env=environment(folder, **unit), cwd=folder,
            capture_output=True, text=True, timeout=SECONDS, check=False,
        )  # fmt: skip
        note = b""
        with contextlib.suppress(BlockingIOError):
            note = journal.recv(4096, socket.MSG_DONTWAIT)
    assert done.returncode == 1, done.stderr
    is_marked = b"AGGREGATOR_STATUS=1\n" in note
    assert (folder / "mark").exists() == is_marked
    return is_marked, [line for line in done.stderr.splitlines() if access.DENIED in line]


@pytest.mark.parametrize("program", PROGRAMS)
@pytest.mark.parametrize("allowed", ["ingest.sock", "shared"])
@pytest.mark.long
def test_a_failure_is_marked_if_the_node_or_its_spool_has_it(tmp_path, node, program, allowed):
    (tmp_path / allowed).chmod(0o700)
    assert fail(tmp_path, PROGRAMS[program]) == (True, [])
    assert len(node.records) + len(list(tmp_path.glob("shared/*.spool"))) == 1


@pytest.mark.parametrize("program", PROGRAMS)
@pytest.mark.parametrize("home", [0o500, 0o700])
@pytest.mark.long
def test_a_program_without_access_prints_the_fix_and_marks_nothing(tmp_path, node, program, home):
    (tmp_path / "home").chmod(home)
    is_marked, (line,) = fail(tmp_path, PROGRAMS[program])
    assert not is_marked
    assert f"SupplementaryGroups={grp.getgrgid(GROUP).gr_name} " in line


@pytest.mark.long
def test_a_running_program_prints_the_fix_once_and_flush_accepts_any_spool(tmp_path, node):
    (tmp_path / "home").chmod(0o700)
    code = "del os.environ['INVOCATION_ID']; end = os._exit; aggregator.install()\n"
    code += "aggregator.report('a'); aggregator.report('b'); end(1 if aggregator.flush() else 2)"
    _, (line,) = fail(tmp_path, code)
    assert "Add its account to the group" in line


@pytest.mark.long
def test_the_spool_of_a_users_own_node_counts(tmp_path, node):
    (tmp_path / "error-aggregator").mkdir()
    (tmp_path / "error-aggregator" / database.NAME).touch()
    assert fail(tmp_path, CRASH, XDG_STATE_HOME=str(tmp_path)) == (True, [])


@pytest.mark.long
def test_a_refused_error_is_not_marked(tmp_path, node):
    node.path.chmod(0o600)
    node.manners.refuse = "too large"
    assert fail(tmp_path, CRASH) == (False, [])


@pytest.mark.long
def test_an_error_that_is_dropped_without_a_node_is_not_marked(tmp_path):
    assert fail(tmp_path, CRASH, AGGREGATOR_ON_ABSENT="drop") == (False, [])


@pytest.mark.long
def test_the_fix_is_not_taken_for_the_error_of_a_program(tmp_path):
    line = f"{access.DENIED} Add SupplementaryGroups=error-aggregator to its unit."
    assert read_outputs(["the silo is empty", line]).reason == "the silo is empty"
    (tmp_path / "log").write_text(line + "\n")
    code = f"""
        import os
        from aggregator.reporters.follow import command as follow
        os.dup2(os.open("{tmp_path}/log", os.O_RDONLY), 0)
        follow.main([])
    """
    assert run(tmp_path, code).returncode == 0
    assert not (tmp_path / "spool").exists()
