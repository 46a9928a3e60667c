"""Steps that tests of merged fixes share. They take a `Mender`."""

from aggregator.counts.page import Page, PageKey, write_body
from aggregator.pulls.calls import branch_of
from aggregator.pulls.following.merges import ListTreeFiles
from tests.integration.github_world import SHOP
from tests.unit.factories import ALICE, name, tally
from tests.unit.pull_desk import FIX

ISSUE, PULL, REVERT = 1, 2, "revert-2"


async def push(node, files, **more):
    return (await node.world.control("POST", "/commits", files=files, **more))["sha"]


async def pass_time(node, seconds):
    node.clock.ahead += seconds
    await node.world.control("POST", "/clock", advance=seconds)


async def fail(node, release="1.0"):
    now = node.clock.now()
    tallies = [tally(1, 5, first=now, last=now, releases={release: 5} if release else {})]
    node.known.ledger.put(
        Page(PageKey(ALICE, int(now // 900) * 900, 1), 1, write_body(tallies)), tallies
    )
    await node.work()


async def merge_fix(node, *commits, method="squash", fix=FIX):
    """The fix changes app.py, and people add `commits`. Returns the head before the merge."""
    node.fix, node.path = fix, "app.py"
    await push(node, {"app.py": "1 / 0\n", "old.py": "old\n"})
    await fail(node)
    for files in commits:
        await push(node, files, branch=branch_of(name(1)))
    parent = await push(node, {"other.py": "other\n"}, message="Work on something else")
    await node.world.person("merge", number=PULL, method=method)
    return parent


async def files_of(node, commit):
    return await node.issues.github.github.perform(ListTreeFiles(SHOP, commit))


async def said(node, words, number=ISSUE):
    return [each for each in await node.answers(number) if words in each]
