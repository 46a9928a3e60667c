"""A real gunicorn loses its workers.

A short timeout would also strike on a busy machine. So a worker that is to time out sets its heartbeat back instead.
"""

import signal
import sys
from collections import Counter

import msgspec
import pytest

from aggregator.records.hangs import describe_hang
from aggregator.records.record import ErrorRecord
from tests.integration.client.announcements import list_programs, list_running
from tests.integration.client.reports import count
from tests.integration.client.servers import Server
from tests.integration.fake_node import FakeNode
from tests.integration.programs import SECONDS
from tests.unit.output.named import sign_fields

INSTALL = "import aggregator\naggregator.install('shop')\n"
SETTINGS = """
import os, resource, signal, sys, flask
from gunicorn.arbiter import Arbiter

bind, timeout, control_socket_disable = "unix:web.sock", 600, True
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))

def post_fork(master, worker):
    sys.heartbeat = worker.tmp.fileno()

def child_exit(master, worker):
    print("the user's hook has run", flush=True)

# On a busy machine, a worker needs more than the second that it has before SIGKILL.
def kill_worker(master, pid, number, kill=Arbiter.kill_worker):
    if number != signal.SIGKILL or os.path.exists(f"{pid}.deaf"):
        kill(master, pid, number)

Arbiter.kill_worker = kill_worker
"""
APP = """
import logging, os, signal, sys, time, flask
app = flask.Flask("shop")

def collect_rows():
    os.utime(sys.heartbeat, (0, time.monotonic() - 601))
    os.kill(os.getppid(), signal.SIGCHLD)  # The master checks the heartbeats when a signal wakes it.
    while True:
        time.sleep(0.05)

@app.get("/export/<int:year>")
def export(year):
    logging.warning("exporting a year")
    collect_rows()

@app.get("/native")
def wait_in_native_code():
    signal.signal(signal.SIGABRT, signal.SIG_IGN)
    open(f"{os.getpid()}.deaf", "w").close()
    collect_rows()

@app.get("/slow")
def outlast_the_stop():
    open(f"{os.getpid()}.deaf", "w").close()
    time.sleep(600)

@app.get("/idle")
def time_out_while_reading_the_next_request():
    from gunicorn.http.unreader import SocketUnreader
    SocketUnreader.chunk = lambda *_: collect_rows()
    return ""

app.add_url_rule("/", "pid", lambda: str(os.getpid()))
app.add_url_rule("/signal/<int:number>", "signal", lambda number: signal.raise_signal(number))
app.add_url_rule("/exit", "exit", lambda: os._exit(7))
"""
LOST = "WorkerLostError: a gunicorn worker of shop ended with"


def serve(folder, *options, settings=INSTALL + SETTINGS, app=APP):
    (folder / "gunicorn.conf.py").write_text(settings)
    (folder / "shop.py").write_text(app)
    return Server(folder, sys.executable, "-m", "gunicorn", *options, "shop:app")


def count_titles(node):
    counts = Counter()
    for record in node.records:
        counts[sign_fields(**record).title] += record["count"]
    return counts


@pytest.mark.parametrize(
    "files",
    [{}, pytest.param({"settings": SETTINGS, "app": INSTALL + APP}, marks=pytest.mark.long)],
    ids=["master", "worker"],
)
def test_timeout_is_one_hang_with_the_route_and_the_stack(tmp_path, files):
    with FakeNode(tmp_path / "ingest.sock") as node, serve(tmp_path, **files) as server:
        server.get("/export/2026")
        server.get("/")
        server.stop()
    assert count_titles(node) == {"Hang: no progress in shop.collect_rows": 1}
    (record,) = node.records
    assert record["context"]["request"] == {"method": "GET", "route": "/export/<int:year>"}
    sentence = describe_hang(msgspec.convert(record, ErrorRecord))
    assert sentence == "gunicorn ended the worker, because it did not respond for 10m."
    assert record["logs"][-1].endswith("exporting a year")


@pytest.mark.long
def test_master_reports_each_death_that_the_worker_cannot_report(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node, serve(tmp_path, "--log-level=error") as server:
        for path in ("/signal/9", "/signal/9", "/signal/11", "/signal/6", "/exit", "/native", "/"):
            server.get(path)
        server.stop()
    assert count_titles(node) == {
        f"{LOST} signal 9 (SIGKILL)": 2,
        f"{LOST} signal 11 (SIGSEGV)": 1,
        f"{LOST} signal 6 (SIGABRT)": 1,
        f"{LOST} exit code 7": 1,
        "Hang: a gunicorn worker of shop timed out": 1,
    }
    assert server.read_log().count("the user's hook has run") == 7


@pytest.mark.long
def test_idle_client_recycling_reload_and_stop_report_nothing(tmp_path):
    options = "--max-requests=2", "--graceful-timeout=0"
    with FakeNode(tmp_path / "ingest.sock") as node, serve(tmp_path, *options) as server:
        server.get("/idle")
        server.connect().close()
        (announced,) = list_programs(tmp_path)
        assert len({server.get("/") for _ in range(3)}) == 2
        assert [each.since for each in list_programs(tmp_path)] == [announced.since]
        (tmp_path / "gunicorn.conf.py").write_text(INSTALL.replace("'shop'", "'shop', '2.0'") + SETTINGS)
        server.process.send_signal(signal.SIGHUP)
        server.wait(lambda: server.read_log().count("the user's hook has run") == 3)
        assert list_running(tmp_path) == [("shop", "", "2.0")]
        with server.connect() as link:
            link.sendall(b"GET /slow HTTP/1.0\r\n\r\n")
            server.wait(lambda: list(tmp_path.glob("*.deaf")))
            server.stop()
    assert "WORKER TIMEOUT" in server.read_log()
    assert node.records == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("app", "error"), [("import absent", "ModuleNotFoundError"), ("", "AppImportError")]
)
def test_worker_that_fails_to_boot_is_one_error(tmp_path, app, error):
    with FakeNode(tmp_path / "ingest.sock") as node, serve(tmp_path, app=app) as server:
        assert server.process.wait(SECONDS) in (3, 4)
    assert [each["type"] for each in node.records] == [error]


@pytest.mark.long
def test_address_that_cannot_be_used_is_one_error(tmp_path):
    settings = f"{INSTALL}import time\ntime.sleep = lambda _: None\nbind = 'unix:absent/web.sock'"
    with FakeNode(tmp_path / "ingest.sock") as node, serve(tmp_path, settings=settings) as server:
        assert server.process.wait(SECONDS) == 1
    assert count(node.records) == {"Can't connect to absent/web.sock": 1}
