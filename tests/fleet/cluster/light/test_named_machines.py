"""Nodes that take the name of their machine from `node.name`."""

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
