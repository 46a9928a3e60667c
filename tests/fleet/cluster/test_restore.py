"""Real nodes come back from a backup: alone, with workers, and in a fleet that has moved on."""

import json
import shutil
import threading
import tomllib
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from node.cluster import fleet_file
from node.cluster.network.addressbook import BOOK_NAME
from tests.fleet.fleet import name
from tests.fleet.machines import Machine, let_file, wait_for
from tests.sender import error

pytestmark = pytest.mark.long


@pytest.fixture
def new(tmp_path):
    with ExitStack() as stack:
        yield lambda name: Machine(tmp_path / name, stack).named()


@pytest.fixture
def file(tmp_path):
    return str(tmp_path / "backup")


def restore(machine, file):
    machine.peer = json.loads(machine.run("restore", file, "--yes", "--json"))["node"]
    machine.start()
    return machine


def add_member(first, machine):
    machine.join(first.invite()).start()
    first.wait_linked(machine)
    return machine


def has_saved_address(machine, other):
    """A node saves its address book only every few seconds."""
    book = machine.state / BOOK_NAME
    return book.exists() and other.peer in book.read_text()


def counts(machine):
    return {row.signature: row.count for row in machine.control.errors()}


def muted(machine):
    return {row["signature"] for row in json.loads(machine.run("errors", "--state", "muted", "--json"))}


def network_keys(machine):
    return fleet_file.read(machine.state / fleet_file.NAME).network_keys


def test_backup_under_load_has_every_count_that_was_stored_before(new, file):
    first, stop, batches = new("first").found(), threading.Event(), []

    def report():
        while not stop.is_set():
            first.report_now([error(number) for number in range(50)])
            batches.append(True)

    with ThreadPoolExecutor() as pool:
        load = pool.submit(report)
        try:
            wait_for(lambda: len(batches) > 10)
            before = len(batches)
            first.run("backup", file)
        finally:
            stop.set()
        load.result()
    assert set(first.counts().values()) == {len(batches)}
    first.kill()
    found = counts(restore(new("second"), file))
    assert len(found) == 50
    assert all(before <= count <= len(batches) for count in found.values())


def test_only_full_node_gets_back_its_worker_rules_mutes_and_issues(new, file, shop):
    first = new("first")
    let_file(first, shop)
    worker = new("worker").join(first.found().invite("--light"))
    worker.start()
    worker.report_now([error(1, count=5), error(2, count=5)])
    wait_for(lambda: len(counts(first)) == 2)
    first.run("mute", name(2))
    first.run("rules", "add", "--environment", "staging", "--no-issue")
    wait_for(lambda: first.control.bundle(dry_run=False).created)
    worker.run("backup", "light", check=False)
    assert not (worker.directory / "light").exists()
    first.run("backup", file)
    first.report_now([error(3, count=5)])
    wait_for(lambda: first.control.bundle(dry_run=False).created)
    first.kill()
    shutil.rmtree(first.state)

    restore(first, file)
    worker.report_now([error(1), error(3, count=5)])
    wait_for(lambda: name(3) in counts(first))
    assert counts(first)[name(1)] == 6
    assert muted(first) == {name(2)}
    assert "staging" in first.run("rules")
    wait_for(lambda: first.control.bundle(dry_run=False) and len(first.control.issues()) == 2)
    assert len(shop.issues()) == 2


def test_worker_delivers_to_another_address_with_a_new_invitation(new, file):
    first = new("first").found()
    worker = new("worker").join(first.invite("--light"))
    worker.start()
    worker.report_now([error(1)])
    wait_for(lambda: counts(first))
    first.stop()
    first.run("backup", file)
    worker.report_now([error(1)])
    moved = restore(new("moved"), file)
    worker.kill()
    worker.join(moved.invite("--light")).start()
    wait_for(lambda: counts(moved) == {name(1): 2})
    assert "another machine" not in moved.warnings()


def test_old_backup_on_another_machine_counts_nothing_twice_and_undoes_nothing(new, file):
    first = new("first")
    first.crash("luck")
    second = add_member(first.found(), new("second"))
    third = add_member(first, new("third"))
    wait_for(lambda: first.has_stack_trace("luck"))
    first.report_now([error(1), error(2)])
    first.run("mute", name(1))
    wait_for(lambda: has_saved_address(first, second))
    first.run("backup", file)
    first.report_now([error(1, count=10)])
    first.run("unmute", name(1))
    first.run("mute", name(2))
    first.run("erase", "--all", "--yes")
    first.run("ban", third.peer)
    expected = counts(first)

    def is_current(machine):
        return (
            counts(machine) == expected
            and muted(machine) == {name(2)}
            and any(
                row.peer == third.peer and "ban" in row.reason.lower() for row in machine.control.peers()
            )
            and machine.lines("erased occurrences have left")
        )

    wait_for(lambda: is_current(second))
    first.kill()
    moved = restore(new("moved"), file)
    moved.wait_linked(second)
    moved.report_now([error(1)])
    expected[name(1)] += 1
    for machine in (moved, second):
        wait_for(lambda machine=machine: is_current(machine))
        assert not machine.has_stack_trace("luck")
    wait_for(lambda: "moved" in second.run("machines"))
    assert "identity" not in second.warnings()


def test_moved_node_finds_a_full_node_that_joined_after_the_backup_through_a_seed(new, file):
    first = new("first").found()
    first.run("backup", file)
    second = add_member(first, new("second"))
    second.report_now([error(1)])
    first.kill()

    moved = new("moved")
    moved.peer = first.peer
    assert "network.seeds" in moved.run("restore", file, "--yes")
    (address,) = tomllib.loads(second.config.read_text())["network"]["listen"]
    moved.run("config", "set", "network.seeds", address.replace("/ip4/127.0.0.1/", "/dns/localhost/"))
    moved.start()
    moved.wait_linked(second)
    wait_for(lambda: counts(moved) == {name(1): 1})


@pytest.mark.parametrize("loses_disk", [False, True])
def test_old_backup_does_not_bring_back_a_replaced_network_key(new, file, loses_disk):
    first = new("first").found()
    second = add_member(first, new("second"))
    first.run("backup", file)
    first.run("rotate-key", "--now")
    wait_for(lambda: second.lines("new network key in use"))
    keys = network_keys(second)
    first.stop()
    if loses_disk:
        shutil.rmtree(first.state)
    first.run("restore", file, "--yes")
    if loses_disk:  # the steps of docs/reference/backup.md
        shutil.copy(first.state / "fleet.key", second.state)
        first.join(second.invite())
    first.start()
    first.wait_linked(second)
    assert network_keys(first) == network_keys(second) == keys
    assert ("before-restore-" in first.run("erase", "--all", "--dry-run")) != loses_disk


def test_worker_with_a_network_key_that_the_only_full_node_has_lost_joins_again(new, file):
    first = new("first").found()
    first.run("backup", file)
    for _ in range(2):
        first.run("rotate-key", "--now")
    wait_for(
        lambda: first.lines("new network key in use", f"generation={network_keys(first)[0].generation}")
    )
    worker = new("worker").join(first.invite("--light"))
    first.kill()
    worker.start()
    worker.report_now([error(1)])
    worker.kill()

    moved = restore(new("moved"), file)  # the steps of docs/reference/backup.md
    moved.run("rotate-key", "--now")
    wait_for(lambda: moved.lines("new network key in use"))
    (worker.state / fleet_file.NAME).unlink()
    worker.join(moved.invite("--light")).start()
    wait_for(lambda: counts(moved) == {name(1): 1})
