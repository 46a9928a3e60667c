"""A handler logs a failure and raises another exception without `from`. That is one failure, named after the bug."""

import textwrap

import msgspec
import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.integration.client.reports import count, report

HELPERS = """
import aggregator.client.queue as queue
queue.HOLD_SECONDS = 600
class Refused(Exception):
    pass
def translate(error):
    return Refused(str(error))
def refuse():
    raise Refused("no weight")
def clean_up():
    log.error("cannot clean up")
def pack():
    try: weigh()
    except KeyError:
        log.exception("why")
        raise
"""
BUG, WRAPPER = {"KeyError": 2}, {"Refused": 2}
HANDLERS = {
    "raise Refused()": WRAPPER,
    "log.exception('why'); raise Refused()": BUG,
    "log.exception('why'); raise Refused": BUG,
    "log.exception('why'); raise translate(error)": BUG,
    "log.exception('why'); raise TypeError('no weight')": BUG,
    "log.error('because of %s', error); raise Refused()": BUG,
    "traceback.print_exc(); raise Refused()": BUG,
    "aggregator.capture(error); raise Refused()": BUG,
    "log.error('left out'); log.exception('why'); raise Refused()": BUG,
    "log.error(f'no {error}'); raise Refused()": WRAPPER,
    "log.error('left out'); raise Refused()": WRAPPER,
    "log.error('left out'); log.error('again'); raise Refused()": WRAPPER,
    "log.error('left out'); raise Refused() from error": WRAPPER,
    "log.error('left out'); raise": BUG,
    "log.exception('why')\nif attempt: raise Refused('late')\nraise Refused('early')": BUG,
    "if attempt < 5: log.exception('why'); raise Refused()": BUG,
    "log.exception('why')\ntry: 1 / 0\nexcept ArithmeticError: pass\nraise Refused()": BUG,
    # Each of these handlers has a second failure.
    "log.exception('why')\nif attempt: raise Refused()": BUG | {"Refused": 1},
    "log.error('left out')\nif attempt: raise Refused()": {"left out": 2, "Refused": 1},
    "log.exception('why'); raise Refused() from None": BUG | WRAPPER,
    "log.exception('why'); refuse()": BUG | WRAPPER,
    "log.exception('why'); assert False": BUG | {"AssertionError": 2},
    "log.exception('why'); assert attempt > 5; raise Refused()": BUG | {"AssertionError": 2},
    "log.exception('why'); raise Refused(error.reason)": BUG | {"AttributeError": 2},
    "log.exception('why'); raise 'no weight'": BUG | {"TypeError": 2},
    "clean_up(); raise Refused()": WRAPPER | {"cannot clean up": 2},
}
# The function that fails has logged its exception already.
OUTER_HANDLERS = {
    "raise Refused()": BUG,
    "log.error('left out'); raise Refused()": BUG,
    "if attempt: raise Refused()": BUG | {"Refused": 1},
}


def in_handler(
    handler, number=0, call="weigh", clause="except KeyError as error", outer="log.exception('failed')"
):
    return (
        f"def work_{number}(attempt):\n  try: {call}()\n  except OSError: pass\n  {clause}:\n"
        f"{textwrap.indent(handler, ' ' * 4)}\n"
        f"for attempt in range(2):\n  with aggregator.scope(case={number}):\n"
        f"    try: work_{number}(attempt)\n    except Exception: {outer}\n"
        f"aggregator.flush(60)\n"
    )


def count_by_handler(folder, handlers, **options):
    program = "".join(in_handler(each, number, **options) for number, each in enumerate(handlers))
    records = report(folder, HELPERS + program)
    return {
        handler: count(each for each in records if each["context"]["tags"]["case"] == str(number))
        for number, handler in enumerate(handlers)
    }


def test_log_call_and_unconditional_raise_of_a_handler_count_once(tmp_path):
    assert count_by_handler(tmp_path, HANDLERS) == HANDLERS


@pytest.mark.long
@pytest.mark.parametrize("clause", ["except Exception", "except"])
def test_outer_handler_that_wraps_a_logged_exception_does_not_count_again(tmp_path, clause):
    assert count_by_handler(tmp_path, OUTER_HANDLERS, call="pack", clause=clause) == OUTER_HANDLERS


@pytest.mark.long
@pytest.mark.parametrize(
    ("call", "clause", "wrapper", "expected"),
    [
        ("{}.popitem", "except Exception", "Refused", BUG),
        ("{}.popitem", "except KeyError", "HTTPException", BUG),
        ("{}.popitem", "except KeyError", "Refused", WRAPPER),
        ("weigh", "except Exception", "Refused", WRAPPER),
    ],
)
def test_logged_text_brings_its_exception_if_the_wrapper_would_hide_it(
    tmp_path, call, clause, wrapper, expected
):
    handler = in_handler(
        f"log.error(f'no {{error}}'); raise {wrapper}()", call=call, clause=f"{clause} as error"
    )
    assert count(report(tmp_path, f"{HELPERS}HTTPException = Refused\n{handler}")) == expected


