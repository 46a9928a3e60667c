"""The verdict on a release blames it for its own bugs, and for no others."""

from unittest import mock

import msgspec
import pytest

from aggregator.base.text import rfc3339
from aggregator.releases.counting import ReleaseCounter
from aggregator.state import kinds
from aggregator.state.triage import Deed, IssueLog
from node.api.releases.warnings import IN_OUTAGE, YOUNG
from node.api.schemas.errors import ErrorFilter
from node.api.schemas.rules import RuleRequest
from node.api.words.markdown import error_markdown
from node.cli.errors.detail import detail_text
from node.cli.errors.preview import explain_detail
from tests.integration.counted import DAY, HOUR
from tests.integration.deploys import Deploys
from tests.integration.kit import FakeClock
from tests.integration.view import REPOSITORY
from tests.unit.factories import name

NOON = 20_000.0 * DAY + 12 * HOUR  # This is 4 October 2024.
PAUSES = pytest.mark.parametrize(
    "pause", [0, HOUR, 3 * DAY]
)  # One tally, several windows, and the history.


@pytest.fixture
async def shop(tmp_path):
    return await Deploys(tmp_path, FakeClock(NOON)).start()


@pytest.mark.long
@PAUSES
async def test_the_errors_of_a_release_are_sorted_into_four_groups(shop, pause):
    await shop.fail("2.4.0", 1, 2, 3, count=9)
    await shop.fail("2.4.0", 4)
    await shop.decide("resolve", 2)
    await shop.wait(pause)
    await shop.fail("2.5.0", 1, 2, 5)
    await shop.wait(pause)
    assert await shop.groups("2.5.0") == {"new": [5], "returned": [2], "known": [1], "not_seen": [3]}
    assert await shop.listed() == [("2.5.0", 1, 1), ("2.4.0", 4, 0)]
    assert not (await shop.judge("shop@v2.5.0")).passed
    assert (await shop.judge("2.5.0", min_count=2)).passed


async def test_the_list_reads_the_counts_of_new_errors_only_for_a_minimum_count(shop):
    await shop.fail("2.4.0", 1, 2)
    await shop.wait(HOUR)
    await shop.fail("2.5.0", 1, 2, 3, count=2)
    with mock.patch.object(ReleaseCounter, "read_parts", side_effect=AssertionError):
        assert await shop.listed() == [("2.5.0", 1, 0), ("2.4.0", 2, 0)]
    assert await shop.listed(min_count=2) == [("2.5.0", 1, 0), ("2.4.0", 0, 0)]


@pytest.mark.long
async def test_a_rare_bug_is_known_after_200_days_and_the_loss_of_every_full_node(tmp_path):
    clock = FakeClock(NOON)
    fleet = [await Deploys(tmp_path, clock).start() for _ in range(3)]
    for day in range(200):
        if day in (0, 1, 45, 130):
            await fleet[0].fail(f"1.{day}", 1, count=1 + day % 2)
        if day in (60, 120, 180):
            fleet = [*fleet[1:], await Deploys(tmp_path, clock).start()]
        clock.time += DAY
        for each, other in zip(fleet, [*fleet[1:], fleet[0]], strict=True):
            await each.node.expire()
            await each.node.fetch_from(other.node)
    for shop in fleet:
        assert not shop.node.ledger.summaries
        await shop.fail("2.0", 1, 2)
        assert await shop.groups("2.0") == {"new": [2], "known": [1]}
        detail = await shop.queries.show(name(1))
        [row] = detail.errors
        assert (row.first_seen, row.first_release, row.new) == (rfc3339(NOON + 1), "1.0", False)
        months = {each.month: each.count for each in detail.lifetime.months if each.count}
        assert months == {"2024-10": 3, "2024-11": 2, "2025-02": 1, "2025-04": 1}
        assert (await shop.queries.search(ErrorFilter())).new == 1


async def test_a_quiet_error_shows_its_counts_and_its_issue(shop):
    await shop.fail("1.0", 1, count=3)
    await shop.file(1)
    await shop.wait(100 * DAY)
    assert not (await shop.queries.search(ErrorFilter(since="200d"))).rows
    for typed in (name(1)[:-1], "#1"):
        detail = await shop.queries.show(typed)
        for text in (detail_text(detail), error_markdown(detail)):
            assert "3 in 13 months" in text
            assert "last on 4 October 2024" in text
            assert f"{REPOSITORY}/issues/1" in text
            assert "Oct 2024" in text
        assert "has not occurred for more than 30 days" in explain_detail(detail).as_text()


async def test_an_issue_that_is_older_than_the_counts_dates_its_error(shop):
    await shop.fail("2.5.0", 1, 2, 3)
    assert (await shop.queries.search(ErrorFilter())).new == 3
    await shop.file(1, age=100 * DAY)
    await shop.file(2)
    await shop.node.state.decide(*kinds.FIRST_SEEN.change(name(3), value=int(NOON - 9 * DAY)))
    rows = {row.signature: row for row in (await shop.queries.search(ErrorFilter())).rows}
    assert [
        (rows[name(each)].first_seen[:10], rows[name(each)].first_release) for each in (1, 2, 3)
    ] == [
        ("2024-06-26", ""),
        ("2024-10-04", "2.5.0"),
        ("2024-09-25", ""),
    ]
    assert await shop.groups("2.5.0") == {"new": [2], "known": [1, 3]}


