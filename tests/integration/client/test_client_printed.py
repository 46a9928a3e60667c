"""A framework replaces `sys.excepthook`, or prints the exception itself."""

import shlex
import sys

import msgspec
import pytest
import trio

from aggregator.base.limits import SEVERITIES
from aggregator.base.steps import finish
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from node.clock import SystemClock
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run, shell_python
from tests.integration.kit import ingesting

HEAD = """
import io, logging, os, sys, traceback, aggregator
from traceback import print_exception
aggregator.install("mill"{})
def grind():
    return dict()["flour"]
"""
CATCH = "try: grind()\nexcept KeyError as error: "
HINT = "print('\\nSet the environment variable HYDRA_FULL_ERROR=1 for a complete stack trace.', file=sys.stderr)"


def report(folder, code, options="", under_exec=False):
    code = HEAD.format(options) + code
    if under_exec:
        (folder / "mill.py").write_text(code)
        command = [*shlex.split(shell_python()), str(folder / "mill.py")]
        code = f"import sys; from aggregator.reporters.exec.command import run; sys.exit(run({command}))"
    with FakeNode(folder / "ingest.sock") as node:
        run(folder, code, TMPDIR=str(folder))
    assert not list(folder.glob("aggregator-*"))
    return [each for each in node.records for _ in range(each.get("count", 1))]


@pytest.mark.long
@pytest.mark.parametrize(
    "hook",
    [
        "print('oops')",
        "print_exception(*given)",
        "(print_exception(*given), sys.exit(3))",
        "os._exit(1)",
        "logging.critical('crash', exc_info=given)",
        "(logging.critical(f'the mill has crashed: {given[1]!r}'), sys.exit(3))",
    ],
)
@pytest.mark.parametrize("under_exec", [False, True])
def test_crash_counts_once_if_our_hook_was_replaced(tmp_path, hook, under_exec):
    (record,) = report(tmp_path, f"sys.excepthook = lambda *given: {hook}\ngrind()", "", under_exec)
    assert (record["type"], record["ended"]) == ("KeyError", True)


@pytest.mark.parametrize(
    "handler",
    [
        "traceback.print_exc()",
        "kept = error\nprint_exception(kept)",
        "traceback.TracebackException.from_exception(error).print(file=sys.stderr)",
        "traceback.print_exc(); logging.exception('no flour')",
        "traceback.print_exc(); raise",
        "traceback.print_exc(); print('the mill has failed', file=sys.stderr); sys.exit(2)",
        "traceback.print_exc(limit=1)\nraise SystemExit(255)",
        f"print_exception(None, value=error, tb=error.__traceback__.tb_next); {HINT}\nsys.exit(1)",
        "logging.exception('no flour'); sys.exit(1)",
        "logging.error('cannot grind: %s', error); sys.exit(1)",
        "traceback.print_exc(); logging.error(f'cannot grind: {error}')",
    ],
    ids=range(11),
)
@pytest.mark.long
def test_printed_exception_counts_once_also_under_exec(tmp_path, handler):
    (record,) = report(tmp_path, CATCH + handler, under_exec=True)
    assert record["exceptions"][0]["frames"][-1]["function"] == "grind"


@pytest.mark.parametrize("error", ["KeyError('flour')", "RuntimeError('no flour')"])
@pytest.mark.long
def test_printed_exception_does_not_hide_a_later_failure_from_exec(tmp_path, error):
    code = f"error = {error}\ntry: raise error\nexcept Exception: traceback.print_exc(); error or sys.exit(1)\n"
    _, later = report(tmp_path, code + "sys.exit('cannot open the silo')", under_exec=True)
    assert (later["message"], later.get("stack_trace")) == ("cannot open the silo", None)


@pytest.mark.long
def test_further_lines_of_a_printed_message_are_not_a_later_failure(tmp_path):
    code = "try: raise OSError('no flour\\ncannot open the silo')\nexcept OSError: traceback.print_exc()"
    assert len(report(tmp_path, code + "\nsys.exit(1)", under_exec=True)) == 1


@pytest.mark.long
@pytest.mark.parametrize("ending", ["raise", "raise OSError('no bread') from error"])
def test_printing_does_not_change_the_name_of_a_crash(tmp_path, ending):
    code = "def bake():\n  try: grind()\n  except KeyError as error: {}\nbake()"
    (plain,), (printed,) = (
        report(tmp_path, code.format(start + ending)) for start in ("", "traceback.print_exc(); ")
    )
    assert sign(msgspec.convert(printed, ErrorRecord)) == sign(msgspec.convert(plain, ErrorRecord))


@pytest.mark.long
@pytest.mark.parametrize(
    "code",
    [
        CATCH + "traceback.print_exc(file=io.StringIO()); traceback.format_exc()",
        "traceback.print_exc()",
        "logging.warning('%d sacks', 'many')",
        "sys.ps1 = '>>> '\n" + CATCH + "traceback.print_exc()",
        "import code; sys.excepthook = sys.__excepthook__; code.InteractiveInterpreter().runsource('1 / 0')",
        "try: raise KeyboardInterrupt\nexcept BaseException: traceback.print_exc()",
    ],
    ids=range(6),
)
def test_other_tracebacks_are_not_errors(tmp_path, code):
    assert report(tmp_path, code) == []


@pytest.mark.long
def test_failed_test_is_not_a_crash(tmp_path):
    (tmp_path / "test_mill.py").write_text(
        "import traceback\ndef test():\n  try: 1 / 0\n  finally: traceback.print_exc()"
    )
    code = f"import pytest; assert pytest.main(['-s', '{tmp_path}/test_mill.py']) == 1"
    assert report(tmp_path, code) == []


@pytest.mark.long
def test_hooks_turn_printed_exceptions_off_and_on(tmp_path):
    code = CATCH + "traceback.print_exc()"
    assert report(tmp_path, code, ", hooks='main logging'") == []
    assert [each["handled"] for each in report(tmp_path, code, ", hooks='printed'")] == [True]


@pytest.mark.long
def test_traceback_after_a_log_line_about_it_does_not_count_again(tmp_path):
    assert (
        len(report(tmp_path, CATCH + "logging.error(f'cannot grind: {error}'); traceback.print_exc()"))
        == 1
    )


@pytest.mark.parametrize(
    "handler",
    [
        "traceback.print_exc()\nsys.exit(1)",
        "logging.error('cannot grind: %s', error)\nsys.exit(1)",
        "last = error\nlogging.error('giving up: %s', last); aggregator.flush(60); raise last",
    ],
    ids=range(3),
)
@pytest.mark.long
async def test_shown_exception_that_ends_a_job_is_one_crash(tmp_path, handler):
    (tmp_path / "mill.py").write_text(HEAD.format("") + CATCH + handler)
    code = f"from aggregator.reporters.exec.command import run; run([{sys.executable!r}, '{tmp_path}/mill.py'])"
    async with ingesting(tmp_path, clock=SystemClock()) as node:
        await trio.to_thread.run_sync(run, tmp_path, code)
        total = finish(node.counting.ledger.total(node.counting.ledger.signatures()))
    assert (total.count, total.ended, SEVERITIES[total.severity]) == (1, True, "high")
