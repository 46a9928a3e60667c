"""A batch waits for more records only while nobody misses its answer."""

from unittest.mock import Mock

import pytest
import trio

from node.config.schema import Client
from node.ingest.batcher import GATHER, Batcher
from tests.fuzz.ingest import Nobody
from tests.integration.kit import FakeClock

HEAVY, LIGHT = 1, 2
SOON = GATHER / 4


@pytest.mark.parametrize(
    ("user", "has_backlog", "answered_at"),
    [(HEAVY, True, GATHER), (HEAVY, False, SOON), (LIGHT, True, SOON)],
)
async def test_a_second_client_decides_how_long_a_burst_gathers(
    autojump_clock, nursery, user, has_backlog, answered_at
):
    batcher = Batcher(Nobody(), Nobody(), FakeClock(), Client())
    batcher.load.is_heavy = lambda each: each == HEAVY
    nursery.start_soon(batcher.run)
    batch = batcher.batch
    batcher.reply_to(Mock(user=HEAVY)).has_backlog = True
    await trio.sleep(SOON)
    assert not batch.done.is_set()
    batcher.begin_round()
    batcher.reply_to(Mock(user=user)).has_backlog = has_backlog
    await batch.done.wait()
    assert trio.current_time() == pytest.approx(answered_at)
