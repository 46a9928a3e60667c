"""Muting for a time, many errors at once, and issues as names."""

import pytest

from aggregator.state import Fact, FactKey, IssueState, joined
from tests.integration.cli.test_cli import node
from tests.integration.view import NOW, REPOSITORY
from tests.unit.factories import name


@pytest.mark.long
async def test_many_errors_are_muted_for_a_time_or_none_is(tmp_path):
    async with node(tmp_path) as (home, view):
        shared = view.known.shared
        unknown = await home.run("mute", name(1), "#99")
        assert "#99" in unknown.err
        assert (await home.run("mute", name(1), "--for", "soon")).code == 2
        assert shared.value("mute", name(1)) is None
        muted = await home.run("mute", name(1), "#12", "--for", "2h")
        assert muted.out.startswith("2 errors are muted until")
        for number in (1, 3):
            assert shared.value("mute", name(number)) == {"until": "forever", "ends": NOW + 7200}
        assert "forever" not in (await home.run("show", "12")).out


@pytest.mark.long
async def test_many_errors_are_forgotten_and_merged(tmp_path):
    async with node(tmp_path) as (home, view):
        shared = view.known.shared
        await home.run("forget", name(1), name(2))
        assert {each.subject for each in shared.decisions("forget")} == {name(1), name(2)}
        await home.run("merge", name(1), name(2), "#12", name(2))
        assert joined(shared, name(3)) == {name(1), name(2), name(3)}


@pytest.mark.long
async def test_number_in_two_repositories_needs_the_repository(tmp_path):
    async with node(tmp_path) as (home, view):
        view.known.shared.put_fact(FactKey("acme/lib", name(2)), Fact(IssueState.FILED, NOW, 12))
        assert "acme/lib#12" in (await home.run("show", "#12")).err
        assert (await home.run("show", "acme/lib#12", "--json")).json["group"] == name(2)
        address = f"https://github.com/{REPOSITORY}/issues/12"
        assert (await home.run("preview", address, "--json")).json["group"] == name(3)


@pytest.mark.long
async def test_issue_of_a_renamed_repository_is_listed_once(tmp_path):
    async with node(tmp_path) as (home, view):
        view.known.shared.put_fact(FactKey("acme/before", name(3)), Fact(IssueState.FILED, NOW, 12))
        await view.services.state.decide("renamed", REPOSITORY, "acme/before")
        rows = (await home.run("issues", "--json")).json
    assert [(row["repository"], row["number"]) for row in rows] == [(REPOSITORY, 12)]
