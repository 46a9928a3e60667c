"""Nodes that were late, restored, emptied or cut off get exact counts that equal those of all others."""

from pathlib import Path

import pytest
import trio

from tests.fleet.fleet import PATIENCE, Fleet, FleetNode, all_of, fleet, name, together, until
from tests.fleet.founding import WINDOW, Founded
from tests.integration.standin import Hub
from tests.sender import error

SIDES = [
    pytest.param([("alice", "bob"), ("carol",)], id="two and one"),
    pytest.param(
        [("alice", "bob", "carol"), ("dave", "erin")], id="three and two", marks=pytest.mark.slow
    ),
]
BUGS = range(4)


@pytest.mark.long
async def test_late_restored_and_emptied_nodes_get_the_counts_of_the_others(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    """This is expensive because it starts a node of a fleet six times."""
    async with fleet(founded, hub, tmp_path, "alice", "bob", "carol", start=("alice", "bob")) as some:
        carol = some["carol"]
        await some["alice"].report(*[error(n % 5, count=2) for n in range(15)])
        await some["bob"].report(error(0))
        expected = {name(n): 6 + (n == 0) for n in range(5)}
        await some.start("carol")
        await some.agree(expected, within=PATIENCE)

        await carol.report(error(0), error(30))
        expected |= {name(0): 8, name(30): 1}
        await some.agree(expected)
        assert carol.stop() == 0
        backup = carol.back_up()
        await some.start("carol")
        await carol.report(error(0), error(31, count=7))
        expected |= {name(0): 9, name(31): 7}
        await some.agree(expected, within=PATIENCE)

        carol.kill()
        carol.restore(backup)
        await some["bob"].report(error(31))
        await some.start("carol")
        await carol.report(error(30), error(31))
        expected |= {name(30): 2, name(31): 9}
        await some.agree(expected, within=PATIENCE)

        carol.kill()
        carol.lose_database()
        await some.start("carol")
        await carol.report(error(30))
        expected |= {name(30): 3}
        await some.agree(expected, within=PATIENCE)


async def report_on_both_sides(some: Fleet) -> None:
    await together(lambda node: node.report(*map(error, BUGS)), some)


@pytest.mark.long
@pytest.mark.parametrize("sides", SIDES)
async def test_two_partitions_agree_after_an_hour_and_have_one_issue_per_bug(
    tmp_path: Path, founded: Founded, hub: Hub, sides: list[tuple[str, ...]]
) -> None:
    """The "hour" is four short windows or more, until each side has its own leader.

    This is expensive because the nodes run until they notice the partition.
    """
    names = tuple(each for side in sides for each in side)
    async with fleet(founded, hub, tmp_path, *names, cables=True) as some:
        await some.linked()
        await some.partition(*sides)
        for _ in range(4):
            await report_on_both_sides(some)
            await trio.sleep(WINDOW)  # the test needs time to pass
        for side in sides:
            await some.agree({name(n): 4 * len(side) for n in BUGS}, *side)
        for side in sides:
            await some.leader(side)  # its own leader
        await some.bundle()
        assert len(some.issues("all")) == len(BUGS)

        some.cables.heal()
        await some.agree({name(n): 4 * len(names) for n in BUGS}, within=PATIENCE)
        await some.linked()
        await some.bundle()
        assert len(some.issues("all")) == len(BUGS)
        await until(lambda: all_of(knows_the_issues(some, node) for node in some), PATIENCE)


async def knows_the_issues(some: Fleet, node: FleetNode) -> bool:
    numbers = {row.issue.number for row in await node.errors() if row.issue}
    return numbers == {issue["number"] for issue in some.issues()}
