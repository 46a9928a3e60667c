"""`follow --pods` against scripted answers. `make compatibility-kubernetes` uses a real API server."""

import json
import ssl
import subprocess
import sys
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import pytest

from aggregator.reporters.pods import reader
from aggregator.reporters.pods.api import EVENTS, PODS
from tests import forked
from tests.integration.client.pod_reader import make_account, make_command
from tests.integration.fake_node import FakeNode
from tests.integration.programs import SECONDS, environment
from tests.unit import pod_statuses as pods
from tests.unit.output.named import sign_fields

GONE = {"type": "ERROR", "object": {"code": 410, "message": "too old resource version"}}


def stored(item):
    item["metadata"] |= {"uid": item["metadata"]["name"], "resourceVersion": "7"}
    return item


def killed(name, state=pods.FIRST):
    return stored(pods.make_pod(name, "mill", **pods.status(state)))


def probe(count, created=pods.STARTED):
    about = {"involvedObject": {"name": "mill-a"}, "source": {"host": "gpu-7"}}
    fields = {"message": pods.LIVENESS, "count": count, "firstTimestamp": pods.STARTED, **about}
    return stored({"metadata": {"name": "event", "creationTimestamp": created}, **fields})


def page(*items, **metadata):
    return {"metadata": {"resourceVersion": "7", **metadata}, "items": items}


def changed(item, change="MODIFIED"):
    return {"type": change, "object": item}


