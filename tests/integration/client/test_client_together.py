"""Failures that happen together, or in the worker of a pool, count once each."""

import msgspec
import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.integration.client.reports import count, report

# A busy machine must not outlast the time for which a line is held.
PATIENT = """
import asyncio, concurrent.futures, json, multiprocessing, time
import aggregator.client.handover as handover, aggregator.client.queue as queue
queue.HOLD_SECONDS = 600
logging.basicConfig(handlers=[logging.NullHandler()])
class Refused(Exception):
    pass
def name(page):
    return "".join("abcdefghij"[int(digit)] for digit in str(page))
"""
FETCH = """
def fetch(page):
    try: weigh()
    except KeyError as error:
        {}
"""
COROUTINES = """
async def main():
    async def fetch_later(page):
        await asyncio.sleep(0)
        fetch(page)
    failures = await asyncio.gather(*map(fetch_later, range(400)), return_exceptions=True)
    # Once this report has arrived, the sender thread has had its chance to send the lines before it.
    aggregator.report("the sender has run", type="Probe")
    while not aggregator.statistics()["acknowledged"]: await asyncio.sleep(0.01)
    for failure in failures: log.error("a page is missing", exc_info=failure)
asyncio.run(main())
"""
THREADS = """
with concurrent.futures.ThreadPoolExecutor(100) as pool: futures = [pool.submit(fetch, page) for page in range(100)]
for future in futures: log.error("a page is missing", exc_info=future.exception())
"""
NUMBERED = "log.error('could not fetch page %d', page); raise"
HANDLERS = {
    "log.error(f'could not fetch {name(page)}'); raise": "KeyError",
    "log.error('could not fetch a page'); raise Refused()": "Refused",
    "log.error(f'page {page} has no {error}'); raise Refused() from error": "Refused",
    "log.exception('could not fetch page %d', page); raise Refused()": "KeyError",
}


def test_400_coroutines_that_log_and_raise_give_one_error(tmp_path):
    records = report(tmp_path, PATIENT + FETCH.format(NUMBERED) + COROUTINES)
    assert count(records) == {"KeyError": 400, "Probe": 1}


@pytest.mark.long
@pytest.mark.parametrize("handler", HANDLERS)
def test_coroutines_and_threads_count_once_whatever_their_handlers_log(tmp_path, handler):
    program = PATIENT + FETCH.format(handler) + COROUTINES + THREADS
    assert count(report(tmp_path, program)) == {HANDLERS[handler]: 500, "Probe": 1}


@pytest.mark.long
@pytest.mark.parametrize(
    ("caller", "type"),
    [
        ("pass", None),
        ("log.exception('no pages')", "ExceptionGroup"),
        ("raise Refused() from group", "Refused"),
    ],
)
def test_report_of_a_task_group_replaces_the_lines_of_its_tasks(tmp_path, caller, type):
    program = f"""
async def main():
    async def fetch_later(page): fetch(page)
    async with asyncio.TaskGroup() as group:
        for page in range(400): group.create_task(fetch_later(page))
try: asyncio.run(main())
except ExceptionGroup as group: {caller}
"""
    records = report(tmp_path, PATIENT + FETCH.format("log.error('no page'); raise") + program)
    assert count(records) == ({type: 1} if type else {"no page": 400})


@pytest.mark.long
def test_held_lines_all_count_if_the_caller_swallows_their_exceptions(tmp_path):
    program = (
        PATIENT
        + FETCH.format(NUMBERED)
        + "for page in range(5_000):\n  try: fetch(page)\n  except KeyError: pass"
    )
    records = report(tmp_path, program)
    assert sum(each["count"] for each in records) == 5_000
    assert len({sign(msgspec.convert(each, ErrorRecord)).name for each in records}) == 1


