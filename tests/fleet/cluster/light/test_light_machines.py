"""A full node shows its light machines, and an operator can ban them."""

import json
import sqlite3
import time
from contextlib import ExitStack, closing

import httpx
import pytest

from node.api.client import Refused
from node.api.schemas.errors import ErrorFilter
from node.api.schemas.fleet import Ban
from node.cli.running.doctor import findings_text
from node.ops.doctor.roles import advise_light
from node.store.light import put_light_machines
from tests.fleet.fleet import PATIENCE, name
from tests.fleet.founding import reserve
from tests.fleet.machines import Machine, wait_for
from tests.sender import error
from tests.web.month import light_machines

ALONE = "only one full node is reachable"


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def full(tmp_path, stack):
    return Machine(tmp_path / "full", stack).named().found()


def write(machine, operation):
    with closing(sqlite3.connect(machine.database, timeout=PATIENCE)) as db, db:
        operation(db)


def add_machines(full, count):
    machines = light_machines(count, full.peer, time.time())
    write(full, put_light_machines(machines))
    return machines


def ban(full, subject, lift=False):
    return full.control.ban(Ban(subject=subject, lift=lift))


def banned(full):
    return {row.machine for row in full.control.light_machines() if row.banned}


@pytest.mark.long
def test_light_machines_are_summed_up_and_listed_only_on_request(full):
    assert "light" not in full.run("machines")
    add_machines(full, 1_200)
    for command in ("machines", "status"):
        text = full.run(command)
        assert "1,200 light machines, 600 with errors, the last 2 h ago; 7 errors lost" in text
        assert "worker-" not in text
    assert full.run("machines", "--all").count("\nworker-") == 1_200
    assert full.run("machines", "--light").splitlines()[1].endswith("2 h ago     lost 7 errors")
    assert len({row["peer"] for row in json.loads(full.run("machines", "--light", "--json"))}) == 1_200
    assert [row["peer"] for row in json.loads(full.run("machines", "--all", "--json"))] == [full.peer]
    status = full.control.status()
    assert (status.online, status.offline, status.stopped, status.warnings) == (1, 0, 0, [])

    transport = httpx.HTTPTransport(uds=str(full.control.socket), verify=False)
    with httpx.Client(transport=transport, timeout=PATIENCE) as http:
        metrics = http.get("http://node/metrics").text
    assert "error_aggregator_light_machines 1200.0" in metrics
    assert "error_aggregator_light_machines_lost 7.0" in metrics


@pytest.mark.long
def test_ban_finds_light_machines_and_invitations_also_after_they_expired(full):
    one, two, three = add_machines(full, 3)
    for subject, names in (
        (one.name, {one.name}),
        (two.peer[-6:], {two.name}),
        (one.invitation.hex()[:6], {one.name, two.name, three.name}),
    ):
        assert set(ban(full, subject).machines) == banned(full) == names
        ban(full, subject, lift=True)
        assert not banned(full)
    write(full, put_light_machines([two._replace(name=one.name)]))
    with pytest.raises(Refused, match="exactly one"):
        ban(full, one.name)

    write(full, lambda db: db.execute("DELETE FROM light_machines"))
    for subject, lift in ((three.peer[-6:], False), (three.peer, True)):
        with pytest.raises(Refused, match="exactly one"):
            ban(full, subject, lift)
    assert "No known machine has this ID" in full.run("ban", three.peer)
    assert ban(full, three.peer[-6:], lift=True).subject == three.peer


@pytest.mark.long
def test_unused_invitation_can_be_banned_and_a_worker_is_named_like_any_machine(full, tmp_path, stack):
    invited, worker = json.loads(full.invite("--light", "--json")), Machine(tmp_path / "gpu-7", stack)
    full.run("ban", invited["id"])
    with pytest.raises(AssertionError, match="banned"):
        worker.join(invited["token"])
    full.run("ban", "--lift", invited["id"][:6])
    worker.named().join(invited["token"]).start()
    worker.report_now([error(1)])
    full.report_now([error(2)])
    (row,) = wait_for(lambda: full.control.errors(ErrorFilter(machine="gpu-7")))
    assert (row.signature, row.machines) == (name(1), ["gpu-7"])
    assert full.control.show(name(1)).shares.machines == {"gpu-7": 1}
    assert [row.peer for row in full.control.peers()] == [full.peer]
    assert ban(full, "gpu-7").members == [worker.peer]


@pytest.mark.long
def test_doctor_warns_until_a_second_full_node_can_be_called(full, tmp_path, stack):
    assert ALONE not in full.problems()
    add_machines(full, 1)
    assert ALONE in full.problems()
    hidden, second = Machine(tmp_path / "hidden", stack), Machine(tmp_path / "second", stack)
    hidden.environment["AGGREGATOR_NETWORK_ANNOUNCE"] = f"/ip4/127.0.0.1/tcp/{reserve(stack)}"
    hidden.join(full.invite()).start()
    hidden.wait_linked(full)
    assert ALONE in full.problems()
    second.join(full.invite()).start()
    wait_for(lambda: ALONE not in full.problems())


@pytest.mark.parametrize(
    ("current", "former", "light", "is_advised"),
    [(30, 100, 0, False), (31, 0, 0, True), (31, 0, 5, True), (3, 101, 0, True), (3, 101, 5, False)],
)
def test_many_full_nodes_get_advice_and_no_problem(current, former, light, is_advised):
    text = findings_text(advise_light(current, former, light), verbose=False)
    assert ("aggregator invite --light" in text) == is_advised
    assert text.endswith("No problems found.")
