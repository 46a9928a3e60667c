"""The journal holds unredacted requests, so only its own node may read it, and it never reaches a disk."""

import dataclasses
import os
from pathlib import Path

import pytest

from aggregator.client import disks
from node.ingest import request_journal
from node.ingest.request_journal import Journal, SavedRequest, find_directories
from tests.integration.kit import places_in
from tests.needs import needs_root

REQUEST = SavedRequest(b"s" * 16, 1, 0, "store", "shop", "", b"{}")


def test_files_are_private_and_other_nodes_leave_them_alone(tmp_path):
    path = Journal([tmp_path / "missing", tmp_path], "alice", tmp_path).write(REQUEST)
    assert Path(path).stat().st_mode & 0o777 == 0o600
    assert not Journal([tmp_path], "bob", tmp_path).read()
    assert not Journal([tmp_path], "alice", tmp_path / "copy").read()
    assert Journal([tmp_path], "alice", tmp_path).read() == [(REQUEST, path)]


def test_unfinished_files_are_deleted_and_links_and_pipes_are_ignored(tmp_path):
    own = Journal([tmp_path], "alice", tmp_path)
    whole, cut, empty = (own.write(REQUEST) for _ in range(3))
    os.truncate(cut, 20)
    os.truncate(empty, 0)
    os.symlink(whole, f"{whole}-link")
    os.mkfifo(f"{whole}-pipe")
    assert own.read() == [(REQUEST, whole)]
    assert not os.path.exists(cut)
    assert not os.path.exists(empty)


@needs_root
def test_file_of_another_account_is_ignored(tmp_path):
    own = Journal([tmp_path], "alice", tmp_path)
    os.chown(own.write(REQUEST), 1234, -1)
    assert not own.read()


@pytest.fixture
def memory(tmp_path, monkeypatch):
    """A stand-in for /dev/shm, which the table of mounts calls a tmpfs."""
    folder, device = tmp_path / "shm", tmp_path.stat().st_dev
    folder.mkdir()
    folder.chmod(0o1777)
    (tmp_path / "mounts").write_text(
        f"1 1 {os.major(device)}:{os.minor(device)} / / rw - tmpfs none rw\n"
    )
    monkeypatch.setattr(disks, "MOUNTS", tmp_path / "mounts")
    monkeypatch.setattr(request_journal, "SHARED_MEMORY", folder)
    monkeypatch.setattr(request_journal, "CONTAINER_MARKS", [tmp_path / "container"])
    return folder


def test_only_a_protected_tmpfs_that_containers_do_not_mount_is_used(memory, tmp_path):
    places, mounts = places_in(tmp_path / "node"), tmp_path / "mounts"
    assert memory in find_directories(places)
    assert memory not in find_directories(dataclasses.replace(places, ingest=memory / "ingest.sock"))
    assert memory not in find_directories(dataclasses.replace(places, spools=(memory,)))
    memory.chmod(0o777)
    assert memory not in find_directories(places)
    memory.chmod(0o700)
    mounts.write_text(mounts.read_text().replace("tmpfs", "ext4"))
    assert memory not in find_directories(places)


def test_main_process_of_a_container_avoids_its_shared_memory(memory, tmp_path, monkeypatch):
    monkeypatch.setattr(os, "getppid", lambda: 1)
    assert memory in find_directories(places_in(tmp_path / "node"))
    (tmp_path / "container").touch()
    assert memory not in find_directories(places_in(tmp_path / "node"))


def test_systemd_keeps_the_directory_of_the_service():
    unit = (Path(__file__).parents[3] / "systemd/error-aggregator.service").read_text().splitlines()
    assert f"RuntimeDirectory=error-aggregator {request_journal.SERVICE_DIRECTORY.name}" in unit
    assert "RuntimeDirectoryPreserve=yes" in unit


def test_full_directory_keeps_no_part_of_a_request(tmp_path, monkeypatch):
    with monkeypatch.context() as full:
        full.setattr(os, "write", lambda *_: 1)
        assert Journal([tmp_path], "alice", tmp_path).write(REQUEST) is None
    assert not list(tmp_path.iterdir())