async def test_release_does_not_pass_while_the_node_is_still_reading_its_spool(shop):
    await shop.fail("2.4.0", 1)
    await shop.fail("2.5.0", 1)
    assert (await shop.judge("2.5.0")).passed
    shop.queries._services.ingest.spool.catch_up.return_value = False
    verdict = await shop.judge("2.5.0")
    assert verdict.passed is None
    assert "still reading errors from its spool" in verdict.reason
    await shop.fail("2.5.0", 2)
    assert (await shop.judge("2.5.0")).passed is False


async def test_first_time_in_a_row_follows_a_merge_at_once(shop):
    async def read_first_day():
        rows = map(msgspec.json.decode, await shop.queries.errors(ErrorFilter()))
        return next(row["first_seen"][:10] for row in rows if row["signature"] == name(2))

    await shop.fail("2.5.0", 1, 2)
    for error, days in ((1, 20), (2, 9)):
        await shop.node.state.decide(*kinds.FIRST_SEEN.change(name(error), value=int(NOON - days * DAY)))
    assert await read_first_day() == "2024-09-25"
    await shop.node.state.decide(*kinds.MERGE.change(name(1), name(2), value=True))
    assert await read_first_day() == "2024-10-04"


@pytest.mark.long
@PAUSES
async def test_an_older_release_makes_an_error_known_but_a_later_run_without_a_release_does_not(
    shop, pause
):
    await shop.fail("2.5.0", 1, 2, 3)
    await shop.wait(pause)
    await shop.fail("2.4.0", 1)
    await shop.fail("", 2)
    await shop.fail("2.5.0", 3)  # Otherwise it would look rolled back.
    await shop.fail("2.6.0", 3)
    assert await shop.groups("2.5.0") == {"new": [2, 3], "known": [1]}
    assert await shop.listed() == [("2.6.0", 0, 0), ("2.5.0", 2, 0), ("2.4.0", 1, 0)]


async def test_merged_errors_go_by_their_oldest_member(shop):
    await shop.fail("1.0", 2)
    await shop.wait(90 * DAY)
    await shop.fail("2.0", 1, 3, 4)
    await shop.decide("merge", 1, 2)
    await shop.decide("merge", 3, 4)
    assert await shop.groups("2.0") == {"new": [3], "known": [1]}
    assert (await shop.queries.search(ErrorFilter())).new == 1


async def test_commits_are_ordered_by_time_also_after_their_day_is_summed_up(shop):
    commits = [digit * 40 for digit in "cafe"]
    for number, commit in enumerate(commits):
        await shop.fail(commit, 1, *([2] if number == 2 else []))
        await shop.wait(HOUR)
    await shop.wait(5 * DAY)
    await shop.start()
    assert [each[0] for each in await shop.listed()] == commits[::-1]
    [found] = (await shop.judge("fffffff")).services
    assert (found.previous, found.summary.first_seen) == (commits[1], rfc3339(NOON + 2 * HOUR + 3))


@pytest.mark.long
@PAUSES
async def test_a_returned_error_is_known_once_the_baseline_has_it(shop, pause):
    await shop.fail("2.3.0", 1)
    await shop.fail("2.4.0", 1)
    await shop.decide("resolve", 1)
    for release in ("2.4.0", "2.2.0", "2.5.0", "2.4.0", "2.6.0"):
        await shop.wait(pause)
        await shop.fail(release, 1)
    assert [each[0] for each in await shop.listed() if each[2]] == ["2.5.0"]
    for _ in range(3):  # The counts that showed the return expire.
        await shop.wait(20 * DAY)
        await shop.fail("2.6.0", 1)
        assert (await shop.judge("2.6.0", against="2.5.0")).passed
    await shop.decide("resolve", 1)
    await shop.fail("2.7.0", 1)
    assert await shop.groups("2.7.0") == {"returned": [1]}


async def test_a_closed_issue_returns_against_a_release_only_if_it_was_fixed(shop):
    await shop.fail("2.4.0", 1, 2, 3)
    await shop.wait(HOUR)
    for error, meaning in ((1, "fixed"), (2, "automatic"), (3, "fixed")):
        await shop.file(error)
        await shop.close(error, meaning)
    closed = int(shop.clock.time) * 1000
    await shop.wait(HOUR)
    await shop.fail("2.5.0", 1, 2, 3)
    # The filer has reopened the third issue before anybody asked.
    log = IssueLog(
        3, returned=closed, regression=True, deeds=(Deed(int(shop.clock.time) * 1000, "return"),)
    )
    await shop.node.state.decide(*kinds.ISSUE_LOG.change(name(3), REPOSITORY, value=log))
    await shop.node.state.decide(*kinds.CLOSING.change(name(3), REPOSITORY, value=None))
    assert await shop.groups("2.5.0") == {"returned": [1, 3], "known": [2]}


