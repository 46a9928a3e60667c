"""Today's nodes start on the files of each release, with their clocks at the moment when that release stopped."""

import json
import time
from contextlib import ExitStack
from datetime import datetime
from itertools import pairwise

import pytest

from aggregator.github.claims import ref
from tests.fleet.founding import reserve
from tests.fleet.shop import Shop, eventually
from tests.fleet.workflows import Workflows
from tests.integration.standin import started
from tests.sender import error
from tests.upgrade.machine import ERRORS, Machine, point_at
from tests.upgrade.programs import HOST, keep_running
from tests.upgrade.record import (
    DUPLICATES,
    FREE_TEXT,
    RENAMED,
    SESSION,
    fail_in,
    fail_on_page,
    read_callers,
    read_duplicates,
    read_free_text,
    read_lifetimes,
    read_lists,
    read_logged,
    read_moved,
    read_occurrences,
    read_records,
    read_releases,
    read_renamed,
    read_web_secrets,
    sign_group,
)
from tests.upgrade.stored import RELEASES, SINCE_0_25, SINCE_0_29, SINCE_0_37, unpack

SAME = (
    "signature",
    "title",
    "count",
    "total",
    "services",
    "releases",
    "first_seen",
    "last_seen",
    "severity",
    "nodes",
    "state",
)


def restore_github(hub, before):
    workflows = Workflows(Shop(hub, hub.repository))
    workflows.push()
    workflows.run("cancelled")  # without its workflow, the node closes the issue of a failed run
    for issue in before["issues"]:
        number = hub.issue(title=issue["title"], body=issue["body"], labels=issue["labels"])["number"]
        if issue["state"] == "closed":
            Shop(hub, hub.repository).act(
                "close", number, state_reason=issue.get("state_reason", "not_planned")
            )
    if "duplicate_closing" in before:
        restore_duplicate(Shop(hub, hub.repository), **before["duplicate_closing"])
    for group, claim in (before["claims"] | before.get("later_claims", {})).items():
        sha = hub.commit(None, json.dumps(claim))
        assert hub.post("git/refs", {"ref": ref(group), "sha": sha}).is_success


def restore_duplicate(shop, number, duplicate_of, closed_at):
    """The issue gets its recorded time of closing, because the node takes any other time for a new closing."""

    def move_clock(seconds):
        return shop.hub.steer("/clock", {"advance": seconds})

    def close_again():
        shop.act("reopen", number)
        move_clock(datetime.fromisoformat(closed_at).timestamp() - move_clock(0)["now"])
        return shop.act("close", number, duplicate_of=duplicate_of)["closed_at"] == closed_at

    eventually(close_again, "the closing of the duplicate")
    move_clock(-move_clock(0)["offset"])


def start_fleet(stack, release, before, directory):
    hub = stack.enter_context(started())
    restore_github(hub, before)
    skew = before["now"] - time.time()
    first = Machine(directory / "first", hub, reserve(stack), files=True, skew=skew)
    second = Machine(directory / "second", hub, reserve(stack), skew=skew)
    point_at(first, second)
    point_at(second, first)
    (second.state / "state.db").unlink()  # so it must accept old pages and decisions from the first
    if "releases" in before:
        stack.enter_context(
            keep_running(first.directory / "spool", "2.1", one_byte=release in SINCE_0_25)
        )
    stack.enter_context(first)
    stack.enter_context(second)
    return hub, first, second


def banned(machine):
    return [row["peer"] for row in machine.ask("peers") if row["reason"] == "BANNED"]


def name_separated_caller(before):
    """Today's title names a caller that the old fleet has separated."""
    for own in before["callers"]["refund"]["errors"] if "callers" in before else ():
        for row in (own, *(each for each in before["errors"] if each["signature"] == own["signature"])):
            row["title"] += ", called by views.refund"


def check_errors(machine, details):
    for role, old in details.items():
        new = machine.ask(f"errors/{old['errors'][0]['signature']}")
        assert (new["mute"], new["joined"]) == (old["mute"], old["joined"]), role
        for was, row in zip(old["errors"], new["errors"], strict=True):
            assert {name: row[name] for name in SAME} == {name: was[name] for name in SAME}, role
            assert (row["issue"] or {}).get("number") == (was["issue"] or {}).get("number"), role
        assert old["records"]
        assert [each for each in old["records"] if each not in new["records"]] == [], role


