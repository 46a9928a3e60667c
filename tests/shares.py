"""A pytest plugin that gives each worker of xdist a fixed share of the test files: `-p tests.shares -n 4`.

By default, every worker imports all test files, and that takes about as long as the quick tests themselves. With this
plugin, a worker imports only its own files. An idle worker cannot help a busy worker, so use it only for short tests.
"""

import zlib

import pytest
from xdist.scheduler import EachScheduling


class _ShareScheduling(EachScheduling):
    """Lets each worker run all the tests that it has collected."""

    def schedule(self):
        # The progress display and the exit status need the total, and xdist gives them the number of one worker.
        session = self.config.pluginmanager.getplugin("session")
        session.testscollected = sum(map(len, self.node2collection.values()))
        super().schedule()


def pytest_configure(config):
    config.option.maxworkerrestart = "0"  # A replacement for a crashed worker would get another share.


def pytest_xdist_make_scheduler(config, log):
    return _ShareScheduling(config, log)


def pytest_ignore_collect(collection_path, config):
    is_test_file = collection_path.match("test_*.py")
    return True if is_test_file and not _is_own(collection_path, config) else None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Every worker collects a file that the command line names, but only one may run it."""
    items[:] = [item for item in items if _is_own(item.path, config)]


def _is_own(path, config):
    worker = getattr(config, "workerinput", None)
    if worker is None:
        return True
    share = zlib.crc32(bytes(path.relative_to(config.rootpath))) % worker["workercount"]
    return worker["workerid"] == f"gw{share}"
