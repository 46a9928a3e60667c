"""`exec`, `follow`, `report -` and failed units, as commands. `make show-install` tries a real systemd."""

import json
import os
import random
import subprocess
import sys
import time

import msgspec
import pytest

from aggregator.client import api
from aggregator.records.record import decode
from aggregator.signature import sign
from node.cli import report
from node.cli.command import Cli, Problem, Usage
from node.cli.running import units
from tests.integration.fake_node import FakeNode
from tests.integration.kit import NOW, ingesting, title
from tests.integration.programs import PATIENT, ROOT, SECONDS, environment
from tests.sender import error, numbered

A = f"'{sys.executable}' -m aggregator"


@pytest.fixture
def node(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node


@pytest.fixture
def options(tmp_path):
    variables = environment(
        tmp_path, PYTHONPATH=f"{PATIENT}:{ROOT}", PATH=f"{tmp_path}:{os.environ['PATH']}"
    )
    return {"shell": True, "cwd": tmp_path, "env": variables}


@pytest.fixture
def shell(options):
    return lambda text, data=b"": subprocess.run(
        text, input=data, capture_output=True, timeout=SECONDS, **options
    )


def signed(record):
    return sign(decode(msgspec.msgpack.encode(record)))


def stand_in(path, text):
    path.write_text(f"#!/bin/sh\ncat <<'END'\n{text}\nEND\n")
    path.chmod(0o755)


@pytest.mark.long
def test_exec_passes_data_on_and_keeps_none_of_it(shell, node):
    data = random.Random(1).randbytes(2_000_000)
    assert shell(f"{A} exec --severity Critical -- sh -c 'cat; exit 3'", data).stdout == data
    (record,) = node.wait_records(1)
    assert (record["message"], record.get("logs"), record["severity"]) == ("", None, "critical")


@pytest.mark.long
def test_exec_keeps_the_order_of_two_outputs_in_one_file(shell):
    done = shell(f"{A} exec -- sh -c 'for n in $(seq 200); do echo a; echo b >&2; done' 2>&1")
    assert done.stdout == b"a\nb\n" * 200


@pytest.mark.long
def test_exec_leaves_a_terminal_to_the_command(options):
    outer, inner = os.openpty()
    with open(outer), open(inner):
        assert subprocess.run(f"{A} exec -- test -t 1", stdout=inner, **options).returncode == 0


@pytest.mark.long
def test_exec_ends_at_a_closed_pipe_and_fails_at_a_full_disk(shell, node):
    assert shell(f"{A} exec -- yes | head -1").stdout == b"y\n"
    assert shell(f"{A} exec -- echo data >/dev/full").returncode == 1
    (record,) = node.wait_records(1)
    assert record["message"] == "cannot write standard output: No space left on device"


@pytest.mark.long
def test_a_silent_command_learns_that_nobody_reads(shell):
    wait = "import select; p = select.poll(); p.register(1, 0); print(1, flush=True); p.poll()"
    assert shell(f"{A} exec -- '{sys.executable}' -c '{wait}' | head -1").stdout == b"1\n"


@pytest.mark.long
def test_exec_does_not_wait_for_a_busy_background_process(options):
    command = f"{A} exec -- sh -c 'yes & head -c 300000 /dev/zero'"
    with subprocess.Popen(command, stdout=subprocess.PIPE, **options) as process:
        deadline = time.monotonic() + SECONDS
        while process.poll() is None:
            assert time.monotonic() < deadline
            process.stdout.read(16_384)
            time.sleep(0.005)
        assert process.returncode == 0
        assert len(process.stdout.read(1_000_000)) == 1_000_000  # `yes` runs on


@pytest.mark.long
def test_exec_names_the_test_that_failed(shell, node, tmp_path):
    (tmp_path / "test_mill.py").write_text(
        "def test_weigh():\n    print('RYE'.lower())\n    assert 2 == 3\n"
    )
    shell(f"PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {A} exec -- '{sys.executable}' -m pytest")
    (record,) = node.wait_records(1)
    assert record["message"] == "test_weigh: assert 2 == 3"
    assert "rye" not in record["logs"]


@pytest.mark.long
def test_one_exception_is_one_error_through_each_entrance(shell, node, tmp_path, monkeypatch):
    (tmp_path / "mill.py").write_text(
        "import sys, aggregator\nif sys.argv[1:]: aggregator.install()\n"
        "class Mill:\n    def weigh(self):\n        return int('rye')\nMill().weigh()\n"
    )
    mill = f"'{sys.executable}' mill.py"
    shell(f"{mill} library; {A} exec -- {mill}; {mill} 2>log; (cat log; echo next sack) | {A} follow")
    with open(tmp_path / "log") as log:
        monkeypatch.setattr(sys, "stdin", log)
        records = [*node.wait_records(3), report.read_input()]
    assert len({signed(record).name for record in records}) == 1


@pytest.mark.long
def test_report_keeps_the_end_of_a_long_log(tmp_path, monkeypatch):
    (tmp_path / "log").write_text("INFO fine\n" * 99_000 + "ERROR: the silo is full\n")
    with open(tmp_path / "log") as log:
        monkeypatch.setattr(sys, "stdin", log)
        assert report.read_input()["message"] == "the silo is full"


@pytest.mark.long
def test_follow_reports_while_the_log_stays_open(options, node):
    with subprocess.Popen(
        f"exec {A} follow --service mill", stdin=subprocess.PIPE, bufsize=0, **options
    ) as process:
        process.stdin.write(b"ERROR jam\n")
        (record,) = node.wait_records(1)
        process.terminate()
        assert process.wait(SECONDS) == 0
    assert (record["message"], record["service"]) == ("jam", "mill")


@pytest.mark.long
def test_follow_loses_and_combines_nothing_in_a_burst(shell, node):
    messages = [f"sack {number} burst" for number in range(700)]
    shell(f"{A} follow", "".join(f"ERROR {each}\n" for each in messages).encode())
    assert [record["message"] for record in node.wait_records(700)] == messages


@pytest.mark.long
def test_follow_keeps_the_processes_of_a_unit_apart(shell, node, tmp_path):
    lines = [
        (1, "TypeError: damp", 6),
        (2, list(b"\x1b[1mjam"), 3),
        (1, "    at run (/srv/a.js:1:2)", 6),
    ]
    entries = [
        {"_PID": a, "MESSAGE": b, "PRIORITY": c, "_SYSTEMD_UNIT": "mill@2.service"} for a, b, c in lines
    ]
    stand_in(tmp_path / "journalctl", "\n".join(map(json.dumps, entries)))
    assert shell(f"{A} follow --unit mill@2").returncode == 0
    found = {(record["service"], signed(record).title) for record in node.wait_records(2)}
    assert found == {("mill", "TypeError: damp in a.run"), ("mill", "Error: jam")}


@pytest.fixture
def systemd(options, monkeypatch):
    for name in ("PATH", "AGGREGATOR_SOCKET", "AGGREGATOR_SPOOL"):
        monkeypatch.setenv(name, options["env"][name])
    monkeypatch.setattr(units, "SETTLE_SECONDS", 0)
    yield
    api.uninstall()


@pytest.mark.long
@pytest.mark.parametrize(
    ("result", "code", "status", "expected"),
    [
        ("exit-code", 1, 3, "mill failed: cannot open the silo"),
        ("core-dump", 3, 11, "mill crashed: invalid memory access (SIGSEGV)"),
        ("oom-kill", 2, 9, "mill ran out of memory: it was killed (SIGKILL)"),
        ("timeout", 2, 15, "mill timed out: systemd stopped it"),
    ],
)
def test_a_failed_unit_is_a_job_with_its_result(node, systemd, tmp_path, result, code, status, expected):
    stand_in(
        tmp_path / "systemctl",
        f"Result={result}\nExecMainCode={code}\nExecMainStatus={status}\nInvocationID=ab",
    )
    stand_in(
        tmp_path / "journalctl",
        '{"MESSAGE": "cannot open the silo"}\n{"MESSAGE": "Failed to start", "_COMM": "systemd"}',
    )
    units.report(Cli(environment={}), "mill")
    (record,) = node.wait_records(1)
    assert (signed(record).title, record["ended"], record["context"]["result"]) == (
        expected,
        True,
        result,
    )


def test_a_unit_that_has_reported_its_failure_is_not_reported_again(node, systemd, tmp_path):
    stand_in(tmp_path / "journalctl", '{"MESSAGE": "Reported", "AGGREGATOR_STATUS": "1"}')
    monitor = {"MONITOR_SERVICE_RESULT": "exit-code", "MONITOR_INVOCATION_ID": "ab"}
    for status, is_new in (("1", False), ("2", True)):
        cli = Cli(environment={**monitor, "MONITOR_EXIT_STATUS": status})
        assert units.report(cli, "mill").value == {"reported": is_new}
    assert [record["type"] for record in node.wait_records(1)] == ["mill failed with status 2"]


async def test_a_record_does_not_count_if_another_reporter_was_first(tmp_path):
    late = {"unless_since": NOW - 10}
    records = [error(1), error(1) | late, error(2) | late, error(2) | late]
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered(records))
        while await talker.answer() != {"ack": 4}:
            pass
        assert node.counts() == {title(1): 1, title(2): 2}


def test_units_are_turned_on_and_off(systemd, tmp_path):
    cli, folder = Cli(environment={"XDG_CONFIG_HOME": str(tmp_path)}), tmp_path / "systemd/user"
    stand_in(tmp_path / "systemctl", "LoadState=not-found")
    with pytest.raises(Problem, match="does not exist"):
        units.enable(cli, ["mil"], user=True)
    with pytest.raises(Usage, match="name of a service"):
        units.enable(cli, ["mill.timer"], user=True)
    units.enable(cli, [], every=True, user=True)
    units.disable(cli, ["mill"], user=True)
    is_on = {path.parent.name: "OnFailure=" in path.read_text() for path in folder.glob("*/*")}
    assert [is_on[f"{name}.d"] for name in ("service", "mill.service", units.TEMPLATE)] == [
        True,
        False,
        False,
    ]
    units.disable(cli, [], every=True, user=True)
    assert {path.name for path in folder.iterdir()} == {units.TEMPLATE, units.WATCHER}
