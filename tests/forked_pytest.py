"""Runs pytest as a fork of a process that has imported it, because imports take most of a short run.

A test module imports the fixture `run_pytest`, and names it in its `__all__`.
"""

import importlib
import sys

import pytest
from _pytest.config import default_plugins

from tests import forked, isolation
from tests.fork_server import become, serve

ENVIRONMENT = forked.ENVIRONMENT | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}


@pytest.fixture(scope="module")
def run_pytest():
    """The function takes a directory and the arguments of pytest, and returns the result of `forked.run`."""
    command = [sys.executable, "-m", "tests.forked_pytest"]
    with forked.open_server(command, env=ENVIRONMENT, cwd=forked.ROOT) as server:

        def run(directory, *arguments):
            line = [sys.executable, "-m", "pytest", *arguments]
            return forked.run(
                line, env=ENVIRONMENT | isolation.own_variables(), cwd=directory, server=server
            )

        yield run


if __name__ == "__main__":
    for name in default_plugins:
        importlib.import_module(f"_pytest.{name}")
    become(**serve())
