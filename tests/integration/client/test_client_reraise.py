"""A program logs the text of an exception, and may raise it again."""

import msgspec
import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run

PROGRAM = """
import logging, aggregator
aggregator.install("shop")

def weigh(depot):
    try:
        raise OSError(
            f"the depot {{depot}} has no scale"
        )
    except OSError as error:
        {}

weigh("{}")
"""
LOG = "logging.error('cannot weigh: %s', error)"


@pytest.mark.long
def test_exception_that_is_logged_and_raised_again_is_the_error_of_the_crash(tmp_path):
    handlers = {"north": "raise", "south": f"{LOG}; raise", "east": f"{LOG}; raise error", "west": LOG}
    with FakeNode(tmp_path / "ingest.sock") as node:
        for depot, handler in handlers.items():
            run(tmp_path, PROGRAM.format(handler, depot))
        *crashes, logged = (msgspec.convert(each, ErrorRecord) for each in node.records)
    assert [sign(each).name for each in crashes] == [sign(crashes[0]).name] * 3
    assert (logged.type, logged.handled) == ("OSError", True)


WRAPPING = """
import logging, time, aggregator, aggregator.client.queue as queue
aggregator.install("shop")
queue.HOLD_SECONDS = 600

def read():
    raise OSError("the scale is off")

def weigh():
    try:
        read()
    except OSError as error:
        {}
        raise LookupError("no weight") from error

def pack(depth):
    try:
        pack(depth - 1) if depth else weigh()
    except Exception as error:
        {}
        raise RuntimeError("no parcel") from error

{}
"""
TRACE = "logging.exception('cannot weigh')"
REQUESTS = """
import flask
app = flask.Flask("shop")
app.route("/")(weigh)
for _ in range(3):
    app.test_client().get("/")
"""
TASKS = """
import asyncio
async def work():
    weigh()
async def main():
    async with asyncio.TaskGroup() as group:
        group.create_task(work())
asyncio.run(main())
"""
KEPT_CAUSE = """
cause = OSError("the scale is off")
logging.error("cannot weigh", exc_info=cause)
for _ in range(3):
    try:
        raise LookupError("no weight") from cause
    except LookupError:
        logging.exception("cannot pack")
"""


def report(folder, inner, outer, main):
    with FakeNode(folder / "ingest.sock") as node:
        run(folder, WRAPPING.format(inner, outer, main))
    return [each for each in node.records for _ in range(each.get("count", 1))]


@pytest.mark.parametrize(
    ("inner", "outer", "main", "types"),
    [
        (TRACE, "", "pack(40)", ["OSError"]),
        (TRACE, TRACE, "pack(2)", ["OSError"]),
        (LOG, LOG, "pack(2)", ["RuntimeError"]),
        (LOG, "", REQUESTS, ["LookupError"] * 3),
        (LOG, LOG, "try: pack(2)\nexcept Exception: pass", ["Error"]),
        ("import structlog; structlog.get_logger().exception('failed')", "", "weigh()", ["OSError"]),
        ("aggregator.capture(error)", "", "weigh()", ["OSError"]),
        (TRACE, "", REQUESTS, ["OSError"] * 3),
        (TRACE, "", TASKS, ["OSError"]),
        ("logging.warning('cannot weigh', exc_info=True)", "", "weigh()", ["LookupError"]),
        (f"{TRACE}; 1 / 0", "", "weigh()", ["OSError", "ZeroDivisionError"]),
        ("", "", KEPT_CAUSE, ["LookupError", "LookupError", "OSError"]),
    ],
    ids=range(12),
)
@pytest.mark.long
def test_logged_failure_and_its_wrappers_count_once(tmp_path, inner, outer, main, types):
    assert sorted(each["type"] for each in report(tmp_path, inner, outer, main)) == types


@pytest.mark.long
def test_log_line_before_a_wrapper_does_not_change_the_name_of_the_crash(tmp_path):
    names = []
    for name, inner in (("a", LOG), ("b", "")):
        (tmp_path / name).mkdir()
        (record,) = report(tmp_path / name, inner, "", "weigh()")
        names.append(sign(msgspec.convert(record, ErrorRecord)).name)
    assert names[0] == names[1]


@pytest.mark.parametrize(
    "inner", [TRACE, LOG, f"{TRACE}; raise", f"{LOG}; raise", "aggregator.capture(error)"]
)
@pytest.mark.long
def test_logged_failure_counts_as_a_crash_only_if_it_ends_the_program(tmp_path, inner):
    main = "try: weigh()\n{}: time.sleep(0.1)"
    for clause, has_ended in (("finally", True), ("except Exception", False)):
        (folder := tmp_path / clause[0]).mkdir()
        (record,) = report(folder, inner, "", main.format(clause))
        assert record.get("ended", False) is has_ended


@pytest.mark.long
def test_logged_failure_is_sent_without_a_flush_if_the_program_goes_on(tmp_path):
    wait = "while not aggregator.statistics().get('acknowledged'): time.sleep(0.02)"
    assert (
        len(
            report(
                tmp_path,
                TRACE,
                "",
                f"queue.HOLD_SECONDS = 0.1\ntry: weigh()\nexcept Exception: pass\n{wait}\nopen('{tmp_path}/done', 'w')",
            )
        )
        == 1
    )
    assert (tmp_path / "done").exists()
