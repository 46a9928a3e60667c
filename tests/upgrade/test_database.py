"""Migrations of the database: the copy, kills, failures, newer versions and old SQLite."""

import itertools
import re
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing
from types import SimpleNamespace

import pytest
from msgspec import json
from msgspec.msgpack import decode

from aggregator.counts.page import read_body
from aggregator.notify.troubles import Reminders, loss_alarm
from aggregator.state import Decision, SharedState, is_valid_decision
from node.cli.running.doctor import findings_text
from node.identity import load
from node.ops.doctor.machine import check_database
from node.store import StoreError, database, derived
from node.store.count_tables import read_pages
from node.store.database import open_writer
from node.store.month_tables import read_months
from node.store.store import read_entries
from tests.fleet.harness import ROOT
from tests.upgrade.stored import RELEASES, SINCE_0_9, unpack

KINDS_OF_0_3 = ("rule", "pattern", "resolve", "erase", "job")
KINDS_OF_0_4 = (*KINDS_OF_0_3, "invitation", "filer")
KINDS_OF_0_25 = (*KINDS_OF_0_4, "warned", "labels", "runs", "continues")
KINDS_OF_0_29 = (*KINDS_OF_0_25, "caller", "duplicate", "upgraded")
KILLED = """
import itertools, os, pathlib, sys
from node.store import database
connect, steps = database._connect, itertools.count()
def connect_and_die(path, mode):
    db = connect(path, mode)
    db.execute("PRAGMA cache_size = 1")  # so that uncommitted pages reach the disk
    def step(_):
        if next(steps) == int(path.parent.name):
            os.kill(os.getpid(), 9)
    step("")
    db.set_trace_callback(step)
    return db
database._connect = connect_and_die
for line in sys.stdin:
    if not os.fork():
        database.open_writer(pathlib.Path(line.strip()))
        os._exit(0)
    print(os.waitstatus_to_exitcode(os.wait()[1]), file=sys.stderr, flush=True)
"""


@pytest.fixture
def old(tmp_path):
    return stored("f80939c", tmp_path)


def stored(release, directory):
    unpack(release, directory)
    path = directory / "first/state/state.db"
    database._remove_strict(path)  # does nothing unless the tests run on an old SQLite
    return path


def dump(path):
    with closing(sqlite3.connect(path)) as db:
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return list(db.iterdump())


def change(path, script):
    with closing(sqlite3.connect(path)) as db:
        db.executescript(script)


def layout(path):
    with closing(open_writer(path)) as db:
        derived._create_table(db)  # A node adds the cache at its start, unless the file already has it.
        return {
            (kind, name): db.execute(f"PRAGMA {kind}_info({name})").fetchall()
            for kind, name in db.execute("SELECT type, name FROM sqlite_master").fetchall()
        }


@pytest.mark.long
@pytest.mark.parametrize("release", RELEASES)
def test_an_upgraded_database_has_the_layout_of_a_new_one(release, tmp_path):
    assert layout(stored(release, tmp_path)) == layout(tmp_path / "new.db")


@pytest.mark.long
@pytest.mark.parametrize(
    ("release", "kinds"),
    [
        ("125679b", ()),
        ("0065cf7", KINDS_OF_0_3),
        ("7725e72", KINDS_OF_0_4),
        ("4f0f847", (*KINDS_OF_0_4, "warned")),
        ("0e419dd", (*KINDS_OF_0_4, "warned", "labels")),
        ("79bb508", (*KINDS_OF_0_4, "warned", "labels", "runs")),
        ("88f5eb5", KINDS_OF_0_25),
        ("c99da51", KINDS_OF_0_29),
        ("2620de2", (*KINDS_OF_0_29, "job-machines")),
    ],
)
def test_decisions_stay_valid_and_keep_their_values(release, kinds, tmp_path):
    before = unpack(release, tmp_path)["decisions"]
    with closing(open_writer(tmp_path / "first/state/state.db")) as db:
        decisions = [decode(each, type=Decision) for each in read_entries(db, "decision")]
    assert all(map(is_valid_decision, decisions))
    text = json.encode([(each.kind, each.subject, each.value) for each in decisions])
    after = json.decode(re.sub(rb"http://127\.0\.0\.1:\d+", b"https://github.example", text))
    assert {(kind, subject): value for kind, subject, value in after} == {
        (kind, subject): value for kind, subject, value in before
    }
    assert {"setting", "outage", "closing", "ci-error", "pull", "goodbye", *kinds} < {
        each.kind for each in decisions
    }


@pytest.mark.parametrize("release", SINCE_0_9)
def test_monthly_counts_stay_and_match_the_marks_that_the_release_stored(release, tmp_path):
    """Neighbours compare the marks. If today's marks differed, a mixed fleet would never agree on a month."""
    before = unpack(release, tmp_path)["months"]
    with closing(open_writer(tmp_path / "first/state/state.db")) as db:
        rows = read_months(db, {signature for signature, *_ in before})
        marks = [mark for (mark,) in db.execute("SELECT mark FROM months")]
    assert len(before) == 6
    assert sorted([*row.key, row.count] for row in rows) == sorted(before)
    assert sorted(row.mark for row in rows) == sorted(marks)