class Server(ThreadingHTTPServer):
    """Each request takes the next answer of its script: a status, or lines. A request without one waits."""

    def __init__(self, account, scripts):
        super().__init__(("127.0.0.1", 0), Handler)
        self.scripts, self.has_ended = scripts, threading.Event()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(account / "ca.crt")
        self.socket = context.wrap_socket(self.socket, server_side=True)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url = urlsplit(self.path)
        query = parse_qs(url.query)
        kind = "watch" if "watch" in query else "next" if "continue" in query else "read"
        script = self.server.scripts.get(f"{kind} {url.path.partition('/namespaces/work/')[2]}")
        if not script or self.headers["Authorization"] != "Bearer secret":
            self.server.has_ended.wait()
            return
        answer = script.pop(0)
        self.send_response(answer if isinstance(answer, int) else 200)
        self.end_headers()
        for line in () if isinstance(answer, int) else answer:
            self.wfile.write(f"{json.dumps(line)}\n".encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def start_reader(tmp_path):
    def start(scripts, **variables):
        server = stack.enter_context(Server(tmp_path, scripts))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        stack.callback(server.shutdown)
        stack.callback(server.has_ended.set)
        command = make_command(tmp_path, server.server_port)
        process = subprocess.Popen(
            command, env=environment(tmp_path, **variables), stderr=subprocess.PIPE, text=True
        )
        stack.enter_context(process)
        stack.callback(process.kill)
        return process

    make_account(tmp_path)
    (tmp_path / "token").write_text("secret\n")
    with ExitStack() as stack:
        yield start


def test_reader_reports_each_new_kill_once_with_its_pod(tmp_path, start_reader):
    first, second = killed("mill-a"), killed("mill-b")
    first["spec"]["containers"][0]["env"] += [
        {"name": "AGGREGATOR_RELEASE", "value": "1.4"},
        {"name": "AGGREGATOR_ENVIRONMENT", "value": "staging"},
    ]
    late = {"conditions": [{"type": "Failed", "status": "True", "reason": "DeadlineExceeded"}]}
    job = stored({"metadata": {"name": "night"}, "spec": {"template": second}, "status": late})
    scripts = {
        "read pods": [[page(**{"continue": "more"})], [page(first, killed("old"), second)]],
        "next pods": [[page(killed("old"))]],
        "watch pods": [[changed(killed("old")), changed(first), changed(first), GONE]],
        "read pods/mill-a": [[first]],
        "read events": [[page(probe(3))]],
        "watch events": [[changed(probe(5))]],
        "read jobs": [[page()]],
        "watch jobs": [[changed(job), changed(job)]],
    }
    with FakeNode(tmp_path / "ingest.sock") as node:
        process = start_reader(scripts, AGGREGATOR_RELEASE="reader", AGGREGATOR_ENVIRONMENT="reader")
        node.wait_records(4)
        process.terminate()
        assert "cannot" not in process.communicate(timeout=SECONDS)[1]
    assert process.returncode == 0
    found = [
        (
            sign_fields(**each).title,
            *(each.get(name) for name in ("severity", "count", "release", "environment")),
            each["ran_on"]["host"],
            each["context"]["tags"].get("pod"),
        )
        for each in node.records
    ]
    assert sorted(found, key=str) == [
        (f"main (mill) {pods.MEMORY}", "critical", 1, "1.4", "staging", "gpu-7", "mill-a"),
        (f"main (mill) {pods.MEMORY}", "critical", 1, None, None, "gpu-7", "mill-b"),
        (
            "main (mill) reached its time limit: Kubernetes stopped its Job",
            "critical",
            1,
            None,
            None,
            "gpu-7",
            None,
        ),
        (
            "main (mill) was killed: it failed its liveness probe",
            "high",
            2,
            "1.4",
            "staging",
            "gpu-7",
            "mill-a",
        ),
    ]
    tags = [each["context"]["tags"] for each in node.records]
    assert {(each["machine"], each["memory_limit"]) for each in tags} == {("gpu-7", "2Gi")}
    assert "sourdough" not in str(node.records)


@pytest.mark.long
def test_reader_that_may_not_list_pods_names_its_rights_and_fails(start_reader):
    process = start_reader({"read pods": [403]})
    errors = process.communicate(timeout=SECONDS)[1]
    assert process.returncode == 1
    assert "may not list pods in the namespace work. It needs the rights get, list and watch" in errors


@pytest.mark.long
def test_reader_goes_on_without_the_rights_for_jobs_and_through_an_outage(tmp_path, start_reader):
    scripts = {
        "read jobs": [403, 403],
        "read pods": [503, [page()], [page(killed("mill-a"))]],
        "watch pods": [500],
    }
    with FakeNode(tmp_path / "ingest.sock") as node:
        process = start_reader(scripts)
        node.wait_records(1)
        process.terminate()
        assert process.communicate(timeout=SECONDS)[1].count("may not list jobs.batch") == 1


@pytest.mark.long
def test_command_says_that_it_needs_a_pod_and_no_further_option(tmp_path):
    command = [sys.executable, "-m", "aggregator", "follow", "--pods"]
    variables = environment(tmp_path, KUBERNETES_SERVICE_HOST="")
    assert "runs only in a pod" in forked.run(command, env=variables).stderr
    assert "--pods takes no --dry-run" in forked.run([*command, "--dry-run"], env=variables).stderr


class ScriptedApi:
    namespace = "work"

    def __init__(self, *changes):
        self.changes = changes

    def list_pages(self, _):
        return [page()]

    def watch(self, *_):
        return self.changes


def follow(resource, *changes):
    """Return the watcher, and the count of each report."""
    counts = []
    watcher = reader._Watcher(
        ScriptedApi(*changes), resource, lambda *each: counts.append(each[2].times)
    )
    watcher.follow()
    return watcher, counts


def test_watcher_forgets_deleted_pods_and_the_oldest_kills_of_a_crash_loop():
    passing = [(each, killed(f"mill-{n}")) for n in range(50) for each in ("MODIFIED", "DELETED")]
    looping = [("MODIFIED", killed("loop", pods.ended(137, "OOMKilled", n))) for n in range(100)]
    watcher, counts = follow(PODS, *passing, *looping)
    assert counts == [1] * 150
    assert [len(each) for each in watcher._counts.values()] == [reader.KEPT_KILLS]


def test_event_that_has_expired_does_not_count_its_old_repetitions_again():
    recreated = probe(4, created="2027-01-04T11:00:00Z")
    assert follow(EVENTS, ("ADDED", probe(3)), ("DELETED", probe(3)), ("ADDED", recreated))[1] == [3, 1]
