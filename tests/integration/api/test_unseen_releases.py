"""Without any option, the check passes a release that replaces a server only while that release runs."""

import pytest

from aggregator.state.runs import BRIEF_RUNS
from node.api.schemas.releases import ReleaseFilter
from tests.integration.counted import DAY, HOUR
from tests.integration.deploys import Deploys
from tests.integration.kit import FakeClock

pytestmark = pytest.mark.long

MINUTE = 60
PRODUCTION, STAGING = {"environment": "production"}, {"environment": "staging"}


@pytest.fixture
async def shop(tmp_path):
    return await Deploys(tmp_path, FakeClock(20_000.0 * DAY + 12 * HOUR)).start()


async def run_once(shop, release, seconds, pause=0, **where):
    await shop.run(release, **where)
    await shop.wait(seconds)
    await shop.run("", **where)
    await shop.wait(pause)


async def passes(shop, release, **wanted):
    return (await shop.judge(release, brief=True, **wanted)).passed


@pytest.mark.parametrize(
    ("runs", "seconds", "pause", "is_server"),
    [
        (1, 10 * MINUTE, MINUTE, True),
        (1, 2 * HOUR, 3 * DAY, True),
        (2, DAY, 5 * HOUR, True),
        (1, 5, 5, False),
        (1, 20 * MINUTE, 2 * HOUR, False),
        (2, 3 * HOUR, 21 * HOUR, False),
        (4, 10 * MINUTE, 20 * MINUTE, False),
    ],
)
async def test_the_runs_of_the_stopped_release_tell_a_server_from_a_job(
    shop, runs, seconds, pause, is_server
):
    for _ in range(runs):
        await run_once(shop, "1.0", seconds, pause)
    expected = None if is_server else True
    assert await passes(shop, "1.1") is expected
    await run_once(shop, "1.1", 3, pause=5)
    assert await passes(shop, "1.1", service="shop") is expected
    assert await passes(shop, "1.2", service="shop") is expected  # The next attempt never starts.
    await shop.run("1.2")
    assert await passes(shop, "1.2")


@pytest.mark.parametrize("last_run", [MINUTE, 10 * MINUTE])
async def test_a_server_that_was_restarted_before_the_deploy_is_no_job(shop, last_run):
    await run_once(shop, "1.0", DAY, pause=10)
    await run_once(shop, "1.0", last_run, pause=10)
    assert await passes(shop, "1.1") is None


async def test_a_run_after_a_brief_run_must_last_and_the_check_waits_for_that(shop):
    async def judge():
        verdict = await shop.judge("1.1", brief=True)
        return verdict.passed, verdict.awaits_start

    await run_once(shop, "1.0", HOUR)
    for _ in range(3):  # This is a migration, or a crash loop.
        await run_once(shop, "1.1", 4)
        assert await judge() == (None, True)
    await shop.run("1.1")
    await shop.wait(4)
    assert await judge() == (None, True)
    await shop.wait(10)
    assert await judge() == (True, False)


async def test_the_wait_does_not_turn_a_stopped_server_into_a_job(shop):
    await run_once(shop, "1.0", 10 * MINUTE, pause=HOUR)
    assert await passes(shop, "1.1", waited=HOUR) is None


async def test_a_frequent_job_is_no_server_while_it_runs(shop):
    for _ in range(BRIEF_RUNS + 1):
        await run_once(shop, "1.0", 5, pause=55)
    await shop.wait(20 * MINUTE)
    await shop.run("1.0")
    assert await passes(shop, "1.1")


async def test_a_service_may_become_a_job_or_stop_announcing_itself(shop):
    for service in ("shop", "mail"):
        await run_once(shop, "1.0", DAY, service=service)
        await shop.fail("1.0", 1, service=service)
    for _ in range(2):
        await shop.wait(DAY)
        await run_once(shop, "2.0", 5)
        await shop.fail("2.0", 1, service="mail")
    for service in ("shop", "mail"):
        assert await passes(shop, "2.1", service=service)


async def test_an_unknown_name_gets_no_verdict_and_the_nearest_names(shop):
    assert await passes(shop, "1.1") is None
    for release in ("0.9", "1.0", "1.1"):
        await shop.run(release)
    await shop.fail("7.0", 1, service="mail")
    verdict = await shop.judge("1.11", service="shop")
    assert (verdict.passed, verdict.awaits_start) == (None, True)
    assert "The nearest names are 1.1, 1.0 and 0.9." in verdict.reason
    assert "The nearest names are shop and mail." in (await shop.judge("1.1", service="shpo")).reason
    assert "only in an unnamed environment" in (await shop.judge("1.1", environment="live")).reason
    assert "pass --service" in (await shop.judge("7.1")).reason
    assert await passes(shop, "7.1", service="mail")


async def test_a_replaced_release_passes_and_one_that_was_rolled_back_does_not(shop):
    for release in ("1.0", "1.1", "1.2", "1.1"):
        await shop.run(release)
        await shop.wait(HOUR)
    assert [await passes(shop, each) for each in ("1.0", "1.1", "1.2")] == [True, True, None]
    rows = (await shop.queries.releases(ReleaseFilter())).releases
    assert [row.name for row in rows if row.doubts] == ["1.2"]
    await shop.run("")  # The rollback has died.
    assert [await passes(shop, each) for each in ("1.0", "1.1")] == [True, None]


async def test_the_next_canary_does_not_replace_a_dead_one(shop):
    await shop.run("1.0", machine="stable")
    await run_once(shop, "1.1", 3, pause=HOUR)
    await shop.run("1.2")
    assert [await passes(shop, each) for each in ("1.1", "1.2")] == [None, True]


async def test_staging_hides_no_dead_release_in_production(shop):
    await shop.run("1.0", **PRODUCTION)
    await shop.run("1.1", **STAGING)
    assert await passes(shop, "1.1", **STAGING)
    await shop.run("1.2", **STAGING)
    assert [await passes(shop, "1.1", **wanted) for wanted in ({}, PRODUCTION)] == [None, None]
    await run_once(shop, "1.1", 3, machine="canary", **PRODUCTION)
    assert await passes(shop, "1.1") is None
    await shop.run("1.1", **PRODUCTION)
    assert await passes(shop, "1.1")


async def test_a_developers_long_run_does_not_make_a_job_a_server(shop):
    await run_once(shop, "1.0", 5, **PRODUCTION)
    await shop.run("1.1.dev0", environment="laptop")
    assert await passes(shop, "1.1")


async def test_the_build_that_an_sdk_reports_runs_under_its_announced_name(shop):
    await shop.run("1.0", machine="stable")
    await shop.fail("1.0", 1)
    await shop.run("1.1")
    await shop.fail("1.1+41", 1)
    assert await passes(shop, "1.1+41")


async def test_a_run_without_a_release_makes_a_bug_known_only_if_it_is_old(shop):
    await shop.fail("", 1)
    await shop.run("1.0")
    await shop.fail("", 2)
    await shop.wait(31 * DAY)
    await shop.fail("", 3)
    await shop.run("1.1")
    await shop.fail("1.1", 1, 2, 3)
    assert await shop.groups("1.1") == {"new": [3], "known": [1, 2]}
