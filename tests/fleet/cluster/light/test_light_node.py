"""A light node as a process: its entrances, its answers, and what it leaves out."""

import json
import signal
import socket
import sys
from contextlib import ExitStack
from unittest.mock import Mock

import httpx
import psutil
import pytest

from node.api.server import control_application
from tests import forked
from tests.fleet.fleet import PATIENCE, name
from tests.fleet.founding import reserve
from tests.fleet.machines import Machine, wait_for
from tests.sender import error

HOST = socket.gethostname()
ELSEWHERE = "this is a light node: run this on a full node, such as"
OWN_ROUTES = {
    "status",
    "machine",
    "machine/clear",
    "errors",
    "search",
    "errors/{name}",
    "errors/{name}/occurrences",
    "stats",
    "reload",
    "doctor",
}
PATTERN_ROUTES = {("GET", "/v1/patterns"): 200, ("POST", "/v1/patterns/match"): 400}  # it needs a body
# the others only pass on the answer of a route
FLEET_COMMANDS = (
    "invite", "machines", "rotate-key", "enable --github-repo acme/shop", "enable --ci",
    "disable", "disable --ci", "pause", "resume", "bundle --now", "notify --test",
    "errors --assignee alice", "errors assignee:alice",
    "errors --state due", "show 6", "preview ERROR", "web --listen 0", "mcp", "mute ERROR", "merge --like a",
    "panic", "pulls list", "pulls try ERROR", "pulls train", "config set --fleet bundle.threshold 5",
    "doctor --model",
)  # fmt: skip
NOT_IMPORTED = {
    "aggregator.cluster.sync2", "aggregator.notify", "aggregator.pulls", "apprise", "github", "jinja2", "libp2p",
    "node.api.commands", "node.api.queries", "node.cluster.service", "node.github", "node.notify",
    "node.roles.full", "node.sandbox", "node.store.state", "node.tasks", "node.web", "requests",
}  # fmt: skip
LIST_MODULES = """
import atexit, pathlib, runpy, sys
atexit.register(lambda: pathlib.Path("modules").write_text(" ".join(sys.modules)))
runpy.run_module("node", run_name="__main__")
"""


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def full(tmp_path, stack):
    return Machine(tmp_path / "full", stack).found()


@pytest.fixture
def worker(tmp_path, stack, full):
    return Machine(tmp_path / "worker", stack).join(full.invite("--light"))


def complaint(machine, command):
    words = [sys.executable, "-m", "node.cli", "--config", str(machine.config), *command.split()]
    done = forked.run(words, env=machine.environment, cwd=machine.directory)
    assert done.returncode == 1, (command, done.stdout, done.stderr)
    return done.stderr


def request(machine, method, path):
    transport = httpx.HTTPTransport(uds=str(machine.control.socket), verify=False)
    with httpx.Client(transport=transport, timeout=PATIENCE) as http:
        return http.request(method, f"http://node{path}")


def deliver(worker, *numbers):
    worker.report_now([error(number) for number in numbers])
    worker.control.doctor(offline=True)  # calls at once
    wait_for(lambda: not worker.control.status().deliveries.waiting)


def test_light_node_shows_its_own_errors_and_delivers_its_spool_at_a_stop(full, worker):
    full.report_now([error(2)])
    worker.start()
    deliver(worker, 1, 1, 1)
    assert full.counts() == {name(1): 3, name(2): 1}

    (row,) = json.loads(worker.run("errors", "--json"))
    assert (row["count"], row["state"], row["threshold"], row["machines"]) == (3, "counted", 0, [HOST])
    status = worker.run("status")
    assert status.startswith("Working.\n")
    assert "light node" in status
    assert f"to {HOST}" in status
    assert "Token" not in status
    for command in ("show", "explain"):
        assert "; threshold" not in worker.run(command, name(1))
    assert worker.control.stats().by_state == {"counted": 1}
    assert 'error_aggregator_undelivered{state="waiting"} 0' in request(worker, "GET", "/metrics").text
    for route in control_application(Mock(), Mock(), Mock()).routes:
        (method,) = route.methods - {"HEAD"}
        is_own = route.path_format.removeprefix("/v1/") in {*OWN_ROUTES, "/metrics"}
        answer = request(worker, method, route.path_format.format(name=name(1)))
        expected = PATTERN_ROUTES.get((method, route.path), 200 if is_own else 421)
        assert answer.status_code == expected, route.path

    worker.crash("last")
    assert worker.stop() == 0
    assert full.has_stack_trace("last")


