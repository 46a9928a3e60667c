"""`aggregator exec` as the main process of a unit. The test plays systemd, and a process group stands for the unit."""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import sys
import textwrap

import pytest

from aggregator.client import cgroup
from aggregator.reporters.exec import notify_relay
from tests.integration.fake_node import FakeNode
from tests.integration.programs import SECONDS, environment

EXEC = """
import os, signal, sys
from aggregator.reporters.exec.options import execute
from aggregator.client import client, journal
journal.SOCKET = "journal"
if os.path.exists("ingest.sock"):
    client.WAIT_SECONDS = 20
for number in signal.SIGINT, signal.SIGQUIT, signal.SIGHUP:  # a shell's background job ignores them
    signal.signal(number, signal.SIG_DFL)
os.environ.update({name: str(os.getpid()) for name, value in os.environ.items() if value == "OWN"})
if "LISTEN_FDS" in os.environ:
    os.dup2(0, 3)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
sys.exit(execute(sys.argv[1:], use_config=None))
"""
PRELUDE = """
import os, signal, socket, sys
def notify(text, *descriptors):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.connect(os.environ["NOTIFY_SOCKET"])
        socket.send_fds(sender, [text.encode()], descriptors)
"""
PRINTS_SIGNALS = """
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    print(os.getpid())
    while True:
        print(int(signal.sigwait(signal.valid_signals())))
"""


@pytest.fixture
def unit(tmp_path):
    """Starts Python code under `exec`. A variable with the value OWN gets the id of `exec`."""
    started = []

    def start(code, stdin=subprocess.PIPE, **variables):
        command = [sys.executable, "-uc", PRELUDE + textwrap.dedent(code)]
        variables = {"INVOCATION_ID": "ab", "SYSTEMD_EXEC_PID": "OWN", **variables}
        process = subprocess.Popen(
            [sys.executable, "-c", EXEC, *command], env=environment(tmp_path, **variables), cwd=tmp_path,
            stdin=stdin, stdout=subprocess.PIPE, start_new_session=True,
        )  # fmt: skip
        started.append(process)
        return process

    yield start
    for process in started:
        with process, contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


def listen(address):
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
    listener.bind(str(address).replace("@", "\0"))
    listener.settimeout(SECONDS)
    return listener


def receive(listener):
    """The text, its sender and its descriptors."""
    text, extras, _, _ = listener.recvmsg(4096, 4096)
    return text.decode(), *(struct.unpack_from("i", data)[0] for _, _, data in extras)


def read_number(process):
    return int(process.stdout.readline())


@pytest.mark.long
@pytest.mark.parametrize("prefix", ["", "@"])
def test_all_notifications_come_from_the_main_process(unit, tmp_path, prefix):
    address = f"{prefix}{tmp_path}/n"
    code = """
        notify(f"READY=1\\nMAINPID={os.getpid()}\\nMAINPIDFDID=7")
        for step in range(30):
            notify(f"STATUS={step}")
    """
    with listen(address) as systemd:
        main = unit(code, NOTIFY_SOCKET=address)
        texts = [f"MAINPID={main.pid}\nREADY=1", *(f"STATUS={step}" for step in range(30))]
        assert [receive(systemd) for _ in texts] == [(text, main.pid) for text in texts]
    assert main.wait(SECONDS) == 0


@pytest.mark.long
def test_a_notification_carries_its_descriptor_and_exec_keeps_no_copy(unit, tmp_path):
    code = """
        reader, writer = os.pipe()
        notify("BARRIER=1", writer)
        os.close(writer)
        sys.exit(int(open(reader).read()))
    """
    with listen(tmp_path / "n") as systemd:
        main = unit(code, NOTIFY_SOCKET=str(tmp_path / "n"))
        with open(receive(systemd)[2], "w") as barrier:
            barrier.write("0")
    assert main.wait(SECONDS) == 0


@pytest.mark.long
def test_the_socket_for_notifications_is_removed_after_a_stop(unit, tmp_path):
    main = unit("print(os.environ['NOTIFY_SOCKET']); signal.pause()", NOTIFY_SOCKET=str(tmp_path / "n"))
    path = main.stdout.readline().strip()
    assert os.path.exists(path)
    os.killpg(main.pid, signal.SIGTERM)
    assert (main.wait(SECONDS), os.path.exists(path)) == (-signal.SIGTERM, False)


def test_a_unit_that_can_write_nowhere_still_notifies(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path / "missing"))
    monkeypatch.setattr(notify_relay, "FOLDERS", ())
    relay = notify_relay.NotifyRelay(str(tmp_path / "n"))
    with listen(tmp_path / "n") as systemd, relay.running(os.getpid()):
        systemd.sendto(b"READY=1", relay.address.replace("@", "\0"))
        assert receive(systemd)[0] == "READY=1"


