"""A file is replaced whole or not at all."""

import os
import signal

import pytest

from aggregator.reporters.atomic_file import write_atomically
from tests.integration.programs import run

KILLED_WRITER = """
import os, signal
from aggregator.reporters.atomic_file import write_atomically
with write_atomically({path!r}) as file:
    file.write(b"half of a secret")
    file.flush()
    os.kill(os.getpid(), signal.SIGKILL)
"""


def test_old_content_stays_until_the_block_ends(tmp_path):
    path = tmp_path / "queue"
    path.write_text("old")
    with write_atomically(path) as file:
        file.write(b"new")
        file.flush()
        assert path.read_text() == "old"
        assert os.stat(file.name).st_mode & 0o777 == 0o600
    assert path.read_text() == "new"
    assert os.listdir(tmp_path) == ["queue"]


@pytest.mark.parametrize("failure", [OSError, KeyboardInterrupt])
def test_failed_block_changes_nothing(tmp_path, failure):
    path = tmp_path / "queue"
    path.write_text("old")
    with pytest.raises(failure), write_atomically(path):
        raise failure
    assert path.read_text() == "old"
    assert os.listdir(tmp_path) == ["queue"]


def test_next_write_deletes_only_what_a_killed_writer_has_left(tmp_path, monkeypatch):
    folder = tmp_path / "state"
    folder.mkdir()
    monkeypatch.chdir(folder)
    others = {"a+b.new", "a+b.old", "aab.0123456789abcdef.new", "a+b.c.0123456789abcdef.new"}
    for name in others:
        (folder / name).touch()
    killed = run(tmp_path, KILLED_WRITER.format(path=str(folder / "a+b")))
    assert killed.returncode == -signal.SIGKILL
    assert len(os.listdir()) == len(others) + 1
    with write_atomically("a+b") as file:
        file.write(b"new")
    assert set(os.listdir()) == {"a+b", *others}
