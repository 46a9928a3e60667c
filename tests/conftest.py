"""Rules for all tests.

Hypothesis has no deadline, because the duration of an example depends on the machine. With AGGREGATOR_TEST_NO_SKIP=1
(CI) a skipped test fails, and hypothesis uses the same examples in every run. Use `make test` and `make fuzz` to find
new examples.
"""

import fcntl
import gc
import os
from collections.abc import Generator

import pytest
from hypothesis import HealthCheck, settings

import node.cluster.slim_libp2p  # noqa: F401  # some tests import libp2p before the node does
from tests import base_directory, forked, isolation
from tests.fork_server import YOUNG_OBJECTS

isolation.isolate_process()

settings.register_profile(
    "any machine",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    derandomize=bool(os.environ.get("AGGREGATOR_TEST_NO_SKIP")),
)
settings.load_profile("any machine")


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    base_directory.use_short_base(config)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Modules and tests live until the end, so the garbage collector need not look at them again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(YOUNG_OBJECTS)
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    """The workers take turns at each file, so that only the first rewrites its assertions and stores its bytecode."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        return (yield)


def pytest_terminal_summary(terminalreporter):
    if terminalreporter.stats.keys() & {"failed", "error"}:
        terminalreporter.write_line("To repeat only the failed tests, run: make test-failed")


@pytest.fixture(scope="session", autouse=True)
def fork_server():
    with forked.serving():
        yield


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.skipped and not hasattr(report, "wasxfail") and os.environ.get("AGGREGATOR_TEST_NO_SKIP"):
        report.outcome = "failed"
        report.longrepr = f"{item.nodeid} was skipped where nothing may be: {report.longrepr}"
    return report
