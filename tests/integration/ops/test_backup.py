"""`backup` and `restore` on one machine: files, pipes, settings, owners, full disks and kills."""

import gzip
import io
import itertools
import json
import os
import pty
import shutil
import signal
import sqlite3
import stat
import sys
import tarfile
import tempfile
import time
import tomllib
from contextlib import closing
from pathlib import Path

import pytest
import trio

from node import app
from node.backup.file import FILES, MANIFEST, BadBackup, unpack_backup
from node.cli.command import Cli
from node.cli.fleet.init import init
from node.cli.running.backup import backup
from node.cli.running.restore import restore
from node.cluster.network.addressbook import BOOK_NAME
from node.config import SetupError
from node.config.edit import sample
from node.ingest import sentry
from node.pulls import classifier
from node.store.database import lock_directory, open_writer
from node.store.snapshot import Snapshot
from node.store.store import read_entries
from node.web import access
from tests import forked
from tests.fleet.disk import small_disk
from tests.integration.run_cli import Home
from tests.upgrade.stored import RELEASES, SINCE_0_4, unpack

pytestmark = pytest.mark.long


class Place(Home):
    def __init__(self, path):
        super().__init__(path, AGGREGATOR_NETWORK_ENABLED="false", AGGREGATOR_SPOOL=str(path / "spool"))
        path.mkdir()
        self.command = [sys.executable, "-m", "node.cli", "--config", str(self.config)]

    @property
    def cli(self):
        return Cli(self.config, environment=self.environment())

    def found(self):
        init(self.cli, name=self.path.name)
        open_writer(self.state / "state.db").close()
        sentry.load_key(self.state)
        access.load_or_make_key(self.state)
        for name in ("machine", "occurrences.db"):
            (self.state / name).write_text(self.path.name)
        return self

    def say(self, *arguments, code=0, given=b""):
        done = forked.run([*self.command, *map(str, arguments)], env=self.environment(), given=given)
        assert done.returncode == code, done.stderr
        assert "Traceback" not in done.stderr
        return " ".join((done.stderr + done.stdout).split())

    def redirect(self, *arguments, **streams):
        with tempfile.TemporaryFile("w+") as said:
            streams = {"stdout": said, "stderr": said} | streams
            code = forked.start(
                [*self.command, *map(str, arguments)], env=self.environment(), **streams
            ).wait(300)
            said.seek(0)
            return code, said.read()


@pytest.fixture
def old(tmp_path):
    return Place(tmp_path / "old").found()


@pytest.fixture
def new(tmp_path):
    return Place(tmp_path / "new")


@pytest.fixture
def file(old, tmp_path):
    old.config.write_text("[bundle]\nthreshold = 7\n")
    backup(old.cli, str(tmp_path / "backup"))
    return tmp_path / "backup"


@pytest.fixture
def terminal():
    ours, theirs = pty.openpty()
    with open(ours, "wb", buffering=0) as keyboard, open(theirs, "r+b", buffering=0) as device:
        yield keyboard, device


def read_files(folder):
    return {
        each.name: each.read_bytes()
        for each in folder.iterdir()
        if each.is_file() and each.name != "lock"
    }


def read_archive(file):
    with tarfile.open(file) as archive:
        return {each.name: archive.extractfile(each).read() for each in archive}


def read_state(file):
    return {name: data for name, data in read_archive(file).items() if name != MANIFEST}


def repack(file, files=(), **fields):
    """The backup with other files, or other fields in its manifest. None removes a file."""
    content, output = read_archive(file), io.BytesIO()
    content[MANIFEST] = json.dumps(json.loads(content[MANIFEST]) | fields).encode()
    with tarfile.open(fileobj=output, mode="w:gz") as archive:
        for name, data in (content | dict(files)).items():
            if data is not None:
                entry = tarfile.TarInfo(name)
                entry.size = len(data)
                archive.addfile(entry, io.BytesIO(data))
    return output.getvalue()


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


def test_backup_of_a_stopped_node_is_private_and_changes_nothing(old, file):
    before = read_files(old.state)
    old.say("backup", file)
    assert read_files(old.state) == before
    assert mode(file) == 0o600
    assert set(read_state(file)) == set(before) - {"machine", "occurrences.db"}
    assert {BOOK_NAME, classifier.FILE} < set(FILES)
    assert sorted(os.listdir(file.parent)) == ["backup", "old"]


