"""A start signs only the samples that are not cached, and prepares the first list. The real services run in memory."""

import subprocess
import sys
from pathlib import Path
from unittest import mock

import pytest
import trio

from aggregator.counts.catalog import FRESH, entry_of
from aggregator.grouping.derived import derive
from aggregator.state import canonical
from aggregator.state.lookups import find_link
from node.api.queries import Queries
from node.api.schemas.errors import ErrorFilter
from node.store import StoreError, derived
from node.store.database import Trouble
from tests.integration.whole_filer import WholeFiler
from tests.refactorings import make_failure, read_path


def bug(page="cart", module="money"):
    calls = f"views.{page}: show_{page}(order)", f"{module}.total: return order['gross']"
    return make_failure(*calls, kind="KeyError", message="'gross'")


class Node(WholeFiler):
    async def fail(self, record, release="1.0"):
        self.clock.time += 60
        (name,) = await self.send(record, release=release)
        await self.renames.catch_up()
        return name

    async def is_joined_by_further_callers(self, first):
        """Two callers alone stay apart, so this also shows that the node knows the stack of `first`."""
        names = [first, await self.fail(bug("search")), await self.fail(bug("refund"))]
        return len({canonical(self.known.shared, each) for each in names}) == 1

    async def restart(self):
        """Returns the names of the errors whose samples the start has signed."""
        with mock.patch("node.grouping.patterns.service.derive", wraps=derive) as signing:
            await self.start()
            await self.renames.catch_up()
        return [each.args[1] for each in signing.call_args_list]


@pytest.fixture
async def node():
    return await Node().start()


async def test_start_signs_only_the_samples_that_the_node_has_not_read(node):
    await node.fail(bug())
    unread = await node.send({"message": "the printer is on fire"})
    assert await node.restart() == unread
    assert await node.restart() == []


async def test_cached_error_is_continued_after_a_refactoring(node):
    old = await node.fail(bug())
    assert await node.restart() == []
    new = await node.fail(bug(module="prices"), release="1.1")
    assert find_link(node.known.shared, new).older == old


async def test_cached_error_is_joined_by_further_callers(node):
    first = await node.fail(bug())
    assert await node.restart() == []
    assert await node.is_joined_by_further_callers(first)


@pytest.mark.parametrize(
    "damage",
    [
        "DROP TABLE derived",
        "DELETE FROM derived",
        "UPDATE derived SET version = '0.1.0'",
        "UPDATE derived SET sample = 'another'",
        "UPDATE derived SET value = substr(value, 1, 20)",
        "UPDATE derived SET value = replace(value, 'gross', 'gloss')",
        "UPDATE derived SET value = x'', checksum = 0",
        "UPDATE derived SET value = 7",
    ],
)
async def test_unusable_cache_is_derived_again_once(node, damage):
    name = await node.fail(bug())
    node.store.database.execute(damage)
    assert await node.restart() == [name]
    assert await node.restart() == []


@pytest.mark.parametrize("operation", ["_create_table", "_write_values"])
async def test_node_joins_callers_although_it_cannot_write_the_cache(node, operation):
    with mock.patch.object(derived, operation, side_effect=StoreError(Trouble.FULL, Path())):
        first = await node.fail(bug())
        assert await node.restart() == [first]
        assert await node.is_joined_by_further_callers(first)


@pytest.mark.parametrize(("many", "made_by_the_list"), [(1, 0), (2, 2)])
async def test_only_a_large_node_builds_its_catalog_before_the_first_list(
    node, autojump_clock, monkeypatch, many, made_by_the_list
):
    monkeypatch.setattr("node.api.errors.queries.MANY_ERRORS", many)
    queries = Queries(node.services)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(queries.keep_catalog_ready)
        await node.send(bug(), bug("search"))
        await trio.sleep(FRESH + 1)
        nursery.cancel_scope.cancel()
    with mock.patch("aggregator.counts.catalog.entry_of", wraps=entry_of) as making:
        assert (await queries.search(ErrorFilter())).total == 2
    assert making.call_count == made_by_the_list


def test_call_path_is_the_same_in_another_process():
    program = f"from tests.refactorings import read_path; print(read_path({bug()}))"
    printed = subprocess.check_output(
        [sys.executable, "-c", program], env={"PYTHONHASHSEED": "7"}, cwd=Path(__file__).parents[3]
    )
    assert printed.decode().strip() == str(read_path(bug()))
