"""The first commands work for a user who is not root, even in a shell without `XDG_RUNTIME_DIR`."""

import fcntl
import json
import os
import pty
import shutil
import struct
import subprocess
import sys
import termios
from contextlib import contextmanager

import pytest

from tests.fleet.harness import PATIENCE, ROOT
from tests.fleet.shop import eventually
from tests.integration.programs import PATIENT
from tests.integration.run_cli import Home
from tests.isolation import own_variables

CRASH = "import aggregator; aggregator.install(service='oven', on_absent='drop'); 1 / 0"


class Shell:
    """It has an empty home directory and an empty `/run` that it cannot write to."""

    def __init__(self, home, *mounts):
        self.home = home
        if os.path.isdir("/etc/error-aggregator"):
            mounts += ("--tmpfs", "/etc/error-aggregator")
        self.prefix = [
            *("bwrap", "--dev-bind", "/", "/", "--tmpfs", "/run", "--tmpfs", "/var/lib", *mounts),
            *("--remount-ro", "/run", "--unshare-user", "--uid", "4321", "--gid", "4321"),
            *("--die-with-parent", sys.executable),
        ]
        self.environment = {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": str(ROOT),
            "HOME": str(home),
            "AGGREGATOR_SPOOL": str(home / "spool"),
            "AGGREGATOR_NETWORK_ENABLED": "false",
            "AGGREGATOR_GITHUB_API_URL": "http://127.0.0.1:9",
        }

    def python(self, *arguments, **variables):
        return subprocess.run(
            [*self.prefix, *arguments],
            env=self.environment | variables,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )

    def run(self, *arguments, **variables):
        return self.python("-m", "aggregator", *arguments, **variables)

    @contextmanager
    def running_node(self):
        command = [*self.prefix, "-m", "aggregator", "node"]
        with subprocess.Popen(command, env=self.environment, stderr=subprocess.DEVNULL) as node:
            try:
                # A command costs too much to repeat it while the node loads.
                eventually(lambda: any(self.home.rglob("control.sock")), "the node has its socket")
                eventually(lambda: self.run("errors").returncode == 0, "the node answers")
                yield
            finally:
                node.kill()


@pytest.fixture
def home(tmp_path_factory):
    folder = tmp_path_factory.mktemp("h")  # The path of a socket must be short.
    if not shutil.which("bwrap") or Shell(folder).python("-c", "").returncode:
        pytest.skip("needs bubblewrap and user namespaces")
    return folder


@pytest.mark.long
def test_node_commands_and_library_find_each_other_without_a_runtime_directory(home):
    """This is expensive because each command of the other user needs a new interpreter."""
    shell = Shell(home)
    assert "This machine is ready" in shell.run("init").stdout
    (home / "login").mkdir()
    shells = [{}, {"XDG_RUNTIME_DIR": "/run/user/0"}, {"XDG_RUNTIME_DIR": str(home / "login")}]
    with shell.running_node():
        assert (home / ".local/state/error-aggregator/run/ingest.sock").is_socket()
        for count, variables in enumerate(shells, 1):
            shell.python("-c", CRASH, PYTHONPATH=f"{PATIENT}:{ROOT}", **variables)
            rows = json.loads(shell.run("errors", "--json", **variables).stdout)
            assert [row["count"] for row in rows] == [count]
            assert shell.run("doctor", "--offline", **variables).returncode == 0
        assert "which is already running" in shell.run("init").stdout


@pytest.mark.long
def test_commands_find_the_node_that_a_login_session_has_started(home):
    (home / "login").mkdir()
    login, other = (Shell(home, "--bind", str(home / "login"), "/run/user/4321") for _ in range(2))
    login.environment["XDG_RUNTIME_DIR"] = "/run/user/4321"
    login.run("init")
    with login.running_node():
        assert other.run("errors").returncode == 0


@pytest.mark.long
def test_user_without_a_node_still_uses_the_service(home):
    shell = Shell(home, "--dir", "/run/error-aggregator")
    assert "/run/error-aggregator/control.sock" in shell.run("errors").stderr


@pytest.mark.long
def test_init_and_doctor_say_if_the_node_cannot_create_its_sockets(home):
    shell = Shell(home)
    shell.environment["AGGREGATOR_SOCKET"] = "/run/oven/ingest.sock"
    started, examined = shell.run("init"), shell.run("doctor", "--offline")
    assert (started.returncode, examined.returncode) == (1, 1)
    assert "cannot create its sockets in /run/oven" in started.stdout
    assert "this account cannot create it" in examined.stdout


@pytest.mark.long
async def test_second_init_knows_whether_issues_are_on(tmp_path):
    home = Home(tmp_path, AGGREGATOR_NETWORK_ENABLED="false")
    assert "currently off" in (await home.run("init")).out
    await home.run("config", "set", "filing.issues", "true")
    assert "already on" in (await home.run("init")).out
    await home.run("pause")
    assert "currently paused" in (await home.run("init")).out


@pytest.mark.long
def test_long_error_message_wraps_on_a_terminal_but_not_in_a_pipe(tmp_path):
    command = [sys.executable, "-m", "node.cli", "--socket", str(tmp_path / "none"), "errors"]
    options = {"env": {"HOME": str(tmp_path), **own_variables()}, "cwd": ROOT, "timeout": PATIENCE}
    piped = subprocess.run(command, capture_output=True, text=True, **options).stderr
    ours, theirs = pty.openpty()
    with open(ours, "rb", buffering=0) as screen, open(theirs, "wb") as terminal:
        fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("4H", 24, 30, 0, 0))
        subprocess.run(command, stderr=terminal, **options)
        shown = screen.read(4096).decode()
    assert shown.split() == piped.split()
    assert len(shown.splitlines()) > len(piped.splitlines())
    assert all(len(line) <= 30 or " " not in line or "`" in line for line in shown.splitlines())
