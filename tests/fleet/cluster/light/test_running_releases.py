"""Real programs on light nodes announce themselves to a fleet that also has nodes of version 0.13.1."""

import subprocess
import sys
from contextlib import ExitStack

import pytest

from node.api.schemas.releases import ReleaseFilter
from tests.fleet.machines import Machine, wait_for
from tests.releases import unpack_release
from tests.sender import error

pytestmark = pytest.mark.long

WORKER = (
    "import aggregator, sys; aggregator.install(service='shop', release=sys.argv[1]); sys.stdin.read()"
)


def start_worker(stack, environment, release, *before):
    command = [*before, sys.executable, "-c", WORKER, release]
    return stack.enter_context(subprocess.Popen(command, env=environment, stdin=subprocess.PIPE))


def read_states(machine):
    return {row.name: row.state for row in machine.control.releases(ReleaseFilter()).releases}


def test_older_nodes_share_the_fleet_with_nodes_that_announce(tmp_path_factory):
    directory = tmp_path_factory.mktemp("runs")
    with ExitStack() as stack:
        old, old_light, new, light, late = (Machine(directory / name, stack) for name in "abcde")
        for each in (old, old_light):
            each.environment["PYTHONPATH"] = str(unpack_release("0e419dd7"))
        new.join(old.found().invite()).start()
        new.wait_linked(old)
        light.with_programs().join(old.invite("--light")).start()
        old_light.join(old.invite("--light")).start()
        worker = start_worker(stack, light.environment, "2.5.0")
        old_light.report_now([error(1, service="web", release="1.0")])
        wait_for(lambda: read_states(new) == {"2.5.0": "running", "1.0": "unknown"})
        worker.kill()
        wait_for(lambda: read_states(new)["2.5.0"] == "stopped")

        light.kill()
        wait_for(lambda: len(old.control.errors()) == 1)
        late.join(old.invite()).start()
        wait_for(lambda: read_states(late).get("2.5.0") == "stopped")


def test_the_node_of_a_job_reports_its_release(tmp_path_factory):
    directory = tmp_path_factory.mktemp("runs")
    with ExitStack() as stack:
        full, host = Machine(directory / "full", stack).found(), Machine(directory / "host", stack)
        environment = host.with_programs().environment | {
            "AGGREGATOR_INVITATION": full.invite("--light")
        }
        start_worker(stack, environment, "2.5.0", sys.executable, "-m", "aggregator", "exec", "--")
        wait_for(lambda: read_states(full) == {"2.5.0": "running"})
        assert not full.control.errors()
