"""All commands count errors alike, and `bundle` names the threshold that holds one back."""

import pytest

from aggregator.state.ci import service_of
from aggregator.state.declaration import merge_subject
from node.api.errors.census import count_listed
from node.api.errors.index import ErrorIndex
from node.api.queries import Queries
from node.api.schemas.errors import ErrorFilter, Listed
from node.api.words.answers import state_text
from node.cli.fleet.status import status_text
from node.cli.running.operate import summary_text
from tests.integration.view import NOW, ON, REPOSITORY, FakeView
from tests.unit.factories import name, tally

CAUSE = "db" * 8
FOREVER = {"until": "forever"}


def decide(view, *decision):
    view.known.shared.put_decision(view.known.shared.decide(*decision, "alice"))


@pytest.mark.long
async def test_status_stats_bundle_and_the_lists_give_one_number(tmp_path):
    view = FakeView(tmp_path)
    queries = Queries(view.services)
    view.count(
        *(tally(n, 5, cause=CAUSE, first=NOW, last=NOW) for n in range(7)),
        *(tally(n, 2, first=NOW, last=NOW) for n in range(10, 15)),
        tally(20, 1, service=service_of(REPOSITORY)),
    )
    await view.issues.outages.cover_new_errors()
    for decision, errors, muted in (
        (("mute", name(99), FOREVER), 7, 0),  # it no longer occurs
        (("merge", merge_subject(name(10), name(11)), True), 6, 0),
        (("mute", min(name(10), name(11)), FOREVER), 6, 1),
        (("mute", name(12), {"until": "rate", "count": 1}), 6, 1),  # it has ended
        (("merge", merge_subject(name(13), name(98)), True), 6, 1),
        (("mute", name(0), FOREVER), 7, 2),  # it leaves the row of the outage
        (("mute", f"c1-{CAUSE}", FOREVER), 7, 3),
    ):
        decide(view, *decision)
        status, expected = await queries.status(), Listed(errors, muted)
        assert (
            status.listed
            == (await queries.stats()).listed
            == (await queries.dry_run()).listed
            == expected
        )
        assert (await queries.search(ErrorFilter())).total == errors
        assert (await queries.search(ErrorFilter(state="unmuted", since="24h"))).errors == errors - muted
        assert f" {errors} in the last 24h" in status_text(status, "24h")
        assert status.errors == 13


def test_counting_takes_no_step_for_an_ordinary_error(tmp_path):
    view = FakeView(tmp_path)
    view.count(*(tally(n, 5) for n in range(60)))
    assert list(count_listed(ErrorIndex(view.services))) == []


async def test_bundle_names_the_setting_that_holds_each_error_back(tmp_path):
    view = FakeView(
        tmp_path, ON + "[bundle]\nthreshold = 50\nthresholds = {high = 20}\nservices = {web = 90}\n"
    )
    view.count(
        tally(1, 89, service="web"),
        tally(2, 25),
        tally(3, 24),
        tally(4, 19, severity=2),
        tally(5, 50),
        tally(6, 40),
        *(tally(n, 1) for n in range(10, 14)),
    )
    decide(view, "merge", merge_subject(name(2), name(3)), True)
    decide(view, "mute", name(6), FOREVER)
    queries = Queries(view.services)
    text = " ".join(summary_text(await queries.dry_run()).split())
    for part in (
        "9 errors, 7 below the threshold, 1 muted",
        "89 of 90 bundle.services.web ",
        "49 of 50 bundle.threshold ",
        "19 of 20 bundle.thresholds.high ",
        "and 2 more",
    ):
        assert part in text
    assert "49 of 50" in map(state_text, (await queries.search(ErrorFilter())).rows)
