"""The announcements of programs and the marks on a dependency's log lines, as earlier releases stored them."""

import tarfile
from contextlib import closing

import pytest
from msgspec.msgpack import decode

from aggregator.records.dependency_logs import outline_dependency_logs
from aggregator.records.record import decode as decode_record
from aggregator.state import Decision, SharedState
from aggregator.state.lookups import runs_of
from aggregator.state.runs import YOUNG_LEASE
from node.ingest import run_files
from node.store.database import open_writer
from node.store.store import read_entries, read_newest_samples
from tests.integration.kit import FakeClock
from tests.upgrade.machine import FIXTURES
from tests.upgrade.programs import BOOT, ENVIRONMENT, keep_running
from tests.upgrade.stored import SINCE_0_18, SINCE_0_25, SINCE_0_37, unpack

WITHOUT_BOOT_ID = {
    ("checkout", ENVIRONMENT, "2.0"),
    ("checkout", ENVIRONMENT, "2.1"),
    ("mailer", ENVIRONMENT, "5.0"),
}
WITH_BOOT_ID = {
    ("lab-parcels", ENVIRONMENT, "4.0"),
    ("lab-labels", ENVIRONMENT, "6.0"),
    ("worker", "", ""),
}
ROLLED_BACK = {
    ("billing", ENVIRONMENT, "7.0"),
    ("billing", ENVIRONMENT, "7.1"),
}  # These have no boot id.


@pytest.mark.parametrize("release", SINCE_0_18)
async def test_run_files_name_their_programs_until_the_machine_reboots(release, tmp_path, monkeypatch):
    clock, spool = FakeClock(unpack(release, tmp_path)["now"]), tmp_path / "first/spool"
    with tarfile.open(FIXTURES / f"{release}.tar.gz") as archive:
        starts = sorted(each.mtime for each in archive if each.name.endswith(".run"))

    async def list_programs(boot):
        monkeypatch.setattr(run_files, "read_boot", lambda: boot)
        with keep_running(spool, "2.1", one_byte=release in SINCE_0_25):
            return await run_files.RunFiles([spool], clock).list_programs()

    without_boot_id = WITHOUT_BOOT_ID | (ROLLED_BACK if release in SINCE_0_25 else set())
    programs = await list_programs(BOOT)
    assert {each[:3] for each in programs} == without_boot_id | WITH_BOOT_ID
    assert [each.release for each in programs if each.is_running] == ["2.1"]
    assert sorted(each.since for each in programs) == pytest.approx(starts, abs=0.001, rel=0)
    assert {each[:3] for each in await list_programs("another boot")} == without_boot_id


@pytest.mark.parametrize("release", SINCE_0_18)
def test_decisions_say_which_release_runs_and_which_release_it_replaced(release, tmp_path):
    before, shared = unpack(release, tmp_path), SharedState()
    with closing(open_writer(tmp_path / "first/state/state.db")) as db:
        for entry in read_entries(db, "decision"):
            shared.put_decision(decode(entry, type=Decision))
    stored = {value["service"]: value for kind, _, value in before["decisions"] if kind == "runs"}
    found = {}
    for service, (runs,) in runs_of(shared).items():
        assert runs.environment == ENVIRONMENT
        for each, (_, first_start, _, run) in zip(
            runs.releases, stored[service]["releases"], strict=True
        ):
            assert each.first_start == first_start
            # These fields are stored by position, so two of them must never change places.
            names = ("last_seen", "since", "lease", "witness", "brief_runs", "follows_silence")
            names += ("is_restart",) if release in SINCE_0_37 else ()
            assert [getattr(each.run, name) for name in names] == run
            found[service, each.name] = each.replaces, each.run.lease
    rolled_back = {("billing", "7.0"): ("", 0), ("billing", "7.1"): ("7.0", 0)}
    assert found == {
        ("checkout", "2.0"): ("", 0),
        ("checkout", "2.1"): ("2.0", YOUNG_LEASE),
        ("indexer", "3.0"): ("", 0),
        **(rolled_back if release in SINCE_0_25 else {}),
    }


@pytest.mark.parametrize("release", SINCE_0_18)
def test_stored_samples_publish_no_value_that_a_dependency_logged(release, tmp_path):
    signatures = list(unpack(release, tmp_path)["logged"])
    with closing(open_writer(tmp_path / "first/state/state.db")) as db:
        records = [decode_record(each.record) for each in read_newest_samples(db, signatures, 5)]
    assert ["Lovelace" in repr(each) for each in records] == [True, True]
    outlined = list(map(outline_dependency_logs, records))
    assert "Lovelace" not in repr(outlined)
    assert {(each.message, each.context.get("logged")) for each in outlined} == {
        ("Cannot deliver the parcel of …", None),
        ("the printer is out of paper", "Cannot print the label of …"),
    }
