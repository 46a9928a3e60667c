"""Lets a release write its fixture: `python -m tests.upgrade.record CHECKOUT`, after `make setup` in that checkout.

The machine needs bubblewrap, because the release checks a fix in its sandbox, and because `programs.py` uses it.
It also needs a package index, from which the release installs its coding agent.

Three machines form a fleet on loopback, count errors and file them on the GitHub stand-in. Their operator replaces
keys, bans the third machine and makes decisions. The archive has the files of the first two machines, and of a light
node. The JSON file has what the first one showed, and what GitHub held. The keys in the archive protect nothing.
The archive also has the database of `fixer`, a machine outside the fleet whose coding agent could not reach its model.
`unfinished.py` adds the files of a second fleet, which has stopped with unfinished work.
"""

import json
import sqlite3
import subprocess
import sys
import tarfile
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path

import msgspec

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.state import Decision
from tests.fleet.founding import reserve
from tests.fleet.shop import Shop, eventually
from tests.fleet.workflows import Workflows
from tests.free_text import make_phrases
from tests.integration.projects import INDEX
from tests.integration.standin import started
from tests.refactorings import make_failure
from tests.releases import unpack_release
from tests.sender import error
from tests.upgrade import unfinished
from tests.upgrade.machine import ERRORS, FIXTURES, Machine
from tests.upgrade.programs import (
    BOOT,
    FAILS_THREE_TIMES,
    LOGS_EXCEPTION,
    LOGS_MESSAGE,
    isolate,
    run_program,
)
from tests.upgrade.stored import (
    BEFORE_0_3,
    BEFORE_0_4,
    BEFORE_0_9,
    BEFORE_0_13,
    BEFORE_0_18,
    BEFORE_0_25,
    BEFORE_0_29,
    BEFORE_0_37,
    FIRST_RELEASES,
)


def sign_group(record):
    return sign(msgspec.convert(record, ErrorRecord)).group


NAMES = {role: sign_group(each) for role, each in ERRORS.items()}
REFUSED = {"type": "ConnectionError", "message": "connect ECONNREFUSED db:5432"}
LATER_ERRORS = {
    "crash": error(20, ended=True, environment="production", user="7"),
    "fixed": error(21, count=3, release="1.0"),
    "paused": error(22, count=3),
    **{f"caller {number}": error(30 + number) | REFUSED for number in range(5)},
}
ORDER = {"message": "order 7041 is stuck", "service": "lab"}
QUIET = error(50, service="shop", release="0.1", count=2)  # Only its monthly counts remain.
ECC = {"type": "RuntimeError", "message": "CUDA error: uncorrectable ECC error encountered"}
TRAINING_ERRORS = {
    "held": ECC | {"count": 3, "machine_facts": {"disk": "41"}, "package_versions": {"torch": "2.4.0"}},
    "foreign": {"message": "I/O error, dev sda", "foreign": True},
}
HANG = {
    "type": "Hang",
    "message": "no output from train.sh",
    "severity": "critical",
    "fingerprint": ["hang", "{{ default }}", "train.sh"],
    "context": {"limit": "5m"},
}
# Each of these bugs moves to another module in release 1.1. The key says what happens to its link.
MOVED = {"filed": "add_postage", "muted": "add_discount", "split": "add_deposit", "ended": "add_tip"}
MODULES = {"1.0": "orders", "1.1": "pricing", "1.2": "totals"}
FREE_TEXT = [
    {"message": f"cannot read the date {each}", "service": "diary"} for each in make_phrases(61)
]
# Release 0.25.0 has kept a part of the random id in the name of each error. The key says what happens to its link.
RENAMED = {
    role: {"message": f"{text} V1StGXR8_ZdHi-myT5kqa", "service": "archive"}
    for role, text in {
        "filed": "cannot resume upload",
        "muted": "no thumbnail exists for",
        "split": "a lock is still held by",
    }.items()
}
# These pages call one faulty function. A person splits `refund` off, and `offers` first fails after the upgrade.
PAGES = ("cart", "search", "account", "refund")
# The duplicate gets the lower number, so only the stored decision says that the issue of the original stays open.
DUPLICATES = {"duplicate": error(60, service="stock"), "original": error(61, service="stock")}
SESSION = bytes(range(16))
SPOOL = """
import os, sys
spool = os.path.abspath("spool")
sys.orig_argv = sys.argv = ["worker.py"]
os.environ.clear()
import aggregator
aggregator.install(service="worker", socket=spool + "/none.sock", spool=spool)
os.chdir("/")
aggregator.report("the queue is stuck", count=2)
"""
# A node leaves a `.taken` file if it is killed after it has renamed a spool that grew while it was reading.
TAKE = """
import pathlib, sys
from node.ingest.spool import _remove_unless_changed
path = pathlib.Path(sys.argv[1])
assert _remove_unless_changed(path, path.parent.stat())
"""