def check_list(machine, rows):
    """The list of 0.2.0 also has an outage, a failed CI run, environments and affected users."""
    found = {row["signature"]: row for row in machine.ask("errors")}
    names = (*SAME, "environments", "affected", "outage", "members", "first_release")
    for was in rows:
        row = found[was["signature"]]
        assert {name: row[name] for name in names} == {name: was[name] for name in names}
        assert (row["issue"] or {}).get("number") == (was["issue"] or {}).get("number")


def check_part(old, new):
    """Today's answers may have further fields, and the machine has another host name."""
    if isinstance(old, dict):
        for name in old.keys() - {"machine"}:
            check_part(old[name], new[name])
    elif isinstance(old, list):
        for pair in zip(old, new, strict=True):
            check_part(*pair)
    else:
        assert new == old


def check_faults(machine, before):
    """The fault keeps its issue and its held errors, and the records keep all their fields."""
    (old,), (new,) = before["faults"], machine.ask("faults")
    names = ("error", "machine", "kind", "last_seen", "issue")
    assert [new[name] for name in names] == [old[name] for name in names]
    held = {row["signature"] for row in before["errors"] if row["reason"] == "HELD"}
    assert held
    assert {row["signature"] for row in machine.ask("errors") if row["reason"] == "HELD"} == held
    check_part(before["records"], read_records(machine))


def check_releases(machine, before):
    """Release 2.1 has kept running during the upgrade. Only a `.run` file knows that release 5.0 has started."""
    for old, new in zip(before["releases"], read_releases(machine), strict=True):
        if old["state"] == "running":
            assert new["last_seen"] >= old.pop("last_seen")
        check_part(old, new)
    (row,) = machine.ask("releases?service=mailer")["releases"]
    assert (row["name"], row["state"]) == ("5.0", "stopped")
    assert [each["release"] for each in machine.ask("status")["programs"]] == ["2.1"]


def check_logged(machine, before):
    """Records keep their format strings, and occurrences their host, both in the databases and in a `.taken` file."""
    stored = read_logged(machine, "lab-parcels")
    check_part(before["logged"], stored)
    (spooled,) = machine.wait(lambda: read_logged(machine, "lab-labels"), "the taken spool").values()
    (record,) = spooled["records"]
    assert record["logged_format"] == "Cannot print the label of %s"
    assert record["log_formats"] == ["Retrying the label of %s", "Cannot print the label of %s"]
    rows = [row for each in (*stored.values(), spooled) for row in each["occurrences"]]
    assert [(row["machine"], row["count"]) for row in rows] == [(HOST, 1)] * 3
    spool = machine.directory / "spool"
    machine.wait(
        lambda: {path.suffix for path in spool.iterdir()} == {".run"}, "the removal of the probe"
    )


def list_links(moved):
    return {
        role: [[each["group"], each["joined"], each["links"]] for each in pair]
        for role, pair in moved.items()
    }


def list_groups(machine):
    return {row["signature"]: row["group"] for row in machine.ask("errors") if row["count"]}


def check_links(machine, before):
    """Two links hold, with the older name as the group. The split link and the wrong link stay ended."""
    moved = before["moved"]
    check_errors(machine, {(role, at): each for role in moved for at, each in enumerate(moved[role])})
    check_part(list_links(moved), list_links(read_moved(machine)))


def check_links_apply(machine, before):
    """The newer names become frequent enough for issues of their own, but they share an issue or a mute."""
    machine.report(fail_in("1.1", "filed", count=3), fail_in("1.1", "muted", count=3))
    machine.ask("bundle", dry_run=False)
    moved, issue = read_moved(machine), before["moved"]["filed"][0]["errors"][0]["issue"]
    assert [row["issue"]["number"] for row in moved["filed"][1]["errors"]] == [issue["number"]] * 2
    assert [row["state"] for row in moved["muted"][1]["errors"]] == ["muted"] * 2


def check_open_pattern(machine, before):
    """The pattern keeps its members, and counts a message that the release has never seen."""
    check_part(before["free_text"], read_free_text(machine))
    pattern = before["free_text"]["group"]
    counted = machine.counts()[pattern]
    machine.report(FREE_TEXT[-1] | {"count": 3})
    machine.wait(lambda: machine.counts()[pattern] == counted + 3, "the count of the pattern")


def check_rollback_note(machine, shop, before):
    """The line about the rollback has survived the runs since the upgrade, and the next failure removes it."""
    (row,) = before["rolled_back"]["errors"]
    number = row["issue"]["number"]
    note = before["issues"][number - 1]["body"].split("\n\n")[1]
    assert note.startswith("**This error has occurred only in release 7.1, which no longer runs.**")
    assert shop.issue(number)["body"].split("\n\n")[1] == note
    machine.report(before["rolled_back"]["records"][0] | {"time": time.time() + machine.skew, "id": ""})

    def is_removed():
        machine.ask("bundle", dry_run=False)
        body = shop.issue(number)["body"]
        return "no longer runs" not in body and "error-aggregator-stopped" not in body

    machine.wait(is_removed, "the removal of the line about the rollback")


