"""`follow --pods` against scripted answers. `make compatibility-kubernetes` uses a real API server."""

import datetime
import ipaddress
import itertools
import json
import os
import shutil
import ssl
import subprocess
import sys
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from aggregator.reporters.pods import api, memory, reader, recent
from aggregator.reporters.pods.api import EVENTS, EVICTIONS, PODS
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


def evicting(name, message=pods.LOW_MEMORY):
    about = {"involvedObject": {"name": name, "uid": name}, "source": {"host": "gpu-7"}}
    return stored({"metadata": {"name": f"{name} {message}"}, "message": message, **about})


def mill(status, name="mill-a"):
    return stored(pods.make_pod(name, "mill", **status))


def page(*items, **metadata):
    return {"metadata": {"resourceVersion": "7", **metadata}, "items": items}


def changed(item, change="MODIFIED"):
    return {"type": change, "object": item}


class Server(ThreadingHTTPServer):
    """Each request takes the next answer of its script: a status, or lines. A request without one waits."""

    def __init__(self, certificate, scripts):
        super().__init__(("127.0.0.1", 0), Handler)
        self.scripts, self.has_ended = scripts, threading.Event()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        self.socket = context.wrap_socket(self.socket, server_side=True)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url = urlsplit(self.path)
        query = parse_qs(url.query)
        kind = "watch" if "watch" in query else "next" if "continue" in query else "read"
        name = url.path.partition("/namespaces/work/")[2]
        if query.get("fieldSelector") == ["reason=Evicted"]:
            name = "evictions"
        script = self.server.scripts.get(f"{kind} {name}")
        if name.startswith("configmaps/"):
            script = [[{"data": self.server.scripts.get("config map")}]]
        if not script or self.headers["Authorization"] != "Bearer secret":
            self.server.has_ended.wait()
            return
        answer = script.pop(0)
        self.send_response(answer if isinstance(answer, int) else 200)
        self.end_headers()
        for line in () if isinstance(answer, int) else answer:
            self.wfile.write(f"{json.dumps(line)}\n".encode())

    def do_PATCH(self):
        change = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.scripts["config map"] = change["data"]
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture
def start_reader(tmp_path):
    def start(scripts, **variables):
        server = stack.enter_context(Server(tmp_path / "ca.crt", scripts))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        stack.callback(server.shutdown)
        stack.callback(server.has_ended.set)
        command = make_command(tmp_path, server.server_port)
        process = subprocess.Popen(
            command,
            env=environment(tmp_path, XDG_STATE_HOME=str(tmp_path), **variables),
            stderr=subprocess.PIPE,
            text=True,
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
        "read evictions": [[page()]],
        "watch evictions": [[changed(evicting("gone", pods.OWN_LIMIT))]],
        "read pods/gone": [404],
        "read jobs": [[page()]],
        "watch jobs": [[changed(job), changed(job)]],
    }
    with FakeNode(tmp_path / "ingest.sock") as node:
        process = start_reader(scripts, AGGREGATOR_RELEASE="reader", AGGREGATOR_ENVIRONMENT="reader")
        node.wait_records(5)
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
        (f"unknown-pod {pods.NO_DISK}", "high", 1, None, None, "gpu-7", "gone"),
    ]
    tags = [each["context"]["tags"] for each in node.records if each["service"] == "mill"]
    assert {(each["machine"], each["memory_limit"]) for each in tags} == {("gpu-7", "2Gi")}
    assert "sourdough" not in str(node.records)
    assert json.loads(scripts["config map"]["kills"])["counts"]["pods"].keys() == {
        "mill-a",
        "mill-b",
        "old",
    }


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


@pytest.fixture(autouse=True)
def _state_directory(tmp_path, monkeypatch):
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "state"))


class ScriptedApi:
    namespace = "work"
    config_map = None

    def __init__(self, *changes):
        self.changes = changes

    def list_pages(self, _):
        return [page()]

    def watch(self, *_):
        return self.changes

    def get(self, *_):
        return self.config_map

    def patch(self, _resource, _name, change, _seconds):
        self.config_map = change


def forget_file():
    """A new pod has an empty volume."""
    shutil.rmtree(os.environ["STATE_DIRECTORY"], ignore_errors=True)


def follow(resource, *changes):
    """Return the watcher, and the count of each report."""
    counts, server, known = [], ScriptedApi(*changes), recent.RecentPods()
    watcher = reader._Watcher(
        server, resource, lambda *each: counts.append(each[2].times), known, memory.Memory(server, known)
    )
    watcher.follow()
    return watcher, counts


def test_watcher_forgets_deleted_pods_and_the_oldest_kills_of_a_crash_loop():
    passing = [(each, killed(f"mill-{n}")) for n in range(50) for each in ("MODIFIED", "DELETED")]
    looping = [("MODIFIED", killed("loop", pods.ended(137, "OOMKilled", n))) for n in range(100)]
    watcher, counts = follow(PODS, *passing, *looping)
    assert counts == [1] * 150
    assert [len(each) for each in watcher._counts.values()] == [reader.KEPT_KILLS]


