"""Which log lines come from another machine or an earlier boot."""

import json
import os
import time
from datetime import UTC, datetime, timedelta

import pytest

from aggregator.reporters import foreign
from aggregator.reporters.foreign import ThisMachine

BOOT, OTHER_BOOT = "0123456789abcdef" * 2, "f" * 32
HOUR = timedelta(hours=1)
# `@` stands for the host.
SYSLOG = (
    "%b %e %H:%M:%S @ kernel: [  812.301000] ",
    "%b %d %H:%M:%S @ trainer[71]: ",
    "<3>%b %e %H:%M:%S @ trainer: ",
    "%b %e %H:%M:%S @ kern.err kernel: ",
    "%Y-%m-%dT%H:%M:%S%z @ kernel: ",
    "%Y-%m-%d %H:%M:%S @ kernel: ",
    "%a %Y-%m-%d %H:%M:%S CET @ kernel: ",
    "<3>1 %Y-%m-%dT%H:%M:%S.301%z @ kernel - - - ",
    "%s.301000 @ kernel: ",
    "logs-1  | %b %e %H:%M:%S @ trainer[71]: ",
)
DMESG = (
    "[%a %b %e %H:%M:%S %Y] ",
    "kern  :err   : [%a %b %e %H:%M:%S %Y] ",
    "%Y-%m-%dT%H:%M:%S,301000%z ",
)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """The host gpu-7.example.org, which booted three hours ago."""
    (tmp_path / "boot_id").write_text("01234567-89ab-cdef-0123-456789abcdef\n")
    monkeypatch.setattr(foreign, "BOOT_ID", tmp_path / "boot_id")
    monkeypatch.setattr(foreign, "_find_boot_time", lambda: time.time() - 3 * 3_600)
    named = os.uname_result(("Linux", "gpu-7.example.org", "", "", ""))
    monkeypatch.setattr(os, "uname", lambda: named)
    return ThisMachine()


def write_line(form, host="gpu-7", age=timedelta()):
    return (datetime.now(UTC) - age).astimezone().strftime(form).replace("@", host) + "I/O error"


def test_line_that_names_another_host_is_foreign(machine):
    for form in SYSLOG:
        for host in ("gpu-7", "GPU-7", "gpu-7.example.org", "localhost"):
            assert not machine.is_foreign(write_line(form, host)), (form, host)
        for host in ("gpu-70", "gpu", "gpu-7.example.com", "10.0.0.7"):
            assert machine.is_foreign(write_line(form, host)), (form, host)


def test_line_from_before_the_boot_is_foreign(machine):
    for form in (*SYSLOG, *DMESG):
        assert not machine.is_foreign(write_line(form, age=HOUR)), form
        for age in (5 * HOUR, timedelta(days=300)):
            assert machine.is_foreign(write_line(form, age=age)), (form, age)


def test_line_without_a_host_or_a_certain_time_is_local(machine):
    for start in (
        "",
        "kernel: ",
        "[99999999.301000] ",
        "2001-05-14 18:02:44 ERROR ",
        "Feb 31 18:02:44 gpu-7 kernel: ",
    ):
        assert not machine.is_foreign(f"{start}I/O error"), start


def test_id_of_the_boot_outweighs_the_host_name(machine):
    assert not machine.is_foreign(json.dumps({"_HOSTNAME": "host-9", "_BOOT_ID": BOOT}))
    assert machine.is_foreign(json.dumps({"_HOSTNAME": "gpu-7", "_BOOT_ID": OTHER_BOOT}))
    assert machine.is_foreign(json.dumps({"_HOSTNAME": "host-9"}))
    assert [machine.is_other_boot(each) for each in (BOOT, "", OTHER_BOOT)] == [False, False, True]


def test_container_is_told_the_name_of_its_host(machine, monkeypatch):
    line = write_line(SYSLOG[0], "host-9.example.org")
    assert machine.is_foreign(line)
    assert not ThisMachine("host-9").is_foreign(line)
    monkeypatch.setenv("AGGREGATOR_NODE_NAME", "host-9")
    assert not ThisMachine().is_foreign(line)


@pytest.mark.parametrize(
    ("command", "line", "is_elsewhere"),
    [
        ("./train.sh", "srun: error: gpu-9: task 3: Exited with exit code 1", True),
        ("srun", "srun: error: gpu-9: tasks 0-3: Exited with exit code 1", True),
        ("srun", "srun: error: gpu-7: task 0: Exited with exit code 1", False),
        ("python", "\x1b[36m(Worker pid=123, ip=10.0.0.9)\x1b[0m RuntimeError: lost", True),
        ("python", "(Worker pid=123) RuntimeError: lost", False),
        ("./watch.sh", "[pod/trainer-7/main] RuntimeError: lost", True),
        ("/usr/bin/ssh", "RuntimeError: lost", True),
        ("torchrun", "[rank0]: RuntimeError: lost", False),
    ],
)
def test_command_may_only_relay_the_failure_of_another_machine(machine, command, line, is_elsewhere):
    assert machine.has_failed_elsewhere(command, ["starting", line]) is is_elsewhere
