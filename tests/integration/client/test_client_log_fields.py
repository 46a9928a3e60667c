"""The plain fields of a log call, and the arguments of a task, are sent beside the context."""

import threading

import pytest

from aggregator.base import limits
from aggregator.client.capture import Capture
from aggregator.client.counters import Counters
from aggregator.client.queue import BYTES, RecordQueue
from tests.integration.client.reports import report

CALLS = """
import uuid
class Lazy:
    def __str__(self): raise SystemExit("it was woken")
log.error("no invoice", extra={
    "order": 70401, "id": uuid.UUID(int=1), "basket": {"items": ["tea"]}, "password": "plum-tiger",
    "customer": Lazy(), "page": "x" * 5000, "link": "https://shop.example/pay?card=4711",
})
log.error("too many", extra={f"field_{number}": number for number in range(500)})
"""


@pytest.mark.long
def test_plain_fields_are_kept_bounded_and_redacted(tmp_path):
    first, second = report(tmp_path, CALLS)
    assert first["log_fields"] == {
        "order": "70401",
        "id": "00000000-0000-0000-0000-000000000001",
        "basket.items.0": "tea",
        "password": "[redacted]",
        "link": "https://shop.example/pay?…",
    }
    assert "70401" not in str(first["context"])
    assert len(second["log_fields"]) == limits.LOG_FIELDS


@pytest.mark.long
def test_program_that_sends_no_log_lines_sends_no_fields(tmp_path):
    assert ["log_fields" in each for each in report(tmp_path, CALLS, ", log_lines=0")] == [False, False]


@pytest.mark.long
def test_fields_of_structlog_include_the_bound_ones(tmp_path):
    program = """
        import structlog
        structlog.contextvars.bind_contextvars(request="r-555")
        structlog.get_logger().bind(tenant="mill").error("no invoice", order=70401)
    """
    (record,) = report(tmp_path, program)
    assert record["log_fields"] == {"order": "70401", "tenant": "mill", "request": "r-555"}


@pytest.mark.long
def test_arguments_of_a_celery_task_are_fields(tmp_path):
    program = """
        import celery
        app = celery.Celery(broker="memory://")
        @app.task
        def send_invoice(order, *, plan):
            weigh()
        send_invoice.apply((70401,), {"plan": "gold"})
    """
    (record,) = report(tmp_path, program)
    assert record["log_fields"] == {"args.0": "70401", "kwargs.plan": "gold"}


def fill_queue(repeats, line=""):
    queue, key = RecordQueue(threading.RLock(), Counters()), ("place", (), "no flour")
    for number in range(repeats):
        capture = Capture(str(number), 0.0, "main", "no flour", "Error")
        capture.logs = [f"{line}{number}"]
        queue.put((*key, object()) if queue.keeps_single(key, 0.0) else key, capture)
    return queue


def take_counts(queue):
    return [each.count for each in iter(lambda: queue.take(0.0, away=False), None)]


def test_a_thousand_repeats_go_singly_while_there_is_memory():
    assert take_counts(fill_queue(1200)) == [201, *[1] * 999]
    counts = take_counts(fill_queue(1200, "x" * 20_000))
    assert (sum(counts), len(counts) <= BYTES // 2 // 20_000) == (1200, True)


def test_repeats_are_folded_if_a_flush_runs_out_of_time():
    queue = fill_queue(500)
    queue.fold_repeats()
    assert take_counts(queue) == [1, 499]