@pytest.mark.parametrize("release", SINCE_0_9)
def test_warning_that_the_release_sent_is_not_repeated(release, tmp_path):
    before = unpack(release, tmp_path)["decisions"]
    (sent,) = (value for kind, subject, value in before if kind == "warned" and subject != "digest")
    state, shared = tmp_path / "first/state", SharedState()
    alarms = [loss_alarm(load(state / "key").peer, "first", sent)]
    assert Reminders(shared).take_due(alarms, 0, sent + 60) == alarms
    with closing(open_writer(state / "state.db")) as db:
        for entry in read_entries(db, "decision"):
            shared.put_decision(decode(entry, type=Decision))
    assert Reminders(shared).take_due(alarms, 0, sent + 60) == []


def test_tallies_of_0_2_keep_their_cause_and_whether_the_program_ended(tmp_path):
    with closing(open_writer(stored("125679b", tmp_path))) as db:
        tallies = [tally for page in read_pages(db) for tally in read_body(page.body)]
    causes = [each.cause for each in tallies if "ECONNREFUSED" in each.title]
    assert causes[0]
    assert causes == [causes[0]] * 5
    assert [each.ended for each in tallies if each.title.startswith("Error20:")] == [True, True]


def test_rulings_become_valid_decisions(old):
    change(old, "INSERT INTO book VALUES ('ruling', 'unreadable', x'c1')")
    with closing(open_writer(old)) as db:
        decisions = [decode(each, type=Decision) for each in read_entries(db, "decision")]
    kinds = {"member", "ban", "mute", "merge", "forget", "suppress", "generation"}
    assert {each.kind for each in decisions} == kinds
    assert all(map(is_valid_decision, decisions))


@pytest.mark.long
def test_a_kill_at_any_statement_leaves_the_old_or_the_new_database(old, tmp_path):
    content, before = old.read_bytes(), dump(old)
    open_writer(old).close()
    after, upgraded = dump(old), set()
    pipes = {"stdin": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-c", KILLED], cwd=ROOT, **pipes) as victims:
        for statement in itertools.count():
            path = tmp_path / str(statement) / "state.db"
            path.parent.mkdir()
            path.write_bytes(content)
            print(path, file=victims.stdin, flush=True)
            if int(victims.stderr.readline()) != -signal.SIGKILL:
                break
            left = dump(path)
            assert left in (before, after)
            upgraded.add(left == after)
            open_writer(path).close()
            backup = path.with_name("state.db.v3.backup")
            assert (dump(path), dump(backup), backup.stat().st_mode & 0o777) == (after, before, 0o600)
    assert upgraded == {False, True}


def test_a_failed_upgrade_changes_nothing(old):
    change(old, "UPDATE history SET total = x'c1'")
    before = dump(old)
    with pytest.raises(StoreError, match=r"damaged.*cannot upgrade it"):
        open_writer(old)
    assert dump(old) == before


def test_doctor_announces_the_upgrade_and_changes_nothing(old):
    case = SimpleNamespace(places=SimpleNamespace(directory=old.parent), node=None)
    before = {path: path.read_bytes() for path in old.parent.iterdir()}
    found = check_database(case)
    assert found.state == "ok"
    assert "will be upgraded" in findings_text([found], verbose=False)
    assert {path: path.read_bytes() for path in old.parent.iterdir()} == before
    open_writer(old).close()
    assert check_database(case).found == "can be used"


def test_a_newer_database_names_the_release_that_opens_it(old, monkeypatch):
    with monkeypatch.context() as later:
        later.setitem(database.MIGRATIONS, database.VERSION, (99, lambda db: None))
        later.setattr(database, "VERSION", 99)
        later.setattr(database, "__version__", "7.1.0")
        open_writer(old).close()
    with pytest.raises(StoreError, match=r"error-aggregator 7\.1\.0 or later can open it"):
        open_writer(old)


def test_a_new_database_has_no_strict_table(tmp_path):
    open_writer(tmp_path / "state.db").close()
    assert "STRICT" not in "".join(dump(tmp_path / "state.db"))


@pytest.mark.long
@pytest.mark.parametrize("release", RELEASES)
def test_strict_tables_become_plain_ones_for_an_old_sqlite(release, tmp_path, monkeypatch):
    usual, plain = stored(release, tmp_path / "usual"), stored(release, tmp_path / "plain")
    open_writer(usual).close()
    monkeypatch.setattr(database, "KNOWS_STRICT", False)
    open_writer(plain).close()
    assert dump(plain) == [line.replace(" STRICT,", "").replace(" STRICT", "") for line in dump(usual)]
