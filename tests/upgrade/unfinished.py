"""Lets a release stop with unfinished work, which it has stored since 0.37.0. `record.py` calls this module.

The full node `depot` has a fleet of its own, which files no issues. `scout` and `rover` are light nodes, and `job`
runs a private node. Each of the three loses contact with `depot`, and keeps its errors. `depot` is finally killed,
while a request waits in its journal and a notification waits for a webhook.
"""

import json
import subprocess
import time

import httpx

from node.ingest.sentry import load_key
from tests.fleet.founding import reserve
from tests.fleet.harness import PATIENCE
from tests.refactorings import make_failure
from tests.sender import error
from tests.upgrade.machine import Machine
from tests.upgrade.programs import BOOT, isolate

FOLDERS = ("depot/state", "depot/journal", "scout/state", "rover/state", "job/spool")
ANNOUNCED = error(71, service="depot")
WITH_FIELDS = [
    error(72, service="depot", context={"task": {"name": "import-feed"}, "extra": {"feed": feed}})
    for feed in ("atom", "atom", "json")
]
JOURNALED = {"message": "the shelf is empty", "level": "error"}
FORMER_TITLE = "*orders.add_fee*"
JOB = """
import subprocess, sys, aggregator
subprocess.run([sys.executable, "-m", "aggregator", "status"], check=True, capture_output=True)
print("joined", flush=True)
sys.stdin.read()
aggregator.install(service="nightly")
aggregator.report("the export is incomplete", count=4)
aggregator.flush()
"""


def fail_in(release, module):
    calls = "app.main: add_fee(order)", f"{module}.add_fee: 490 / order.fee"
    return make_failure(*calls, service="fees", release=release)


def find_row(machine, service):
    """The row of the only error of this service, or an empty dictionary."""
    return next((row for row in machine.ask("errors") if service in row["services"]), {})


def read_fields(machine):
    (name,) = (row["signature"] for row in machine.ask("errors?text=import-feed"))
    occurrences = machine.ask(f"errors/{name}")["occurrences"]
    return {each: occurrences[each] for each in ("common_fields", "compared_fields")}


def retitle(depot, read_decisions):
    """A rule matches only the title that an error had before a refactoring."""
    depot.cli("rules", "add", "--title", FORMER_TITLE, "--no-issue")
    depot.report(fail_in("1.0", "orders"))
    time.sleep(1)  # The fleet orders releases by whole seconds.
    depot.report(fail_in("1.1", "pricing"))
    depot.wait(lambda: "retitled" in {kind for kind, *_ in read_decisions(depot)}, "the former title")


def lose_contact(depot, light, number):
    """The light node delivers two occurrences, and keeps three further ones in the same page."""
    record = error(number, service=light.directory.name)
    with depot:
        token = depot.cli("invite", "--light", "--address", depot.address, "--allow-loopback")
        light.cli("join", given=token)
        with light:
            light.report(record | {"count": 2})
            depot.wait(lambda: find_row(depot, record["service"]), "the counts of the light node")
            depot.stop()
            light.report(record | {"count": 3})


def carry_in_light_node(depot, scout):
    """The contact was lost a day ago, so the light node has moved its three occurrences to a later window."""
    depot.skew = scout.skew = -24 * 3_600
    lose_contact(depot, scout, 70)
    depot.skew, scout.skew = 0, -3_600
    with scout:
        pass


def carry_in_spool(depot, job):
    """A job's node joins the fleet, loses its full node, and moves its errors to the spool."""
    with depot:
        token = depot.cli("invite", "--light", "--address", depot.address, "--allow-loopback")
        variables = {"AGGREGATOR_INVITATION": token, "AGGREGATOR_SPOOL": str(job.directory / "spool")}
        command = [job.interpreter, "-m", "aggregator", "exec", "--", job.interpreter, "-c", JOB]
        with subprocess.Popen(
            [*isolate(job, BOOT), *command],
            cwd=job.directory,
            env=job.environment | variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as program:
            assert program.stdout.readline() == "joined\n"
            depot.stop()
            program.communicate(timeout=PATIENCE)
    assert any((job.directory / "spool").glob("*.spool"))


def kill_with_waiting_work(depot, stack):
    """No server listens at the address of the webhook."""
    address, journal = f"127.0.0.1:{reserve(stack)}", depot.directory / "journal"
    depot.environment |= {
        "AGGREGATOR_SENTRY_LISTEN": address,
        "AGGREGATOR_NOTIFY_WEBHOOK": f"http://127.0.0.1:{reserve(stack)}/hook",
    }
    journal.mkdir()
    (journal / "hold").touch()
    with depot:
        depot.wait(lambda: depot.ask("status")["settled"], "the first sync")
        depot.report(ANNOUNCED)
        depot.wait(lambda: depot.ask("status")["notifications"], "the failure of the webhook")
        depot.wait((depot.state / "notifications.msgpack").exists, "the queue of notifications")
        url = f"http://{address}/sdk/api/1/store/?sentry_key={load_key(depot.state)}"
        httpx.post(url, json=JOURNALED, timeout=PATIENCE).raise_for_status()
        depot.kill()
    (journal / "hold").unlink()
    assert len(list(journal.iterdir())) == 1


def leave_work(home, hub, checkout, stack, read_decisions):
    """Writes `FOLDERS` below `home`, and returns what the tests must know about them."""
    depot, scout, rover, job = (
        Machine(home / name, hub, reserve(stack), checkout=checkout)
        for name in ("depot", "scout", "rover", "job")
    )
    peer = json.loads(depot.cli("init", "--name", "depot", "--json"))["node"]
    carry_in_light_node(depot, scout)
    lose_contact(depot, rover, 73)
    carry_in_spool(depot, job)
    with depot:
        retitle(depot, read_decisions)
        depot.report(*WITH_FIELDS)
        depot.wait(lambda: read_fields(depot)["compared_fields"] == 3, "the fields of the occurrences")
        fields, rules = read_fields(depot), depot.ask("rules")
    kill_with_waiting_work(depot, stack)
    return {"peer": peer, "state": str(depot.state.resolve()), "fields": fields, "rules": rules}
