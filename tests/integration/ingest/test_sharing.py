"""The kernel identifies the sender, and log lines of one service never reach the repository of another."""

import socket
from pathlib import Path

import pytest

from aggregator.base.steps import finish
from aggregator.issues.task import FilingSettings
from aggregator.issues.text import render
from aggregator.issues.text.content import bundle
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.records.record import decode
from aggregator.state import SharedState
from node.ingest import receiver
from node.ingest.sockets import Peer
from node.store.store import newest_samples
from tests.integration.kit import NOW, ingesting
from tests.sender import error

API, WEB = "acme/api", "acme/web"
SETTINGS = FilingSettings(node="alice", login="bot", marker_key=b"k" * 32)
POLICY = Policy(routes={"api": API, "web": WEB})


@pytest.mark.long
async def test_no_log_line_of_one_service_appears_in_the_repository_of_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    users = iter([1000, 1001])

    def peer_of(_sock: socket.socket) -> Peer:
        return Peer(1, next(users), 1)

    monkeypatch.setattr(receiver, "peer_of", peer_of)
    async with ingesting(tmp_path) as node:
        for service, count in (("api", 3), ("web", 1_000_000)):
            talker = await node.talk()
            await talker.send(error(1, service=service, count=count, logs=[f"a line of {service}"]))
            answer = await talker.answer()
        await node.ingest.batcher.drain()
        known = Knowledge(node.counting.ledger, node.counting.history, SharedState())
        assert {tally.user for _, tally in known.ledger.tallies(answer["signature"])} == {1000, 1001}
        for place, mine, others, count in ((API, "api", "web", 3), (WEB, "web", "api", 1_000_000)):
            made = finish(bundle(answer["signature"], place, NOW, known, POLICY))
            assert made is not None
            (ours,) = made.total.samples
            stored = dict(await node.store.read(lambda db: newest_samples(db, answer["signature"])))
            assert [name for name, data in stored.items() if decode(data).service == mine] == [ours]
            body = render.body(made, decode(stored[ours]), SETTINGS, NOW)
            assert f"a line of {mine}" in body
            assert f"{count:,}" in body
            assert others not in body