@pytest.mark.long
def test_the_command_owns_the_passed_socket_and_the_watchdog(unit):
    code = """
        own = sorted(name for name, value in os.environ.items() if value == str(os.getpid()))
        os.write(3, " ".join([*own, os.environ.get("LISTEN_PIDFDID", "")]).encode())
        os.close(3)
        signal.pause()
    """
    ours, passed = socket.socketpair()
    with passed:
        unit(code, passed, LISTEN_FDS="1", LISTEN_PID="OWN", WATCHDOG_PID="OWN", LISTEN_PIDFDID="0")
    ours.settimeout(SECONDS)
    with ours, ours.makefile() as answer:
        assert answer.read().split() == ["LISTEN_PID", "SYSTEMD_EXEC_PID", "WATCHDOG_PID"]


# Two SIGTERMs may arrive as one, but two real-time signals never do.
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGRTMIN])
@pytest.mark.long
def test_each_stop_reaches_the_command_once(unit, number):
    def kill_from_script(pid, number):
        subprocess.run(["sh", "-c", f"kill -{number} {pid}"], check=True)

    main = unit(PRINTS_SIGNALS)
    read_number(main)
    for send in (os.killpg, os.kill, kill_from_script):  # KillMode=control-group, mixed, and ExecStop=
        send(main.pid, number)
        assert read_number(main) == number
        kill_from_script(main.pid, signal.SIGRTMAX)  # a copy would arrive before this
        assert read_number(main) == signal.SIGRTMAX


@pytest.mark.parametrize("send", [os.kill, os.killpg])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGABRT])
@pytest.mark.long
def test_exec_ends_by_the_signal_of_systemd_and_leaves_nothing(unit, tmp_path, send, number):
    main = unit("print(0); signal.pause()")
    read_number(main)
    send(main.pid, number)
    assert main.wait(SECONDS) == -number
    assert not (tmp_path / "spool").exists()
    with pytest.raises(ProcessLookupError):
        os.killpg(main.pid, 0)


@pytest.mark.parametrize(("status", "is_error"), [(0, False), (143, False), (3, True)])
@pytest.mark.long
def test_a_command_that_handles_the_stop_keeps_its_status(unit, tmp_path, status, is_error):
    main = unit(
        f"signal.pthread_sigmask(signal.SIG_BLOCK, [15]); print(0); signal.sigwait([15]); sys.exit({status})"
    )
    read_number(main)
    os.killpg(main.pid, signal.SIGTERM)
    assert (main.wait(SECONDS), (tmp_path / "spool").exists()) == (status, is_error)


@pytest.mark.parametrize("number", [signal.SIGSEGV, signal.SIGKILL])
@pytest.mark.long
def test_a_crash_is_reported_and_noted_as_systemd_sees_it(unit, tmp_path, number):
    with FakeNode(tmp_path / "ingest.sock") as node, listen(tmp_path / "journal") as journal:
        assert unit(f"signal.raise_signal({number})").wait(SECONDS) == -number
        assert node.wait_records(1)[0]["context"]["exit_status"] == -number
        assert f"AGGREGATOR_STATUS={-number}\n" in receive(journal)[0]


@pytest.mark.long
def test_a_broken_pipe_stays_a_failure_of_the_unit(unit):
    assert unit("signal.signal(13, signal.SIG_DFL); signal.raise_signal(13)").wait(SECONDS) == 141


@pytest.mark.long
def test_exec_in_a_script_of_a_unit_changes_neither_variables_nor_status(unit, tmp_path):
    code = "print(os.environ['WATCHDOG_PID'], os.environ['NOTIFY_SOCKET']); signal.raise_signal(15)"
    script, address = str(os.getpid()), str(tmp_path / "n")
    inner = unit(code, SYSTEMD_EXEC_PID=script, WATCHDOG_PID=script, NOTIFY_SOCKET=address)
    assert (inner.stdout.read().decode().split(), inner.wait(SECONDS)) == ([script, address], 143)


def test_a_process_that_has_left_the_unit_is_recognised(tmp_path, monkeypatch):
    monkeypatch.setattr(cgroup, "CGROUP", f"{tmp_path}/{{}}")
    for name, group in {"self": "/a", "1": "/a", "2": "/a/b", "3": "/ab"}.items():
        (tmp_path / name).write_text(f"1:cpu:/\n0::{group}\n")
    assert [pid for pid in range(5) if cgroup.is_in_our_group(pid)] == [1, 2]
