"""Counts of a fleet are exact and equal on every node and in the issues, no matter which node received the records."""

from pathlib import Path

import pytest
import trio

from aggregator.issues.text.issue_status import read_status
from tests.fleet.fleet import SETTINGS, WITHIN, Fleet, fleet, name, together
from tests.fleet.founding import WINDOW, Founded
from tests.integration.standin import Hub
from tests.sender import error


def counts_in_issues(some: Fleet) -> list[int]:
    statuses = [read_status(issue["body"]) for issue in some.issues()]
    return sorted(status.count for status in statuses if status)


@pytest.mark.parametrize(
    ("errors", "occurrences"),
    [
        (2, 100),
        pytest.param(4, 1_600, marks=pytest.mark.long),
        pytest.param(20, 10_000, marks=pytest.mark.slow),
    ],
)
async def test_three_nodes_count_exactly_and_file_this_count(
    tmp_path: Path, founded: Founded, hub: Hub, errors: int, occurrences: int
) -> None:
    names = ("alice", "bob", "carol")
    expected = {name(n): occurrences // errors for n in range(errors)}
    shares = {
        each: [error(n % errors) for n in range(i, occurrences, 3)] for i, each in enumerate(names)
    }
    async with fleet(
        founded, hub, tmp_path, *names, settings=SETTINGS + "issues_per_hour = 40\n"
    ) as some:
        await some.linked()
        await together(lambda each: some[each].report(*shares[each]), names)
        await some.agree(expected)

        leader = await some.leader()
        await some.bundle()
        assert counts_in_issues(some) == [occurrences // errors] * errors
        assert some.creators() == {leader}


@pytest.mark.long
async def test_third_occurrence_in_a_later_window_creates_the_issue(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    async with fleet(founded, hub, tmp_path, "alice", "bob", "carol") as some:
        await some.linked()
        await some["alice"].report(error(1))
        await some["bob"].report(error(1))
        await some.agree({name(1): 2}, within=WITHIN)
        await some.bundle()
        assert some.issues("all") == []

        await trio.sleep(2 * WINDOW)  # the test must wait for a later window
        await some["carol"].report(error(1))
        await some.agree({name(1): 3})
        await some.bundle()
        assert counts_in_issues(some) == [3]
        assert len(some.issues("all")) == 1