def test_backup_and_restore_work_through_pipes(old, new, tmp_path):
    with (file := tmp_path / "piped").open("wb") as output:
        code, said = old.redirect("backup", "-", "--json", stdout=output)
    assert (code, json.loads(said)["name"], mode(file)) == (0, "old", 0o600)
    assert "add --yes" in new.say("restore", "-", given=file.read_bytes(), code=2)
    assert os.listdir(new.state) == ["lock"]
    said = new.say("restore", "-", "--yes", given=file.read_bytes())
    assert read_files(new.state) == read_state(file)
    assert "must stay off" in said
    assert "aside" not in said


def test_backup_and_restore_work_where_an_open_file_cannot_be_deleted(old, new, tmp_path, monkeypatch):
    """NFS and FUSE give such a file a hidden name, so its directory is not empty."""
    unlink = os.unlink

    def hide_if_open(path, *, dir_fd=None):
        full = Path("." if dir_fd is None else f"/proc/self/fd/{dir_fd}", path).resolve()
        if any(each.resolve() == full for each in Path("/proc/self/fd").iterdir()):
            return full.rename(full.with_name(".nfs0001"))
        return unlink(path, dir_fd=dir_fd)

    (mount := tmp_path / "mount").mkdir()
    monkeypatch.setattr(os, "unlink", hide_if_open)
    backup(old.cli, str(mount / "backup"))
    restore(new.cli, str(mount / "backup"), yes=True)
    assert [each.name for each in mount.iterdir()] == ["backup"]
    assert (new.state / "state.db").read_bytes() == read_archive(mount / "backup")["state.db"]
    assert not list(new.state.glob(".restore*"))


def test_backup_into_a_closed_pipe_fails(old):
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as output:
        code, said = old.redirect("backup", "-", stdout=output)
    assert (code, said.count("\n")) == (1, 1)
    assert "incomplete" in said


def test_terminal_is_no_pipe_but_is_asked(old, new, file, terminal):
    keyboard, device = terminal
    assert old.redirect("backup", "-", stdout=device)[0] == 2
    assert new.redirect("restore", "-", stdin=device)[0] == 2
    for answer, code, files in ((b"\n", 1, {}), (b"y\n", 0, read_state(file))):
        keyboard.write(answer)
        assert new.redirect("restore", file, stdin=device)[0] == code
        assert read_files(new.state) == files


def test_backup_replaces_only_a_backup_of_the_same_node(new, file):
    new.config.touch()
    assert "no node to back up" in new.say("backup", file, code=1)
    for path in (file, new.found().state / "state.db"):
        before = path.read_bytes()
        assert "not a backup of this node" in new.say("backup", path, code=1)
        assert path.read_bytes() == before
    assert "not a regular file" in new.say("backup", new.path, code=1)
    assert "create it" in new.say("backup", new.path / "missing/backup", code=1)


def test_damaged_database_does_not_replace_a_good_backup(old, file):
    before, database = file.read_bytes(), old.state / "state.db"
    database.write_bytes(database.read_bytes()[:8192].ljust(database.stat().st_size, b"x"))
    assert f"{database}: the database is damaged" in old.say("backup", file, code=1)
    assert file.read_bytes() == before


def test_node_that_starts_during_the_copy_is_noticed(old):
    os.utime(database := old.state / "state.db", (0, 0))
    with closing(Snapshot(database)) as snapshot:
        with closing(open_writer(database)) as db:
            db.execute("INSERT INTO unsummed VALUES (1)")
        with pytest.raises(SetupError, match="run the command again"):
            snapshot.copy(old.path)


def test_machine_without_a_fleet_or_a_database_is_restored(old, new, file):
    for name in ("fleet.json", "fleet.key", "state.db"):
        (old.state / name).unlink()
    file.unlink()  # it has the lost database, so it would not be replaced
    assert "no database" in old.say("backup", file)
    assert "network key" not in new.found().say("restore", file, "--yes")
    assert read_files(new.state) == read_state(file)


@pytest.mark.parametrize("release", RELEASES)
def test_files_of_each_earlier_release_are_restored(release, new, tmp_path):
    def dump(place):
        with closing(open_writer(place.state / "state.db")) as db:
            return [
                set(db.execute(query)) for query in ("SELECT * FROM pages", "SELECT * FROM shared_state")
            ]

    old = Place(tmp_path / "old")
    unpack(release, old.path)
    old.state = old.path / "first/state"
    old.config.touch()
    backup(old.cli, file := str(tmp_path / "backup"))
    restore(new.cli, file, yes=True)
    assert dump(new) == dump(old)


