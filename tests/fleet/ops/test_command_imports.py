"""Everyday commands spend most of their time on imports, so they must not load code that they do not use."""

import subprocess
import sys

import pytest

from tests.fleet.harness import PATIENCE, DaemonProcess, environment_in
from tests.sender import Sender, frame, new_session

PROGRAM = """
import atexit, pathlib, sys
before = set(sys.modules)
atexit.register(lambda: pathlib.Path("modules").write_text(" ".join(set(sys.modules) - before)))
from aggregator.__main__ import main
main()
"""
UNUSED_BY_EXEC = {"aggregator.client.capture", "aggregator.redact", "argparse", "logging", "node"}
UNUSED_BY_QUERIES = {
    *("aggregator.counts", "aggregator.output", "aggregator.records", "aggregator.signature"),
    *("aggregator.state", "http.client", "logging", "sqlite3", "structlog", "trio"),
}
# `show` prints a stack trace, so it needs the records and the rules for frames.
UNUSED_BY_SHOW = {
    *("aggregator.counts.ledger", "aggregator.output.noise", "aggregator.publishing"),
    *(
        "aggregator.signature.s1",
        "aggregator.state",
        "http.client",
        "logging",
        "sqlite3",
        "structlog",
        "trio",
    ),
}


def list_imports(directory, *arguments):
    command = [sys.executable, "-c", PROGRAM, *arguments]
    subprocess.run(command, cwd=directory, env=environment_in(directory), check=True, timeout=PATIENCE)
    return set((directory / "modules").read_text().split())


def count_own(modules):
    return sum(name.partition(".")[0] in ("aggregator", "node") for name in modules)


def test_exec_does_not_load_the_library_for_a_command_that_succeeds(tmp_path):
    modules = list_imports(tmp_path, "exec", "--", "true")
    assert not modules & UNUSED_BY_EXEC
    assert count_own(modules) <= 20


@pytest.mark.long
def test_queries_do_not_load_the_code_of_the_node(tmp_path):
    with DaemonProcess(tmp_path) as node:
        sender = Sender(node.socket)
        sender.hello(new_session())
        sender.send_bytes(frame({"seq": 1, "message": "order 17 is lost"}))
        sender.answers_to(1)
        sender.close()
        for command in ("status", "errors"):
            modules = list_imports(tmp_path, "--config", node.config, command)
            assert not modules & UNUSED_BY_QUERIES, command
            assert count_own(modules) <= 95, command
        (name,) = node.counts()
        modules = list_imports(tmp_path, "--config", node.config, "show", name)
        assert not modules & UNUSED_BY_SHOW
        assert count_own(modules) <= 135