def fail_in(release, role, **fields):
    """Return the record of a bug in `MOVED`, with the stack trace that it has in this release."""
    calls = f"app.main: {MOVED[role]}(order)", f"{MODULES[release]}.{MOVED[role]}: 490 / order.{role}"
    return make_failure(*calls, service="cart", release=release) | fields


def fail_on_page(page, **fields):
    calls = f"views.{page}: show_{page}(order)", "money.total: return order['gross']"
    return make_failure(*calls, kind="KeyError", message="'gross'", service="pages") | fields


def use_features_of_0_9(machine):
    """Three months ago, the machine warned that it had lost its database. It then counted an error in two months."""

    def has_warned():
        return "warned" in {kind for kind, *_ in read_decisions(machine)}

    machine.skew = -100 * 86_400
    with machine:
        pass
    (machine.state / "state.db").unlink()
    machine.cli("config", "set", "notify.command", "true")
    with machine:
        machine.wait(has_warned, "the warning")
    machine.cli("config", "unset", "notify.command")
    for months, days_ago in enumerate((100, 60), 1):
        machine.skew = -days_ago * 86_400
        with machine:
            machine.report(QUIET, ERRORS["earlier"])
        machine.skew += 3 * 86_400
        with machine:
            machine.wait(lambda rows=2 * months: len(read_months(machine)) == rows, "the monthly rows")
    machine.skew = 0


def count_in_the_past(machine):
    machine.skew = -3 * 86_400
    with machine:
        machine.report(ERRORS["earlier"], ERRORS["earlier"] | {"service": "mail", "release": "0.9"})
    machine.skew = 0


def count_under_old_names(machine):
    """Four hours ago, the machine still ran 0.25.0. Returns that version's names for the errors in `RENAMED`."""
    own_source = machine.environment["PYTHONPATH"]
    machine.environment["PYTHONPATH"] = str(unpack_release("88f5eb57"))
    machine.skew, names = -4 * 3_600, {}
    with machine:
        for role, each in RENAMED.items():
            known = machine.counts().keys()
            machine.report(each | {"count": 3 if role == "filed" else 1})
            (names[role],) = machine.counts().keys() - known
        machine.cli("mute", names["muted"])
        file_error(machine, names["filed"])
    machine.environment["PYTHONPATH"], machine.skew = own_source, 0
    return names


def file_error(machine, name):
    """Return the number of the error's issue."""

    def find_issue():
        machine.ask("bundle", dry_run=False)
        return machine.ask(f"errors/{name}")["errors"][0]["issue"]

    return machine.wait(find_issue, f"the issue of {name}")["number"]


def roll_back_in_the_past(machine):
    """Three hours ago, release 7.1 of `billing` failed and was rolled back. The machine also sent its first digest."""

    def run(release, source=""):
        with run_program(machine, "billing", release, source=source):
            wait_state(machine, "billing", release, "running")
        wait_state(machine, "billing", release, "stopped")
        stopped = int(time.time())  # The fleet orders runs by whole seconds.
        machine.wait(lambda: int(time.time()) > stopped, "the next second")

    def has_sent_digest():
        return ("warned", "digest") in {(kind, subject) for kind, subject, _ in read_decisions(machine)}

    machine.skew = -3 * 3_600
    machine.cli("config", "set", "notify.command", "true")
    with machine:
        run("7.0")
        run("7.1", FAILS_THREE_TIMES)
        run("7.0")
        machine.wait(
            lambda: (
                machine.ask("bundle", dry_run=False) and read_rolled_back(machine)["errors"][0]["issue"]
            ),
            "the issue of release 7.1",
        )
        machine.cli("config", "set", "--fleet", "notify.digest", "weekly")
        machine.wait(has_sent_digest, "the digest")
    machine.cli("config", "unset", "notify.command")
    machine.skew = 0


