"""An approval holds for the diff that a comment has shown, whatever happens to the filer."""

import shutil

import pytest

from aggregator.base.reason import Reason
from aggregator.base.times import DAY
from aggregator.state.erasures import EVERYTHING, milliseconds, scope_of_error
from node.pulls.tasks import stored_changes
from tests.integration.mender import KEY, mending
from tests.unit.factories import name
from tests.unit.pull_desk import FIX


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path) as made:
        made.path = "migrations/1.py"
        yield made


def stored(node):
    return list((node.folder / stored_changes.FOLDER).glob("*"))


def move_to_another_machine(node):
    shutil.rmtree(node.folder / stored_changes.FOLDER)
    node.start()


async def diffs(node):
    return [each for each in await node.answers() if "diff --git" in each]


@pytest.mark.parametrize("fix", [None, FIX])
@pytest.mark.long
async def test_restarted_filer_pushes_the_change_that_it_showed(node, fix):
    node.fix = fix
    await node.work(1)
    (file,) = stored(node)
    assert file.stat().st_mode & 0o077 == 0
    assert KEY.encode() not in file.read_bytes()
    node.path = "migrations/other.py"
    node.start()
    await node.work()
    await node.act("comment", body="/approve")
    (request,) = await diffs(node)
    assert "+++ b/migrations/1.py" in request
    assert "\n+pass\n" in request
    assert (node.record().files, len(node.checked), stored(node)) == (("migrations/1.py",), 1, [])
    assert [(each.reason, each.number) for each in node.news] == [(Reason.PULL_WAITS, 1)]


@pytest.mark.parametrize(("path", "requests"), [("migrations/1.py", 1), ("migrations/2.py", 2)])
@pytest.mark.long
async def test_another_filer_asks_again_only_for_another_diff(node, path, requests):
    await node.work(1)
    move_to_another_machine(node)
    node.path = path
    for _ in range(requests):
        assert await node.drafts() == []
        await node.act("comment", body="/approve")
    assert (node.record().files, len(node.checked)) == ((path,), 2)
    assert len(await diffs(node)) == len(node.news) == requests


@pytest.mark.long
async def test_approval_that_is_older_than_the_diff_does_not_count(node):
    await node.world.person("open")
    await node.world.person("comment", number=1, login="writer", permission="push", body="/fix")
    await node.comments.poll()
    await node.world.person("comment", number=1, login="writer", permission="push", body="/approve")
    await node.pulls.work()
    await node.work()
    assert "older than the diff" in (await node.answers())[-1]
    assert await node.drafts() == []
    await node.act("comment", body="/approve")
    assert len(await node.drafts()) == 1


@pytest.mark.long
async def test_lost_answer_repeats_neither_the_request_nor_the_run(node):
    await node.world.fault("FLT-03", "POST", "*/comments", when="after", status=502, times=1)
    await node.work(1)
    assert node.record().state == "none"
    node.start()
    await node.work()
    assert (len(await diffs(node)), len(node.checked), len(node.news)) == (1, 1, 1)


@pytest.mark.parametrize("length", [5, -5])
@pytest.mark.long
async def test_damaged_change_is_made_again(node, length):
    await node.work(1)
    (file,) = stored(node)
    file.write_bytes(file.read_bytes()[:length])
    node.start()
    await node.act("comment", body="/approve")
    assert (node.record().state, len(node.checked)) == ("draft", 2)


@pytest.mark.long
async def test_erase_removes_the_changes_of_its_errors(node):
    await node.work(1, 2)
    for scope, left in ((scope_of_error(name(3)), 2), (scope_of_error(name(1)), 1), (EVERYTHING, 0)):
        await node.state.decide_for_operator(
            "erase", scope, [("erase", scope, milliseconds(node.clock.now()))]
        )
        assert len(stored(node)) == left


@pytest.mark.long
async def test_stored_changes_are_bounded_in_number_and_age(node, monkeypatch):
    monkeypatch.setattr(stored_changes, "MOST", 2)
    await node.work(1, 2, 3)
    assert (len(node.checked), len(stored(node))) == (3, 2)
    node.clock.ahead = 31 * DAY
    node.start()
    assert stored(node) == []