@pytest.mark.long
def test_commands_about_the_fleet_name_a_full_node(worker):
    worker.start()
    deliver(worker, 1)
    settings = worker.config.read_text()
    for command in FLEET_COMMANDS:
        said = complaint(worker, command.replace("ERROR", name(1)))
        assert said == f"aggregator: {ELSEWHERE} {HOST}\n", command
    assert worker.config.read_text() == settings
    assert "has no effect" in worker.run("config", "set", "bundle.threshold", "5")
    assert "does not answer" not in worker.run("config", "show")
    assert "light node" in worker.run("init")
    assert "no issue" not in worker.run("report", "disk full")
    worker.stop()
    assert f"{ELSEWHERE} 127.0.0.1" in complaint(worker, "pause")


@pytest.mark.long
def test_status_and_doctor_say_which_full_nodes_answer(full, worker, tmp_path, stack):
    wait_for(lambda: "only one full node is reachable" in worker.problems())
    second = Machine(tmp_path / "second", stack).join(full.invite())
    second.start()
    second.wait_linked(full)
    worker.start()
    wait_for(lambda: not worker.problems() and worker.control.status().deliveries.full_nodes == 2)

    worker.stop()
    full.kill()  # the only one in the invitation
    wait_for(lambda: "only one full node is reachable" in worker.problems())
    second.kill()
    assert "no full node answers" in worker.problems()
    worker.start()
    worker.report_now([error(1)])
    assert "do not reach" in worker.problems()
    assert "do not reach" in worker.warnings()
    assert worker.control.status().deliveries.waiting == 1
    full.start()
    deliver(worker, 1)
    assert not worker.warnings()


@pytest.mark.long
def test_node_that_waits_and_joins_as_a_light_one_never_loads_the_full_node(full, tmp_path, stack):
    worker = Machine(tmp_path / "worker", stack)
    worker.program = ("-c", LIST_MODULES)
    worker.environment |= {
        "GITHUB_TOKEN": "ghp_" + "x" * 36,
        "AGGREGATOR_GITHUB_API_URL": f"http://127.0.0.1:{reserve(stack)}",
        "AGGREGATOR_GITHUB_REPOSITORY": "acme/shop",
        "AGGREGATOR_FILING_ISSUES": "true",
    }
    (worker.directory / "invitation").write_text(full.invite("--light"))
    full.stop()
    worker.start()
    worker.report_now([error(1)] * 3)
    assert "has not joined" in worker.problems()
    assert worker.control.status().deliveries.waiting == 3

    full.start()
    wait_for(lambda: full.counts() == {name(1): 3} and len(worker.lines("node started")) == 2)
    for path in ("/v1/status", f"/v1/errors/{name(1)}", "/metrics"):
        request(worker, "GET", path).raise_for_status()
    worker.control.doctor(offline=False)
    assert not [each for each in psutil.Process(worker.pid).net_connections() if each.status == "LISTEN"]
    assert worker.stop() == 0
    assert not NOT_IMPORTED.intersection((worker.directory / "modules").read_text().split())


@pytest.mark.long
def test_node_follows_its_invitation_until_it_has_joined(full, tmp_path, stack):
    worker = Machine(tmp_path / "worker", stack)
    file, invitation = worker.directory / "invitation", full.invite("--light")
    file.write_text(invitation)
    full.stop()
    worker.start()
    file.unlink()
    wait_for(lambda: len(worker.lines("node started")) == 2)
    assert worker.control.status().deliveries is None
    worker.report_now([error(1)])

    full.start()
    file.write_text(invitation)
    wait_for(lambda: full.counts() == {name(1): 1} and len(worker.lines("node started")) == 3)
    assert worker.control.status().deliveries


@pytest.mark.long
def test_user_of_an_sdk_counts_once_on_light_and_full_nodes(full, worker, stack):
    worker.start()
    deliver(worker, 1)
    for machine in (worker, full):
        port = reserve(stack)
        machine.run("config", "set", "sentry.listen", f"127.0.0.1:{port}")
        key = httpx.URL(json.loads(machine.run("enable", "--sentry", "--json"))["sentry_dsn"]).username
        address = f"http://127.0.0.1:{port}/api/1/store/?sentry_key={key}"
        event = {"message": "no bread", "user": {"id": "7"}}
        httpx.post(address, json=event, trust_env=False, timeout=PATIENCE).raise_for_status()
    deliver(worker, 1)
    assert [(row.count, row.affected) for row in full.control.errors() if "bread" in row.title] == [
        (2, 1)
    ]


@pytest.mark.long
def test_light_node_tells_systemd_its_state(worker, stack):
    manager = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
    manager.bind(str(worker.directory / "notify"))
    manager.settimeout(PATIENCE)
    worker.environment["NOTIFY_SOCKET"] = manager.getsockname()

    def expect(text):
        while text not in manager.recv(4096):
            pass

    worker.start()
    expect(b"READY=1")
    expect(b"STATUS=light node; 0 errors\nWATCHDOG=1")
    psutil.Process(worker.pid).send_signal(signal.SIGHUP)
    expect(b"RELOADING=1")
    expect(b"READY=1")
    assert worker.stop() == 0
    expect(b"STOPPING=1")
