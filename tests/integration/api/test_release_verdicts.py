"""A verdict finds its release and its baseline, explains itself, and is withheld when the counts show too little."""

import pytest

from aggregator.counts.tally import counted_name
from node.api.refusals import BadRequestError
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.releases import ReleaseFilter
from node.api.schemas.rules import RuleRequest
from tests.integration.counted import DAY, HOUR
from tests.integration.deploys import Deploys
from tests.integration.kit import FakeClock
from tests.unit.factories import name

pytestmark = pytest.mark.long

OLD, NEW = "90aa17c3e5b2d4f6081a3c5e7f9b1d2a4c6e8f01", "4be1c07d9a35f2e8861b0c4d7aa19e53f60b2c18"
DATABASE = "no connection to db:5432"


@pytest.fixture
async def shop(tmp_path):
    return await Deploys(tmp_path, FakeClock(20_000.0 * DAY + 12 * HOUR)).start()


@pytest.mark.parametrize("sent", [f"shop@2.0.0+{NEW}", f"2.0.0+{NEW}", f"v2.0.0-{NEW[:8]}\n"])
async def test_the_commit_the_tag_and_the_whole_name_each_select_the_release(shop, sent):
    await shop.fail(counted_name(f"shop@1.0.0+{OLD}"), 1)
    await shop.fail(counted_name(sent), 1, 2)
    for typed in (sent, NEW, NEW[:7], "2.0.0", "refs/tags/v2.0.0", "shop@2.0.0\n"):
        assert await shop.groups(typed, against=OLD) == {"new": [2], "known": [1]}


async def test_a_long_name_is_found_with_and_without_its_package(shop):
    version = "2026.12.31-nightly.for-the-european-region.linux-arm64"
    await shop.fail(counted_name(f"shop@{version}"), 1)
    await shop.fail(counted_name(version), 2, service="mail")
    assert await shop.groups(version, service="shop") == {"new": [1]}
    assert await shop.groups(f"mail@{version}") == {"new": [2]}


async def test_a_bare_version_selects_its_newest_build(shop):
    await shop.fail("2.0.0-rc.1+11", 3)
    await shop.fail("2.0.0+9", 1)
    await shop.fail("2.0.0+10", 1, 2)
    [found] = (await shop.judge("2.0.0")).services
    assert (found.summary.name, found.summary.baseline) == ("2.0.0+10", "2.0.0+9")


async def test_a_name_in_another_form_selects_the_same_code_and_no_other_build(shop):
    await shop.fail("1.0", 1)
    await shop.fail(f"2.0+{NEW[:7]}", 2)
    selected = {
        typed: [each.summary.name for each in (await shop.judge(typed)).services]
        for typed in (f"2.0-{NEW[:7]}", f"sha-{NEW}", "1.0+41", f"2.0+{OLD[:7]}")
    }
    assert list(selected.values()) == [[f"2.0+{NEW[:7]}"], [f"2.0+{NEW[:7]}"], ["1.0"], []]


async def test_a_verdict_names_its_baseline_and_the_release_in_which_an_error_began(shop):
    await shop.fail("1.0", 1, count=8)
    await shop.fail("1.1", 1, 2)
    await shop.fail("1.0", 1)
    await shop.fail("1.2", 1, 2, 3)
    verdict = await shop.judge("1.2")
    [found] = verdict.services
    assert (verdict.baseline, found.summary.baseline, found.previous) == ("1.0", "1.0", "1.1")
    assert {each.name: each.began_in for each in found.new.errors} == {name(2): "1.1", name(3): ""}
    assert [(each.baseline_count, each.previous_count) for each in found.known.errors] == [(9, 1)]
    assert (await shop.queries.show(name(2))).errors[0].first_release == "1.1"
    assert (await shop.judge("1.3")).baseline == "1.2"
    assert (await shop.judge("1.3", against="1.0")).baseline == "1.0"


@pytest.mark.parametrize(
    ("releases", "against", "warning"),
    [
        ((OLD, NEW), "abcdef0", "its name does not tell its place"),
        ((f"0.1+{OLD[:7]}", f"0.1+{NEW[:7]}"), "0.1+abcdef0", "its name does not tell its place"),
        ((OLD, NEW), NEW[:7], "cannot be its own baseline"),
    ],
)
async def test_a_baseline_without_a_place_gives_the_default_and_a_warning(
    shop, releases, against, warning
):
    for release in releases:
        await shop.fail(release, 1)
    verdict = await shop.judge(releases[1], against=against)
    assert (verdict.passed, verdict.baseline) == (True, releases[0])
    assert any(warning in each for each in verdict.warnings)


async def test_a_baseline_needs_exactly_one_service(shop):
    await shop.fail("2.0", 1)
    await shop.fail("2.0", 1, service="mail")
    with pytest.raises(BadRequestError, match=r"mail and shop each have this release.*--service"):
        await shop.judge("2.0", against="1.0")
    assert (await shop.judge("mail@2.0", against="1.0")).baseline == "1.0"


async def test_a_new_error_names_a_known_error_of_the_same_title(shop):
    await shop.fail("1.0", 1, title="KeyError: 'id' in cart.total")
    await shop.fail("1.0", 4, title="Timeout", service="mail")
    await shop.fail("1.1", 2, title="KeyError: 'id' in cart.total")
    await shop.fail("1.1", 3, 5, title="Timeout")
    await shop.fail("1.0", 6, title="Both occur, so neither was renamed")
    await shop.fail("1.1", 6, 7, title="Both occur, so neither was renamed")
    [found] = (await shop.judge("1.1")).services
    assert {each.name: each.same_title for each in found.new.errors if each.same_title} == {
        name(2): name(1)
    }
    await shop.decide("merge", 1, 2)
    assert await shop.groups("1.1") == {"new": [3, 5, 7], "known": [1, 6]}