@pytest.mark.long
@pytest.mark.parametrize(
    ("outer", "expected"),
    [
        ("log.error(f'no {sys.exception()}')", BUG),
        ("traceback.print_exc()", BUG),
        ("log.error('the job failed')", {"rolled back": 2, "the job failed": 2}),
    ],
)
def test_sentence_before_a_raise_never_hides_what_an_outer_handler_logs(tmp_path, outer, expected):
    program = HELPERS + in_handler("log.error('rolled back'); raise", outer=outer)
    assert count(report(tmp_path, program)) == expected


@pytest.mark.long
def test_line_of_a_narrow_outer_handler_replaces_the_sentence_before_a_raise(tmp_path):
    program = in_handler("log.error('rolled back'); raise", outer="log.error(f'no {sys.exception()}')")
    program = program.replace("except Exception:", "except KeyError:")
    assert count(report(tmp_path, HELPERS + program)) == {"no 'grams'": 2}


@pytest.mark.long
def test_log_call_stays_an_error_if_nobody_reports_what_its_handler_raises(tmp_path):
    handlers = {
        "log.error('left out'); raise Refused()": {"left out": 2},
        "log.error('left out'); raise": {"left out": 2},
        "log.error('because of %s', error); raise Refused()": BUG,
    }
    assert count_by_handler(tmp_path, handlers, outer="pass") == handlers


@pytest.mark.long
def test_sentence_counts_each_time_that_one_exception_object_is_raised(tmp_path):
    program = "kept = KeyError('grams')\ndef fail(): raise kept\n"
    program += in_handler("log.error('left out'); raise", call="fail", outer="pass")
    assert count(report(tmp_path, program)) == {"left out": 2}


@pytest.mark.long
@pytest.mark.parametrize(
    ("ending", "is_handled", "has_ended"),
    [("raise Refused()", False, True), ("raise SystemExit(1)", True, False)],
)
def test_logged_exception_is_a_crash_only_if_its_wrapper_is_one(tmp_path, ending, is_handled, has_ended):
    program = f"try: weigh()\nexcept KeyError:\n  log.exception('why')\n  {ending}"
    (record,) = report(tmp_path, HELPERS + program)
    assert (record.get("handled", False), record.get("ended", False)) == (is_handled, has_ended)


@pytest.mark.long
def test_handler_has_the_same_name_with_and_without_from(tmp_path):
    names = set()
    for handler in (
        "raise Refused() from error",
        "raise Refused()",
        "log.error('left out')\nraise Refused()",
    ):
        records = report(tmp_path, HELPERS + in_handler(handler))
        names |= {sign(msgspec.convert(each, ErrorRecord)).name for each in records}
    assert len(names) == 1


WIRE = """
import logging
log = logging.getLogger("wire")
class WireError(Exception):
    pass
def send(encode):
    try: encode()
    except Exception as error:
        {}
        raise WireError("nothing was sent")
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("call", "encode", "expected"),
    [
        ("log.exception('why')", "{}.popitem", "WireError"),
        ("log.error(f'no {error}')", "{}.popitem", "WireError"),
        ("log.error('left out')", "{}.popitem", "WireError"),
        ("log.exception('why')", "weigh", "KeyError"),
    ],
)
def test_handler_of_a_dependency_counts_once_with_a_frame_of_the_program(
    tmp_path, call, encode, expected
):
    (root := tmp_path / "site-packages").mkdir()
    (root / "wire.py").write_text(WIRE.format(call))
    program = f"{HELPERS}sys.path.append({str(root)!r})\nimport wire\nwire.send({encode})"
    (record,) = report(tmp_path, program)
    assert (record["type"], record["count"], record["ended"]) == (expected, 1, True)


POOL = """
import multiprocessing
def work(_):
    try: weigh()
    except KeyError:
        {}
        raise Refused()
try:
    with multiprocessing.get_context("fork").Pool(1) as pool: pool.map(work, [1])
except Refused: {}
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("call", "parent", "expected"),
    [
        ("log.exception('why')", "pass", "KeyError"),
        ("log.exception('why')", "log.exception('failed')", "KeyError"),
        ("log.error('left out')", "pass", "Refused"),
    ],
)
def test_held_report_of_a_worker_arrives_before_its_pool_kills_it(tmp_path, call, parent, expected):
    patient = "import aggregator.client.handover as h\nh.ONCE_SECONDS = h.MINUTE_SECONDS = 60\n"
    assert count(report(tmp_path, HELPERS + patient + POOL.format(call, parent))) == {expected: 1}
