"""The node reports a fault of its machine together with the evidence, and remembers it until it ends."""

import time
from contextlib import closing
from types import SimpleNamespace

import pytest

from aggregator.base.steps import finish
from aggregator.client.build import BOOT_ID, read_boot_id
from aggregator.machines.wordings import FaultKind
from aggregator.records.record import ErrorRecord
from node.identity import UNKNOWN_USER
from node.ingest import faults
from node.ingest.delivery import Delivery, deliver, pack
from node.store import StoreError, Trouble
from node.store.database import open_writer
from node.store.store import read_value
from tests.integration.kit import WINDOW, FakeClock, ingesting, places_in
from tests.sender import new_session, numbered
from tests.upgrade.stored import SINCE_0_13, unpack

ECC = {"type": "RuntimeError", "message": "CUDA error: uncorrectable ECC error encountered"}
NO_SPACE = {"type": "OSError", "message": "[Errno 28] No space left on device"}
GPU_FAULT, FULL_DISK = "gpu-7 has a GPU fault", "gpu-7 has a full disk"


@pytest.fixture(autouse=True)
def machine(monkeypatch):
    """The disk and the boot of an invented machine."""
    state = SimpleNamespace(disk=40, boot="first")
    monkeypatch.setattr(faults, "measure_fullest_disk", lambda **_: state.disk)
    monkeypatch.setattr(faults, "_read_boot_id", lambda: state.boot)
    return state


def running(directory, clock=None):
    return ingesting(directory, clock, node__name="gpu-7")


async def report(node, *records):
    talker = await node.talk()
    await talker.hello(new_session())
    await talker.send(*numbered(records))
    while (answer := await talker.answer()).get("ack", len(records)) < len(records):
        pass
    return answer


def count_faults(node):
    return {title: count for title, count in node.counts().items() if title.startswith("gpu-7")}


async def list_kinds(node, **options):
    return [each.kind for each in await node.ingest.batcher.faults.list_faults(**options)]


async def test_a_fault_is_counted_with_its_evidence_once_in_each_window(tmp_path):
    clock = FakeClock()
    async with running(tmp_path, clock) as node:
        await report(node, ECC | {"service": "trainer", "environment": "production", "release": "1.2"})
        total = finish(node.counting.ledger.total(node.counting.ledger.faults))
        assert (total.title, total.count, total.severity) == (GPU_FAULT, 1, 3)
        assert (total.services, total.environments, total.releases) == (
            {"trainer": 1},
            {"production": 1},
            {},
        )
        await report(node, *[ECC] * 50)
    async with running(tmp_path, clock) as node:
        await report(node, ECC)
        assert count_faults(node) == {GPU_FAULT: 1}
        clock.time += WINDOW
        await report(node, ECC)
        assert count_faults(node) == {GPU_FAULT: 2}


async def test_repeats_in_a_storm_are_evidence_when_the_disk_has_filled_up(tmp_path):
    async with running(tmp_path) as node:
        await report(node, *[NO_SPACE | {"machine_facts": {"disk": "41"}}] * 3_000)
        assert count_faults(node) == {}
        await report(node, *[NO_SPACE | {"machine_facts": {"disk": "100"}}] * 3)
        assert count_faults(node) == {FULL_DISK: 1}


@pytest.mark.parametrize(
    ("facts", "measured", "is_fault"),
    [
        ({"disk": "98"}, 40, True),
        ({"disk": "97"}, 100, False),
        ({}, 98, True),
        ({}, 97, False),
        ({}, None, False),
        ({"disk": "full"}, 40, False),
    ],
)
async def test_the_node_measures_its_disks_only_if_the_record_has_no_figure(
    tmp_path, machine, facts, measured, is_fault
):
    machine.disk = measured
    async with running(tmp_path) as node:
        await report(node, NO_SPACE | {"machine_facts": facts})
        assert count_faults(node) == ({FULL_DISK: 1} if is_fault else {})


async def test_records_about_other_machines_are_no_evidence(tmp_path):
    async with running(tmp_path) as node:
        await report(node, ECC | {"foreign": True}, ECC | {"fingerprint": ["github-actions", "a"]})
        remote = Delivery(UNKNOWN_USER)
        await deliver(node.ingest.batcher, pack(ErrorRecord(**ECC)), remote)
        await remote.done.wait()
        assert (count_faults(node), await list_kinds(node)) == ({}, [])
        await report(node, ECC | {"context": {"host": "a-container"}})
        assert count_faults(node) == {GPU_FAULT: 1}


async def test_a_gpu_fault_outlasts_a_restart_of_the_node_but_not_a_reboot(tmp_path, machine):
    async with running(tmp_path) as node:
        await report(node, ECC)
    async with running(tmp_path) as node:
        assert await list_kinds(node) == [FaultKind.GPU]
    machine.boot = "second"
    async with running(tmp_path) as node:
        assert await list_kinds(node) == []


async def test_clear_ends_a_fault_until_there_is_new_evidence(tmp_path):
    clock = FakeClock()
    async with running(tmp_path, clock) as node:
        await report(node, ECC)
        clock.time += 10
        await node.ingest.batcher.faults.clear()
    async with running(tmp_path, clock) as node:
        await report(node, ECC | {"time": clock.time - 5})
        assert await list_kinds(node) == []
        clock.time += 1
        await report(node, ECC)
        assert (await list_kinds(node), count_faults(node)) == ([FaultKind.GPU], {GPU_FAULT: 2})


async def test_evidence_from_before_a_repair_reports_no_fault(tmp_path):
    async with running(tmp_path) as node:
        await node.ingest.batcher.faults.clear()
        await report(node, ECC | {"time": node.clock.time - 5})
        assert (await list_kinds(node), count_faults(node)) == ([], {})


