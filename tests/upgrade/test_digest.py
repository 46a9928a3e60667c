"""The record of the last digest, as earlier releases stored it."""

from contextlib import closing

import pytest
from msgspec.msgpack import decode

from aggregator.notify.digest import PERIODS
from aggregator.state import Decision
from node.api.digest_sender import DigestSender
from node.store.database import open_writer
from node.store.store import read_entries
from tests.integration.deploys import Deploys
from tests.integration.kit import FakeClock
from tests.integration.view import ON
from tests.upgrade.stored import SINCE_0_25, unpack

WEEK = PERIODS["weekly"]


@pytest.mark.parametrize("release", SINCE_0_25)
async def test_digest_that_the_release_sent_is_not_repeated_until_the_next_week(release, tmp_path):
    before = unpack(release, tmp_path)["decisions"]
    (sent,) = (value for kind, subject, value in before if (kind, subject) == ("warned", "digest"))
    with closing(open_writer(tmp_path / "first/state/state.db")) as db:
        decisions = [decode(each, type=Decision) for each in read_entries(db, "decision")]

    async def count_digests(stored, now):
        shop = await Deploys(tmp_path, FakeClock(now)).start(
            f'{ON}[notify]\ncommand = ["true"]\ndigest = "weekly"\n'
        )
        services, events = shop.view.services, []
        services.notifier.on_event = events.append
        await services.state.merge([], stored)
        await DigestSender(services, shop.queries.digest).send_if_due()
        return len(events)

    assert await count_digests([], sent + 1) == 1
    assert await count_digests(decisions, sent + 1) == 0
    assert await count_digests(decisions, sent + WEEK) == 1
