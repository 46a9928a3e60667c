"""One failure is one error, however many log calls, lines and requests tell of it."""

import textwrap

import msgspec
import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.integration.client.reports import count, report

ONE, SENTENCE = {"KeyError": 2}, {"left out": 2}
HELPERS = """
def tell(error):
    log.error("left out")
    log.error("why", exc_info=error)
class messages:
    error = len
def clean_up():
    log.error("cannot clean up")
def show():
    log.exception("why")
"""
HANDLERS = {
    "log.error('left out'); log.exception(error)": ONE,
    "log.error('left out'); log.error(traceback.format_exc())": ONE,
    "log.error(f'no {error}'); traceback.print_exc()": ONE,
    "log.error('left out'); log.error('again'); log.error('why', exc_info=True)": ONE,
    "log.error('left out'); log.error('because of %s', error)": ONE,
    "log.error('left out'); print(traceback.format_exc())": ONE,
    "text = traceback.format_exc(); log.error('left out'); log.error(text)": ONE,
    "log.error('left out')\nfor line in traceback.format_exc().splitlines(): log.error(line)": ONE,
    "log.error('left out')\nif attempt: log.exception('late')\nelse: log.exception('early')": ONE,
    "log.exception('why'); log.error('left out')": ONE,
    "traceback.print_exc(); log.error('left out')": ONE,
    "show(); log.error('left out')": ONE,
    "tell(error)": ONE,
    "log.error('left out'); log.error('%s', 'late' if attempt else 'early', exc_info=True)": ONE,
    "log.error('left out'); log.debug('why', exc_info=True)": SENTENCE,
    "log.error('left out'); log.warning('done', exc_info=False)": SENTENCE,
    "log.error('left out'); messages.error(f'sorry: {error}')": SENTENCE,
    "log.error('left out')": SENTENCE,
    "log.error(f'no {error}')": {"no 'grams'": 2},
    "log.error('left out'); kept = traceback.format_exc()": SENTENCE,
    "log.error('left out')\nif attempt > 5: log.exception('late')": SENTENCE,
    "if attempt < 5: log.error('left out'); continue\nlog.exception('late')": SENTENCE,
    "log.error('left out')\ntry: pass\nexcept OSError: log.exception('other')": SENTENCE,
    "clean_up(); log.exception('why')": ONE | {"cannot clean up": 2},
    "log.exception('why'); clean_up()": ONE | {"cannot clean up": 2},
}


def in_handler(handler, number=0):
    return (
        f"def work_{number}():\n  for attempt in range(2):\n    try: weigh()\n    except KeyError as error:\n"
        f"{textwrap.indent(handler, ' ' * 6)}\n"
        f"    except OSError: log.exception('another clause')\n"
        f"with aggregator.scope(case={number}): work_{number}()\naggregator.flush(60)\n"
    )


def test_log_calls_of_one_handler_are_one_error_only_if_the_exception_is_among_them(tmp_path):
    program = HELPERS + "".join(in_handler(each, number) for number, each in enumerate(HANDLERS))
    records = report(tmp_path, program)
    found = {
        handler: count(each for each in records if each["context"]["tags"]["case"] == str(number))
        for number, handler in enumerate(HANDLERS)
    }
    assert found == HANDLERS


@pytest.mark.long
def test_error_has_the_name_of_a_plain_logged_exception_and_keeps_the_first_sentence(tmp_path):
    both, plain = (
        report(tmp_path, in_handler(handler))[0]
        for handler in ("log.error('left out'); log.exception(error)", "log.exception('why')")
    )
    assert sign(msgspec.convert(both, ErrorRecord)) == sign(msgspec.convert(plain, ErrorRecord))
    assert both["context"]["logged"] == "left out"


@pytest.mark.long
@pytest.mark.parametrize("ending", ["pass", "raise"])
def test_first_sentence_is_not_held_back(tmp_path, ending):
    patient = "import aggregator.client.queue as queue, time; queue.HOLD_SECONDS = 600\n"
    sent = "while not aggregator.statistics()['acknowledged']: time.sleep(0.01)"
    handler = f"log.error('left out')\n{sent}\nimport os; os.kill(os.getpid(), 9)\nlog.exception(error)\n{ending}"
    assert count(report(tmp_path, patient + in_handler(handler))) == {"KeyError": 1}


@pytest.mark.long
def test_sentence_and_exception_that_end_the_program_count_once(tmp_path):
    records = report(tmp_path, in_handler("log.error('left out'); log.exception(error); raise"))
    assert count(records) == {"KeyError": 1}


@pytest.mark.long
def test_sentence_of_an_outer_handler_or_after_the_block_stays_an_error(tmp_path):
    program = """
        def pack():
            try: weigh()
            except KeyError:
                log.exception("why")
                raise
        try: pack()
        except KeyError: log.error("left out")
        log.error("the belt has stopped")
    """
    assert count(report(tmp_path, program)) == {"KeyError": 1, "left out": 1, "the belt has stopped": 1}


@pytest.mark.long
def test_sentence_about_a_stop_stays_an_error(tmp_path):
    program = """
        try: sys.exit(3)
        except SystemExit:
            log.error("left out")
            traceback.print_exc()
            log.error("the belt has stopped")
    """
    assert count(report(tmp_path, program)) == {"left out": 1, "the belt has stopped": 1}


