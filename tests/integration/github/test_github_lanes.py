"""Polls have their own connections and queues, and share the rate limits of filing."""

import threading
from contextlib import suppress

import pytest
import requests
import trio
import trio.testing

from aggregator.ci.calls import ListRuns, ListWorkflows
from aggregator.github.calls import CreateIssue, ReadHead
from aggregator.github.failures import NotSent
from aggregator.issues.life.changes import ListChangedIssues
from aggregator.issues.triage.comments import ListNewComments
from aggregator.pulls.calls import ListPulls, ReadChecks
from node.github.access import GitHub
from node.github.client import RETRIES, Lane
from node.pulls.github.pulls import download_archive
from tests.integration.github_world import SHOP, github_world


@pytest.fixture
async def world():
    async with github_world() as made:
        yield made


@pytest.mark.long
async def test_polls_and_downloads_do_not_use_the_queue_of_filing(world, tmp_path):
    github, free = GitHub(world.client(), world.clock, with_lanes=True), threading.Event()
    head = await github.perform(ReadHead(SHOP))
    world.clock.ahead += 7_200  # so the repository is read again
    async with trio.open_nursery() as nursery:
        nursery.start_soon(github.client.read, lambda _: free.wait(120))
        await trio.testing.wait_all_tasks_blocked()
        with trio.fail_after(100):
            await github.perform(ListRuns(SHOP))
            await github.perform(ListWorkflows(SHOP))
            await github.perform(ListChangedIssues(SHOP, ""))
            await github.perform(ListNewComments(SHOP, after=0, etag=""))
            await github.perform(ListPulls(SHOP))
            await github.perform(ReadChecks(SHOP, head.sha))
            await download_archive(github.polls, SHOP, head.sha, tmp_path / "archive")
        free.set()
    assert (await github.writable(SHOP)).requester is await github.client.read(lambda g: g.requester)


async def test_read_that_fails_queues_again_behind_the_others(world):
    lane, free, turns = Lane(world.client()), threading.Event(), []

    async def read(number):
        def ask(_):
            free.wait(120)
            turns.append(number)
            if number == 0:
                raise requests.ReadTimeout

        with suppress(NotSent):
            await lane.read(ask)

    async with trio.open_nursery() as nursery:
        for number in range(10):
            nursery.start_soon(read, number)
            await trio.testing.wait_all_tasks_blocked(0.01)
        free.set()
    assert turns == [*range(10), *[0] * RETRIES]


@pytest.mark.long
async def test_failing_list_leaves_filing_alone(world):
    github = GitHub(world.client(), world.clock, with_lanes=True)
    await world.fault("FLT-03", path="actions/runs$", times=100)
    with pytest.raises(NotSent, match="502"):
        await github.perform(ListRuns(SHOP))
    assert len(await world.asked("GET", "/actions/runs")) == 1 + RETRIES
    assert (await github.perform(CreateIssue(SHOP, "title", "body", ()))).open


@pytest.mark.long
async def test_rate_limit_holds_for_all_lanes_and_waiting_lists_do_not_prolong_it(world):
    github = GitHub(world.client(), world.clock, with_lanes=True)
    await github.readable(SHOP)
    await world.fault("RTE-02", path="actions/runs$", seconds=600, times=100)

    async def refused(call):
        with pytest.raises(NotSent) as caught:
            await github.perform(call)
        assert 0 < caught.value.retry_after <= 601

    async with trio.open_nursery() as nursery:
        for _ in range(10):
            nursery.start_soon(refused, ListRuns(SHOP))
    await refused(CreateIssue(SHOP, "title", "body", ()))
    assert len(await world.asked("GET", "/actions/runs")) == 1
