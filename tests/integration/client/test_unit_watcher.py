"""The watcher of failed services, with a stand-in for the journal. `make show-install` tries a real systemd."""

import os
import time

import pytest

from aggregator.client.machine import MachineGauge
from aggregator.client.shown import ShownExceptions
from aggregator.reporters.units.choice import WATCHER
from aggregator.reporters.units.runs import FAILED
from node.cli.command import Cli
from node.cli.running import units
from node.ops.doctor.units import check_watcher
from tests.integration.client.journals import THEN, Machine, position
from tests.integration.fake_node import FakeNode, read_spool


@pytest.fixture
def machine(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("AGGREGATOR_SOCKET", str(tmp_path / "ingest.sock"))
    monkeypatch.setenv("AGGREGATOR_SPOOL", str(tmp_path / "spool"))
    monkeypatch.setattr(units, "SETTLE_SECONDS", 0)
    monkeypatch.setattr("aggregator.client.transport.ANSWER_SECONDS", 60)
    machine = Machine(tmp_path)
    machine.choose("service")
    return machine


@pytest.fixture
def records(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node.records


@pytest.mark.long
def test_only_a_recent_failure_gets_the_usage_of_the_disk(machine, records, monkeypatch):
    def measure(with_read_only_mounts):
        return 99 if with_read_only_mounts else None

    monkeypatch.setattr("aggregator.client.machine.measure_fullest_disk", measure)
    monkeypatch.setattr("aggregator.client.machine.GAUGE", MachineGauge())
    machine.crash(1, __REALTIME_TIMESTAMP=f"{int(time.time()) - 60}000000")
    machine.crash(2, __REALTIME_TIMESTAMP=f"{int(time.time()) + 600}000000")
    machine.choose("service", since=0)
    machine.watch()
    assert [each.get("machine_facts") for each in records] == [None, {"disk": "99"}]


@pytest.mark.long
def test_each_run_counts_once_however_often_it_is_seen(machine, records):
    machine.crash(1)
    machine.crash(2)
    machine.log(2, "Failed", MESSAGE_ID=FAILED, UNIT="mill.service", UNIT_RESULT="start-limit-hit")
    monitor = {"MONITOR_SERVICE_RESULT": "start-limit-hit", "MONITOR_INVOCATION_ID": f"{2:032x}"}
    units.report(Cli(environment=monitor), "mill")
    machine.watch()
    machine.watch()
    found = [(each["message"], each["time"], each["context"]["result"]) for each in records]
    assert found == [("cannot open the silo", THEN, "exit-code")] * 2
    assert f"--cursor={position(6)}" in machine.cursor().arguments()


@pytest.mark.long
@pytest.mark.parametrize("process", ["Main", "Control"])
def test_a_run_that_has_reported_itself_is_left_out(machine, records, process):
    machine.log(1, "Reported", _PID="7", _COMM="python", AGGREGATOR_STATUS="3")
    machine.crash(1, process=process)
    machine.crash(2, "oven.service", process)
    machine.watch()
    assert [each["service"] for each in records] == ["oven"]


def test_only_entries_of_the_manager_are_believed(machine, records):
    own = {"_PID": "9", "_UID": str(os.getuid()), "_SYSTEMD_USER_UNIT": "init.scope"}
    for run, writer in enumerate(
        [own | {"_UID": "4711"}, own | {"_SYSTEMD_USER_UNIT": "a.service"}, own]
    ):
        machine.crash(run, USER_UNIT=f"oven{run}.service", USER_INVOCATION_ID=f"{run:032x}", **writer)
    machine.watch(user=True)
    machine.watch()
    assert [each["service"] for each in records] == ["oven2"]


@pytest.mark.long
def test_the_most_specific_choice_decides_from_its_time_on(machine, records):
    machine.choose("oven@.service", units.NO_REPORT)
    machine.choose("oven@2.service")
    machine.choose("late.service", since=THEN + 1)
    machine.choose("alias.service", units.NO_REPORT)
    machine.install("systemctl", "case $* in *real.service) echo real.service alias.service; esac")
    for run, name in enumerate(["mill", "oven@1", "oven@2", "late", "real"]):
        machine.crash(run, f"{name}.service")
    machine.crash(9, "data.mount")
    machine.watch()
    assert [each["context"]["unit"] for each in records] == ["mill.service", "oven@2.service"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("unit", "started", "name"),
    [
        ("run-u3", "Started run-u3.service - /bin/cat /srv/o'clock.", "cat"),
        ("run-r" + "c" * 32, "Starting /usr/bin/python3 /opt/sift.py...", "sift.py"),
        ("run-p12-i13", 'Started [systemd-run] /bin/sh -c "cd /srv && ./sift.sh".', "sift.sh"),
        ("run-u4", "Started Nightly work.", "grind"),
        ("run-backup", "Started /bin/cat.", "run-backup"),
    ],
)
def test_a_generated_name_gives_way_to_that_of_the_program(machine, records, unit, started, name):
    machine.log(1, started)
    machine.crash(1, f"{unit}.service")
    machine.watch()
    assert [each["type"] for each in records] == [f"{name} failed"]


def test_the_cursor_waits_until_node_or_spool_has_the_failure(machine, tmp_path):
    machine.crash(1)
    (tmp_path / "spool").touch()
    with pytest.raises(ConnectionError):
        machine.watch()
    assert f"--since=@{THEN}.000000" in machine.cursor().arguments()
    (tmp_path / "spool").unlink()
    machine.watch()
    ((session, spooled),) = map(read_spool, (tmp_path / "spool").iterdir())
    assert (session.hex(), len(spooled)) == (f"{1:032x}", 1)


def test_failures_are_reported_if_the_cursor_cannot_be_stored(machine, records, tmp_path, capsys):
    (tmp_path / "cursor").mkdir()
    machine.crash(1)
    machine.watch()
    assert len(records) == 1
    assert "cannot write" in capsys.readouterr().err


def test_an_unusable_cursor_is_named_and_replaced(machine, tmp_path):
    for text in ("", "\0é", position(1)[:50], position(1, time.time() + 86_400)):
        (tmp_path / "cursor").write_text(text)
        cursor = machine.cursor()
        assert cursor.path in cursor.problem
        cursor.save()
        assert not machine.cursor().problem


def test_enabling_again_starts_the_watcher_and_keeps_the_time(machine, tmp_path):
    machine.install("systemctl", 'echo "$*" >"$0.last"')
    path, cli = machine.choose("mill.service"), Cli(environment={"XDG_CONFIG_HOME": str(tmp_path)})
    units.enable(cli, ["mill"], user=True)
    assert path.stat().st_mtime == THEN - 1
    assert (tmp_path / "systemctl.last").read_text() == f"--user enable --now {WATCHER}\n"


@pytest.mark.parametrize(
    ("script", "remedy"),
    [
        ("echo ActiveState=active", ""),
        ("echo ActiveState=inactive", f"systemctl --user enable --now {WATCHER}"),
        ("echo LoadState=not-found", "aggregator units enable --user, with the same services as before"),
        ("exit 1", f"systemctl --user status {WATCHER}"),
    ],
)
def test_doctor_says_how_to_start_the_watcher(machine, script, remedy):
    machine.install("systemctl", script)
    assert check_watcher(user=True).mend == remedy


def test_traceback_that_the_library_has_reported_does_not_count_again(machine, records, monkeypatch):
    def note(_, names):
        machine.log(1, "Reported", _PID="7", _COMM="mill", AGGREGATOR_STATUS=names)

    monkeypatch.setenv("INVOCATION_ID", "1")
    monkeypatch.setattr("aggregator.client.journal.note_reported", note)
    trace = 'Traceback (most recent call last):\n  File "mill.py", line 3, in grind\nKeyError: 17'
    for run in (1, 2):
        machine.log(run, trace, _PID="7", _COMM="mill")
        machine.crash(run)
    shown = ShownExceptions()
    shown.add("KeyError", "17", "", lambda: True)
    shown.tell_supervisor()
    machine.watch()
    assert len(records) == 1
