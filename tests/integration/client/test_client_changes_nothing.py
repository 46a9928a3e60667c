"""A program behaves with the library as it does without it."""

import textwrap

import pytest

from tests.integration.client import handlers
from tests.integration.client.reports import count, report
from tests.integration.fake_node import FakeNode
from tests.integration.programs import run

NOTICE = "An error occurred and has been automatically reported"


def run_twice(folder, program, **variables):
    """Return the results without the library and with it."""
    return run(folder, program, AGGREGATOR_DISABLED="1"), run_watched(folder, program, **variables)


def run_watched(folder, program, **variables):
    with FakeNode(folder / "ingest.sock") as node:
        watched = run(folder, program, **variables)
    assert node.records, watched.stderr
    return watched


def split_cases(output):
    return dict(case.split("\n", 1) for case in output.split("# ")[1:])


def test_handlers_observe_the_same_with_and_without_the_library(tmp_path):
    """This takes several seconds, because it runs about a thousand different handlers three times."""
    program = handlers.write_program()
    alone = run(tmp_path, program, AGGREGATOR_DISABLED="1")
    expected = split_cases(alone.stdout)
    assert len(expected) == program.count("\nplay("), alone.stderr
    for variables in ({}, {"WITH_VARIABLES": "1"}):
        watched = run_watched(tmp_path, program, **variables)
        found = split_cases(watched.stdout)
        for name, observed in expected.items():
            assert found.get(name) == observed, (name, variables)
        assert (watched.returncode, watched.stderr) == (alone.returncode, alone.stderr)


@pytest.mark.parametrize(
    ("ending", "status"),
    [
        ("raise", 1),
        pytest.param("raise Refused()", 1, marks=pytest.mark.long),
        pytest.param("sys.exit(3)", 3, marks=pytest.mark.long),
        # The program's log handler fails, so the traceback passes through our hook.
        pytest.param(
            "forwarded.handlers[0].emit = fail; forwarded.error('no')", 1, marks=pytest.mark.long
        ),
    ],
)
def test_program_ends_with_the_same_status_and_traceback(tmp_path, ending, status):
    handler = f"try: fail()\nexcept Failure:\n  log.error('no batch')\n  {ending}\n"
    alone, watched = run_twice(tmp_path, handlers.HEAD + handler)
    assert (alone.returncode, watched.returncode) == (status, status)
    assert watched.stderr.partition(NOTICE)[0] == alone.stderr


@pytest.mark.long
def test_variables_survive_a_log_call_of_a_tracer_of_eval_or_of_a_module(tmp_path):
    program = handlers.HEAD + textwrap.dedent("""
        def trace(frame, event, argument):
            if frame.f_code.co_name == "serve":
                log.info("traced")
                return trace
        def serve(environ, start_response):
            size = 512
            exec("half = size // 2", None, sys._getframe().f_locals)
            log.error("no batch")
            print(size, environ, eval("log.info('in eval') or (size, half)", None, sys._getframe().f_locals))
        serve({}, None)
        for hook in (sys.settrace, sys.setprofile):
            hook(trace)
            serve({}, None)
            hook(None)
        class Model:
            layers = 4
            try: fail()
            except Failure: log.exception("no model")
            print(layers)
    """)
    alone, watched = run_twice(tmp_path, program, WITH_VARIABLES="1")
    assert alone.stdout.count("512 {} (512, 256)") == 3, alone.stderr
    assert (watched.stdout, watched.stderr) == (alone.stdout, alone.stderr)


@pytest.mark.long
def test_stack_trace_from_a_log_handler_has_no_frame_of_the_library(tmp_path):
    (record,) = report(tmp_path, """
        class Scale(logging.Handler):
            def emit(self, record):
                try: weigh()
                except KeyError as error:
                    logging.getLogger("scale").error(f"no {error}")
                    raise
        log.addHandler(Scale())
        log.warning("the belt is slow")
    """)  # fmt: skip
    modules = {each["module"] for each in record["exceptions"][0]["frames"]}
    assert modules == {"__main__", "logging"}


