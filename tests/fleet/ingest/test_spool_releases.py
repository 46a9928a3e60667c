"""The library and the node of different releases share a spool."""

import subprocess
import sys
from contextlib import ExitStack

import pytest

from tests.fleet.machines import Machine, wait_for
from tests.releases import ROOT, unpack_release

PROGRAM = """
import sys, aggregator
from aggregator.client import transport
assert aggregator.__file__.startswith(sys.argv[1])
transport.PROBE_SECONDS = 0.05
aggregator.install("job")
for line in sys.stdin:
    aggregator.report(line.strip())
    print(aggregator.flush(60), flush=True)
"""


def report(job, message):
    print(message, file=job.stdin, flush=True)
    assert job.stdout.readline() == "True\n"


@pytest.mark.long
@pytest.mark.parametrize("older", ["node", "library"])
def test_errors_of_a_killed_program_and_of_a_crashed_program_count_once(tmp_path, older):
    release = str(unpack_release("0e419dd7"))
    with ExitStack() as stack:
        machine = Machine(tmp_path / "login", stack).with_programs()
        machine.environment["AGGREGATOR_INGEST_SPOOL_INTERVAL"] = "50ms"
        if older == "node":
            machine.environment["PYTHONPATH"] = release
        machine.start()
        library = release if older == "library" else str(ROOT)
        machine.environment |= {"PYTHONPATH": library, "AGGREGATOR_SOCKET": str(tmp_path / "none")}
        with subprocess.Popen(
            [sys.executable, "-c", PROGRAM, library], env=machine.environment, cwd=tmp_path,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        ) as job:  # fmt: skip
            report(job, "no flour")
            if older == "node":  # The current library hands its file over while it runs.
                wait_for(machine.control.errors)
            report(job, "no sugar")
            job.kill()
        machine.crash("salt")
        wait_for(lambda: all(each.suffix == ".run" for each in machine.spool.glob("[!.]*")))
        assert [row.count for row in machine.control.errors()] == [1, 1, 1]
        assert not machine.control.status().refused