# The development tools have neither Django nor rich. `make compatibility` runs the real ones.
DJANGO = """
import sys
class CommandError(Exception):
    returncode = 1
class OutputWrapper:
    def write(self, text): print(text, file=sys.stderr)
def run_from_argv(handle):
    try: handle()
    except CommandError as error:
        OutputWrapper().write(f"CommandError: {error}")
        sys.exit(error.returncode)
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("handler", "expected"),
    [
        ("raise CommandError('no feed')", {"CommandError": 1}),
        ("log.exception('why'); raise CommandError('no feed')", {"KeyError": 1}),
        ("log.exception('why'); raise CommandError('no feed') from error", {"KeyError": 1}),
    ],
)
def test_command_error_that_ends_a_command_of_django_counts_once(tmp_path, handler, expected):
    (folder := tmp_path / "django/core/management").mkdir(parents=True)
    (folder / "base.py").write_text(DJANGO)
    program = f"""
        from django.core.management.base import CommandError, run_from_argv
        def handle():
            try: weigh()
            except KeyError as error: {handler}
        run_from_argv(handle)
    """
    assert count(report(tmp_path, program)) == expected


@pytest.mark.long
def test_traceback_that_rich_draws_counts_unless_a_log_handler_draws_it(tmp_path):
    (tmp_path / "rich").mkdir()
    (tmp_path / "rich/traceback.py").write_text(
        "class Traceback:\n    @classmethod\n    def extract(cls, exc_type, exc_value, traceback): pass\n"
    )
    (tmp_path / "rich/logging.py").write_text(
        "from rich.traceback import Traceback\ndef emit(info): Traceback.extract(*info)\n"
    )
    program = """
        from rich.logging import Traceback, emit
        try: weigh()
        except KeyError: Traceback.extract(*sys.exc_info())
        try: 1 / 0
        except ZeroDivisionError: emit(sys.exc_info())
    """
    assert count(report(tmp_path, program)) == {"KeyError": 1}


REDIRECT = """
class ToLog:
    def write(self, text):
        for line in text.splitlines():
            log.error(line)
    def flush(self): pass
logging.basicConfig(stream=sys.stdout)
sys.stderr = ToLog()
sys.stderr.write("no paper")
"""


@pytest.mark.long
@pytest.mark.parametrize(
    "failure",
    [
        "weigh()",
        "sys.excepthook = lambda *crash: sys.__excepthook__(*crash); weigh()",
        "import threading; threading.Thread(target=weigh).start()",
        "import multiprocessing; multiprocessing.get_context('fork').Process(target=weigh).start()",
        "class Scale:\n  def __del__(self): weigh()\nScale()",
        "try: weigh()\nexcept KeyError: traceback.print_exc()",
        "try: weigh()\nexcept KeyError: print(traceback.format_exc(), file=sys.stderr)",
    ],
    ids=["crash", "other hook", "thread", "child", "unraisable", "print_exc", "format_exc"],
)
def test_traceback_on_a_redirected_standard_error_counts_once(tmp_path, failure):
    assert count(report(tmp_path, REDIRECT + failure)) == {"no paper": 1, "KeyError": 1}


@pytest.mark.parametrize(
    ("message", "expected"),
    [("traceback.format_exc()", {"KeyError": 1}), ("''", {"Application startup failed. Exiting.": 1})],
)
@pytest.mark.long
def test_closing_sentence_of_uvicorn_counts_only_if_nothing_came_before(tmp_path, message, expected):
    program = f"""
        import uvicorn
        async def app(scope, receive, send):
            await receive()
            try: weigh()
            except KeyError: await send({{"type": "lifespan.startup.failed", "message": {message}}})
        uvicorn.run(app, host="127.0.0.1", port=0)
    """
    assert count(report(tmp_path, program)) == expected


SHARED = """
import asyncio
async def load():
    weigh()
async def answer(model):
    try: await model
    except KeyError:
        {}
async def serve(model):
    try: await answer(model)
    except KeyError:
        await asyncio.sleep(0)
        log.exception("request failed")
async def main():
    model = asyncio.ensure_future(load())
    for _ in range(20):
        await asyncio.create_task(serve(model))
asyncio.run(main())
"""


@pytest.mark.long
@pytest.mark.parametrize(
    "handler",
    [
        "log.exception('no')",
        "raise",
        "log.exception('no'); raise",
        "log.error('no'); log.exception('why')",
        "aggregator.capture()",
    ],
)
def test_each_request_that_awaits_one_failed_task_counts_once_under_one_name(tmp_path, handler):
    records = report(tmp_path, SHARED.format(handler))
    assert count(records) == {"KeyError": 20}
    assert len({sign(msgspec.convert(each, ErrorRecord)).name for each in records}) == 1


@pytest.mark.long
def test_exception_that_passes_one_decorator_in_two_threads_counts_once(tmp_path):
    program = """
        from concurrent.futures import ThreadPoolExecutor
        def logged(work):
            try: return work()
            except KeyError:
                log.exception("failed")
                raise
        with ThreadPoolExecutor() as pool:
            logged(pool.submit(logged, weigh).result)
    """
    assert count(report(tmp_path, program)) == {"KeyError": 1}
