"""A new database records whether it took the place of a missing one."""

import os

from node.store import NAME, open_store
from node.store.database import LOST, lock_directory
from node.store.store import read_value


async def start(directory, now=7.0):
    async with open_store(directory, lambda: now) as store:
        return await store.read(lambda db: read_value(db, LOST))


async def test_loss_is_remembered_until_the_old_database_is_back(tmp_path):
    assert await start(tmp_path) is None
    (tmp_path / NAME).rename(tmp_path / "away")
    assert await start(tmp_path) == await start(tmp_path, now=8.0) == 7.0
    (tmp_path / "away").rename(tmp_path / NAME)
    assert await start(tmp_path) is None


async def test_first_start_that_failed_is_no_loss(tmp_path):
    os.close(lock_directory(tmp_path))
    assert await start(tmp_path) is None


async def test_loss_is_noticed_in_the_directory_of_an_earlier_release(tmp_path):
    (tmp_path / "lock").write_text("4711\n")
    os.close(lock_directory(tmp_path))
    assert await start(tmp_path) == 7.0
