"""The list and the check use what programs announce, and the other evidence of a bad deploy."""

from types import SimpleNamespace

import pytest

from aggregator.counts.writer import CRITICAL
from aggregator.state.runs import BRIEF_RUNS
from node.api.schemas.releases import ReleaseFilter
from node.cli.errors import releases
from tests.integration.counted import DAY, HOUR
from tests.integration.deploys import Deploys
from tests.integration.kit import FakeClock
from tests.unit.factories import name

pytestmark = pytest.mark.long

A, B, C, D = (digit * 7 for digit in "abcd")  # These are commits.
PRODUCTION, STAGING = {"environment": "production"}, {"environment": "staging"}


@pytest.fixture
async def shop(tmp_path):
    return await Deploys(tmp_path, FakeClock(20_000.0 * DAY + 12 * HOUR)).start()


async def why_not(shop, release, **wanted):
    """The reason for no verdict under `--expect-running`. It is empty if the release passes."""
    verdict = await shop.judge(release, expect_running=True, **wanted)
    assert verdict.passed is (None if verdict.reason else True)
    return verdict.reason


async def list_states(shop):
    return {row.name: row.state for row in (await shop.queries.releases(ReleaseFilter())).releases}


async def test_a_release_without_errors_is_listed_for_as_long_as_it_runs(shop):
    await shop.run(A)
    await shop.run(B)
    await shop.fail("7.0", 1, service="mail")
    assert await list_states(shop) == {A: "stopped", B: "running", "7.0": "unknown"}
    await shop.wait(40 * DAY)
    assert await list_states(shop) == {B: "running"}
    await shop.run(C)
    verdict = await shop.judge(C, service="shop", brief=True)
    assert (verdict.passed, verdict.baseline, verdict.warnings) == (True, B, [])


async def test_a_release_that_never_started_or_has_stopped_gets_no_verdict_unless_it_fails(shop):
    assert "aggregator exec" in await why_not(shop, A)
    await shop.run(A)
    assert not await why_not(shop, A)
    for release, wanted in ((B, {}), (A, {"service": "shpo"}), (A, PRODUCTION)):
        assert "has not announced a start" in await why_not(shop, release, **wanted)
    await shop.run("")
    assert "no longer runs" in await why_not(shop, A)
    await shop.fail(A, 1)
    assert (await shop.judge(A, expect_running=True)).passed is False


async def test_without_the_option_only_a_service_that_announces_gets_a_warning(shop):
    await shop.run(A)
    await shop.run("")  # It was a batch job.
    await shop.fail(A, 1, service="mail")
    for service in ("shop", "mail"):
        verdict = await shop.judge(B, service=service, brief=True)
        assert verdict.passed
        assert any("not announced" in each for each in verdict.warnings) == (service == "shop")


async def test_a_restart_counts_only_in_the_second_half_of_the_wait(shop):
    for release in (A, "", A):
        await shop.run(release)
        await shop.wait(100)
    assert "started again" in await why_not(shop, A, waited=300)
    await shop.wait(300)
    assert not await why_not(shop, A, waited=600)


async def test_a_crash_loop_is_intermittent_until_it_ends(shop):
    for release in (A, "") * (BRIEF_RUNS + 1):
        await shop.run(release)
        await shop.wait(5)
    assert "keeps starting and ending" in await why_not(shop, A)
    await shop.wait(HOUR)
    assert await list_states(shop) == {A: "stopped"}


async def test_staging_hides_no_dead_canary_and_may_move_on(shop):
    await shop.run(A, **PRODUCTION)
    await shop.run(B, **STAGING)
    assert not await why_not(shop, B, **STAGING)
    for against in ("", A):
        assert "not announced a start in production" in await why_not(shop, B, against=against)
    await shop.run(B, **PRODUCTION)
    await shop.run("", **PRODUCTION)
    assert "no longer runs in production" in await why_not(shop, B)
    await shop.run(B, **PRODUCTION)
    await shop.run(C, **STAGING)
    assert not await why_not(shop, B)