def wait_state(machine, service, release, state):
    def has_state():
        rows = machine.ask(f"releases?service={service}")["releases"]
        return (release, state) in {(row["name"], row["state"]) for row in rows}

    machine.wait(has_state, f"the state {state} of release {release}")


def join(first, other, release):
    token = first.cli("invite", "--address", first.address, "--allow-loopback")
    dash = ["-"] if release == "f80939c" else []
    return json.loads(other.cli("join", *dash, "--json", given=token))["node"]


def use(first, second, shop):
    def decide(action, role, **more):
        first.ask("decisions", action=action, subject=NAMES[role], **more)

    def row(role):
        return first.ask(f"errors/{NAMES[role]}")["errors"][0]

    def file_until(look, what):
        first.wait(lambda: first.ask("bundle", dry_run=False) and look(), what)

    earlier = len(shop.issues())
    due = [role for role in ERRORS if role not in ("rare", "waiting", "earlier")]
    first.report(*(ERRORS[role] | {"count": 3} for role in due))
    first.report(ERRORS["rare"], session=SESSION)
    second.report(
        ERRORS["shared"] | {"count": 5, "release": "1.0"},
        ERRORS["shared"] | {"count": 2, "release": "1.1", "service": "mail"},
        ERRORS["shared"] | {"service": ""},
    )
    first.wait(lambda: row("shared")["count"] == 11, "counts of the second machine")
    decide("mute", "muted", until="release", release="2.0")
    decide("merge", "merged", other=NAMES["absorbed"])
    decide("forget", "forgotten")
    file_until(lambda: len(shop.issues()) == earlier + 6, "issues")
    for role in ("declined", "refiled"):
        shop.act("close", row(role)["issue"]["number"], state_reason="not_planned")
        first.report(ERRORS[role])
    file_until(lambda: row("declined")["state"] == row("refiled")["state"] == "refused", "refusals")
    decide("refile", "refiled")
    file_until(lambda: len(shop.issues()) == earlier + 7, "the refiled issue")


def use_features_of_0_2(first, second, shop):
    """Makes the release write the decisions, and the fields of tallies, that 0.2.0 has added."""

    def file_until(*kinds):
        def are_stored():
            first.ask("bundle", dry_run=False)
            return {kind for kind, *_ in read_decisions(first)} >= set(kinds)

        first.wait(are_stored, f"decisions {kinds}")

    def issue_of(role):
        return first.ask(f"errors/{sign_group(LATER_ERRORS[role])}")["errors"][0]["issue"]

    first.cli("config", "set", "--fleet", "filing.flap_limit", "7")
    first.report(*LATER_ERRORS.values())
    second.report(LATER_ERRORS["crash"] | {"environment": "staging", "user": "8"})
    file_until("outage")
    first.wait(lambda: issue_of("fixed") and issue_of("paused"), "further issues")
    shop.act("close", issue_of("fixed")["number"], state_reason="completed")
    shop.act("comment", issue_of("paused")["number"], body="/mute 3d")
    file_until("closing", "obeyed")

    workflows = Workflows(shop)
    workflows.push({"backup.sh": "#!/bin/sh\n"})
    workflows.green()
    workflows.red()
    first.cli("enable", "--ci")
    file_until("ci-cursor", "ci-workflow", "ci-error")

    wish = {"title": "No backups", "body": "```\nError: spawn /app/backup.sh EACCES\n```"}
    author = {"repository": shop.name, "login": "writer", "permission": "push"}
    shop.hub.steer("/issues", author | wish | {"labels": ["auto-heal"]})
    first.cli("config", "set", "pulls.repositories", shop.name)
    file_until("request", "pull")
    first.wait(lambda: shop.github.get("pulls").json(), "the pull request")


def use_features_of_0_3(first, worker):
    """A rule, a pattern, a resolution, an erasure, a scheduled job, and the counts of a light node."""
    first.cli("rules", "add", "--service", "lab*", "--no-issue")
    resolved, erased = error(40, service="lab"), error(41, service="lab")
    declined = [{"message": f"card declined for {name}", "service": "lab"} for name in ("ann", "bob")]
    first.report(resolved, erased, *declined, error(42, service="lab", count=9))
    first.cli("merge", "--like", "card declined for *")
    first.cli("resolve", sign_group(resolved))
    first.cli("erase", sign_group(erased), "--yes")
    first.python("-m", "aggregator", "exec", "--schedule=@yearly", "--name", "archive", "true")
    worker.cli(
        "join", given=first.cli("invite", "--light", "--address", first.address, "--allow-loopback")
    )
    with worker:
        worker.report(error(43, service="lab"))
        first.wait(lambda: sign_group(error(43)) in first.counts(), "counts of the light node")