@pytest.mark.long
@pytest.mark.parametrize("wait", [5, 300])
async def test_a_canary_fails_within_the_grace_of_a_closing_and_the_next_release_passes(shop, wait):
    await shop.fail("2.4.0", 1)
    await shop.fail("2.4.1", 2)
    await shop.wait(HOUR)
    await shop.file(1)
    await shop.close(1)
    await shop.wait(wait)
    await shop.fail("2.4.0", 1)
    await shop.fail("2.4.1", 1)
    assert await shop.groups("2.4.1") == {"new": [2], "known": [1]}
    await shop.fail("2.5.0", 1)
    assert await shop.groups("2.5.0") == {"returned": [1]}
    await shop.wait(HOUR)
    await shop.fail("2.5.1", 1)
    assert (await shop.judge("2.5.1")).passed


async def test_muted_errors_and_outages_are_listed_but_do_not_count(shop):
    await shop.fail("2.5.0", 1, 2)
    await shop.fail_together("2.5.0", "no connection to db:5432", count=3)
    await shop.fail_together("1.0", "no connection to db:5432", [16], service="billing")
    await shop.decide("mute", 1)
    await shop.decide("mute", 2, until="release", release="shop@2.6.0")
    verdict = await shop.judge("2.5.0")
    assert verdict.passed
    assert IN_OUTAGE in verdict.warnings
    assert (
        sorted(each.ignored for each in verdict.services[0].new.errors) == ["muted"] * 2 + ["outage"] * 6
    )
    await shop.fail("2.6.0", 2)
    assert not (await shop.judge("2.5.0")).passed


async def test_excluded_occurrences_count_only_if_their_environment_is_named(shop):
    await shop.commands.rules.add(RuleRequest(environment="staging", no_issue=True))
    await shop.fail("2.4.0", 2, environment="production")
    await shop.wait(HOUR)
    await shop.file(2)
    await shop.close(2)
    await shop.wait(HOUR)
    await shop.fail("2.5.0", 1, 2, environment="staging")
    assert await shop.groups("2.5.0") == {"new": [1], "returned": [2]}
    verdicts = [
        await shop.judge("2.5.0", environment=each) for each in ("", "production", "staging", "prod")
    ]
    assert [each.passed for each in verdicts] == [True, True, False, True]
    assert (
        "None of the errors of the service shop has the environment prod. Their environments are: production, staging."
        in verdicts[3].warnings
    )


async def test_each_service_has_its_own_releases(shop):
    await shop.fail("1.0", 1, 2, service="billing")
    await shop.wait(40 * DAY)
    await shop.fail("2.5.0", 1, service="billing")
    await shop.fail("2.5.0", 2)
    assert [each.has_failed for each in (await shop.judge("2.5.0")).services] == [False, True]
    assert (await shop.judge("billing@2.5.0")).passed
    assert await shop.groups("2.5.0", service="shop") == {"new": [2]}


async def test_an_unknown_release_passes_and_a_young_fleet_warns(shop):
    await shop.fail("2.5.0", 1)
    verdict = await shop.judge("2.50")
    assert (verdict.passed, verdict.known_releases, verdict.warnings) == (True, ["shop@2.5.0"], [YOUNG])
    for days in (8, 50):
        await shop.wait(days * DAY)
        assert not (await shop.judge("2.50")).warnings


async def test_a_verdict_warns_about_a_wrong_filter_a_young_service_and_expired_counts(shop):
    await shop.fail("1.0", 1, service="billing", environment="production")
    await shop.wait(10 * DAY)
    await shop.fail("2.5.0", 2)
    young = "The errors of shop go back less than seven days, so an old bug may look new."
    assert (await shop.judge("2.5.0")).warnings == [young]
    assert (await shop.judge("1.0")).warnings == []
    assert (await shop.judge("2.5.0", service="shpo")).warnings == [
        "The fleet has seen no error of the service shpo in 30 days. These services have had errors: billing, shop."
    ]
    assert (await shop.judge("2.5.0", environment="production")).warnings == [
        "None of the errors of the service shop has the environment production. They name no environment."
    ]
    await shop.wait(40 * DAY)
    await shop.fail("2.6.0", 2)
    for release in ("2.5.0", "2.6.0"):
        [warning] = (await shop.judge(release)).warnings
        assert warning.startswith("The counts of release 2.5.0 have expired")


async def test_rates_compare_the_time_for_which_each_release_ran(shop):
    for release, hours, count in (("2.4.0", 10, 6), ("2.5.0", 2, 30)):
        for _ in range(hours):
            await shop.fail(release, 1, count=count)
            await shop.wait(HOUR - 1)
    [known] = (await shop.judge("2.5.0")).services[0].known.errors
    assert (known.count, round(known.rate), known.previous_count, round(known.previous_rate)) == (
        60,
        30,
        60,
        6,
    )