@pytest.mark.parametrize("release", SINCE_0_4)
def test_backup_file_of_each_earlier_release_is_restored(release, new, tmp_path):
    before = unpack(release, tmp_path / "old")
    restore(new.cli, str(tmp_path / "old/first/backup"), yes=True)
    for name in ("key", "marker.key", "fleet.key"):
        assert (new.state / name).read_bytes() == (tmp_path / "old/first/state" / name).read_bytes()
    with closing(open_writer(new.state / "state.db")) as db:
        assert len(read_entries(db, "decision")) == len(before["decisions"])


def test_restore_refuses_a_running_node(old, file):
    before = read_files(old.state)
    with open(lock_directory(old.state)):
        assert "the node is running" in old.say("restore", file, "--yes", code=1)
    assert read_files(old.state) == before


def test_unusable_files_change_nothing(old, new, file):
    with closing(sqlite3.connect(old.state / "state.db")) as db, db:
        db.execute("UPDATE version SET number = 999")
    newer, whole = (old.state / "state.db").read_bytes(), file.read_bytes()
    before = read_files(new.found().state)
    for data, reason in (
        (b"", "is empty"),
        (whole[:-1], "is cut short"),
        (whole[:-8] + bytes(8), "is damaged"),
        (newer, "is not a backup"),
        (gzip.compress(b"a log\n" * 999), "is not a backup"),
        (repack(file, {MANIFEST: None}), "is not a backup"),
        (repack(file, {MANIFEST: b"[]"}), "is not a backup"),
        (repack(file, {"fleet.key": None}), "lacks fleet.key"),
        (repack(file, {"marker.key": bytes(32)}), "is damaged"),
        (repack(file, {"state.db": b"x" * 4096}), "is damaged"),
        (repack(file, {"state.db": newer}, release="9.0"), "release 9.0"),
        (repack(file, format=2, release="9.0", node=None), "release 9.0"),
    ):
        assert reason in new.say("restore", "-", "--yes", given=data, code=1)
        assert read_files(new.state) == before
        assert set(os.listdir(new.state)) == {*before, "lock"}
        assert new.config.read_text() == sample()


def test_cut_or_changed_byte_is_noticed_anywhere(file, new):
    whole = file.read_bytes()
    for at in range(10, len(whole) - 16, 97):
        for data in (whole[:at], whole[:at] + bytes([whole[at] ^ 255]) + whole[at + 1 :]):
            try:
                unpack_backup(io.BytesIO(data), new.path)
            except BadBackup:
                continue
            assert gzip.decompress(data) == gzip.decompress(whole)  # another way to say the same


def test_unknown_files_and_settings_of_a_newer_release_are_skipped(new, file):
    data = repack(
        file, {"later": b"", "../outside": b""}, settings={"bundle.threshold": 7, "bundle.later": 1}
    )
    assert "bundle.later = 1" in new.say("restore", "-", "--yes", given=data)
    assert read_files(new.state) == read_state(file)
    assert tomllib.loads(new.config.read_text()) == {"bundle": {"threshold": 7}}


def test_new_installation_gets_the_settings_without_secrets(old, new, file):
    old.config.write_text(f"""
        node.directory = "{old.state}"
        bundle = {{ interval = "5m", services = {{ "web.eu" = 25 }} }}
        ci.patterns = "ours.toml"
        pulls = {{ check = ["make", "test"], checks = {{ "acme/shop" = "PASSWORD=hunter2 make" }} }}
        [notify]
        # chat = "json://localhost/hunter2"
        chat = "json://localhost/hunter2"
        chats.billing = "json://localhost/hunter2"
        webhook = "https://localhost/hunter2"
        command = ["page", "--password", "hunter2"]
    """)
    old.say("backup", file)
    assert b"hunter2" not in gzip.decompress(file.read_bytes())
    said = new.found().say("restore", file, "--yes")
    assert "pulls.checks, notify.chat, notify.chats, notify.webhook, notify.command" in said
    assert "ours.toml" in said
    assert {name: each for name, each in tomllib.loads(new.config.read_text()).items() if each} == {
        "bundle": {"interval": "5m", "services": {"web.eu": 25}},
        "ci": {"patterns": "ours.toml"},
        "pulls": {"check": ["make", "test"]},
    }
    assert "not applied" not in new.say("restore", file, "--yes")


