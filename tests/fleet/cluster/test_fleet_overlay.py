"""Eight nodes that know one seed exchange counts, also after the seed has died."""

from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.fleet.fleet import PATIENCE, all_of, fleet, name, together, until
from tests.fleet.founding import NAMES, Founded, found
from tests.integration.standin import Hub
from tests.sender import error

SEED, *OTHERS = NAMES


@pytest.fixture
def founded(tmp_path_factory: pytest.TempPathFactory) -> Generator[Founded]:
    with ExitStack() as reserved:
        yield found(tmp_path_factory.mktemp("eight"), reserved)


@pytest.mark.slow
async def test_eight_nodes_find_each_other_through_one_seed_and_survive_its_death(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    async with fleet(founded, hub, tmp_path, *NAMES) as some:
        await some.linked()
        await together(lambda each: some[each].report(error(NAMES.index(each))), NAMES)
        expected = {name(n): 1 for n in range(len(NAMES))}
        await some.agree(expected)

        async def has_other_neighbour(node):
            return bool(set((await node.status()).peers) - {some[SEED].peer})

        # A node that asked the seed before it knew anybody learns of the others only at the next exchange.
        await until(lambda: all_of(map(has_other_neighbour, some)), PATIENCE)
        some[SEED].kill()
        await together(lambda each: some[each].report(error(NAMES.index(each))), OTHERS)
        expected |= {name(NAMES.index(each)): 2 for each in OTHERS}
        await some.agree(expected)

        await some.start(SEED)
        await some[SEED].report(error(0))
        await some.agree(expected | {name(0): 2}, within=PATIENCE)