def read_issue_numbers(detail):
    return [(row["issue"] or {}).get("number") for row in detail["errors"]]


def check_joins(machine, before, version):
    """The links of an upgrade, the callers and the duplicate stay joined, and what a person has split stays apart."""
    renamed, callers = read_renamed(machine, before["old_names"]), read_callers(machine)
    old_pairs = before["renamed"]
    check_errors(
        machine, {(role, at): each for role in old_pairs for at, each in enumerate(old_pairs[role])}
    )
    check_part(list_links(old_pairs), list_links(renamed))
    versions = {
        role: [link["since_version"] for link in new["links"]] for role, (_, new) in renamed.items()
    }
    assert versions == {"filed": [version], "muted": [version], "split": []}

    check_errors(machine, before["callers"] | before["duplicates"])
    for page, old in before["callers"].items():
        check_part([old["group"], old["callers"]], [callers[page]["group"], callers[page]["callers"]])
    assert [len(each["errors"]) for each in callers.values()] == [3, 3, 3, 1]


def check_joins_apply(machine, before):
    """Each joined error becomes frequent enough for an issue of its own, but it shares an issue or a mute."""
    records = RENAMED["filed"], RENAMED["muted"], fail_on_page("search"), *DUPLICATES.values()
    machine.report(*(each | {"count": 3} for each in records))
    machine.ask("bundle", dry_run=False)
    renamed = read_renamed(machine, before["old_names"])
    number = read_issue_numbers(before["renamed"]["filed"][0])[0]
    assert read_issue_numbers(renamed["filed"][1]) == [number] * 2
    assert [row["state"] for row in renamed["muted"][1]["errors"]] == ["muted"] * 2
    number = read_issue_numbers(before["callers"]["cart"])[0]
    assert read_issue_numbers(read_callers(machine)["search"]) == [number] * 3
    number = before["duplicate_closing"]["duplicate_of"]
    assert read_issue_numbers(read_duplicates(machine)["duplicate"]) == [number] * 2


