"""A node that is behind answers SDKs at once, and still counts each event once."""

from contextlib import asynccontextmanager
from uuid import uuid4

import pytest
import trio

from node.clock import Load
from node.ingest import backlog
from node.store import StoreError, Trouble
from tests.integration.kit import NOW
from tests.integration.sdk_port import sdk_receiver


@pytest.fixture(autouse=True)
def always_behind(monkeypatch):
    monkeypatch.setattr(backlog, "BEHIND", 1)
    monkeypatch.setattr(backlog, "RETRY", 0.01)
    monkeypatch.setattr(Load, "is_heavy", lambda *_: True)


@asynccontextmanager
async def behind(folder):
    async with sdk_receiver(folder) as (node, http, key, receiver), trio.open_nursery() as nursery:

        async def send(key=key, **fields):
            event = {"event_id": uuid4().hex, "message": "no flour", **fields}
            return await http.post(f"/api/1/store/?sentry_key={key}", json=event)

        nursery.start_soon(receiver.backlog.run)
        yield node, send, receiver.backlog
        nursery.cancel_scope.cancel()


async def test_answer_comes_before_the_disk_and_a_stop_counts_the_rest(tmp_path):
    async with behind(tmp_path) as (node, send, waiting):
        node.gate.shut()
        for fields in ({}, {"message": ""}, {"event_id": "a" * 32}, {"event_id": "a" * 32}):
            assert (await send(**fields)).status_code == 200
        assert (await send(key="wrong")).status_code == 403
        node.gate.open.set()
        await waiting.drain()
        assert (node.counts(), node.counted("refused_message")) == ({"Error: no flour": 2}, 1)


async def test_reader_waits_for_answered_events_but_not_for_ever(tmp_path, monkeypatch):
    async with behind(tmp_path) as (node, send, waiting):
        node.gate.shut()
        await send()
        monkeypatch.setattr(backlog, "READER_SECONDS", 0.01)
        await waiting.catch_up()
        await send()
        await send(type="transaction")  # nothing of it goes to the disk
        node.gate.open.set()
        monkeypatch.setattr(backlog, "READER_SECONDS", 60)
        await waiting.catch_up()
        assert node.counts() == {"Error: no flour": 2}


async def test_answered_events_outlast_a_full_disk_and_further_ones_are_refused(tmp_path):
    async with behind(tmp_path) as (node, send, waiting):
        node.gate.trouble = StoreError(Trouble.FULL, tmp_path)
        assert (await send()).status_code == 200
        await node.until(lambda: node.counted("failed_batches") >= 2)
        assert (await send()).status_code == 503
        node.gate.trouble = None
        await waiting.drain()
        assert node.counts() == {"Error: no flour": 1}


@pytest.mark.long
@pytest.mark.parametrize(("room", "size"), [(0, 1), (backlog.BYTES, 2 * backlog.BODY_BYTES)])
async def test_request_without_room_waits_for_the_disk(tmp_path, monkeypatch, room, size):
    monkeypatch.setattr(backlog, "BYTES", room)
    async with behind(tmp_path) as (node, send, _):
        assert "id" in (await send(padding="a" * size)).json()
        assert node.counts() == {"Error: no flour": 1}


async def test_one_user_leaves_room_for_others(tmp_path):
    async with behind(tmp_path) as (_, send, waiting):
        await send(key="wrong")
        taken = [sum(waiting.add(user, 2**20, trio.sleep_forever) for _ in range(20)) for user in (1, 2)]
        assert taken == [12, 3]


@pytest.mark.long
@pytest.mark.parametrize(("crowd", "is_heavy"), [(3, True), (1, False)])
async def test_one_sign_gives_early_answers_only_while_events_pile_up(
    tmp_path, monkeypatch, crowd, is_heavy
):
    monkeypatch.setattr(backlog, "BEHIND", crowd)
    monkeypatch.setattr(Load, "is_heavy", lambda *_: is_heavy)
    async with behind(tmp_path) as (_, send, _):
        answers = [await send(timestamp=NOW - age) for age in (0, 3_600, 1, 1)]
    assert ["id" in each.json() for each in answers] == [True, True, True, False]
