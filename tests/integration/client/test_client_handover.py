"""A thread that logs an error waits until the socket or the spool has it."""

import pytest

from aggregator.client.handover import WaitBudget
from tests.integration.fake_node import FakeNode, read_spool
from tests.integration.forked_programs import run

KILLED = """
import logging, os, aggregator, aggregator.client.handover as handover
aggregator.install("mill")
handover.ONCE_SECONDS, handover.MINUTE_SECONDS = {}, 600
for sack in range({}):
    logging.error("sack %d is torn", sack)
os.kill(os.getpid(), 9)
"""
WAITS = """
import asyncio, logging, sys, aggregator, aggregator.client.handover as handover
aggregator.install("mill")
handover.WaitBudget.spend = lambda *_: print("waited")
async def grind():
    logging.error("the sack is torn")
"""


def count_spooled(folder):
    return sum(len(read_spool(path)[1]) for path in (folder / "spool").glob("*.spool"))


@pytest.mark.long
def test_logged_errors_reach_the_node_before_a_signal_ends_the_program(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        node.manners.hold_acks = True
        assert run(tmp_path, KILLED.format(60, 5)).returncode == -9
        assert len(node.wait_records(5)) == 5


@pytest.mark.long
def test_spool_takes_the_first_errors_at_once_but_a_storm_does_not_fill_it(tmp_path):
    run(tmp_path, KILLED.format(60, 400))
    assert 128 <= count_spooled(tmp_path) <= 129


@pytest.mark.long
def test_spool_takes_the_errors_if_the_node_hangs(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        node.manners.hang = True
        run(tmp_path, KILLED.format(6, 5))
    assert count_spooled(tmp_path) == 5


@pytest.mark.parametrize(
    ("code", "has_waited"),
    [
        ("logging.error('the sack is torn')", True),
        ("asyncio.run(asyncio.to_thread(logging.error, 'the sack is torn'))", True),
        ("asyncio.run(grind())", False),
        ("import trio; trio.run(grind)", False),
        ("sys.modules['gevent'] = sys; logging.error('the sack is torn')", False),
        ("try: 1 / 0\nexcept Exception: logging.exception('no flour'); raise", False),
        ("aggregator.install(hooks='logging'); logging.error('the sack is torn')", False),
    ],
    ids=range(7),
)
@pytest.mark.long
def test_only_a_plain_thread_waits(tmp_path, code, has_waited):
    assert ("waited" in run(tmp_path, WAITS + code).stdout) is has_waited
    assert count_spooled(tmp_path) == 1


def test_process_waits_half_a_second_in_a_minute():
    budget, waits = WaitBudget(), []
    for now in (0, 1, 2, 59, 60):
        waits.append(budget.seconds_left(now))
        budget.spend(waits[-1])
    assert waits == pytest.approx([0.2, 0.2, 0.1, 0, 0.2])


@pytest.mark.long
@pytest.mark.parametrize("report", ["logging.exception('no flour')", "traceback.print_exc()"])
@pytest.mark.parametrize("method", ["fork", "forkserver"])
def test_failure_that_a_worker_shows_and_raises_counts_once(tmp_path, report, method):
    """From Python 3.14 on, `forkserver` is the default."""
    code = f"""
        import logging, multiprocessing, traceback, aggregator, aggregator.client.handover as handover
        aggregator.install("mill")
        handover.ONCE_SECONDS = handover.MINUTE_SECONDS = 60
        def grind():
            try: 1 / 0
            except Exception: {report}; raise
        if __name__ == "__main__":
            with multiprocessing.get_context({method!r}).Pool(1) as pool:
                pool.apply(grind)
    """
    with FakeNode(tmp_path / "ingest.sock") as node:
        run(tmp_path, code)
    assert [each["type"] for each in node.records] == ["ZeroDivisionError"]


POOL = """
import asyncio, multiprocessing, aggregator, aggregator.client.handover as handover
handover.ONCE_SECONDS = 60
handover.MINUTE_SECONDS = 0  # The budget for waiting is used up.
async def grind(sack):
    try: 1 / 0
    except Exception: aggregator.capture()
def work(sack):
    aggregator.client.worker.TASK_SECONDS = 60
    asyncio.run(grind(sack))
with multiprocessing.get_context("fork").Pool(1, aggregator.install) as pool:
    pool.map(work, range(300), chunksize=2)
"""


@pytest.mark.long
def test_worker_of_a_pool_hands_over_its_errors_before_its_result(tmp_path):
    run(tmp_path, POOL)
    records = [each for path in (tmp_path / "spool").glob("*.spool") for each in read_spool(path)[1]]
    assert sum(each.get("count", 1) for each in records) == 300


@pytest.mark.long
def test_daemon_process_hands_over_what_it_reports_at_once(tmp_path):
    run(tmp_path, """
        import multiprocessing, os, aggregator, aggregator.client.handover as handover
        aggregator.install("mill")
        handover.ONCE_SECONDS = handover.MINUTE_SECONDS = 60
        def grind():
            aggregator.report("the sack is torn")
            os.kill(os.getpid(), 9)
        child = multiprocessing.get_context("fork").Process(target=grind, daemon=True)
        child.start()
        child.join()
    """)  # fmt: skip
    assert count_spooled(tmp_path) == 1