async def test_the_named_baseline_shows_that_a_hotfix_does_not_concern_staging(shop):
    await shop.run(A, environment="live")
    await shop.wait(HOUR)
    await shop.run(B, **STAGING)
    await shop.run(C, environment="live")
    assert "pass --environment" in await why_not(shop, C)
    assert not await why_not(shop, C, against=A)


async def test_a_commit_that_staging_ran_before_a_hotfix_makes_no_bug_known(shop):
    await shop.run(A, **PRODUCTION)
    await shop.run(B, **STAGING)
    await shop.fail(B, 1, **STAGING)
    await shop.run(C, **PRODUCTION)
    await shop.run(D, **STAGING)
    await shop.run(D, **PRODUCTION)
    await shop.fail(D, 1, **PRODUCTION)
    verdicts = [await shop.judge(D, **wanted) for wanted in ({}, {"against": C}, STAGING)]
    assert [(each.passed, each.baseline) for each in verdicts] == [(False, C), (False, C), (True, B)]


async def test_the_bug_of_a_stopped_commit_is_new_although_the_running_commit_never_failed(shop):
    for release in (B, C):
        await shop.run(A)
        await shop.run(release)
        await shop.fail(release, 1)
    assert await shop.groups(C) == await shop.groups(C, against=A) == {"new": [1]}


async def test_a_service_without_errors_does_not_make_the_baseline_ambiguous(shop):
    await shop.run("2.0", service="mail")
    await shop.fail("2.0", 1)
    assert (await shop.judge("2.0", against="1.0")).passed is False


async def test_a_surge_across_two_windows_counts_long_after_the_first_start(shop):
    await shop.fail("1.0", 1)
    await shop.run("1.1")
    for seconds in (HOUR - 60, 120):
        await shop.wait(seconds)
        await shop.fail("1.1", 1, count=95)
    assert await shop.groups("1.1") == {"rising": [1]}


@pytest.mark.parametrize("selected", [{}, PRODUCTION])
async def test_the_minimum_count_hides_neither_a_crash_nor_a_critical_error(shop, selected):
    await shop.run(A, **PRODUCTION)
    await shop.fail(A, 1, ended=True, **PRODUCTION)
    assert "has ended a program" in await why_not(shop, A, min_count=3, **selected)
    assert (await shop.judge(A, min_count=3, **selected)).passed
    await shop.fail(A, 2, severity=CRITICAL, **PRODUCTION)
    assert (await shop.judge(A, min_count=3, **selected)).passed is False
    await shop.decide("mute", 1, 2)
    assert not await why_not(shop, A, min_count=3, **selected)


async def test_a_tag_selects_its_normalized_version_unless_a_release_has_its_name(shop):
    for release in ("2.5.0rc1", "2027.1.5", "2027.1.6", "2027.01.06"):
        await shop.fail(release, 1)
    selected = {
        "refs/tags/v2.5.0-rc.1": ["2.5.0rc1"],
        "shop@2027.01.05": ["2027.1.5"],
        "v2027.01.06": ["2027.01.06"],
        "v2.5.0-rc.2": [],
    }
    for typed, names in selected.items():
        assert [each.summary.name for each in (await shop.judge(typed)).services] == names
    assert (await shop.judge("2027.1.6", against="v2.5.0-rc.1")).baseline == "2.5.0rc1"


async def test_errors_that_appeared_elsewhere_during_the_wait_do_not_change_the_verdict(shop):
    await shop.fail("7.0", 1, service="mail")
    await shop.wait(HOUR)
    await shop.fail("7.0", 1, 2, service="mail", count=9)
    await shop.fail("1.0", 3)
    await shop.fail("1.1", 4)
    verdict = await shop.judge("1.1", waited=600, min_count=3)
    assert verdict.passed
    assert [(each.name, each.first_release) for each in verdict.elsewhere] == [
        (name(2), "7.0"),
        (name(3), "1.0"),
    ]


