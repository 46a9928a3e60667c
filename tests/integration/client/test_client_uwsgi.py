"""uWSGI forks without Python's hooks, and its master must run no thread."""

import fcntl
import signal
import sys

import pytest

from aggregator.client.sender import SPOOL_FILES
from tests.integration.client.reports import count
from tests.integration.client.servers import Server
from tests.integration.fake_node import FakeNode, read_spool

pytestmark = pytest.mark.long

APP = """
import logging, os, aggregator, uwsgi
if "without-threads" in uwsgi.opt:
    del uwsgi.has_threads
aggregator.install("shop")
from aggregator.client import handover
handover.ONCE_SECONDS = handover.MINUTE_SECONDS = 60  # On a busy machine, errors would go to the spool.

with aggregator.expect_progress("1m"):
    logging.error("the cache is cold")
    print("threads of the master:", len(os.listdir("/proc/self/task")), flush=True)

def application(environ, start_response):
    for _ in range(int(environ["QUERY_STRING"] or 0)):
        aggregator.report("no flour")
    logging.warning("looking for the price")
    try:
        dict()["price"]
    except KeyError:
        if environ["PATH_INFO"] == "/logged":
            logging.exception("no price list")
        raise
"""


def serve(folder, *options):
    (folder / "shop.py").write_text(APP)
    common = "--http-socket web.sock --module shop --master --processes 2"
    return Server(
        folder, sys.executable, "-c", "import pyuwsgi; pyuwsgi.run()", *common.split(), *options
    )


def read_unlocked_spool(folder):
    records = []
    for path in (folder / "spool").glob("*.spool"):
        with path.open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
        records += read_spool(path)[1]
    return records


@pytest.mark.parametrize("options", [(), ("--threads", "2")])
def test_errors_of_master_and_workers_arrive_once_while_the_server_is_idle(tmp_path, options):
    expected = {"the cache is cold": 1, "KeyError": 6}
    with FakeNode(tmp_path / "ingest.sock") as node, serve(tmp_path, *options) as server:
        for path in ["/", "/logged"] * 3:
            server.get(path)
        server.wait(lambda: count(node.records) == expected)
        server.stop(signal.SIGINT)
    assert count(node.records) == expected
    assert "threads of the master: 1\n" in server.read_log()
    assert "uWSGI's master must run no thread" in server.read_log()
    for record in (each for each in node.records if each["type"] == "KeyError"):
        assert not record.get("ended")
        assert record["context"]["request"]["method"] == "GET"
        assert record["logs"][0].endswith("looking for the price")


def test_worker_without_threads_writes_few_spool_files_and_sends_the_rest_after_the_outage(tmp_path):
    with serve(tmp_path, "--processes", "1", "--set", "without-threads=1") as server:
        server.get("/?300")
        assert count(read_unlocked_spool(tmp_path)) == {"the cache is cold": 1, "no flour": SPOOL_FILES}
        with FakeNode(tmp_path / "ingest.sock") as node:
            server.get("/")
            server.wait(lambda: count(node.records) == {"no flour": 300 - SPOOL_FILES, "KeyError": 2})