def use_features_of_0_4(first):
    """Occurrences with a tag and an id."""
    context = {"tags": {"tenant": "north"}}
    first.report(
        *(ORDER | {"message": f"order {7041 + n} is stuck", "context": context} for n in range(3))
    )
    first.wait(lambda: len(read_occurrences(first)) == 3, "the occurrences")


def use_features_of_0_13(first, worker):
    """A hang, and a GPU fault of the light node with the errors that it holds."""

    def is_filed(record):
        first.ask("bundle", dry_run=False)
        return first.ask(f"errors/{sign_group(record)}")["errors"][0]["issue"]

    first.report(HANG)
    worker.cli("config", "set", "node.name", "gpu-7")
    with worker:
        worker.report(*(each | {"service": "trainer"} for each in TRAINING_ERRORS.values()))
        first.wait(
            lambda: is_filed(HANG) and any(row["issue"] for row in first.ask("faults")), "the two issues"
        )
        first.wait(lambda: all(read_records(first).values()), "the records of the light node")
        return worker.ask("machine")["faults"]


def use_features_of_0_18(first, worker, stack):
    """Programs announce their releases, and a dependency logs errors on another host.

    Release 2.1 of `checkout` replaces release 2.0, and runs until `stack` closes, so it outlasts the node.
    """
    with run_program(first, "checkout", "2.0"):
        wait_state(first, "checkout", "2.0", "running")
    wait_state(first, "checkout", "2.0", "stopped")
    stack.enter_context(run_program(first, "checkout", "2.1"))
    wait_state(first, "checkout", "2.1", "running")
    with worker, run_program(worker, "indexer", "3.0"):
        wait_state(first, "indexer", "3.0", "running")
    wait_state(first, "indexer", "3.0", "stopped")
    courier = LOGS_MESSAGE + LOGS_EXCEPTION.format("OSError")
    with run_program(first, "lab-parcels", "4.0", courier=courier, boot=BOOT):
        first.wait(lambda: len(read_logged(first, "lab-parcels")) == 2, "the errors of the dependency")


def use_features_of_0_25(first, shop):
    """A refactoring renames four errors, free text forms a pattern with an open end, and an issue notes a rollback."""
    older = {role: sign_group(fail_in("1.0", role)) for role in MOVED}

    def file_until(look, what):
        first.wait(lambda: first.ask("bundle", dry_run=False) and look(), what)

    def list_linked():
        return {role for role, name in older.items() if first.ask(f"errors/{name}")["links"]}

    # The fleet has already created nearly as many issues as the default allows.
    first.cli("config", "set", "--fleet", "filing.issues_per_hour", "30")
    first.report(*(fail_in("1.0", role) for role in MOVED), fail_in("1.0", "filed", count=2))
    first.cli("mute", older["muted"])
    file_until(
        lambda: first.ask(f"errors/{older['filed']}")["errors"][0]["issue"], "the issue of release 1.0"
    )
    first.report(*(fail_in("1.1", role) for role in MOVED))
    first.wait(lambda: list_linked() == MOVED.keys(), "the links")
    first.cli("split", older["split"], sign_group(fail_in("1.1", "split")))
    first.report(fail_in("1.0", "ended") | {"release": "1.1"})  # One release now has both names.
    first.wait(lambda: list_linked() == {"filed", "muted"}, "the end of two links")

    first.report(*FREE_TEXT[:-1])  # The last message is first seen after the upgrade.
    first.wait(lambda: read_free_text(first)["group"].startswith("p1-"), "the pattern with an open end")
    file_until(lambda: read_free_text(first)["errors"][0]["issue"], "the issue of the pattern")
    number = read_rolled_back(first)["errors"][0]["issue"]["number"]
    file_until(lambda: "no longer runs" in shop.issue(number)["body"], "the line about the rollback")