@pytest.mark.parametrize(
    ("before", "peak", "rises"), [(1, 99, False), (1, 100, True), (20, 199, False), (20, 200, True)]
)
async def test_an_error_rises_at_the_numbers_of_a_spike(shop, before, peak, rises):
    for _ in range(3):
        await shop.fail("1.0", 1, count=before)
        await shop.wait(HOUR)
    for count in (peak - 1, peak, 1):
        await shop.fail("1.1", 1, count=count)
        await shop.wait(HOUR)
    [found] = (await shop.judge("1.1")).services
    assert [(each.peak, each.usual_peak) for each in found.rising.errors] == [(peak, before)] * rises
    assert (found.has_failed, found.known.total) == (rises, not rises)
    assert [row.rising for row in (await shop.queries.releases(ReleaseFilter())).releases] == [rises, 0]
    await shop.wait(DAY)
    assert (await shop.judge("1.1")).passed


async def test_a_surge_counts_in_its_own_environment_and_not_under_a_rule(shop):
    await shop.fail("1.0", 1, environment="production")
    await shop.wait(HOUR)
    await shop.fail("1.0", 1, count=900, environment="staging")
    await shop.wait(HOUR)
    await shop.fail("1.1", 1, count=500, environment="production")
    assert await shop.groups("1.1", environment="production") == {"rising": [1]}
    await shop.wait(HOUR)
    await shop.fail("1.2", 1, count=20_000, environment="staging")
    assert not (await shop.judge("1.2")).passed
    await shop.commands.rules.add(RuleRequest(environment="staging", no_issue=True))
    assert (await shop.judge("1.2")).passed


async def test_a_lower_bound_gives_no_verdict_only_for_an_error_that_would_count(shop):
    await shop.fail("1.0", 1, at_least=True)
    await shop.fail("1.1", 1, 2, at_least=True)
    await shop.fail("1.1", 3)
    verdict = await shop.judge("1.1", min_count=3)
    assert verdict.passed is None
    assert f"drops repeats of {name(2)[:11]}" in verdict.reason
    await shop.decide("mute", 2)
    assert (await shop.judge("1.1", min_count=3)).passed


async def test_a_failure_wins_over_a_doubt_and_muting_an_outage_accepts_it(shop):
    await shop.fail("1.0", 1)
    outage = await shop.fail_together("1.1", DATABASE)
    verdict = await shop.judge("1.1")
    assert (verdict.passed, DATABASE in verdict.reason) == (None, True)
    assert [bool(row.doubts) for row in (await shop.queries.releases(ReleaseFilter())).releases] == [
        True,
        False,
    ]
    await shop.fail("1.1", 2)
    verdict = await shop.judge("1.1")
    assert (verdict.passed, verdict.reason, len(verdict.doubts)) == (False, "", 1)
    await shop.decide("mute", 2)
    await shop.commands.decide(DecisionRequest(action="mute", subject=outage), "ann")
    assert (await shop.judge("1.1")).passed


async def test_errors_with_open_issues_form_an_outage_for_the_check(shop):
    await shop.fail("1.0", *range(10, 16))
    for error in range(10, 16):
        await shop.file(error)
    await shop.wait(HOUR)
    await shop.fail_together("1.1", DATABASE, count=200)
    verdict = await shop.judge("1.1")
    assert (verdict.passed, f"`aggregator show {name(10)[:11]}`" in verdict.reason) == (None, True)
    await shop.fail_together("7.0", DATABASE, [16], service="mail")
    assert (await shop.judge("1.1")).passed


async def test_an_outage_without_a_sample_gives_no_verdict(shop):
    await shop.fail("1.1", *range(10, 16), cause="db")
    verdict = await shop.judge("1.1")
    assert (verdict.passed, "cause is not known yet" in verdict.reason) == (None, True)


async def test_an_outage_of_last_week_does_not_excuse_a_release_that_has_its_errors_now(shop):
    await shop.fail_together("1.0", DATABASE)
    await shop.wait(7 * DAY)
    await shop.view.services.issues.outages.review()
    assert (await shop.judge("1.0", service="shop")).passed is None
    await shop.fail_together("1.1", DATABASE)
    assert (await shop.judge("1.1")).passed is None


async def test_an_overflow_gives_no_verdict_for_an_hour_unless_the_release_began_later(shop):
    await shop.fail("1.0", 1)
    await shop.fail("1.1", 1)
    await shop.overflow()
    await shop.fail("1.2", 1)
    verdicts = [await shop.judge(each) for each in ("1.0", "1.1", "1.2", "1.3")]
    assert [each.passed for each in verdicts] == [False, None, True, None]
    assert "too many different errors" in verdicts[3].reason
    await shop.wait(HOUR)
    assert (await shop.judge("1.3")).passed


@pytest.mark.parametrize(
    ("release", "wanted", "passed"),
    [
        ("1.1", {"service": "Shop"}, None),
        ("Shop@1.1", {}, None),
        ("1.1", {"environment": "production"}, None),
        ("1.2", {"service": "shop", "environment": "PRODUCTION"}, None),
        ("1.1", {"service": "shop", "environment": "Production"}, False),
        ("1.2", {"service": "shop"}, True),
    ],
)
async def test_a_name_in_the_wrong_letter_case_gives_no_verdict(shop, release, wanted, passed):
    await shop.fail("shop@1.1", 1, environment="Production")
    verdict = await shop.judge(release, **wanted)
    assert verdict.passed is passed
    assert ("Spell the name" in verdict.reason) == (passed is None)