@pytest.mark.long
def test_function_that_names_vars_keeps_its_request_log_and_the_name_of_its_error(tmp_path):
    (record,) = report(tmp_path, """
        class Audit(logging.Logger):
            def complain(self, text):
                self.error(text, extra={"level": vars(self)["level"]})
        def app(environ, start_response):
            log.warning("serving %(environ)s" % locals())
            if environ == "Bob": Audit("audit").complain("no parcel")
        app("Ann", None)
        app("Bob", None)
    """)  # fmt: skip
    assert [line.partition(": ")[2] for line in record["logs"]] == ["serving Bob", "no parcel"]
    assert record["exceptions"][0]["frames"][0]["function"] == "app"


@pytest.mark.long
def test_variables_of_a_function_that_names_locals_are_sent(tmp_path):
    (record,) = report(tmp_path, """
        def pack(parcel): weigh()
        def render(page): pack(7); return locals()
        render("cart")
    """, ", with_variables=True")  # fmt: skip
    found = {each["function"]: each.get("variables") for each in record["exceptions"][0]["frames"]}
    assert found["pack"] == {"parcel": "7"}
    assert found["render"] == {"page": "'cart'"}


@pytest.mark.long
@pytest.mark.parametrize(
    "failure",
    [
        "raise kept",
        "raise kept.with_traceback(None)",
        "kept.__traceback__ = None; raise kept",
        "future.result()",
    ],
)
def test_stored_exception_counts_once_for_each_catch_although_its_traceback_is_not_kept(
    tmp_path, failure
):
    records = report(tmp_path, f"""
        import asyncio
        kept = KeyError("grams")
        def load(future): {failure}
        def serve(future):
            for _ in range(20):
                try: load(future)
                except KeyError:
                    for logger in (log, logging.root): logger.exception("no model")
        async def main():
            future = asyncio.get_running_loop().create_future()
            future.set_exception(kept)
            serve(future)
        asyncio.run(main()) if "future" in {failure!r} else serve(None)
    """)  # fmt: skip
    assert count(records) == {"KeyError": 20}


CALL_SITE = """
import logging, sys, aggregator, loguru, structlog
from structlog.processors import CallsiteParameter, CallsiteParameterAdder, KeyValueRenderer
aggregator.install("shop")
site = CallsiteParameterAdder([CallsiteParameter.FUNC_NAME], additional_ignores=["loguru"])
first = KeyValueRenderer(key_order=["func_name"])
handler = logging.StreamHandler(sys.stdout)
handler.setFormatter(structlog.stdlib.ProcessorFormatter(processors=[site, first]))
logging.basicConfig(level=logging.INFO, handlers=[handler])
through_logging = structlog.wrap_logger(
    logging.getLogger(), [structlog.stdlib.ProcessorFormatter.wrap_for_formatter]
)
loguru.logger.remove()
loguru.logger.add(structlog.wrap_logger(None, [site, first]).info)
def ship():
    through_logging.info("the parcel has left")
    loguru.logger.error("the parcel is lost")
ship()
"""


def test_structlog_names_the_same_caller_with_and_without_the_library(tmp_path):
    for ran in run_twice(tmp_path, CALL_SITE):
        assert [line.split()[0] for line in ran.stdout.splitlines()] == ["func_name='ship'"] * 2, (
            ran.stderr
        )


