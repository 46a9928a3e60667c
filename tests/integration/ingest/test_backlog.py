"""A node that is behind answers SDKs at once, and still counts each event once."""

import json
from contextlib import asynccontextmanager
from unittest.mock import Mock
from uuid import uuid4

import pytest
import trio

from node.clock import Load
from node.ingest import backlog, batcher
from node.ingest.request_journal import Journal
from node.store import StoreError, Trouble
from tests.integration.ingest.crash_reports import crash_event, crash_record
from tests.integration.kit import NOW
from tests.integration.sdk_port import journal_in, sdk_receiver


@pytest.fixture(autouse=True)
def always_behind(monkeypatch):
    monkeypatch.setattr(backlog, "BEHIND", 1)
    monkeypatch.setattr(backlog, "RETRY", 0.01)
    monkeypatch.setattr(Load, "is_heavy", lambda *_: True)


@asynccontextmanager
async def behind(folder, journal=None):
    async with sdk_receiver(folder) as (node, http, key, receiver), trio.open_nursery() as nursery:

        async def send(key=key, envelope=None, **fields):
            if envelope:
                return await http.post(f"/api/1/envelope/?sentry_key={key}", content=envelope)
            event = {"event_id": uuid4().hex, "message": "no flour", **fields}
            return await http.post(f"/api/1/store/?sentry_key={key}", json=event)

        await nursery.start(receiver.backlog.run, journal or journal_in(folder))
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
        assert not journal_in(tmp_path).read()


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
        requests = [Mock(user=user, size=2**20, headers={}) for user in (1, 2)]
        taken = [sum(waiting.add(each, b"", "store", "") for _ in range(20)) for each in requests]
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


async def test_answered_events_count_once_although_the_node_is_killed_again_and_again(
    tmp_path, monkeypatch
):
    """Each run commits one event, also within an envelope, and is killed before it can delete a file."""
    events = ['{"type":"event"}\n' + json.dumps({"message": f"no {name}"}) for name in ("egg", "salt")]
    monkeypatch.setattr(batcher, "ROOM", 1)
    with monkeypatch.context() as killed:
        killed.setattr(backlog, "remove", lambda _: None)
        killed.setattr(backlog, "GATHER", 3_600)
        async with behind(tmp_path) as (node, send, _):
            await send(envelope="\n".join(["{}", *events]))
            await send()
        killed.setattr(backlog, "GATHER", 0)
        for stored in (1, 2, 3):
            async with behind(tmp_path) as (node, _, _):
                commit = node.counting.count

                async def commit_once(*arguments, node=node, commit=commit):
                    await commit(*arguments)
                    node.gate.trouble = StoreError(Trouble.FULL, tmp_path)

                killed.setattr(node.counting, "count", commit_once)
                await node.until(lambda: node.gate.trouble is not None)
                assert sum(node.counts().values()) == stored
    async with behind(tmp_path) as (node, _, waiting):
        await waiting.drain()
        assert node.counts() == {"Error: no egg": 1, "Error: no salt": 1, "Error: no flour": 1}
    assert not list((tmp_path / "memory").iterdir())


async def test_failed_commit_is_not_settled_by_a_later_event(tmp_path):
    async with behind(tmp_path) as (node, _, _):
        session, counting = backlog.Session(b"s" * 16, 0, 1, 1), node.ingest.batcher
        later = backlog.Progress(counting, session, 2)
        counting.counters["failed_batches"] += 1
        later.begin_event()
        later.mark_counted()
        assert backlog.Progress(counting, session, 1).begin_event()


@pytest.mark.parametrize("directories", [[], ["missing"]])
async def test_answer_waits_for_the_disk_without_a_journal(tmp_path, directories):
    journal = Journal([tmp_path / each for each in directories], "alice", tmp_path)
    async with behind(tmp_path, journal) as (node, send, _):
        assert "id" in (await send()).json()
        assert node.counts() == {"Error: no flour": 1}


@pytest.mark.parametrize("is_killed", [False, True])
async def test_crash_from_exec_waits_for_its_event_in_the_backlog(tmp_path, monkeypatch, is_killed):
    """So the error has the name that the SDK's fingerprint gives it, as it has when the node is not behind."""
    released, count = trio.Event(), backlog.Backlog._count_all

    async def count_later(*arguments):
        await released.wait()
        await count(*arguments)

    monkeypatch.setattr(backlog.Backlog, "_count_all", count_later)
    if is_killed:
        async with behind(tmp_path) as (_, send, _):
            await send(**crash_event(NOW - 1))
    async with behind(tmp_path) as (node, send, waiting):
        if not is_killed:
            await send(**crash_event(NOW - 1))
        talker = await node.talk()
        await talker.send(crash_record(NOW))
        await node.until(lambda: bool(node.ingest.batcher.crashes._waiters))
        other = await node.talk()
        await other.send({"message": "no flour"})
        await other.answer()
        released.set()
        await talker.answer()
        await waiting.drain()
        assert node.counts() == {"Error: no flour": 1, "KeyError: 'net' in shop.total": 1}