@pytest.mark.long
def test_other_error_does_not_wait_for_held_lines(tmp_path):
    program = """
for page in range(400):
    try: fetch(page)
    except KeyError: pass
aggregator.report("the belt has stopped")
while not aggregator.statistics()["acknowledged"]: time.sleep(0.01)
import os; os.kill(os.getpid(), 9)
"""
    handler = "log.error(f'could not fetch {name(page)}'); raise"
    assert count(report(tmp_path, PATIENT + FETCH.format(handler) + program)) == {
        "the belt has stopped": 1
    }


@pytest.mark.long
def test_line_is_not_sent_with_an_earlier_line_whose_time_is_up(tmp_path):
    """After 1,000 failures, the lines of one log call share a record. The clock is shifted instead of waiting."""
    program = """
def fail(page):
    try: fetch(page)
    except KeyError as error: return error
clock = time.monotonic
for page in range(1_200): fail(page)
time.monotonic = lambda: clock() + 400
failure = fail(1_200)
time.monotonic = lambda: clock() + 800
aggregator.report("the sender wakes up")
while aggregator.statistics()["acknowledged"] < 1_201: time.sleep(0.01)
log.error("a page is missing", exc_info=failure)
"""
    records = report(tmp_path, PATIENT + FETCH.format(NUMBERED) + program)
    lines = sum(each["count"] for each in records if each["message"].startswith("could not"))
    assert (lines, count(records)["KeyError"]) == (1_200, 1)


POOLS = {
    "Pool": "with multiprocessing.get_context('fork').Pool(1) as pool: pool.map(fetch, [1])",
    "ProcessPoolExecutor": "with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context('fork'))"
    " as pool: pool.submit(fetch, 1).result()",
}
WORKERS = {
    "log.exception('why'); raise Refused() from error": "KeyError",
    "log.exception('why'); raise Refused()": "KeyError",
    "log.error(f'no {error}'); raise Refused() from error": "Refused",
    "log.error('left out'); raise Refused()": "Refused",
    "log.error('left out'); raise": "KeyError",
    # This class pickles only its arguments.
    "log.error('left out'); raise json.JSONDecodeError('no value', '', 0)": "JSONDecodeError",
}


def run_pools(folder, pool, handlers, parent):
    """Return the records of each handler."""
    program = PATIENT + "handover.ONCE_SECONDS = handover.MINUTE_SECONDS = 60\n"
    for number, handler in enumerate(handlers):
        program += f"aggregator.install('shop', tags={{'case': {number}}})\n{FETCH.format(handler)}"
        program += f"try:\n  {POOLS[pool]}\nexcept Exception: {parent}\naggregator.flush(60)\n"
    records = report(folder, program)
    return {
        handler: [each for each in records if each["context"]["tags"]["case"] == str(number)]
        for number, handler in enumerate(handlers)
    }


@pytest.mark.long
@pytest.mark.parametrize("parent", ["pass", "log.exception('a task has failed')"])
@pytest.mark.parametrize("pool", POOLS)
def test_worker_that_logs_and_raises_reports_its_exception_once(tmp_path, pool, parent):
    found = run_pools(tmp_path, pool, WORKERS, parent)
    assert {handler: count(records) for handler, records in found.items()} == {
        handler: {type: 1} for handler, type in WORKERS.items()
    }


@pytest.mark.long
@pytest.mark.parametrize("pool", POOLS)
def test_worker_reports_nothing_more_unless_it_has_logged_and_raised(tmp_path, pool):
    expected = {"raise": {}, "log.warning('again'); raise": {}, "log.error('left out')": {"left out": 1}}
    found = run_pools(tmp_path, pool, expected, "pass")
    assert {handler: count(records) for handler, records in found.items()} == expected


@pytest.mark.long
@pytest.mark.parametrize("pool", POOLS)
def test_worker_gives_its_bug_one_name_however_it_logs(tmp_path, pool):
    found = run_pools(
        tmp_path, pool, ["log.exception('why'); raise", "log.error('left out'); raise"], "pass"
    )
    assert len({sign(msgspec.convert(record, ErrorRecord)).name for (record,) in found.values()}) == 1
