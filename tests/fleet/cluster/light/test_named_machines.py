"""Nodes that take the name of their machine from `node.name`."""

import json
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from tests.fleet.machines import Machine, wait_for
from tests.sender import error


def make_machine(directory, stack, name):
    machine = Machine(directory, stack)
    machine.environment["AGGREGATOR_NODE_NAME"] = name
    return machine


@pytest.mark.long
def test_full_and_light_nodes_use_their_configured_names(tmp_path):
    with ExitStack() as stack:
        full = make_machine(tmp_path / "full", stack, "control-1").found()
        sidecar = make_machine(tmp_path / "sidecar", stack, "gpu-7").join(full.invite("--light"))
        sidecar.start()
        for machine in (full, sidecar):
            machine.report_now([error(1)])
        (own,) = sidecar.control.errors()
        assert own.machines == ["gpu-7"]
        wait_for(
            lambda: [sorted(row.machines) for row in full.control.errors()] == [["control-1", "gpu-7"]]
        )
        wait_for(lambda: "gpu-7" in sidecar.run("occurrences", own.signature))


@pytest.mark.long
def test_sidecars_of_one_host_share_its_name_and_stay_apart_by_their_ids(tmp_path):
    with ExitStack() as stack:
        full = make_machine(tmp_path / "full", stack, "control-1").found()
        invitation = full.invite("--light")
        sidecars = [make_machine(tmp_path / each, stack, "gpu-7").join(invitation) for each in "ab"]
        for each in sidecars:
            each.start()
            each.report_now([error(1)])
        wait_for(lambda: [row.count for row in full.control.errors()] == [2])
        wait_for(lambda: [row.machine for row in full.control.light_machines()] == ["gpu-7"] * 2)
        (row,) = json.loads(full.run("errors", "--json", "--machine", "gpu-7"))
        assert row["count"] == 2
        assert not any(each.warnings() for each in sidecars)
        with pytest.raises(AssertionError, match=r"2\s+nodes\s+have\s+this\s+name") as refusal:
            full.run("ban", "gpu-7")
        assert all(each.peer[-6:] in str(refusal.value) for each in sidecars)
        assert "Banned: gpu-7\n" in full.run("ban", sidecars[0].peer[-6:])


@pytest.mark.long
def test_line_of_another_host_keeps_its_mark_in_the_spool(tmp_path):
    with ExitStack() as stack:
        machine = make_machine(tmp_path / "full", stack, "gpu-7")
        machine.environment |= {
            "AGGREGATOR_SOCKET": str(tmp_path / "none"),
            "AGGREGATOR_SPOOL": str(machine.spool),
        }
        now = time.strftime("%b %e %H:%M:%S")
        log = f"{now} gpu-7 kernel: I/O error, dev sda, sector 8\n{now} gpu-8 kernel: nvme nvme0: Device not ready\n"
        command = [sys.executable, "-m", "aggregator", "follow"]
        subprocess.run(command, input=log, text=True, env=machine.environment, check=True)
        machine.found()
        wait_for(lambda: len(machine.control.errors()) == 3)
        marks = {
            row.title: '"foreign": true' in machine.run("show", "--json", row.signature)
            for row in machine.control.errors()
        }
        assert marks == {
            "Error: nvme: Device not ready": True,
            "Error: I/O error, dev sda": False,
            "gpu-7 has a disk fault": False,
        }