def use_features_of_0_29(first, shop, old_names):
    """An upgrade links three names, four callers become one bug, and a person closes an issue as a duplicate."""

    def list_linked():
        return {role for role, name in old_names.items() if first.ask(f"errors/{name}")["links"]}

    first.report(*RENAMED.values())
    first.wait(lambda: list_linked() == RENAMED.keys(), "the links of the upgrade")
    first.cli("split", sign_group(RENAMED["split"]), old_names["split"])

    first.report(*map(fail_on_page, PAGES))
    head = sign_group(fail_on_page(PAGES[0]))
    first.wait(lambda: len(first.ask(f"errors/{head}")["callers"]) == len(PAGES), "the joined callers")
    file_error(first, head)
    first.cli("split", sign_group(fail_on_page("refund")))

    numbers = {}
    for role, each in DUPLICATES.items():
        first.report(each | {"count": 3})
        numbers[role] = file_error(first, sign_group(each))
    first.cli("mute", sign_group(DUPLICATES["duplicate"]))
    shop.act("close", numbers["duplicate"], duplicate_of=numbers["original"])
    first.report(DUPLICATES["duplicate"])
    first.wait(
        lambda: first.ask("bundle", dry_run=False) and read_duplicates(first)["original"]["joined"],
        "the merge of the duplicate",
    )


def miss_model(directory, checkout, stack):
    """The real coding agent tries to fix an error, but no server listens at the address of its model.

    This machine has a repository of its own, because the agent would also try to fix every issue of the fleet.
    """
    hub = stack.enter_context(started())
    hub.steer("/commits", {"files": {"mean.py": "def mean(values): return sum(values) / len(values)\n"}})
    machine = Machine(directory, hub, reserve(stack), files=True, checkout=checkout)
    machine.environment |= INDEX
    settings = {
        "repositories": [hub.repository],
        "model": "openai/coder",
        "model_url": f"http://127.0.0.1:{reserve(stack)}/v1",
        "environment": list(INDEX),
    }
    with (directory / "config.toml").open("a") as file:
        file.write(
            "[pulls]\n" + "".join(f"{name} = {json.dumps(each)}\n" for name, each in settings.items())
        )

    def find_absence():
        values = {kind: value for kind, _, value in read_decisions(machine)}
        return "tries again" in values.get("pull", {}).get("why", "") and values["model-away"]

    failure = make_failure("mean.mean: return sum(values) / len(values)", count=3)
    with machine:
        machine.report(failure)
        file_error(machine, sign_group(failure))
        absence = eventually(find_absence, "the attempt of the agent", 600, shown=machine.log)
    return {"group": sign_group(failure), "repository": hub.repository, **absence}


def serve_web_page(machine, port):
    """Return the addresses of the page and the tokens of coding agents, which users keep in their own settings."""
    command = [
        machine.interpreter,
        "-m",
        "node.cli",
        "--config",
        "config.toml",
        "web",
        "--listen",
        f"127.0.0.1:{port}",
    ]
    with subprocess.Popen(
        command, cwd=machine.directory, env=machine.environment, stdout=subprocess.DEVNULL
    ) as page:
        try:
            address = machine.state / "web.address"
            machine.wait(lambda: address.exists() and address.read_text(), "the web page")
        finally:
            page.terminate()
    return read_web_secrets(machine)


def fill_spool_of_0_18(machine):
    """While no node runs, programs leave `.run` files, a probe, and a record in a `.taken` file."""
    spool = machine.directory / "spool"
    with run_program(machine, "mailer", "5.0"):
        pass
    with run_program(machine, "lab-labels", "6.0", courier=LOGS_EXCEPTION.format("EOFError"), boot=BOOT):
        machine.wait(lambda: any(spool.glob("*.check-in")), "the probe")
    (path,) = spool.glob("*.spool")
    machine.python("-c", TAKE, path)


def read_web_secrets(machine):
    shown = json.loads(machine.cli("web", "--show-address", "--json"))
    return {
        name: shown[name] for name in ("address", "read_only", "agent_token", "agent_read_only_token")
    }


def read_moved(machine):
    """Return the details of both names of each bug in `MOVED`, the older name first."""
    return {
        role: [machine.ask(f"errors/{sign_group(fail_in(release, role))}") for release in ("1.0", "1.1")]
        for role in MOVED
    }


def read_renamed(machine, old_names):
    """Return the details of both names of each error in `RENAMED`, the older name first."""
    return {
        role: [machine.ask(f"errors/{name}") for name in (old_names[role], sign_group(each))]
        for role, each in RENAMED.items()
    }


def read_callers(machine, pages=PAGES):
    return {page: machine.ask(f"errors/{sign_group(fail_on_page(page))}") for page in pages}


