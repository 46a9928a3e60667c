"""The library folds a long storm, and the node gets the same counts and users as from single records."""

import json
import os
import sqlite3
import textwrap
from collections import Counter
from contextlib import closing
from functools import reduce
from operator import or_
from random import Random

import pytest

import aggregator
from aggregator.base.user_bit import bit_of
from aggregator.client import api, queue
from aggregator.client.build import hash_user
from aggregator.client.sent_users import SentUsers
from aggregator.counts.page import read_body
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from node.store.count_tables import read_pages
from tests.fleet.harness import DaemonProcess
from tests.integration.client.test_folding import CONFIRMED, make_messages
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run, start
from tests.integration.programs import SECONDS

pytestmark = pytest.mark.long

SHOP = """
import aggregator, json, logging, os, sys, threading
aggregator.install("shop")
logging.basicConfig(filename=os.devnull)
def fail(message, **options):
    try:
        raise RuntimeError(message)
    except RuntimeError:
        aggregator.capture(**options)
"""
# After these lines, 20 occurrences have arrived, and 30 more wait in a folded record that is not due for an hour.
FOLDING = """
from aggregator.client import queue, storm
queue.SINGLES, storm.FREQUENT, queue.FOLD_SECONDS = 10, 10, 3600
for number in range(50):
    fail(f"order {number} is late")
    if number < 20:
        aggregator.flush(60)
"""


def total(records):
    return sum(each["count"] for each in records)


def run_with_real_node(folder, code):
    """Return the node's counts, the number of records that it has received, and the bitmap of all users."""
    with DaemonProcess(folder) as node:
        done = run(folder, f"{SHOP}{textwrap.dedent(code)}\nassert aggregator.flush(90)")
        assert (done.returncode, done.stderr) == (0, "")
        node.stop()
    with closing(sqlite3.connect(node.database)) as db:
        (records,) = db.execute("SELECT sum(next - 1) FROM sessions").fetchone()
        bitmaps = [
            int.from_bytes(each.affected) for page in read_pages(db) for each in read_body(page.body)
        ]
    return sorted(node.counts().values()), records, reduce(or_, bitmaps)


@pytest.mark.parametrize("tens", [20, pytest.param(100, marks=pytest.mark.slow)])
@pytest.mark.parametrize("subject", ["page {number}", "user 'u{number}'", "object 0x{number:x}"])
def test_two_errors_from_one_line_keep_their_counts_in_eight_threads(tmp_path, subject, tens):
    """Each thread has `tens` times ten errors. Together they crowd the queue, and use up the single records.

    The cases need several seconds together, because a real node counts each storm.
    """
    code = f"""
        def crawl(first):
            for number in range(first, first + {10 * tens}):
                fail(f"{subject} was answered with HTTP {{503 if number % 10 else 404}}")
        threads = [threading.Thread(target=crawl, args=(1000 * each,)) for each in range(8)]
        [each.start() for each in threads]
        [each.join() for each in threads]
    """
    assert run_with_real_node(tmp_path, code)[0] == [8 * tens, 72 * tens]


def test_a_folded_storm_of_many_errors_has_the_counts_of_single_records(tmp_path):
    messages = list(make_messages(Random(1), 4_000))
    (tmp_path / "messages.json").write_text(json.dumps(messages))
    code = f"""
        for number, message in enumerate(json.load(open("{tmp_path}/messages.json"))):
            aggregator.report(message)
            if number % 250 == 0:
                aggregator.flush(60)
    """
    counts, records, _ = run_with_real_node(tmp_path, code)
    assert counts == sorted(Counter(sign(ErrorRecord(message=each)).name for each in messages).values())
    assert records < len(set(messages))


def test_users_who_first_appear_in_a_folded_storm_are_counted(tmp_path):
    code = """
        for number in range(4_000):
            fail(f"order {number} of cart 9f1c{number:028x} is late", user=number // 20)
            if number == 1_500:
                aggregator.flush(60)
    """
    counts, records, bitmap = run_with_real_node(tmp_path, code)
    assert counts == [4_000]
    assert bitmap == reduce(or_, (bit_of(hash_user(user)) for user in range(200)))
    assert records < 2_000


def test_a_user_is_new_again_for_another_error_and_in_the_next_minute():
    users, bit = SentUsers(), bit_of(hash_user("ann"))
    moments = [("a", 60.0), ("a", 119.0), ("b", 119.0), ("a", 120.0)]
    assert [users.add(error, "ann", now) for error, now in moments] == [bit, 0, bit, bit]