async def test_errors_of_a_migration_before_the_wait_are_listed_but_raise_no_doubt(shop):
    await shop.run("1.0")
    await shop.fail("1.0", 1)
    await shop.wait(300)
    await shop.fail("1.0", 2, count=62)
    await shop.fail("1.1", 3, service="")
    await shop.wait(500)
    await shop.run("1.1")
    await shop.wait(60)
    verdict = await shop.judge("1.1", service="shop", waited=60, expect_running=True)
    assert verdict.passed
    assert [each.name for each in verdict.elsewhere] == [name(2), name(3)]
    node = SimpleNamespace(release=lambda *_: verdict)
    answer = releases.check(SimpleNamespace(node=node, as_json=True), "1.1")
    assert "Warning: the baseline 1.0 has 1 new error." in answer.text(verdict)
    assert (await shop.judge("1.1", service="shop", waited=600, expect_running=True)).passed is None


async def test_an_earlier_commit_does_not_take_the_blame_for_a_returned_error(shop):
    await shop.run(A, machine="forgotten")
    await shop.run(B)
    await shop.fail(B, 1)
    await shop.decide("resolve", 1)
    await shop.wait(HOUR)
    await shop.fail(A, 1)
    await shop.run(C)
    await shop.fail(C, 1)
    assert await shop.groups(C) == {"returned": [1]}


async def test_newer_releases_do_not_push_a_running_release_off_the_list(shop):
    await shop.run(A, **PRODUCTION)
    for release in (B, C, D):
        await shop.run(release, **STAGING)
    assert [row[0] for row in await shop.listed(limit=3)] == [D, C, A]


@pytest.mark.parametrize(("announced", "reported"), [("2.5.0", "2.5.0+41"), ("v2.5.0-rc.1", "2.5.0rc1")])
async def test_an_announcement_does_not_hide_the_errors_of_another_spelling(shop, announced, reported):
    await shop.run("2.4.0")
    await shop.fail("2.4.0", 1)
    await shop.run(announced)
    await shop.fail(reported, 1)
    assert not await why_not(shop, announced, against="2.4.0")
    await shop.fail(reported, 2)
    assert (await shop.judge(announced)).passed is False


@pytest.mark.parametrize(
    ("main", "other", "seconds"), [("production", "staging", HOUR), ("prod", "", 2), ("", "test", 2)]
)
@pytest.mark.parametrize("releases", [(A,), (A, B)])
async def test_runs_in_a_minor_environment_do_not_stop_a_healthy_canary(
    shop, main, other, seconds, releases
):
    await shop.run(A, environment=main)
    for release in releases:
        await shop.run(release, environment=other, machine="other")
        await shop.wait(seconds)
    await shop.run("", environment=other, machine="other")
    await shop.run(B, environment=main)
    assert not await why_not(shop, B, against=A)


async def test_a_mistyped_environment_is_answered_with_the_known_ones(shop):
    await shop.run(A, **PRODUCTION)
    assert "in prod, only in production." in await why_not(shop, A, environment="prod")


@pytest.mark.parametrize("against", ["", C])
async def test_a_hotfix_does_not_make_the_bug_of_a_rolled_back_commit_known(shop, against):
    await shop.run(A)
    await shop.fail(A, 1)
    await shop.run(B)
    await shop.fail(B, 2)
    for release in (A, C, D):
        await shop.run(release)
    await shop.fail(D, 1, 2)
    assert await shop.groups(D, against=against) == {"new": [2], "known": [1]}


async def test_a_new_error_of_the_release_without_a_service_withholds_the_verdict(shop):
    await shop.run(A)
    await shop.fail(A, 1, service="mail")
    await shop.fail(B, 2, service="")
    assert not await why_not(shop, A, service="shop", waited=60)
    await shop.fail(A, 3, service="")
    assert "has this release but no service" in await why_not(shop, A, service="shop", waited=60)
