"""Fixes start from the files of the repository, whatever GitHub's archive makes of them."""

import pytest
from msgspec.structs import replace

from aggregator.github import Rejected
from aggregator.pulls.calls import PushCommit, ReadHead
from aggregator.pulls.fix import Change, hash_blob
from node.sandbox import read_checkout
from tests.integration.github_world import SHOP, github_world

FILES = {
    ".gitattributes": "tests export-ignore\nuv.lock export-ignore\nabout.py export-subst\n*.txt eol=crlf\n",
    "tests/test_a.py": "assert 1\n",
    "uv.lock": "version = 1\n",
    "about.py": "COMMIT = '$Format:%H$'\n",
    "requirements.txt": "six\n",
}


@pytest.fixture
async def world():
    async with github_world() as made:
        await made.control("POST", "/commits", files={"requirements.txt": "arrow\n"})
        await made.control("POST", "/commits", files=FILES)
        yield made


async def test_hidden_and_changed_files_are_restored(world, tmp_path):
    github = world.github()
    head = await github.perform(ReadHead(SHOP))
    await github.download_archive(SHOP, head.sha, tmp_path / "archive")
    assert FILES.items() <= read_checkout(tmp_path / "archive").files.items()
    assert [old.text for old in await github.read_history(SHOP, head.sha, "requirements.txt")] == [
        "arrow\n"
    ]


async def test_push_never_overwrites_a_file_that_the_fix_has_not_seen(world):
    github, path = world.github(), "tests/test_a.py"
    head = await github.perform(ReadHead(SHOP))
    push = PushCommit(SHOP, "error-aggregator/fix/a", head.sha, "", (Change(path, b"new"),), "Fix", 0)
    for seen in ("", hash_blob(b"assert 1\r\n")):
        with pytest.raises(Rejected, match="would overwrite tests"):
            await github.perform(replace(push, originals=((path, seen),)))
    assert await github.perform(replace(push, originals=((path, hash_blob(b"assert 1\n")),)))