def read_duplicates(machine):
    return {role: machine.ask(f"errors/{sign_group(each)}") for role, each in DUPLICATES.items()}


def read_free_text(machine):
    return machine.ask(f"errors/{sign_group(FREE_TEXT[0])}")


def read_rolled_back(machine):
    (name,) = (row["signature"] for row in machine.ask("errors") if "billing" in row["services"])
    return machine.ask(f"errors/{name}")


def read_releases(machine):
    rows = machine.ask("releases")["releases"]
    return [row for row in rows if row["service"] in ("checkout", "indexer")]


def read_logged(machine, service):
    """Return the records and occurrences of each error of this service, once the node has stored both."""
    names = [row["signature"] for row in machine.ask("errors") if service in row["services"]]
    details = {name: machine.ask(f"errors/{name}") for name in names}
    return {
        name: {
            "records": each["records"],
            "occurrences": each["occurrences"]["rows"],
            "hosts": each["occurrences"]["hosts"],
        }
        for name, each in details.items()
        if each["records"] and each["occurrences"]["hosts"]
    }


def read_records(machine):
    names = map(sign_group, (HANG, *TRAINING_ERRORS.values()))
    return {name: machine.ask(f"errors/{name}")["records"] for name in names}


def read_occurrences(machine):
    return machine.ask(f"errors/{sign_group(ORDER)}")["occurrences"]["rows"]


def read_months(machine):
    with closing(sqlite3.connect(machine.state / "state.db")) as db:
        return db.execute("SELECT signature, service, month, count FROM months").fetchall()


def read_lifetimes(machine):
    names = (sign_group(QUIET), NAMES["earlier"])
    return {name: machine.ask(f"errors/{name}")["lifetime"] for name in names}


def read_lists(machine):
    return {path: machine.ask(path) for path in ("rules", "patterns", "jobs", "light/machines")}


def read_decisions(machine):
    with closing(sqlite3.connect(machine.state / "state.db")) as db:
        rows = db.execute("SELECT value FROM shared_state WHERE kind = 'decision'").fetchall()
    decisions = [msgspec.msgpack.decode(value, type=Decision) for (value,) in rows]
    return [(each.kind, each.subject, each.value) for each in decisions]


def describe(machine, shop):
    details = {role: machine.ask(f"errors/{name}") for role, name in NAMES.items()}
    groups = sorted({each.get("group") or each["root"] for each in details.values()})
    with closing(sqlite3.connect(machine.state / "state.db")) as db:
        audit = db.execute("SELECT action, subject, detail FROM audit ORDER BY id").fetchall()
    issues = sorted(shop.github.get("issues?state=all").json(), key=lambda each: each["number"])
    return {
        "details": details,
        "audit": audit,
        "issues": [
            {name: each[name] for name in ("title", "body", "state", "state_reason")}
            | {"labels": [label["name"] for label in each["labels"]]}
            for each in issues
        ],
        "claims": {group: claim for group in groups if (claim := shop.claim(group))},
    }


def describe_0_25(machine, shop):
    moved, free_text, rolled_back = (
        read_moved(machine),
        read_free_text(machine),
        read_rolled_back(machine),
    )
    groups = [each["group"] for each in (moved["filed"][0], free_text, rolled_back)]
    return {
        "moved": moved,
        "free_text": {name: free_text[name] for name in ("group", "joined")},
        "rolled_back": rolled_back,
        "later_claims": {group: shop.claim(group) for group in groups},
    }


def describe_0_29(machine, shop, old_names, later_claims):
    callers, duplicates = read_callers(machine), read_duplicates(machine)
    groups = [old_names["filed"], callers["cart"]["group"], *map(sign_group, DUPLICATES.values())]
    (closed,) = (each for each in shop.issues() if each["duplicate_of"])
    return {
        "old_names": old_names,
        "renamed": read_renamed(machine, old_names),
        "callers": callers,
        "duplicates": duplicates,
        "duplicate_closing": {name: closed[name] for name in ("number", "duplicate_of", "closed_at")},
        "later_claims": later_claims | {group: shop.claim(group) for group in groups},
    }


def without_owner(entry):
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry


