"""`aggregator follow`: the dry run, the notice, and the position in the journal."""

import json
import os
import signal
import subprocess
import sys
import time
from collections import Counter
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from aggregator.client import journal
from aggregator.reporters.follow.journal_tail import JournalTail
from aggregator.reporters.foreign import BOOT_ID
from tests.fleet.shop import eventually
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import start_command
from tests.integration.programs import PATIENT, ROOT, SECONDS, environment

JOURNALCTL = """
import json, os, signal, sys
if "--follow" not in sys.argv:
    assert "--boot" in sys.argv
    sys.stdout.write(open("past").read() if os.path.exists("past") else "")
    sys.exit()
assert "--merge" in sys.argv  # or else the entries before a reboot are missing
start = next((each[9:] for each in sys.argv if each.startswith("--cursor=")), "")
for line in open("journal"):
    entry = json.loads(line)
    if entry["__CURSOR"] >= start and ("_SYSTEMD_UNIT" in entry) != ("_TRANSPORT=kernel" in sys.argv):
        sys.stdout.write(line)
sys.stdout.flush()
if "ENDLESS" in os.environ:
    signal.pause()
"""
TRACE = ["Traceback (most recent call last):", '  File "mill.py", line 4, in grind', "OSError: damp"]


class Machine:
    def __init__(self, folder):
        self.folder, self.entries = folder, 0
        self.variables = environment(
            folder, PYTHONPATH=f"{PATIENT}:{ROOT}", PATH=f"{folder}:{os.environ['PATH']}"
        )
        (folder / "stand_in.py").write_text(JOURNALCTL)
        (folder / "journalctl").write_text(f"#!/bin/sh\nexec '{sys.executable}' -IS stand_in.py \"$@\"")
        (folder / "journalctl").chmod(0o755)

    def log(self, *messages, **fields):
        """Returns the position of the last one."""
        with (self.folder / "journal").open("a") as file:
            for message in messages:
                self.entries += 1
                position = (
                    f"s={0:032};i={self.entries:04};b={0:032};m={self.entries};t={self.entries};x=1"
                )
                entry = {"MESSAGE": message, "__CURSOR": position}
                print(json.dumps(entry | (fields or {"_SYSTEMD_UNIT": "mill.service"})), file=file)
        return position

    @contextmanager
    def start(self, *arguments, python=(), **variables):
        command = [sys.executable, *python, "-m", "aggregator", "follow", *arguments]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        with start_command(
            command, cwd=self.folder, env=self.variables | variables, text=True, **pipes
        ) as process:
            try:
                yield process
            finally:
                process.kill()

    def run(self, *arguments, given="", status=0, **options):
        with self.start(*arguments, **options) as process:
            out, err = process.communicate(given, SECONDS)
        assert process.returncode == status, err
        return out, err

    def cursors(self):
        return [path.read_text().strip() for path in self.folder.rglob("*.cursor")]


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.fixture
def node(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node


def read_rows(out):
    return [" ".join(line.split()) for line in out.partition("Found ")[0].splitlines()[1:]]


def list_messages(node):
    return [record["message"] for record in node.records for _ in range(record["count"])]


@pytest.mark.parametrize("python", [(), ("-S",)], ids=["node", "client"])
@pytest.mark.long
def test_dry_run_counts_recent_entries_and_leaves_nothing_behind(machine, node, python):
    machine.log(*TRACE, "ERROR sack 17 burst", "ERROR sack 18 burst", "ERROR bad password=Zq7xZq7x")
    before = set(machine.folder.iterdir())
    out, _ = machine.run("--dry-run", "-u", "mill", python=python)
    assert read_rows(out)[0] == "2 mill Error: sack <n> burst"
    assert read_rows(out)[1].startswith("1 mill OSError: damp")
    assert "3 errors in 6 lines" in out
    assert "Zq7x" not in out
    assert ("approximate" in out) == bool(python)
    assert (node.records, set(machine.folder.iterdir())) == ([], before)


@pytest.mark.long
def test_dry_run_pads_a_service_by_its_width(machine):
    out, _ = machine.run("--dry-run", "--service", "決済サービス", given="ERROR jam\n")
    assert out.split("\n")[:2] == ["  TIMES  SERVICE       ERROR", "      1  決済サービス  Error: jam"]


@pytest.mark.long
def test_dry_run_learns_the_patterns_of_a_node(machine):
    log = "".join(f"ERROR could not bill the tenant {each}orth this month\n" for each in "bcdfghjklmnp")
    (row,) = read_rows(machine.run("--dry-run", given=log * 2)[0])
    assert row.startswith("24 log Error: could not bill")


@pytest.mark.long
def test_dry_run_of_an_endless_pipe_shows_errors_at_once_and_the_table_at_a_stop(machine):
    with machine.start("--dry-run") as process:
        print("ERROR jam", file=process.stdin, flush=True)
        assert "1 so far  Error: jam" in process.stderr.readline()
        process.terminate()
        assert read_rows(process.stdout.read()) == ["1 log Error: jam"]


@pytest.mark.parametrize(
    ("lines", "notices"),
    [
        (["oats"], 1),
        (["oats"] * 500, 1),
        (["oats"] * 199 + ["INFO rye"], 0),
        (TRACE + ["oats"] * 300, 0),
    ],
)
@pytest.mark.long
def test_log_without_levels_gets_one_notice(machine, node, lines, notices):
    assert machine.run(given="\n".join(lines))[1].count("--match") == notices


@pytest.mark.long
def test_notice_does_not_wait_for_the_end(machine):
    with machine.start() as process:
        print("oats\n" * 200, end="", file=process.stdin, flush=True)
        assert "first 200 lines" in process.stderr.readline()


@pytest.mark.long
def test_match_is_plain_text_and_the_record_does_not_describe_follow(machine, node):
    assert machine.run("--match", "(!", "--match", "a.e", given="ate\nrye (!)\nsee a.e\n") == ("", "")
    assert list_messages(node) == ["rye (!)", "see a.e"]
    assert set(node.records[0]["context"]) == {"host", "library"}
    assert "--match needs text" in machine.run("--match", "", status=2)[1]


@pytest.mark.long
def test_journal_is_resumed_without_loss_or_repeat(machine, node):
    position = machine.log("ERROR jam")
    with machine.start("-u", "mill", ENDLESS="1") as process:
        eventually(lambda: machine.cursors() == [position], "the position is saved")
        process.send_signal(signal.SIGTERM)
        assert process.wait(SECONDS) == 0
    machine.log("ERROR leak")
    for _ in range(2):
        assert machine.run("-u", "mill.service") == ("", "")
    assert list_messages(node) == ["jam", "leak"]


@pytest.mark.long
def test_position_stays_if_neither_node_nor_spool_has_the_error(machine):
    position = machine.log("ERROR jam")
    machine.run("-u", "mill", AGGREGATOR_ON_ABSENT="drop")
    assert position not in machine.cursors()
    machine.run("-u", "mill")
    assert machine.cursors() == [position]


@pytest.mark.long
def test_lost_position_and_unwritable_directory_are_explained(machine, node):
    machine.log("ERROR jam")
    machine.run("-u", "mill")
    (machine.folder / "journal").unlink()
    machine.log("ERROR leak")
    assert "may be missing" in machine.run("-u", "mill")[1]
    assert machine.run("-u", "mill", STATE_DIRECTORY="journal/below")[1].count("cannot save") == 1
    assert list_messages(node) == ["jam", "leak", "leak"]


def test_stack_trace_waits_for_its_end_so_that_a_stop_does_not_split_it(machine, monkeypatch):
    machine.log("ERROR jam", "ERROR leak", *TRACE[:2])
    monkeypatch.setattr(journal, "COMMAND", ("true",))
    with closing(JournalTail([], None)) as tail:
        assert [each.lines for each in tail.feed((machine.folder / "journal").read_bytes())] == [
            ["ERROR jam"]
        ]
        assert len(tail.feed(b"")) == 3


@pytest.mark.long
def test_kernel_is_followed_beside_a_unit_without_the_noise_of_drivers(machine, node):
    killed = "Out of memory: Killed process 81 (grind) total-vm:900kB, anon-rss:800kB, file-rss:0kB"
    noise = "ACPI Error: AE_NOT_FOUND, During name lookup/catalog", "usb 1-1: no answer"
    machine.log(*noise, killed, PRIORITY="3")
    machine.log("ERROR jam")
    machine.run("--kernel", "-u", "mill")
    assert sorted(record["service"] for record in node.records) == ["kernel", "mill"]
    assert len(machine.cursors()) == 2


@pytest.mark.long
def test_first_start_reports_each_earlier_fault_of_this_boot_once(machine, node):
    broken, then = "I/O error, dev sda, sector 8", int(time.time()) - 3
    past = {"__REALTIME_TIMESTAMP": then * 10**6}
    machine.log(broken, broken, "I/O error, dev loop0, sector 8", "grind[7]: segfault at 0", **past)
    machine.log("I/O error, dev sdb, sector 8", _BOOT_ID="0" * 32, **past)
    machine.log("I/O error, dev sdc, sector 8", __REALTIME_TIMESTAMP=(then + 3_600) * 10**6)
    (machine.folder / "journal").rename(machine.folder / "past")
    machine.log("ERROR jam")
    for _ in range(2):
        machine.run("--kernel")
    (record,) = node.records
    assert (record["message"], record["service"], record["count"]) == ("I/O error, dev sda", "kernel", 1)
    assert (record["time"], record["logs"], record.get("foreign")) == (then, [broken], None)


def count_by_origin(node):
    counts = Counter()
    for record in node.records:
        counts[record["message"], record.get("foreign", False)] += record["count"]
    return counts


@pytest.mark.long
def test_storm_of_another_host_is_not_folded_with_local_lines(machine, node):
    now = time.strftime("%b %e %H:%M:%S")
    hosts = ["far-away", "gpu-7", "far-away"] * 400
    log = "".join(f"{now} {host} kernel: I/O error, dev sda, sector 8\n" for host in hosts)
    machine.run(given=log, AGGREGATOR_HOST="gpu-7")
    assert count_by_origin(node) == {
        ("I/O error, dev sda", True): 800,
        ("I/O error, dev sda", False): 400,
    }


@pytest.mark.long
def test_indented_line_has_the_time_of_its_message(machine, node):
    old = "[Mon May 14 18:02:44 2001] "
    lost = "NVRM: fallen off the bus and is not responding to commands."
    machine.run(given=f"{old}NVRM: The NVIDIA GPU 0000:17:00.0\n{' ' * len(old)}{lost}\n")
    assert [record["foreign"] for record in node.records] == [True]


@pytest.mark.long
def test_entries_of_an_earlier_boot_are_foreign(machine, node):
    remount = "EXT4-fs (sda1): Remounting filesystem read-only"
    machine.log(remount, _BOOT_ID="0" * 32)
    machine.log(remount, _BOOT_ID=Path(BOOT_ID).read_text().strip().replace("-", ""), _HOSTNAME="other")
    machine.run("--kernel")
    assert count_by_origin(node) == {(remount, True): 1, (remount, False): 1}