async def test_spooled_evidence_from_before_the_boot_is_reported_but_fails_no_check(tmp_path):
    async with running(tmp_path) as node:
        booted = node.clock.time - time.clock_gettime(time.CLOCK_BOOTTIME)
        node.ingest.batcher.faults.notice(
            FaultKind.GPU,
            await node.ingest.report(ErrorRecord(message="a")),
            booted - 60,
            memoryview(b"{}"),
            True,
        )
        await report(node, {"message": "b"})
        assert (count_faults(node), await list_kinds(node)) == ({GPU_FAULT: 1}, [])


@pytest.mark.parametrize(("disk", "kinds"), [(100, [FaultKind.FULL_DISK]), (40, [])])
async def test_a_node_that_has_no_space_for_any_error_fails_the_check(tmp_path, machine, disk, kinds):
    machine.disk = disk
    async with running(tmp_path) as node:
        node.gate.trouble = StoreError(Trouble.FULL, tmp_path)
        await report(node, {"message": "the index is stale"})
        assert await list_kinds(node) == kinds


async def test_a_full_disk_lasts_until_it_has_room_even_if_the_node_cannot_write(tmp_path, machine):
    machine.disk = 100
    async with running(tmp_path) as node:
        node.gate.trouble = StoreError(Trouble.FULL, tmp_path)
        assert "ack" not in await report(node, NO_SPACE)
        await node.ingest.batcher.faults.clear()
        assert (count_faults(node), await list_kinds(node)) == ({}, [FaultKind.FULL_DISK])
        node.gate.trouble = None
        await report(node, NO_SPACE)
        assert count_faults(node) == {FULL_DISK: 1}
    machine.boot, machine.disk = "second", 50
    async with running(tmp_path) as node:
        assert await list_kinds(node, callers_disk=99) == [FaultKind.FULL_DISK]
        assert await list_kinds(node) == []
        machine.disk = 100
        assert await list_kinds(node) == []


async def test_a_fault_that_could_not_be_stored_is_counted_when_the_disk_has_room(
    tmp_path, machine, monkeypatch
):
    monkeypatch.setattr(faults, "RETRY_EVERY", 0.01)
    machine.disk = 100
    async with running(tmp_path) as node:
        node.gate.trouble = StoreError(Trouble.FULL, tmp_path)
        await report(node, NO_SPACE)
        await node.until(lambda: node.ingest.batcher.counters["failed_batches"] >= 3)
        node.gate.trouble, machine.disk = None, 40
        await node.until(lambda: count_faults(node))
        assert (count_faults(node), await list_kinds(node)) == ({FULL_DISK: 1}, [])


async def test_a_fault_that_could_not_be_stored_is_not_retried_at_once(tmp_path, monkeypatch):
    monkeypatch.setattr(faults, "RETRY_EVERY", 3_600)
    async with running(tmp_path) as node:
        node.gate.trouble = StoreError(Trouble.READ_ONLY, tmp_path)
        await report(node, ECC)
        node.gate.trouble = None
        await report(node, {"message": "the index is stale"})
        assert (count_faults(node), await list_kinds(node)) == ({}, [FaultKind.GPU])


async def test_a_node_that_starts_without_space_fails_the_check(tmp_path, machine, monkeypatch):
    monkeypatch.setattr(faults, "is_out_of_space", lambda _: machine.disk == 100)
    machine.disk = 100
    async with running(tmp_path) as node:
        assert await list_kinds(node) == [FaultKind.FULL_DISK]
        machine.disk = 40
        assert await list_kinds(node) == []


@pytest.mark.parametrize("release", SINCE_0_13)
async def test_a_fault_that_an_earlier_release_stored_outlasts_the_upgrade(release, tmp_path, machine):
    (before,) = unpack(release, tmp_path / "old")["own_faults"]
    state = (tmp_path / "old/worker/state").rename(places_in(tmp_path).directory)
    with closing(open_writer(state / "state.db")) as db:
        machine.boot = read_value(db, faults.STORED)["boot"]
    async with running(tmp_path) as node:
        (fault,) = await node.ingest.batcher.faults.list_faults()
    assert (fault.kind.value, fault.evidence) == (before["kind"], before["evidence"])


@pytest.mark.parametrize(
    "ran_on",
    [
        {"host": "container", "boot": read_boot_id(BOOT_ID)},
        {"host": "gpu-7.example.org", "boot": "earlier"},
        "unreadable",
    ],
    ids=["container", "reboot", "unreadable"],
)
async def test_a_record_is_no_evidence_if_both_its_boot_and_its_host_differ(tmp_path, machine, ran_on):
    machine.disk, elsewhere = 100, {"ran_on": {"host": "cn2", "boot": "other"}}
    async with running(tmp_path) as node:
        await report(node, ECC | elsewhere, NO_SPACE | elsewhere)
        assert (count_faults(node), sum(node.counts().values())) == ({}, 2)
        await report(node, ECC | {"ran_on": ran_on})
        assert count_faults(node) == {GPU_FAULT: 1}


async def test_spooled_evidence_tells_the_fleet_how_long_the_disk_was_full(tmp_path, machine):
    machine.disk = 100
    async with running(tmp_path) as node:
        first, last = node.clock.time - 3 * 3_600, node.clock.time - 60
        for moment in (first, first + 1, last, last + 1):
            await report(node, NO_SPACE | {"time": moment})
        total = finish(node.counting.ledger.total(node.counting.ledger.faults))
        assert (total.count, int(total.first), int(total.last)) == (2, int(first), int(last))