def test_only_the_most_recently_changed_pods_are_remembered(monkeypatch):
    monkeypatch.setattr(recent, "KEPT_PODS", 2)
    known = recent.RecentPods()
    for name in "abac":
        known.remember(killed(name))
    assert [name for name in "abc" if known.find(name)] == ["a", "c"]


def test_event_that_has_expired_does_not_count_its_old_repetitions_again():
    recreated = probe(4, created="2027-01-04T11:00:00Z")
    assert follow(EVENTS, ("ADDED", probe(3)), ("DELETED", probe(3)), ("ADDED", recreated))[1] == [3, 1]


def read_in_order(changes, listed=(), stored_pod=None, is_restart=False):
    """Return the service of each report. `listed` is in the first lists, and `get` returns `stored_pod`."""
    services, known = [], recent.RecentPods()
    if not is_restart:
        forget_file()
    server = ScriptedApi()
    server.get = lambda resource, *_: stored_pod if resource == PODS else None
    shared = memory.Memory(server, known)
    reporter = reader._Reporter(None, server, known)
    reporter._send = lambda program, *_: services.append(program.service)
    watchers = {
        each: reader._Watcher(server, each, reporter.report, known, shared) for each in (PODS, EVICTIONS)
    }

    def resource_of(item):
        return EVICTIONS if "involvedObject" in item else PODS

    server.list_pages = lambda resource: [
        page(*(each for each in listed if resource_of(each) == resource))
    ]
    for watcher in watchers.values():
        watcher.follow()
    for item in changes:
        server.changes = [("MODIFIED", item)]
        watchers[resource_of(item)].follow()
    return services


RUNNING, PULLING = mill(pods.status(pods.RUNNING)), mill(pods.status(pods.PULLING))
CLEAN = mill(pods.stopped_cleanly(pods.LOW_MEMORY))
FAILED = mill(pods.failed(pods.ended(137, "Error"), "Evicted", pods.LOW_MEMORY))
EVENT, REPEATED = evicting("mill-a"), evicting("mill-a", pods.LOW_MEMORY + pods.USING)


def test_eviction_counts_once_in_every_order_and_even_if_its_pod_is_deleted():
    for length in (1, 2, 3, 4):
        for changes in itertools.permutations([EVENT, REPEATED, CLEAN, FAILED], length):
            assert read_in_order(changes, [RUNNING]) == ["mill"]
    assert read_in_order([EVENT, mill(FAILED["status"], "mill-b")], [RUNNING]) == ["mill"] * 2


def test_restarted_reader_does_not_count_the_other_half_of_an_eviction():
    assert read_in_order([CLEAN], [RUNNING, EVENT]) == read_in_order([EVENT], [CLEAN]) == []


def test_eviction_during_a_restart_counts_once():
    assert read_in_order([], [RUNNING]) == []
    assert read_in_order([], [CLEAN, EVENT], is_restart=True) == ["mill"]
    assert read_in_order([REPEATED], [FAILED, EVENT], is_restart=True) == []
    assert read_in_order([EVENT], [RUNNING]) == ["mill"]
    assert read_in_order([], [CLEAN], is_restart=True) == []  # The event has expired.


def run_reader(server, resource, *listed):
    """Return the name and the count of each report."""
    reports, known = [], recent.RecentPods()
    shared = memory.Memory(server, known)
    server.list_pages = lambda _: [page(*listed)]

    def report(_, item, kill):
        reports.append((item["metadata"]["name"], kill.times))

    reader._Watcher(server, resource, report, known, shared).follow()
    shared.publish()
    return reports


@pytest.mark.parametrize("survivor", ["file", "config map"])
def test_restarted_reader_reports_only_the_kills_that_it_has_missed(survivor):
    server, again = ScriptedApi(), killed("old", pods.ended(137, "OOMKilled", 9))
    for resource, listed, expected in (
        (PODS, [killed("old")], []),
        (PODS, [killed("old"), killed("new")], [("new", 1)]),
        (PODS, [again, killed("new")], [("old", 1)]),
        (PODS, [again, killed("new")], []),
        (EVENTS, [probe(3)], []),
        (EVENTS, [probe(5)], [("event", 2)]),
    ):
        assert run_reader(server, resource, *listed) == expected
        if survivor == "file":
            server.config_map = None
        else:
            forget_file()


def test_reader_without_rights_for_its_config_map_warns_and_uses_its_file(capfd):
    def refuse(*_):
        raise api.Refused(403, "no right")

    server = ScriptedApi()
    server.get = server.patch = refuse
    assert run_reader(server, PODS, killed("old")) == []
    assert run_reader(server, PODS, killed("old"), killed("new")) == [("new", 1)]
    assert "at a restart: no right" in capfd.readouterr().err