@pytest.fixture
def node(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        node.manners.known["shape"] = CONFIRMED
        yield node


@pytest.mark.parametrize(
    ("ending", "more"),
    [
        ("", 0),
        ("os._exit(0)", 0),
        ("aggregator.flush(60); sys.stdin.read()", 0),
        ("threading.Thread(target=sys.stdin.read).start(); 1 / 0", 1),
        ("os.wait() if os.fork() else [fail(f'order {each} is late') for each in range(3)]", 3),
    ],
)
def test_a_flush_the_end_and_a_crash_send_the_folded_record_once(tmp_path, node, ending, more):
    with start(tmp_path, SHOP + FOLDING + ending) as process:
        node.wait(lambda: total(node.records) >= 50 + more)
        process.communicate(timeout=SECONDS)
    assert sorted(each["count"] for each in node.records) == [1] * (20 + more) + [30]


def test_logged_errors_are_folded_although_the_thread_waits_for_others(tmp_path, node):
    run(tmp_path, SHOP + "def fail(message): logging.error(message)" + FOLDING)
    assert [each["count"] for each in node.records] == [1] * 20 + [30]


def test_the_worker_of_a_pool_holds_nothing_back_because_a_signal_ends_it(tmp_path, node):
    code = f"""
import multiprocessing
def work():{textwrap.indent(FOLDING, "    ")}
with multiprocessing.get_context("fork").Pool(1) as pool:
    pool.apply(work)
    sys.stdin.read()
"""
    with start(tmp_path, SHOP + code) as process:
        assert total(node.wait_records(50)) == 50
        process.communicate(timeout=SECONDS)


@pytest.fixture
def install(node, tmp_path, monkeypatch):
    monkeypatch.setattr(queue, "FOLD_SECONDS", 3_600.0)
    monkeypatch.setenv("AGGREGATOR_SOCKET", str(node.path))
    monkeypatch.setenv("AGGREGATOR_SPOOL", str(tmp_path / "spool"))
    aggregator.install("shop", "1", hooks=())
    yield lambda release: aggregator.install("shop", release, hooks=())
    api.uninstall()


def fail(times, message="order {} is late", first=1_000, **options):
    for number in range(first, first + times):
        assert aggregator.capture(RuntimeError(message.format(number)), **options)


@pytest.fixture
def storm(node, install, monkeypatch):
    monkeypatch.setattr(queue, "SINGLES", 3)

    def begin(**options):
        fail(100, first=0, **options)
        assert aggregator.flush(SECONDS)
        node.records.clear()

    return begin


def test_the_first_thousand_occurrences_arrive_singly(node, install):
    fail(1_000)
    assert aggregator.flush(SECONDS)
    assert len({each["message"] for each in node.records}) == 1_000


@pytest.mark.parametrize("message", ["order {} is late", "the oven is cold"])
def test_a_folded_record_arrives_without_a_flush(node, storm, monkeypatch, message):
    storm(message=message)
    monkeypatch.setattr(queue, "FOLD_SECONDS", 0.2)
    fail(100, message)
    node.wait(lambda: total(node.records) == 100)
    assert len(node.records) < 100


def test_options_keep_folded_records_apart_and_the_first_tags_stay(node, storm):
    variants = [{}, {"service": "a"}, {"release": "2"}, {"severity": "low"}, {"fingerprint": ["a"]}]
    for options in variants:
        storm(**options)
    for zone in ("north", "south"):
        with aggregator.scope(zone=zone):
            for options in variants:
                fail(10, **options)
    assert aggregator.flush(SECONDS)
    assert [(each["count"], each["context"]["tags"]) for each in node.records] == [
        (20, {"zone": "north"})
    ] * 5


def test_a_folded_record_keeps_its_release_if_the_program_installs_again(node, storm, install):
    storm()
    fail(30)
    install("2")
    fail(1)
    assert aggregator.flush(SECONDS)
    assert sorted((each["release"], each["count"]) for each in node.records) == [("1", 30), ("2", 1)]


def test_different_messages_go_at_once_to_a_node_that_confirms_nothing(node, storm):
    del node.manners.known["shape"]
    storm()
    fail(50)
    assert total(node.wait_records(50)) == 50


def test_a_new_error_from_the_place_of_a_storm_goes_at_once(node, storm):
    storm()
    fail(50)
    fail(1, "the oven is cold")
    assert [each["message"] for each in node.wait_records(1)] == ["the oven is cold"]


def test_a_rare_error_from_the_place_of_a_storm_keeps_its_occurrences(node, storm):
    storm()
    for first in (1_000, 2_000):
        fail(20, "order {} has no address", first)
        assert aggregator.flush(SECONDS)
    assert [each["count"] for each in node.records] == [1] * 40


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_secret_that_is_set_during_a_storm_is_removed(node, storm, monkeypatch, is_replaced):
    if is_replaced:
        monkeypatch.setattr(os, "environ", dict(os.environ))
    storm()
    monkeypatch.setenv("GATE_PASSWORD", "5550123498765")
    fail(1, first=5550123498765)
    assert aggregator.flush(SECONDS)
    assert [each["message"] for each in node.records] == ["order [redacted] is late"]
