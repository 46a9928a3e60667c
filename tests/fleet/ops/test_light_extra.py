"""The extra `light` is sufficient for a light node and its commands. Everything else names the extra that it needs."""

import json
import os
import subprocess
from contextlib import ExitStack

import pytest

from aggregator.__main__ import LIGHT_COMMANDS
from tests.fleet.founding import HOST, reserve
from tests.fleet.harness import PATIENCE
from tests.fleet.light_extra import as_node_program, make_light_environment
from tests.fleet.machines import Machine, wait_for

pytestmark = pytest.mark.long

LOAD_COMMANDS = """
import sys
from node.cli.app import find, make_parser
commands = make_parser().commands
for name in sys.argv[1:]:
    for verb in (commands[name], *commands[name].commands.values()):
        if function := verb.get_default("run"):
            find(function)
"""


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    return make_light_environment(tmp_path_factory.mktemp("light"))


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def worker(tmp_path, stack):
    return Machine(tmp_path / "worker", stack).with_programs()


@pytest.fixture
def run(programs, worker):
    def run(*arguments):
        command = [programs / "aggregator", "--config", worker.config, *arguments]
        # No other installation may take a command over.
        environment = worker.environment | {"PATH": f"{programs}:{os.defpath}"}
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=PATIENCE)

    return run


def test_light_node_joins_delivers_and_answers(programs, worker, run, tmp_path, stack):
    full = Machine(tmp_path / "full", stack).found()
    (worker.directory / "invitation").write_text(full.invite("--light"))
    worker.program = as_node_program(programs)
    worker.environment["AGGREGATOR_SENTRY_LISTEN"] = f"{HOST}:{reserve(stack)}"
    worker.crash("bread")
    worker.start()
    run("exec", "--schedule", "0 3 * * *", "--name", "nightly", "--", "true")
    (row,) = wait_for(worker.control.errors)
    assert "before_bread" in run("show", row.signature).stdout
    assert "the port for SDKs needs the extra [node]" in worker.warnings()
    found = {each["check"]: each for each in json.loads(run("doctor", "--json").stdout)}
    assert "make venv" in found["sentry"]["mend"]
    assert "No module named" not in str(found)
    wait_for(lambda: full.has_stack_trace("bread") and "nightly" in full.run("jobs"))
    assert worker.stop() == 0


def test_commands_that_name_the_extra_can_be_loaded(programs):
    subprocess.run([programs / "python", "-c", LOAD_COMMANDS, *LIGHT_COMMANDS], check=True)


def test_doctor_examines_a_machine_that_has_not_joined(run):
    assert "this machine is not in a fleet" in run("doctor").stdout


@pytest.mark.parametrize("command", ["init", "node", "enable --sentry", "doctor --model"])
def test_command_that_needs_more_names_the_extra(run, command):
    done = run(*command.split())
    assert (done.returncode, "Traceback" in done.stderr) == (1, False)
    assert "needs the extra [node]" in done.stderr
