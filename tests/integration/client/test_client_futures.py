"""The failed task of an executor is reported if nobody reads its future."""

import textwrap

import pytest

from tests.integration.client.reports import count, report

HEAD = """
import asyncio, gc, os, threading, time
from concurrent.futures import *
pool = ThreadPoolExecutor(1)
def fail(name):
    raise type(name, (Exception,), {})()
def settle():
    pool.submit(int).result()
    gc.collect()
def failed(name, task=fail):
    future = pool.submit(task, name)
    wait([future])
    return future
"""


def report_futures(folder, code):
    return report(folder, HEAD + textwrap.dedent(code))


def test_only_unread_failures_are_reported_and_each_once(tmp_path):
    records = report_futures(tmp_path, """
        pool.submit(fail, "Forgotten")
        repr(failed("Shown"))
        wait([failed("WaitedFor")], return_when=FIRST_EXCEPTION)
        list(as_completed([pool.submit(fail, "Completed")]))
        failed("CalledBack").add_done_callback(id)
        pool.map(fail, ["Mapped"] * 2)
        kept = failed("AliveAtExit")

        failed("Read").exception()
        failed("ReadByCallback").add_done_callback(Future.exception)
        failed("Cancelled").cancel()
        pool.submit(sys.exit)
        Future().set_exception(KeyError("no executor has made this future"))
        try: pool.submit(fail, "Raised").result()
        except Exception: pass
        results = pool.map(fail, ["Abandoned"] * 3)
        settle()
        try: list(results)
        except Exception: pass

        def log_and_fail(name):
            try: fail(name)
            except Exception: log.exception("no batch"); raise
        failed("Logged", log_and_fail)

        async def main():
            loop = asyncio.get_running_loop()
            await asyncio.wait([loop.run_in_executor(pool, fail, "NeverAwaited")])
            await asyncio.wait([asyncio.wrap_future(failed("Wrapped"))])
            await asyncio.gather(asyncio.to_thread(fail, "Awaited"), return_exceptions=True)
        asyncio.run(main())
        settle()
    """)  # fmt: skip
    once = "Forgotten Shown WaitedFor Completed CalledBack AliveAtExit Logged NeverAwaited Wrapped"
    assert count(records) == dict.fromkeys(once.split(), 1) | {"Mapped": 2}


@pytest.mark.long
def test_failure_has_the_log_of_its_task_and_not_of_the_job_that_collects_it(tmp_path):
    (record,) = report_futures(tmp_path, """
        with aggregator.scope(order=1):
            log.warning("packing")
            future = failed("Torn")
        settle()
        with aggregator.scope(customer=2):
            log.warning("billing")
            del future
    """)  # fmt: skip
    assert [line.partition(": ")[2] for line in record["logs"]] == ["packing"]
    assert record["context"]["tags"] == {"order": "1"}


@pytest.mark.long
@pytest.mark.parametrize(("hold", "expected"), [(60, "Torn"), (-1, "no sack")])
def test_task_that_logs_a_sentence_and_raises_counts_once(tmp_path, hold, expected):
    records = report_futures(tmp_path, f"""
        from aggregator.client import futures, queue
        futures.HOLD_SECONDS = queue.HOLD_SECONDS = {hold}
        def pack(name):
            try: fail(name)
            except Exception: log.error("no sack"); raise
        kept = failed("Torn", pack)
    """)  # fmt: skip
    assert count(records) == {expected: 1}


@pytest.mark.long
def test_forked_child_and_removed_library_report_no_future(tmp_path):
    records = report_futures(tmp_path, """
        first, second = failed("OfParent"), failed("OfParent")
        settle()
        if not os.fork():
            del first
            os._exit(0)
        os.wait()
        del first, second
        kept = failed("BeforeRemoval")
        aggregator.client.api.uninstall()
        failed("WhileRemoved")
        settle()
        aggregator.install("shop")
        failed("Reinstalled")
        kept.exception()
    """)  # fmt: skip
    assert count(records) == {"OfParent": 2, "Reinstalled": 1}


@pytest.mark.long
def test_task_in_another_process_counts_once(tmp_path):
    records = report_futures(tmp_path, """
        def log_and_divide():
            try: 1 / 0
            except Exception: log.exception("no batch"); raise
        if __name__ == "__main__":
            with ProcessPoolExecutor(1) as processes:
                processes.submit(weigh)
                processes.submit(log_and_divide)
                processes.submit(int, "read").exception()
    """)  # fmt: skip
    assert count(records) == {"KeyError": 1, "ZeroDivisionError": 1}


@pytest.mark.parametrize("executor", ["ThreadPoolExecutor", "ProcessPoolExecutor"])
@pytest.mark.long
@pytest.mark.parametrize("loop", ["as_completed(submit())", "(kept := submit())"])
def test_loop_that_ends_with_its_first_failure_makes_one_error(tmp_path, executor, loop):
    records = report_futures(tmp_path, f"""
        def divide(): return 1 / 0
        if __name__ == "__main__":
            try:
                with {executor}(2) as workers:
                    other = workers.submit(weigh)
                    def submit(): return [workers.submit(divide) for _ in range(10)]
                    for each in {loop}:
                        each.result()
            except ZeroDivisionError:
                log.exception("no batch")
    """)  # fmt: skip
    assert count(records) == {"ZeroDivisionError": 1, "KeyError": 1}


@pytest.mark.long
def test_broken_pool_counts_once_unless_the_program_has_read_it(tmp_path):
    records = report_futures(tmp_path, """
        def wait_for_all():
            while not os.path.exists("submitted"): time.sleep(0.01)
            os.unlink("submitted")
        if __name__ == "__main__":
            for is_read in (True, False, False):
                with ProcessPoolExecutor(1) as processes:
                    futures = [processes.submit(wait_for_all), *(processes.submit(os._exit, 1) for _ in range(20))]
                    open("submitted", "w").close()
                    if is_read:
                        futures[1].exception()
    """)  # fmt: skip
    assert count(records) == {"BrokenProcessPool": 2}