def test_existing_settings_and_the_spool_stay(new, file):
    new.found().config.write_text("log.level = 'error'")
    (new.state / "spool").mkdir()
    assert "bundle.threshold = 7" in new.say("restore", file, "--yes")
    assert new.config.read_text() == "log.level = 'error'"
    assert (new.state / "spool").is_dir()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_root_owns_the_backup_and_the_service_owns_the_state(tmp_path):
    file = tmp_path / "backup"  # only root can reach it
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        service = Place(Path(folder) / "service").found()
        service.config.write_text("bundle.threshold = 7")
        (service.state / "state.db-wal").touch(0o600)  # as after a crash
        for path in (service.state, *service.state.iterdir()):
            os.chown(path, 970, 970)
        with file.open("wb") as output:
            assert service.redirect("backup", "-", stdout=output)[0] == 0
        service.say("backup", file)
        service.config.unlink()
        service.say("restore", file, "--yes")
        assert {(each.stat().st_uid, each.stat().st_gid) for each in service.state.rglob("*")} == {
            (970, 970)
        }
        assert {mode(each) for each in service.state.iterdir()} == {0o600, 0o700}
        assert (file.stat().st_uid, service.config.stat().st_uid, mode(service.config)) == (0, 0, 0o644)


def test_state_directory_may_be_a_mount_point_that_is_full(new, file):
    with small_disk(new.found().state) as disk:
        if disk is None:
            pytest.skip("needs the right to mount")
        disk.fill()
        before = read_files(new.state)
        assert "free some space" in new.say("backup", "-", code=1)
        assert "Nothing was changed" in new.say("restore", file, "--yes", code=1)
        new.say("backup", new.path / "on-another-disk")
        assert read_files(new.state) == before
        disk.free()
        new.say("restore", file, "--yes")
        assert read_files(new.state) == read_state(file)


def test_failed_write_keeps_the_backup_and_the_state(old, file):
    before = file.read_bytes(), read_files(old.state)
    old.command = ["prlimit", "--fsize=20000", sys.executable, "-B", *old.command[1:]]
    assert "free some space" in old.say("backup", file, code=1)
    assert "Nothing was changed" in old.say("restore", file, "--yes", code=1)
    assert (file.read_bytes(), read_files(old.state)) == before
    assert sorted(os.listdir(file.parent)) == ["backup", "old"]


def restore_until(step, place, file):
    """Kill the command before this change of a directory. Returns its exit code."""
    steps = itertools.count()

    def on_event(event, _):
        if event in ("os.rename", "os.mkdir", "os.rmdir", "os.remove") and next(steps) == step:
            os.kill(os.getpid(), signal.SIGKILL)

    if child := os.fork():
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    try:
        sys.addaudithook(on_event)
        os._exit(restore(place.cli, str(file), yes=True).code)
    finally:
        os._exit(1)


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_kill_at_any_step_loses_nothing_and_no_node_starts_on_half_a_restore(new, file, tmp_path):
    (new.found().state / "state.db-wal").write_text("the last counts")
    before, after, refused = read_files(new.state), read_state(file), 0
    for step in itertools.count():
        place = Place(tmp_path / str(step))
        shutil.copytree(new.path, place.path, dirs_exist_ok=True)
        if (code := restore_until(step, place, file)) == 0:
            break
        assert code == -signal.SIGKILL
        found = read_files(place.state), place.cli.loaded.config.bundle.threshold
        if found not in ((before, 3), (after, 7)):
            refused += 1
            with pytest.raises(SetupError, match="restore has not finished"):
                init(place.cli)
            with pytest.raises(SetupError, match="restore has not finished"):
                trio.run(app.run, place.cli.loaded, trio.Event(), place.environment())
            assert read_files(place.state) == found[0]
        restore(place.cli, str(file), yes=True)
        assert (read_files(place.state), place.cli.loaded.config.bundle.threshold) == (after, 7)
        assert before in map(read_files, place.state.glob("before-restore-*"))
        assert init(place.cli).value.name == "old"
    assert refused >= len(before) + len(after)


def test_backup_from_before_a_lost_database_is_not_replaced(old, tmp_path):
    earlier, later = tmp_path / "earlier", tmp_path / "later"
    old.say("backup", earlier)
    content = earlier.read_bytes()
    for path in old.state.glob("state.db*"):
        path.unlink()
    assert "has lost since" in old.say("backup", earlier, code=1)
    open_writer(old.state / "state.db", time.time()).close()
    assert "has lost since" in old.say("backup", earlier, code=1)
    assert earlier.read_bytes() == content
    for _ in range(2):
        old.say("backup", later)