MARKS = """
import asyncio, contextvars, copy, gc, inspect, json, logging, pickle, traceback, weakref
import aggregator, loguru, structlog
from structlog.contextvars import bind_contextvars, bound_contextvars, clear_contextvars, reset_contextvars
early = loguru.logger.contextualize(task="early")
aggregator.install("shop")
gc.disable()
loguru.logger.remove()
loguru.logger.add(print, format="{message} {extra}")
render = structlog.processors.JSONRenderer(sort_keys=True)  # The order of context variables is random.
structlog.configure(processors=[structlog.contextvars.merge_contextvars, render])
class Parcel:
    def __repr__(self): print("shown"); return "parcel"
    def __eq__(self, other): print("compared"); return False
class Refused(Exception):
    def __init__(self, code=0): self.code = code
def refuse(parcel):
    loguru.logger.info("weighed")
    structlog.get_logger().info("labelled")
    logging.warning("late")
    raise Refused(409)
for job in (loguru.logger.contextualize, bound_contextvars, lambda **_: aggregator.scope(user=7)):
    parcel = Parcel()
    reference = weakref.ref(parcel)
    try:
        with job(task="ship", parcel=parcel, batch={"parcels": [parcel]}): refuse(parcel)
    except Refused as error:
        print(traceback.format_exc(), vars(error), json.dumps(vars(error)), Refused(**vars(error)).code)
        print(pickle.loads(pickle.dumps(error)).__dict__, copy.deepcopy(error).__dict__)
        print(b"aggregator" in pickle.dumps(error))
    del parcel
    print(reference() is None)
try: early(refuse)(None)
except Refused: print(traceback.format_exc())
block, tokens = loguru.logger.contextualize(task="moved"), bind_contextvars(task="moved")
block.__enter__()
def leave(): block.__exit__(None, None, None)
for end in (leave, lambda: reset_contextvars(**tokens), lambda: clear_contextvars(1)):
    try: contextvars.Context().run(end)
    except (TypeError, ValueError) as error: print(traceback.format_tb(error.__traceback__), type(error))
print(inspect.signature(clear_contextvars), clear_contextvars(), structlog.contextvars.get_contextvars())
aggregator.report("the belt is slow")
"""


def test_marks_of_a_job_change_neither_output_nor_exceptions_nor_lifetimes(tmp_path):
    alone, watched = run_twice(tmp_path, MARKS)
    assert alone.returncode == 0, alone.stderr
    assert (watched.stdout, watched.stderr) == (alone.stdout, alone.stderr)


# `Future.result` raises in another line if it has had to wait, so the program decides which of its calls wait.
FUTURES = """
import gc, sys, threading, time, traceback, weakref, aggregator
aggregator.install("shop")
from concurrent.futures import Future, ThreadPoolExecutor
gc.disable()
class Parcel: pass
def weigh(parcel): raise KeyError("grams")
def weigh_when_awaited():
    while sys._current_frames()[threading.main_thread().ident].f_code.co_name != "wait": time.sleep(0.001)
    weigh(0)
with ThreadPoolExecutor(1) as pool:
    parcels = [Parcel(), Parcel()]
    read, unread = [pool.submit(weigh, each) for each in parcels]
    mapped = pool.map(weigh, [0])
    pool.submit(int).result()  # The only thread has now finished all earlier tasks.
    for call in (read.result, lambda: list(mapped), lambda: pool.submit(weigh_when_awaited).result()):
        try: call()
        except KeyError as error: print(traceback.format_exc(), vars(error))
print(type(unread), repr(unread).split()[3:], unread.done(), read.cancel())
references = [weakref.ref(each) for each in (read, unread, *parcels)]
del read, unread, parcels, call
print([each() is None for each in references])
pending = Future()
pending.add_done_callback(lambda _: sys.exit(3))
try: pending.cancel()
except SystemExit: print(traceback.format_exc(), pending.cancelled())
"""
DESCRIPTORS = """
import os, subprocess, sys, aggregator
aggregator.install("shop")
print([os.open(os.devnull, os.O_RDONLY) for _ in range(3)], flush=True)
subprocess.run(["ls", "/proc/self/fd"], close_fds=False)
os.closerange(3, 256)
files = [os.open(os.devnull, os.O_RDONLY) for _ in range(30)]
def check():
    print(files, all(os.path.samestat(os.fstat(each), os.stat(os.devnull)) for each in files), flush=True)
if not os.fork():
    check()
    os._exit(0)
os.wait()
aggregator.report("the belt is slow")
aggregator.client.api.uninstall()
check()
"""


@pytest.mark.parametrize("program", [FUTURES, DESCRIPTORS], ids=["futures", "descriptors"])
def test_futures_and_descriptors_behave_the_same_with_and_without_the_library(tmp_path, program):
    alone, watched = run_twice(tmp_path, program)
    assert (alone.returncode, alone.stderr) == (0, "")
    assert (watched.returncode, watched.stdout, watched.stderr) == (0, alone.stdout, "")
