"""The work that a release had not finished when it stopped, and its cache. `unfinished.py` made these files."""

import shutil
import sqlite3
import time
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from msgspec.msgpack import decode

from aggregator.state import Decision, SharedState, kinds
from node.identity import load
from node.ingest.request_journal import Journal
from node.notify.queue_file import QueueFile
from node.store import derived
from node.store.database import open_writer
from node.store.delivery import read_sender_state
from node.store.sample_feed import Listed
from node.store.store import read_entries
from tests.fleet.founding import reserve
from tests.integration.hook import hook
from tests.integration.standin import started
from tests.upgrade.machine import Machine, point_at
from tests.upgrade.record import sign_group
from tests.upgrade.stored import SINCE_0_37, unpack
from tests.upgrade.unfinished import ANNOUNCED, JOURNALED, fail_in, find_row, read_fields

pytestmark = pytest.mark.parametrize("release", SINCE_0_37)


def open_old_journal(directory, before):
    """The names of the files depend on the path that the state directory had during the recording."""
    return Journal([directory / "depot/journal"], before["peer"], Path(before["state"]))


def move_journal(depot, before):
    """Give the files the names that belong to the new state directory. Their bytes stay as they are."""
    journal = Journal([depot.directory / "journal"], before["peer"], depot.state)
    for request, path in open_old_journal(depot.directory.parent, before).read():
        Path(path).replace(journal.write(request))


def test_request_in_the_journal_is_found_under_its_old_name(release, tmp_path):
    ((request, _),) = open_old_journal(tmp_path, unpack(release, tmp_path)["unfinished"]).read()
    assert (request.number, request.kind, request.service) == (1, "store", "sdk")
    assert JOURNALED["message"].encode() in request.body


async def test_notification_still_waits_for_its_webhook(release, tmp_path):
    unpack(release, tmp_path)
    (queue,) = (await QueueFile(tmp_path / "depot/state").load()).queues
    events = {(each.letter.event.kind, each.letter.event.group) for each in queue.items}
    assert ("first", sign_group(ANNOUNCED)) in events
    assert queue.endpoint.destination == "webhook"


@pytest.mark.parametrize(
    ("light", "expected"), [("rover", [(5, 2, [2])]), ("scout", [(2, 2, []), (3, 0, [])])]
)
def test_light_node_knows_which_occurrences_it_may_carry(release, light, expected, tmp_path):
    """`rover` has offered two of five occurrences. `scout` has already carried the other three to a later page."""
    unpack(release, tmp_path)
    state = tmp_path / light / "state"
    with closing(open_writer(state / "state.db")) as db:
        pages = read_sender_state(db, load(state / "key").peer).deliveries.pages
    counted = [pages[key] for key in sorted(pages, key=lambda key: key.window) if pages[key].count]
    found = [(page.count, page.held, [each.occurrences for each in page.offered]) for page in counted]
    assert found == expected


def test_cache_is_readable_but_serves_only_the_version_that_wrote_it(release, tmp_path, monkeypatch):
    unpack(release, tmp_path)
    with closing(sqlite3.connect(tmp_path / "first/state/state.db")) as db:
        rows = db.execute("SELECT sample, signature, service, version FROM derived").fetchall()
        samples = [Listed(0, id, "", signature, service, False) for id, signature, service, _ in rows]
        assert samples
        assert derived._read_values(db, samples) == {}
        monkeypatch.setattr(derived, "__version__", rows[0][3])
        assert derived._read_values(db, samples).keys() == set(samples)


def test_former_title_of_a_linked_error_stays(release, tmp_path):
    unpack(release, tmp_path)
    shared = SharedState()
    with closing(open_writer(tmp_path / "depot/state/state.db")) as db:
        for entry in read_entries(db, "decision"):
            shared.put_decision(decode(entry, type=Decision))
    names = sign_group(fail_in("1.1", "pricing")), sign_group(fail_in("1.0", "orders"))
    retitling = shared.read(kinds.RETITLED, *names)
    assert retitling.former == ("ZeroDivisionError: division by zero in orders.add_fee",)
    assert retitling.titles == ("ZeroDivisionError: division by zero in pricing.add_fee",)


@pytest.mark.long
def test_upgraded_nodes_finish_the_work_and_count_each_error_once(release, tmp_path):
    recorded = unpack(release, tmp_path)
    before, skew = recorded["unfinished"], recorded["now"] - time.time()
    with ExitStack() as stack:
        hub = stack.enter_context(started())
        webhook = stack.enter_context(hook())
        depot, scout, rover = (
            Machine(tmp_path / each, hub, reserve(stack), skew=skew)
            for each in ("depot", "scout", "rover")
        )
        depot.environment["AGGREGATOR_NOTIFY_WEBHOOK"] = webhook.url
        point_at(scout, depot)
        point_at(rover, depot)
        move_journal(depot, before)
        shutil.copytree(tmp_path / "job/spool", depot.directory / "spool", dirs_exist_ok=True)
        expected = {"sdk": 1, "scout": 5, "rover": 5, "nightly": 4}

        def read_counts():
            return {each: find_row(depot, each).get("total") for each in expected}

        with depot:
            with scout, rover:
                depot.wait(lambda: read_counts() == expected, "the counts")
            assert read_fields(depot) == before["fields"]
            depot.wait(lambda: sign_group(ANNOUNCED) in str(webhook.got), "the notification")
            assert read_counts() == expected
        assert not any((depot.directory / "journal").iterdir())
