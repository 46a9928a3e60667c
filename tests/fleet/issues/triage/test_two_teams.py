"""The week of two teams with a staging machine, on three real nodes. Each team keeps its chat on its own machine."""

import shlex
import time
from contextlib import ExitStack

import pytest

from tests.fleet.machines import Machine, let_file, wait_for
from tests.fleet.shop import count_in
from tests.integration.chats import address_of, text_in
from tests.integration.hook import hook

RULES = (
    "--environment staging --no-issue",
    "--service 'billing*' --assignee alice --label team:billing --chat billing",
    "--service shop --assignee filer --label env:{environment} --chat shop",
    "--title '*BrokenPipe*' --no-issue --no-chat",
)


@pytest.fixture
def chats():
    with hook() as server:
        yield server


@pytest.fixture
def machines(tmp_path_factory, shop, chats):
    directory = tmp_path_factory.mktemp("week")  # the path of a socket must be short
    with ExitStack() as stack:
        made = [Machine(directory / name, stack).named() for name in ("filer", "ledger", "stage")]
        filer, ledger, stage = made
        for each in made:
            each.config.chmod(0o600)
            each.environment["AGGREGATOR_NOTIFY_INTERVAL"] = "100ms"
            each.environment["AGGREGATOR_FILING_CLOSING_GRACE"] = "1s"
        let_file(filer, shop)
        filer.run("config", "set", "notify.chats.shop", address_of(chats, "shop"))
        ledger.run("config", "set", "notify.chats.billing", address_of(chats, "billing"))
        filer.found()
        for each in (ledger, stage):
            each.join(filer.invite()).start()
            each.wait_linked(filer)
        ledger.wait_linked(stage)
        yield made


def fail(machine, kind, service, environment, count, release="1.0"):
    about = f"--type {kind} --service {service} --environment {environment} --release {release}"
    machine.run("report", "it broke", "--count", str(count), *about.split())


def find_row(machine, kind):
    return next(row for row in machine.control.errors() if row.title.startswith(kind))


@pytest.mark.long
def test_each_team_gets_its_own_alerts_and_issues_and_staging_gets_no_issue(machines, shop, chats):
    """This is expensive because it founds a fleet of three nodes, and runs about twenty commands."""
    filer, ledger, stage = machines

    def heard(team):
        return [line for line in text_in(chats, team).splitlines() if "it broke" in line]

    def wait_heard(billing, shop):
        wait_for(lambda: (len(heard("billing")), len(heard("shop"))) == (billing, shop))

    def run_after(total):
        wait_for(
            lambda: all(sum(row.count for row in each.control.errors()) == total for each in machines)
        )
        filer.run("bundle", "--now")
        return {each["title"].partition(":")[0]: each for each in shop.open_issues()}

    for rule in RULES:
        stage.run("rules", "add", *shlex.split(rule))
    wait_for(lambda: all(len(each.control.rules()) == len(RULES) for each in machines))

    # The bug shows in staging.
    fail(filer, "BrokenPipeError", "shop", "production", 50)
    fail(stage, "ChargeFailed", "billing-api", "Staging", 4)
    assert run_after(54) == {}
    wait_heard(billing=1, shop=0)

    # It reaches production, and the other team has a bug, too.
    fail(ledger, "ChargeFailed", "billing-api", "production", 620)
    fail(ledger, "CartBroken", "shop", "production", 3)
    wait_heard(billing=2, shop=1)
    assert "production" in heard("billing")[1]
    issues = run_after(677)
    assert {kind: [user["login"] for user in each["assignees"]] for kind, each in issues.items()} == {
        "ChargeFailed": ["alice"],
        "CartBroken": ["filer"],
    }
    charge = issues["ChargeFailed"]
    assert "team:billing" in [label["name"] for label in charge["labels"]]
    assert "env:production" in [label["name"] for label in issues["CartBroken"]["labels"]]
    assert charge["body"].startswith("**620 times in 24 h** on ledger, billing-api 1.0 in production,")
    wait_heard(billing=3, shop=2)

    # A person closes the issue. Staging goes on failing.
    shop.act("close", charge["number"])
    closed_at = time.time()
    wait_for(lambda: time.time() > closed_at + 3)  # the grace is over
    fail(stage, "ChargeFailed", "billing-api", "staging", 10, release="1.1")
    wait_for(lambda: find_row(stage, "ChargeFailed").reason == "CLOSED_EXCLUDED")
    assert list(run_after(687)) == ["CartBroken"]

    # The relapse needs no run.
    fail(ledger, "ChargeFailed", "billing-api", "production", 900, release="1.1")
    wait_heard(billing=4, shop=2)
    wait_for(lambda: find_row(stage, "ChargeFailed").regression)
    assert "not occurred" not in stage.run("explain", f"#{charge['number']}")
    assert count_in(run_after(1_587)["ChargeFailed"]) == 1_520

    # A last error shows that no message was still on its way.
    fail(filer, "RefundFailed", "billing-api", "production", 1)
    wait_for(lambda: "RefundFailed" in heard("billing")[-1])
    assert ["ChargeFailed" in line for line in heard("billing")] == [True] * 4 + [False]
    assert ["CartBroken" in line for line in heard("shop")] == [True] * 2
