"""A caught exception is the error, even if the line about it has no stack trace."""

import textwrap

from tests.integration.client.reports import count, report

BUG, LINE = {"KeyError": 1}, {"no 'grams'": 1}
TELL = "log.error(f'no {error}')"
HELPERS = """
import contextlib, loguru, structlog
def stop(): raise KeyboardInterrupt("grams")
def time_out(): raise TimeoutError("grams")
def give_up(): raise EOFError
def tell(error): log.error(f"no {error}")
def play(case, work):
    with aggregator.scope(case=case):
        try: work()
        except Exception: log.exception("the job has failed")
        except SystemExit: pass
    aggregator.flush(60)
"""
# Each key has the call that fails, and the clauses that follow it.
HANDLERS = {
    ("weigh", f"except Exception as error: {TELL}"): BUG,
    ("weigh", "except BaseException as error: log.error(repr(error))"): BUG,
    ("weigh", "except: log.error(f'no {sys.exception()}')"): BUG,
    ("weigh", "except OSError: pass\nexcept: log.error(f'no {sys.exception()}')"): BUG,
    ("weigh", "except Exception as error: tell(error)"): BUG,
    ("weigh", "except Exception as error: loguru.logger.error(f'no {error}')"): BUG,
    ("weigh", "except Exception as error: structlog.get_logger().error(f'no {error}')"): BUG,
    ("weigh", f"except Exception as error: {TELL}; log.error('left out')"): BUG,
    ("weigh", f"except Exception as error: {TELL}; sys.exit(1)"): BUG,
    ("weigh", f"except Exception as error: {TELL}; raise SystemExit(1)"): BUG,
    ("weigh", f"except Exception as error: {TELL}; raise"): BUG,
    ("weigh", f"except Exception as error:\n {TELL}\n if log: raise OSError() from error"): BUG,
    ("weigh", f"except Exception as error:\n try: int('')\n except ValueError: pass\n {TELL}"): BUG,
    ("give_up", f"except Exception as error: {TELL}"): {"EOFError": 1},
    ("give_up", "except Exception as error: log.error(repr(error))"): {"EOFError": 1},
    ("give_up", f"except Exception as error: {TELL}; raise"): {"EOFError": 1},
    # The rule does not apply to the remaining handlers.
    ("give_up", "except Exception: log.error('left out')"): {"left out": 1},
    ("give_up", "except Exception as error: log.error(f'a {type(error).__name__}')"): {"a EOFError": 1},
    ("weigh", "except Exception as error: log.error(f'a {type(error).__name__}')"): {"a KeyError": 1},
    ("weigh", f"except Exception as error: {TELL}; raise OSError() from error"): {"OSError": 1},
    ("weigh", f"except KeyError as error: {TELL}"): LINE,
    ("weigh", f"except (KeyError, OSError) as error: {TELL}\nexcept Exception: pass"): LINE,
    ("weigh", f"except KeyError as error:\n with contextlib.nullcontext(): pass\n {TELL}"): LINE,
    ("weigh", f"except KeyError as error:\n try: int('')\n except Exception: pass\n {TELL}"): LINE,
    ("weigh", "except Exception: log.error('left out')"): {"left out": 1},
    ("weigh", "except Exception as error: log.warning(f'no {error}')"): {},
    ("stop", f"except BaseException as error: {TELL}"): {"no grams": 1},
    ("time_out", f"except Exception as error: {TELL}"): {},
}

MILL = """
import json, logging, loguru, mailer, types
log = logging.getLogger("mill")
def say(): log.error("the step has failed")
def wrap(step):
    try: step()
    except Exception as error: raise RuntimeError("a step") from error
def run(step, then=say):
    try: step()
    except BaseException: then()
def run_wrapped(step, raises=False):
    try: wrap(step)
    except RuntimeError as error:
        say()
        if raises: raise error.__cause__
def run_and_raise(step):
    try: step()
    except Exception:
        log.error("the step has failed")
        raise
def run_and_say(step):
    try: step()
    except Exception:
        say()
        raise
def run_all(*steps):
    errors = []
    for step in steps:
        try: step()
        except Exception as error: errors.append(error)
    raise ExceptionGroup("steps", errors)
def quote():
    try: raise OSError("the disk")
    except OSError as error: log.error(f"no space on {error}")
def say_with_loguru(): loguru.logger.error("the step has failed")
def load(): json.loads("")
def generate(): eval("1 / 0")
def sum_up(): log.error('Execution of run for "a" failed. Steps failed: []', extra={"dagster_event": 1})
def run_step(step, key, raises=False):
    try: wrap(step)
    except RuntimeError as error:
        error.user_exception = error.__cause__
        event = types.SimpleNamespace(step_key=key)
        log.error(f'Execution of step "{key}" failed.', extra={"dagster_event": event})
        if raises: raise error.user_exception
def skip(): logging.getLogger("dagster").error("Dependencies for step b failed: ['a']. Not executing.")
"""
MAILER = "import logging\ndef send(): logging.error('no mail was sent')"
SENTENCE = {"the step has failed": 1}
STEPS = {
    "mill.run(weigh)": BUG,
    "mill.run(weigh, mill.say_with_loguru)": BUG,
    "mill.run_wrapped(weigh); mill.skip(); mill.sum_up()": BUG,
    "mill.run_wrapped(weigh, raises=True)": BUG,
    "mill.run_and_raise(weigh)": BUG,
    "mill.run_and_say(weigh)": BUG,
    "mill.run(functools.partial(mill.run_all, mill.load, weigh))": {"ExceptionGroup": 1},
    "mill.run(time_out)": {},
    # The rule does not apply to the remaining calls.
    "mill.run(stop)": SENTENCE,
    "mill.run(mill.load)": SENTENCE,
    "mill.run(mill.generate)": SENTENCE,
    "mill.run(aggregator.scope(job=1)(mill.load))": SENTENCE,
    "mill.run(weigh, lambda: mill.say())": SENTENCE,
    "mill.run(weigh, mailer.send)": {"no mail was sent": 1},
    "mill.quote()": {"no space on the disk": 1},
}