def test_record_that_outgrows_the_config_map_repeats_no_kill(monkeypatch):
    server = ScriptedApi()
    run_reader(server, PODS)
    monkeypatch.setattr(memory, "MAX_CHARS", 10)
    assert run_reader(server, PODS, killed("new")) == [("new", 1)]
    forget_file()
    assert run_reader(server, PODS, killed("new")) == []


def test_event_about_a_pod_that_never_ran_is_no_kill():
    assert read_in_order([EVENT], [PULLING]) == read_in_order([EVENT], stored_pod=PULLING) == []
    assert read_in_order([EVENT], [mill({"phase": "Pending"})]) == []
    for message in (pods.REFUSED, "Evicted pod: Underutilized"):
        assert read_in_order([evicting("mill-a", message)], [RUNNING]) == []


def test_new_pod_of_the_same_name_gives_an_eviction_only_its_service():
    successor = mill(pods.status(pods.PULLING))
    successor["metadata"]["uid"] = "second"
    assert read_in_order([EVENT], stored_pod=successor) == ["mill"]


@pytest.mark.parametrize(("earlier", "count"), [({"phase": "Failed"}, 0), ({"phase": "Running"}, 1)])
def test_pod_that_was_seen_to_end_in_time_never_reaches_its_deadline(earlier, count):
    def limit(**fields):
        pod = mill(pods.status(pods.ended(137, "Error"), startTime=pods.STARTED, **fields))
        pod["spec"] |= {"restartPolicy": "OnFailure", "activeDeadlineSeconds": 7200}
        return pod

    assert (
        len(read_in_order([limit(phase="Failed", reason="DeadlineExceeded")], [limit(**earlier)]))
        == count
    )


@pytest.mark.parametrize("has_listed", [False, True])
def test_reader_exits_with_the_cause_only_if_it_has_never_listed_pods(monkeypatch, capfd, has_listed):
    """Each turn of the reader's loop takes a minute on an imitated clock."""
    minutes = []
    clock = SimpleNamespace(sleep=minutes.append, monotonic=lambda: 60 * len(minutes))
    watcher = SimpleNamespace(run=None, has_listed=has_listed, problem="certificate verify failed")
    thread = SimpleNamespace(start=lambda: None, is_alive=lambda: True)
    monkeypatch.setattr(reader, "time", clock)
    monkeypatch.setattr(reader, "Api", ScriptedApi)
    monkeypatch.setattr(reader, "_Watcher", lambda *_: watcher)
    monkeypatch.setattr(
        reader, "threading", SimpleNamespace(Thread=lambda **_: thread, Lock=threading.Lock)
    )
    status = reader.follow_pods(None, is_stopped=lambda: len(minutes) == 20)
    assert (status, len(minutes)) == ((0, 20) if has_listed else (1, 6))
    assert ("five minutes: certificate verify failed" in capfd.readouterr().err) != has_listed


def issue_certificate(common_name, extension, issuer=None):
    """Without an issuer, the certificate signs itself."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.UTC)
    name, day = x509.Name.from_rfc4514_string(f"CN={common_name}"), datetime.timedelta(1)
    signer = issuer or SimpleNamespace(name=name, key=key)
    builder = x509.CertificateBuilder(signer.name, name, key.public_key(), 1, now - day, now + day)
    signed = builder.add_extension(extension, critical=False).sign(signer.key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    secret = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return SimpleNamespace(name=name, key=key, pem=signed.public_bytes(pem), secret=secret)


def test_intermediate_authority_is_accepted_but_its_sibling_is_not(tmp_path, monkeypatch):
    is_authority = x509.BasicConstraints(ca=True, path_length=None)
    root = issue_certificate("company", is_authority)
    cluster, sibling = (issue_certificate(name, is_authority, root) for name in ("cluster", "sibling"))
    address = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    own = issue_certificate("server", address, cluster)
    (tmp_path / "server.pem").write_bytes(own.pem + own.secret)
    (tmp_path / "namespace").write_text("work")
    (tmp_path / "token").write_text("secret")
    with Server(tmp_path / "server.pem", {"read pods": [[page()]]}) as server, ExitStack() as stack:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        stack.callback(server.shutdown)
        stack.callback(server.has_ended.set)
        monkeypatch.setattr(api, "ACCOUNT", str(tmp_path))
        monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(server.server_port))
        (tmp_path / "ca.crt").write_bytes(sibling.pem)
        with pytest.raises(ssl.SSLCertVerificationError):
            list(api.Api().list_pages(PODS))
        (tmp_path / "ca.crt").write_bytes(cluster.pem)
        assert len(list(api.Api().list_pages(PODS))) == 1
