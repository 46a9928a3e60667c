"""In the fleet of the README, only the first machine has a token. The other one tells the truth about it."""

import sqlite3
from contextlib import ExitStack, closing
from unittest.mock import ANY

import pytest
from msgspec.msgpack import decode

from aggregator.state import Decision
from node.api.schemas.fleet import SettingChange
from node.api.words.answers import issues_text, problems_in
from node.cli.fleet.status import leading_text, status_text
from node.store.store import read_entries
from tests.fleet.fleet import new_repository
from tests.fleet.harness import NO_TICKS
from tests.fleet.machines import Machine, wait_for
from tests.sender import error


@pytest.fixture
def pair(hub, tmp_path):
    """The token may not read workflow runs."""
    repository = new_repository(hub, tmp_path.name).repository
    rights = {"issues": "write", "contents": "write", "metadata": "read"}
    wanted = {"login": "a", "permission": "push", "kind": "fine-grained", "permissions": rights}
    with ExitStack() as stack:
        a, b = (Machine(tmp_path / name, stack) for name in "ab")
        for each in a, b:
            each.environment |= {
                "AGGREGATOR_GITHUB_API_URL": hub.url,
                "AGGREGATOR_BUNDLE_INTERVAL": NO_TICKS,
            }
        a.environment["GITHUB_TOKEN"] = hub.steer("/tokens", {"repository": repository, **wanted})[
            "token"
        ]
        a.found().run("enable", "--github-repo", repository)
        b.join(a.invite()).start()
        b.wait_linked(a)
        wait_for(lambda: (status := b.control.status()).leader and status.repository and status.settled)
        yield a, b


def problems(machine, offline=True):
    found = machine.control.doctor(offline=offline)
    return " ".join(
        each.found
        for each in found
        if each.state == "problem" and each.check in ("issues", "ci", "token")
    )


@pytest.mark.long
def test_joined_machine_is_healthy_until_the_token_holder_stops(pair):
    a, b = pair
    text = " ".join(status_text(b.control.status(), "24h", verbose=True).split())
    for part in ("Working. ", "Issues on; created by", "Enabled yes, on", "Configured yes, on"):
        assert part in text
    assert not problems(b, offline=False)
    for each in pair:
        assert "no: only counts errors" in leading_text(each.control.leader()[0])

    a.stop()
    wait_for(lambda: "was stopped" in b.warnings())
    assert "no machine creates the issues" in problems(b)
    b.report_now([error(1, count=3), error(2, count=2)])
    summary = b.control.bundle(dry_run=False, fleet=True)
    assert "was stopped" in summary.problems[0]
    assert [(each.count, each.threshold) for each in summary.held] == [(2, 3)]
    assert [each.reason for each in b.control.bundles()] == ["NO_FILER"]


@pytest.mark.long
def test_restarted_machine_misses_a_killed_token_holder_but_not_a_disabled_one(pair):
    a, b = pair
    wait_for(lambda: stored_filers(b))
    a.run("pause")
    wait_for(lambda: "paused on" in issues_text(b.control.status()))
    assert not problems_in(b.control.status())
    b.run("report", "urgent", "--severity", "critical")
    advice = b.run("bundle", "--now")
    assert ("`aggregator resume` on" in advice, "aggregator enable" in advice) == (True, False)
    a.run("resume")
    wait_for(lambda: stored_filers(b) == [{"peer": a.peer, "paused": False, "settings": ANY}])
    a.kill()
    b.kill()
    b.start()
    wait_for(lambda: "no machine creates the issues" in b.warnings())
    assert "no: offline" in leading_text(b.control.leader()[0])

    a.start()
    wait_for(lambda: not b.warnings())
    wait_for(lambda: a.control.status().settled and b.control.status().settled)
    a.run("config", "set", "filing.issues", "false")
    a.stop()
    wait_for(lambda: stored_filers(b) == [None])
    wait_for(lambda: b.sees(a, "left"))
    assert not b.warnings()
    assert issues_text(b.control.status()).startswith("off;")


def stored_filers(machine):
    with closing(sqlite3.connect(f"file:{machine.database}?mode=ro", uri=True)) as db:
        decisions = [decode(each, type=Decision) for each in read_entries(db, "decision")]
    return [each.value for each in decisions if each.kind == "filer"]


@pytest.mark.long
def test_failing_watch_wrong_route_and_revoked_token_show_on_the_other_machine(pair, hub):
    a, b = pair
    b.control.change_setting(SettingChange("ci.enabled", True))
    wait_for(lambda: "Actions: read" in b.warnings())
    for each in pair:
        for text in (each.warnings(), problems(each), str(each.control.ci().troubles)):
            assert "Actions: read" in text
    a.control.change_setting(SettingChange("ci.enabled", False))

    a.control.change_setting(SettingChange("github.routes.bills", "acme/misspelled"))
    a.report_now([error(1, count=3, service="bills")])
    a.control.bundle(dry_run=False)
    wait_for(lambda: "no machine creates the issues in acme/misspelled: " in b.warnings())
    assert issues_text(b.control.status()).endswith("; none for acme/misspelled")
    a.control.change_setting(SettingChange("github.routes.bills", None))
    wait_for(lambda: not b.warnings())

    hub.steer("/tokens", {"token": a.environment["GITHUB_TOKEN"]}, method="DELETE")
    assert "does not accept the token" in problems(b, offline=False)
    b.control.bundle(dry_run=False, fleet=True)
    wait_for(lambda: "does not accept the token" in b.warnings())
    assert "does not accept the token" in problems(a)