def check_duplicate_reopens(machine, shop, before):
    """Only the stored decision says that the closing has merged the errors, and that the duplicate was muted."""
    closing = before["duplicate_closing"]
    since_upgrade = machine.ask("actions")[len(before["audit"]) :]
    assert [each for each in since_upgrade if each["action"] in ("merge", "split")] == []
    assert read_duplicates(machine)["duplicate"]["mute"] is None
    shop.act("reopen", closing["number"])
    machine.report(DUPLICATES["original"])
    machine.wait(
        lambda: (
            machine.ask("bundle", dry_run=False) and not read_duplicates(machine)["original"]["joined"]
        ),
        "the separation of the duplicate",
    )
    duplicate, original = read_duplicates(machine).values()
    assert (read_issue_numbers(duplicate), bool(duplicate["mute"])) == ([closing["number"]], True)
    assert (read_issue_numbers(original), original["mute"]) == ([closing["duplicate_of"]], None)


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.long
def test_an_upgraded_fleet_keeps_everything_and_files_nothing_twice(release, tmp_path):
    """This test is expensive, because two real nodes start on the files of each release."""
    before = unpack(release, tmp_path)
    with ExitStack() as stack:
        hub, first, second = start_fleet(stack, release, before, tmp_path)

        first.report(ERRORS["rare"], session=SESSION)  # the old release has counted this record
        waiting = before["details"].pop("waiting")["errors"][0]  # it may get its issue at any moment
        if release not in SINCE_0_37:
            name_separated_caller(before)
        check_errors(first, before["details"])
        check_list(
            first, [row for row in before.get("errors", []) if row["signature"] != waiting["signature"]]
        )
        if "lists" in before:
            check_part(before["lists"], read_lists(first))
        if "occurrences" in before:
            check_part(before["occurrences"], read_occurrences(first))
            assert [row["kept_matching"] for row in first.ask("errors?text=7042")] == [1]
        if "lifetimes" in before:
            check_part(before["lifetimes"], read_lifetimes(first))
        if "faults" in before:
            check_faults(first, before)
        if "releases" in before:
            check_releases(first, before)
            check_logged(first, before)
        if release in SINCE_0_25:
            check_links(first, before)
            check_errors(first, {"rolled back": before["rolled_back"]})  # Its records have source lines.
            assert read_web_secrets(first) == before["web"]
            assert first.cli("config", "get", "notify.digest").strip() == "weekly"
        if release in SINCE_0_29:
            check_joins(first, before, "0.37.0" if release in SINCE_0_37 else "0.29.0")
        actions = [[each["action"], each["subject"], each["detail"]] for each in first.ask("actions")]
        assert actions[: len(before["audit"])] == before["audit"]
        spooled = first.wait(
            lambda: [row for row in first.ask("errors") if "worker" in row["services"]], "the spool"
        )
        assert [row["count"] for row in spooled] == [2]

        second.wait(lambda: second.counts() == first.counts(), "the old counts")
        assert banned(first) == [before["banned"]]
        second.wait(lambda: banned(second) == [before["banned"]], "the ban")
        if release in SINCE_0_25:
            second.wait(lambda: list_groups(second) == list_groups(first), "the links")
            check_open_pattern(first, before)
            check_links_apply(first, before)
        if release in SINCE_0_29:
            check_joins_apply(first, before)

        again = ERRORS.keys() - {"rare", "earlier", "forgotten"}
        first.report(*(ERRORS[role] | {"count": 3} for role in sorted(again)))

        def file_waiting():
            first.ask("bundle", dry_run=False)
            return first.ask(f"errors/{waiting['signature']}")["errors"][0]["issue"]

        assert first.wait(file_waiting, "the new issue")["number"] == len(before["issues"]) + 1
        first.ask("bundle", dry_run=False)
        assert first.ask("bundles") == []
        states = [each["state"] for each in Shop(hub, hub.repository).issues()]
        assert states == [*(each["state"] for each in before["issues"]), "open"]
        if release in SINCE_0_25:
            check_rollback_note(first, Shop(hub, hub.repository), before)
        if release in SINCE_0_29:
            check_duplicate_reopens(first, Shop(hub, hub.repository), before)

        if (tmp_path / "worker").exists():
            worker = Machine(tmp_path / "worker", hub, reserve(stack), skew=first.skew)
            point_at(worker, first)
            with worker:  # its stop hands the repeat over
                worker.report(error(43, service="lab"))
            first.wait(lambda: first.counts()[sign_group(error(43))] == 2, "the light node's counts")


@pytest.mark.parametrize("release", SINCE_0_25)
@pytest.mark.slow
def test_a_further_refactoring_extends_a_stored_link_and_restores_no_ended_link(release, tmp_path):
    """This test is slow because a node that has just started makes no link until it has heard its fleet."""
    before = unpack(release, tmp_path)
    names = [sign_group(fail_in(each, "filed")) for each in ("1.0", "1.1", "1.2")]
    number = before["moved"]["filed"][0]["errors"][0]["issue"]["number"]
    with ExitStack() as stack:
        _, first, _ = start_fleet(stack, release, before, tmp_path)
        first.report(fail_in("1.1", "split"), fail_in("1.1", "ended"), fail_in("1.2", "filed", count=3))
        first.wait(lambda: first.ask(f"errors/{names[-1]}")["links"], "the link of release 1.2")
        first.ask("bundle", dry_run=False)
        chain, moved = first.ask(f"errors/{names[-1]}"), read_moved(first)
    assert [(each["continues"], each["name"]) for each in chain["links"]] == list(pairwise(names))
    assert [row["issue"]["number"] for row in chain["errors"]] == [number] * 3
    assert [each["joined"] for each in (*moved["split"], *moved["ended"])] == [[]] * 4


@pytest.mark.parametrize("release", SINCE_0_29)
@pytest.mark.slow
def test_a_further_caller_joins_the_stored_bug_and_the_split_caller_stays_apart(release, tmp_path):
    """This test is slow because a node that has just started joins no caller until it has heard its fleet."""
    before = unpack(release, tmp_path)
    number = read_issue_numbers(before["callers"]["cart"])[0]
    with ExitStack() as stack:
        _, first, _ = start_fleet(stack, release, before, tmp_path)
        first.report(fail_on_page("refund"), fail_on_page("offers", count=3))
        first.wait(lambda: read_callers(first, ["offers"])["offers"]["joined"], "the join of the caller")
        first.ask("bundle", dry_run=False)
        offers, refund = read_callers(first, ["offers", "refund"]).values()
        renamed = read_renamed(first, before["old_names"])
    assert read_issue_numbers(offers) == [number] * 4
    assert [each["joined"] for each in (refund, *renamed["split"])] == [[]] * 3