ACTIVITY, WORKFLOW = "temporalio.activity", "temporalio.worker._workflow_instance"
WARNINGS = {
    (ACTIVITY, "warning('Completing activity as failed ({})', exc_info=True)"): BUG,
    (WORKFLOW, "warning('Failed activation on workflow Export with ID 7', exc_info=error)"): BUG,
    (ACTIVITY, "debug('Completing activity as failed', exc_info=True)"): {},
    (ACTIVITY, "warning('the scale is slow', exc_info=True)"): {},
    ("shop", "warning('Completing activity as failed', exc_info=True)"): {},
}


def play(folder, bodies, head=""):
    """Run each body as a function of one program. Return the records of each, under the key of its body."""
    program = HELPERS + head
    for number, body in enumerate(bodies.values()):
        program += f"def work():\n{textwrap.indent(body, ' ')}\nplay({number}, work)\n"
    records = report(folder, program, ", ignore=[TimeoutError]")
    return {
        key: [each for each in records if each["context"]["tags"]["case"] == str(number)]
        for number, key in enumerate(bodies)
    }


def count_each(found):
    return {key: count(records) for key, records in found.items()}


def test_only_a_handler_that_catches_everything_reports_the_exception_whose_text_it_logs(tmp_path):
    found = play(tmp_path, {(call, clauses): f"try: {call}()\n{clauses}" for call, clauses in HANDLERS})
    assert count_each(found) == HANDLERS
    (record,) = next(iter(found.values()))
    assert (record["handled"], record["context"]["logged"]) == (True, "no 'grams'")


def test_error_line_of_a_dependency_reports_the_exception_that_left_the_program(tmp_path):
    (root := tmp_path / "site-packages").mkdir()
    (root / "mill.py").write_text(MILL)
    (root / "mailer.py").write_text(MAILER)
    head = f"sys.path.append({str(root)!r})\nimport functools, mailer, mill\n"
    found = play(tmp_path, {step: step for step in STEPS}, head)
    assert count_each(found) == STEPS
    # The exception that was raised again has the frames of its callers, as it has without the line.
    (raised,) = found["mill.run_and_raise(weigh)"]
    assert raised["exceptions"][0]["frames"][0]["function"] == "play"


def test_own_failures_of_dagster_are_told_apart_by_their_exception_and_step(tmp_path):
    (root := tmp_path / "site-packages").mkdir()
    (root / "mill.py").write_text(MILL)
    (root / "mailer.py").write_text(MAILER)
    steps = {
        "mill.load, 'read[berlin]'": [("JSONDecodeError", ["{{ default }}", "dagster", "read"])],
        "mill.load, 'store', raises=True": [("JSONDecodeError", ["{{ default }}", "dagster", "store"])],
        "mill.generate, 'read'": [("ZeroDivisionError", ["{{ default }}", "dagster", "read"])],
        "weigh, 'read'": [("KeyError", None)],
    }
    head = f"sys.path.append({str(root)!r})\nimport mill\n"
    found = play(tmp_path, {step: f"mill.run_step({step})" for step in steps}, head)
    assert {
        step: [(each["type"], each.get("fingerprint")) for each in found[step]] for step in steps
    } == steps


def test_only_the_warnings_of_temporal_about_a_failure_are_errors(tmp_path):
    body = "try: weigh()\nexcept KeyError as error: logging.getLogger({!r}).{}"
    found = play(tmp_path, {key: body.format(*key) for key in WARNINGS}, "logging.root.setLevel(1)\n")
    assert count_each(found) == WARNINGS
