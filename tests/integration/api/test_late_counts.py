"""Occurrences that arrive days late are counted, but are no rise, and do not count against a later release."""

import pytest

from node.api.schemas.errors import ErrorFilter
from node.api.words.digest import write_digest
from tests.integration.counted import DAY, HOUR
from tests.integration.deploys import Deploys
from tests.integration.kit import FakeClock


@pytest.fixture
async def shop(tmp_path):
    """Error 1 has occurred a few times a day for a week."""
    made = await Deploys(tmp_path, FakeClock(20_000.0 * DAY + 12 * HOUR)).start()
    for _ in range(7):
        await made.fail("1.0", 1, count=5)
        await made.wait(DAY)
    return made


@pytest.mark.parametrize("waited", [0, 20 * HOUR])
async def test_only_errors_that_occur_now_rise(shop, waited):
    await shop.fail("1.1", 1, count=2)
    await shop.fail("1.1", 1, count=900, waited=waited)
    [row] = (await shop.queries.search(ErrorFilter())).rows
    is_worse = any("Worse:" in each.text for each in write_digest(await shop.queries.digest("1d")))
    has_failed = not (await shop.judge("1.1")).passed
    assert row.count >= 902
    assert [bool(row.rise), is_worse, has_failed] == [not waited] * 3


async def test_error_that_began_during_an_outage_is_not_new_in_a_later_release(shop):
    await shop.fail("1.1", 2)
    await shop.fail("1.0", 2, waited=2 * DAY)
    assert await shop.groups("1.1") == {"known": [2], "not_seen": [1]}


async def test_steady_error_does_not_rise_after_days_without_a_full_node(tmp_path):
    shop = await Deploys(tmp_path, FakeClock(20_000.0 * DAY)).start()
    await shop.fail("1.0", 1)
    await shop.wait(6 * DAY)
    await shop.fail("1.0", 1, count=500, waited=DAY)
    await shop.fail("1.0", 1, count=100)
    await shop.wait(2 * HOUR)
    [row] = (await shop.queries.search(ErrorFilter())).rows
    assert not row.rise
    assert not any("Worse:" in each.text for each in write_digest(await shop.queries.digest("1d")))


@pytest.mark.parametrize("error", [1, 2], ids=["with timely counts", "only late"])
async def test_late_errors_of_the_baseline_hide_no_surge(shop, error):
    await shop.fail("1.0", error, count=5_000 if error == 1 else 3, waited=2 * DAY)
    await shop.fail("1.1", error, count=900)
    assert (await shop.groups("1.1"))["rising"] == [error]
