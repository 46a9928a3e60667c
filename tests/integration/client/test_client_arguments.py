"""One log call may tell of many bugs. They stay apart."""

import msgspec
import pytest

from aggregator.records.record import ErrorRecord, complete
from aggregator.signature import sign
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run

LOOP = """
def label(): dict()["caption"]
def save(): raise OSError(28, "No space left on device")
for step in (label, save, label):
    try: step()
    except Exception as error: {}
"""


def find_titles(folder, code):
    """One for each error."""
    with FakeNode(folder / "ingest.sock") as node:
        done = run(folder, f"import logging, aggregator\naggregator.install()\n{code}")
    assert done.returncode == 0, done.stderr
    signed = [sign(complete(msgspec.convert(each, ErrorRecord))) for each in node.records]
    return sorted({each.name: each.title for each in signed}.values())


@pytest.mark.long
@pytest.mark.parametrize(
    "call",
    [
        "logging.error('step %d failed: %s', 7, error)",
        "logging.error('step failed: %(why)r', {'why': error})",
        "logging.error('step failed: %s', str(error))",
        "logging.error('step failed: %s', repr(error))",
        "logging.error('step failed', extra={'why': error})",
        "logging.error(error)",
        "kept = error\n    logging.error('step failed: %s', kept)",
        "import structlog; structlog.get_logger().error('step failed', error=error)",
        "import structlog; structlog.get_logger().error('step failed: %s', error)",
    ],
    ids=range(9),
)
def test_exception_among_the_arguments_is_the_error(tmp_path, call):
    assert find_titles(tmp_path, LOOP.format(call)) == [
        "KeyError: 'caption' in program.label",
        "OSError: [Errno 28] No space left on device in program.save",
    ]


@pytest.mark.long
def test_call_without_the_exception_stays_one_error(tmp_path):
    assert len(find_titles(tmp_path, LOOP.format("logging.error('%s failed', step.__name__)"))) == 1


@pytest.mark.long
def test_failed_task_of_dask_is_named_after_its_exception(tmp_path):
    frames = '  File "/srv/mill.py", line 3, in grind\n'
    template = "Compute Failed\nTask:  %s\nException: %r\nTraceback: %r\n"
    call = f"logging.error({template!r}, 'x' * 3000, repr(error), {frames!r})"
    assert find_titles(tmp_path, LOOP.format(call)) == [
        "KeyError: 'caption' in mill.grind",
        "OSError: [Errno 28] No space left on device in mill.grind",
    ]


@pytest.mark.long
def test_http_status_among_the_arguments_splits_a_call(tmp_path):
    code = "for values in (('ann', 404), ('bob', 404), ('bob', 503)): logging.error('%s got HTTP %d', *values)"
    assert find_titles(tmp_path, code) == [f"Error: … got HTTP {each} in program" for each in (404, 503)]


@pytest.mark.long
def test_calls_stay_apart_if_the_exception_has_no_frame_of_the_program(tmp_path):
    code = "for what in ('mail', 'payment', 'mail'): logging.error(what + ' failed: %s', TimeoutError())"
    assert len(find_titles(tmp_path, code)) == 2