def record(checkout, stack):
    command = ["git", "-C", checkout, "rev-parse", "HEAD"]
    release = subprocess.check_output(command, text=True)[:7]
    home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    hub = stack.enter_context(started())
    shop = Shop(hub, hub.repository)
    first, second, third, worker = (
        Machine(home / name, hub, reserve(stack), files=name == "first", checkout=checkout)
        for name in ("first", "second", "third", "worker")
    )
    if release not in BEFORE_0_29:
        absence = miss_model(home / "fixer", checkout, stack)
    if release not in BEFORE_0_9:
        use_features_of_0_9(first)
    count_in_the_past(first)
    first.cli("init", "--name", "shop")
    if release not in BEFORE_0_29:
        old_names = count_under_old_names(first)
    if release not in BEFORE_0_25:
        roll_back_in_the_past(first)
    with first:
        banned = join(first, third, release)
        first.cli("rotate-key", "--fleet" if release == "f80939c" else "--now")
        if (
            release not in BEFORE_0_18
        ):  # The node switches up to a second after the command has returned.
            first.wait(lambda: "new network key in use" in first.log(), "the new network key")
        join(first, second, release)
        with second:
            first.ask("bans", subject=banned)
            use(first, second, shop)
            if release not in FIRST_RELEASES:
                use_features_of_0_2(first, second, shop)
            if release not in BEFORE_0_3:
                use_features_of_0_3(first, worker)
            if release not in BEFORE_0_4:
                use_features_of_0_4(first)
            if release not in BEFORE_0_13:
                own_faults = use_features_of_0_13(first, worker)
            if release not in BEFORE_0_25:  # The light node then receives the pattern in its next call.
                use_features_of_0_25(first, shop)
            if release not in BEFORE_0_29:
                use_features_of_0_29(first, shop, old_names)
            if release not in BEFORE_0_18:
                use_features_of_0_18(first, worker, stack)
            first.report(ERRORS["waiting"] | {"count": 3})
            first.wait(lambda: first.counts() == second.counts(), "equal counts")
            second.wait((second.state / "addresses.json").exists, "the address book")
            shown = describe(first, shop) | {"banned": banned}
            if release not in FIRST_RELEASES:
                shown["errors"] = first.ask("errors")
            if release not in BEFORE_0_3:
                shown["lists"] = read_lists(first)
            if release not in BEFORE_0_4:
                shown["occurrences"] = read_occurrences(first)
            if release not in BEFORE_0_9:
                shown["lifetimes"] = read_lifetimes(first)
            if release not in BEFORE_0_13:
                shown |= {
                    "faults": first.ask("faults"),
                    "own_faults": own_faults,
                    "records": read_records(first),
                }
            if release not in BEFORE_0_18:
                shown |= {"releases": read_releases(first), "logged": read_logged(first, "lab-parcels")}
            if release not in BEFORE_0_25:
                shown |= describe_0_25(first, shop) | {"web": serve_web_page(first, reserve(stack))}
            if release not in BEFORE_0_29:
                shown |= describe_0_29(first, shop, old_names, shown["later_claims"])
    if release not in BEFORE_0_4:
        first.cli("backup", "backup")
    if release not in FIRST_RELEASES:
        shown["decisions"] = msgspec.to_builtins(read_decisions(first))
    if release not in BEFORE_0_9:
        shown["months"] = read_months(first)
    if release not in BEFORE_0_29:
        shown["absence"] = absence
    if release not in BEFORE_0_37:
        shown["unfinished"] = unfinished.leave_work(home, hub, checkout, stack, read_decisions)
    if release not in BEFORE_0_18:
        fill_spool_of_0_18(first)
    first.python("-c", SPOOL, wrapper=isolate(first, BOOT))
    shown["now"] = time.time()  # No program may start in the future of the upgraded node.
    text = json.dumps(shown, indent=1).replace(hub.url, "https://github.example")
    (FIXTURES / f"{release}.json").write_text(text + "\n")
    with tarfile.open(FIXTURES / f"{release}.tar.gz", "w:gz") as archive:
        folders = "first/state", "first/spool", "first/backup", "second/state", "worker/state"
        for name in (*folders, *unfinished.FOLDERS):
            if (home / name).exists():
                archive.add(home / name, name, filter=without_owner)
        if release not in BEFORE_0_29:
            for name in ("fixer/state", "fixer/state/state.db"):
                archive.add(home / name, name, recursive=False, filter=without_owner)


if __name__ == "__main__":
    with ExitStack() as stack:
        record(Path(sys.argv[1]).absolute(), stack)
