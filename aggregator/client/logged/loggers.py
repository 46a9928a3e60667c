"""The hooks in `logging`, loguru and structlog. Each hook keeps the line, and reports it if it is an error.

loguru and structlog show DEBUG by default, and their rendered lines contain fields that must not reach an issue. So we
keep only their messages, from the level INFO on. If one library forwards a line to another, only the first library's
hook keeps the line (`logs.FORWARDER`). A line of structlog is read in the logger that receives it (`structlog_calls`).

A line is read after the program's handlers have run, because their filters may mask it (`masking`).

The wrappers repeat their `try` statement, because a shared function would add a frame to the program's stack.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import os
import re
import sys
import time
from types import FunctionType

from aggregator.client.authors.formats import find_author_frame, find_format
from aggregator.client.capture import LINE_CHARS, LogLine
from aggregator.client.hosts.forks import notice_fork
from aggregator.client.ignored import is_complaint
from aggregator.client.job_marks import read_marks
from aggregator.client.log_call import LogCall, find_exception
from aggregator.client.log_fields import USUAL
from aggregator.client.logged.masked_marks import note_loguru_line, note_structlog_line
from aggregator.client.logged.masking import GivenRecord, choose_text, copy_record, read_text
from aggregator.client.logged.structlog_calls import find_structlog_call, read_structlog_line
from aggregator.client.logs import hide_own_frame, replace_method

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import FrameType
    from typing import Any

    from aggregator.client.hooks import Hooks
    from aggregator.client.logged.errors import LoggedErrors

    Finish = Callable[[], None]  # See `LoggedErrors.begin`.

# These loggers only repeat or accompany an error that another logger reports.
REPEATED = ("django.server", "celery.redirected", "vllm.logging_utils.dump_input")
# These loggers may get a substitute for the exception, which Celery can pickle.
SUBSTITUTING = ("celery.app.trace", "celery.worker.request")
# uvicorn logs these right after the exception that has caused them.
UVICORN_SUMMARIES = ("Application startup failed. Exiting.", "Application shutdown failed. Exiting.")
SUMMARY_SECONDS = 10.0
# Temporal logs the exception of a failed activity or workflow only as a warning, which begins with these words.
# The logger's name is not enough, because an activity writes its own warnings to `temporalio.activity`, too.
_FAILURE_WARNINGS = {
    "temporalio.activity": "Completing activity as failed",
    "temporalio.worker._workflow_instance": "Failed activation on workflow",
}
_SERVED_SINKS = "__aggregator_sinks__"  # This key is among the local variables of loguru's `_log`.
# Each method of structlog's own loggers writes lines of this level.
_STRUCTLOG_LEVELS = {
    **dict.fromkeys(("info", "msg", "log"), "INFO"),
    **dict.fromkeys(("warning", "warn"), "WARNING"),
    **dict.fromkeys(("error", "exception"), "ERROR"),
    **dict.fromkeys(("critical", "fatal"), "CRITICAL"),
}


class Loggers:
    """The hooks of one client."""

    def __init__(self, hooks: Hooks, errors: LoggedErrors) -> None:
        self._hooks = hooks
        self._errors = errors
        self._log = hooks.client.log
        self._uvicorn_failed = float("-inf")  # when uvicorn last logged an error, in monotonic seconds
        self.skipped_lines: dict[str, str] = {}  # Each logger has one regular expression.

    def wrap_call_handlers(self, handle: Callable[..., None]) -> Callable[..., None]:
        """Return a replacement for `Logger.callHandlers` that calls `handle`."""

        def call_handlers(logger: logging.Logger, record: logging.LogRecord) -> None:
            given = self._begin_record(record)
            try:
                try:
                    handle(logger, record)
                finally:
                    if given and given.is_stray:
                        self._on_stray_record(record, given)
                    elif given:
                        self._on_record(record, given)
                    if given and given.error:
                        self._errors.resume_exit()
            except BaseException as exception:
                hide_own_frame(exception)
                raise

        return _move_into(logging, call_handlers)

    def _begin_record(self, record: logging.LogRecord) -> GivenRecord | None:
        try:
            given = GivenRecord(record)
            if record.levelno >= logging.ERROR or (record.exc_info and _is_failure_warning(record)):
                given.error, given.is_stray = copy_record(record), record.name == "asyncio"
                given.end_writing = self._errors.await_handlers(
                    functools.partial(_read_texts, record, given.error)
                )
        except Exception:  # The program must be able to log.
            self._count_lost_error(record)
            return None
        return given

    def _count_lost_error(self, record: logging.LogRecord) -> None:
        with contextlib.suppress(Exception):  # A record that was made by hand may have no level.
            if record.levelno >= logging.ERROR:
                self._hooks.guard.count_drop()

    def _on_stray_record(self, record: logging.LogRecord, given: GivenRecord) -> None:
        """An event loop logs a failed task, perhaps within another request. `logs` and `origin` name this method."""
        if not self._hooks.is_set("logging") and given.exc_info:
            self._hooks.capture("asyncio", given.exc_info[1])
        self._on_record(record, given)

    def _on_record(self, record: logging.LogRecord, given: GivenRecord) -> None:
        if given.end_writing:
            given.end_writing()
        if not self._hooks.is_set("logging"):
            return
        try:
            notice_fork()  # A later reset would discard this line together with the lines of the parent.
            text = read_text(record)
            if record.msg is not given.msg or record.args is not given.args:
                text = choose_text(read_text(given), text)
            # The three nearest frames are this method, `call_handlers` and `Logger.handle`.
            if "structlog" in sys.modules and (call := find_structlog_call(depth=4)):
                if record.levelno >= logging.INFO:
                    is_final = "_logger" not in vars(record)  # See `hook_structlog_formatter`.
                    self._keep_structlog_line(call, text, given.levelname, record.name, is_final)
            else:
                author = find_author_frame(depth=4)
                template = find_format(given.msg, record.pathname, author)
                line = LogLine(record.created, given.levelname, record.name, text, template, author)
                self._log.append(line, read_marks(), find_exception(given.exc_info, line.text))
            if given.error and not self._is_noise(given.error, text):
                self._errors.report(_read_record(given.error, record, text))
        except Exception:  # The program must be able to log.
            if given.error:
                self._hooks.guard.count_drop()

    def _is_noise(self, record: logging.LogRecord, text: str) -> bool:
        """Whether a record of level error is about a caller's mistake, or repeats another report."""
        if record.name == "uvicorn.error":
            before, self._uvicorn_failed = self._uvicorn_failed, time.monotonic()
            if text in UVICORN_SUMMARIES and self._uvicorn_failed - before < SUMMARY_SECONDS:
                return True
        if record.name in self.skipped_lines and re.match(self.skipped_lines[record.name], text):
            return True
        if self._hooks.killed_tasks.take(record):
            return True
        return _is_repeated(record) or is_complaint(record.name, text, vars(record))

    def hook_loguru(self, module: Any) -> None:
        """loguru gives each record to one handler for each sink, and any of their filters may mask it.

        No hook runs after the last handler. So the call for the first handler serves all of them, in the same order.
        """
        emit = module.Handler.emit

        def emit_record(handler: Any, record: Any, *args: Any) -> None:
            sinks, is_first = (handler,), False
            if record["level"].no >= logging.INFO and self._hooks.is_set("logging"):
                sinks, is_first = _choose_loguru_sinks(handler)
            given, end_writing = record.get("message"), None
            if is_first and record["level"].no >= logging.ERROR:
                end_writing = self._errors.await_handlers(
                    lambda: (str(given), str(record.get("message")))
                )
            try:
                try:
                    for sink in sinks:
                        emit(sink, record, *args)
                finally:
                    if end_writing:
                        end_writing()
                    if is_first:
                        self._on_loguru_record(record, str(given))
                    if end_writing:
                        self._errors.resume_exit()
            except BaseException as exception:
                hide_own_frame(exception)
                raise

        module.Handler.emit = functools.wraps(emit)(_move_into(module, emit_record))

    def _on_loguru_record(self, record: Any, given: str) -> None:
        text = choose_text(given, record.get("message"))
        try:
            if self._log.length:
                self._keep_loguru_line(record, text)
        except Exception:  # noqa: S110 - The program must be able to log, and `suppress` slows down every line.
            pass
        if record["level"].no >= logging.ERROR:
            with self._hooks.guard:
                self._errors.report(_read_loguru_record(record, text))

    def _keep_loguru_line(self, record: Any, text: str) -> None:
        notice_fork()
        level, logger = record["level"].name, str(record["name"])
        if marks := read_marks():
            note_loguru_line(marks, record["extra"])
        # The four nearest frames are this method, `_on_loguru_record`, `emit_record` and loguru's `_log`.
        if "structlog" in sys.modules and (call := find_structlog_call(depth=5)):
            self._keep_structlog_line(call, text, level)
            return
        file, author = record["file"].path, find_author_frame(depth=5)
        template = find_format(record.get("template"), file, author)
        if template == "" and "template" not in record:
            template = find_format(_read_loguru_call().get("message"), file, author)
        line = LogLine(time.time(), level, logger, text, template, author)
        self._log.append(line, marks, find_exception(record["exception"], line.text))

    def hook_structlog(self, output: Any) -> None:
        """These loggers do not use `logging`. The first one is the default."""
        for logger in (output.PrintLogger, output.WriteLogger, output.BytesLogger):
            for method, level in _STRUCTLOG_LEVELS.items():
                write = getattr(logger, method)
                wrapper = _move_into(output, self._wrap_structlog_method(write, level))
                setattr(logger, method, functools.wraps(write)(wrapper))

    def _wrap_structlog_method(self, write: Callable[..., None], level: str) -> Callable[..., None]:
        def write_line(logger: Any, *args: Any, **kwargs: Any) -> None:
            finish = self._on_structlog_line(args[0] if args else kwargs.get("message"), level)
            try:
                write(logger, *args, **kwargs)
            except BaseException as exception:
                hide_own_frame(exception)
                raise
            finally:
                if finish:
                    finish()

        return write_line

    def _on_structlog_line(self, rendered: object, level: str) -> Finish | None:
        if not self._hooks.is_set("logging"):
            return None
        is_error = level in ("ERROR", "CRITICAL")
        with self._hooks.guard if is_error else contextlib.suppress(Exception):
            notice_fork()
            if call := find_structlog_call(depth=3):
                text = (
                    rendered.decode(errors="replace") if isinstance(rendered, bytes) else str(rendered)
                )
                self._keep_structlog_line(call, text, level)
            if is_error:
                return self._errors.begin(LogCall(str(rendered), "", None, (), {}))
        return None

    def _keep_structlog_line(
        self, call: FrameType, rendered: str, level: str, logger: str = "", is_final: bool = True
    ) -> None:
        try:
            if (marks := read_marks()) and is_final:
                note_structlog_line(marks, rendered)
            if self._log.length and (line := read_structlog_line(call, rendered, level, logger)):
                exc_info = call.f_locals["event_kw"].get("exc_info")
                self._log.append(line, marks, find_exception(exc_info, line.text))
        except Exception:  # noqa: S110 - The error matters more than its line, and `suppress` slows down every line.
            pass


def hook_structlog_formatter(module: Any) -> None:
    """A `ProcessorFormatter` runs its processors on a copy of the record, so only its result shows what they mask."""
    format = module.ProcessorFormatter.format

    def format_record(formatter: Any, record: logging.LogRecord) -> str:
        try:
            rendered = format(formatter, record)
        except BaseException as exception:
            hide_own_frame(exception)
            raise
        if "_logger" in vars(record) and (marks := read_marks()):  # structlog has made the record.
            note_structlog_line(marks, rendered)
        return rendered

    replace_method(module.ProcessorFormatter, "format", _move_into(module, format_record))


def _move_into(module: Any, wrapper: Callable[..., Any]) -> Callable[..., Any]:
    """Return `wrapper` as a function that claims to belong to the module that it hooks.

    A handler may search the stack for the program's log call. loguru's `InterceptHandler` skips the frames of
    `logging` by their file, and structlog's `CallsiteParameterAdder` by their module. Both must skip our frame, too.
    """
    code = wrapper.__code__.replace(co_filename=module.__file__)
    return FunctionType(code, globals() | {"__name__": module.__name__}, closure=wrapper.__closure__)


def _read_texts(*records: logging.LogRecord) -> tuple[str, ...]:
    return tuple(read_text(each)[:LINE_CHARS] for each in records)


def _read_record(given: logging.LogRecord, handled: logging.LogRecord, text: str) -> LogCall:
    """The call keeps its format and its exception. Its own fields have the values that the filters have left."""
    template = given.msg if given.args and isinstance(given.msg, str) else ""
    exc_info = given.exc_info
    if exc_info and given.name in SUBSTITUTING:
        exc_info = sys.exc_info()[1] or exc_info
    fields = vars(given)
    for name in fields.keys() - USUAL:
        fields[name] = getattr(handled, name, None)
    call = LogCall(text, template, exc_info, given.args, fields)
    call.logger = given.name
    if template and handled.msg is not given.msg:  # A filter may have masked a part of an f-string.
        call.set_format(template, is_filled=True)
    call.read_adapter(given.msg)
    return call


def _choose_loguru_sinks(handler: Any) -> tuple[Sequence[Any], bool]:
    """Return the handlers that get the record now, and whether the library should read it afterwards."""
    call = _read_loguru_call()
    if _SERVED_SINKS in call:  # On a frame's variables, a failed `get` takes much longer.
        return () if handler in call[_SERVED_SINKS] else (handler,), False
    sinks = list(getattr(call.get("core"), "handlers", {}).values())
    if handler not in sinks:  # Another thread may have removed it meanwhile.
        sinks = [handler]
    call[_SERVED_SINKS] = sinks
    return sinks, True


def _read_loguru_call() -> dict[str, Any]:
    """Return the variables of the function that has made the record. Before loguru 0.8, only it has the template."""
    frame = sys._getframe(2)  # pyright: ignore[reportPrivateUsage] - `inspect` takes 10 ms to import
    while frame.f_back is not None and frame.f_code.co_name != "_log":
        frame = frame.f_back
    return frame.f_locals if frame.f_code.co_name == "_log" else {}


def _read_loguru_record(record: Any, text: str) -> LogCall:
    """`text` is the message, as the patchers and filters have left it."""
    call = _read_loguru_call()
    given, keywords = call.get("message", text), call.get("kwargs", {})
    arguments = (*call.get("args", ()), *keywords.values())
    fields = {  # They have the names that `logging` gives them.
        "msg": call.get("message"),
        "levelno": record["level"].no,
        "funcName": record.get("function"),
        "lineno": record.get("line"),
    }
    extra = {**record.get("extra", {}), **fields}
    logged = LogCall(text, "", record["exception"], arguments, extra)
    logged.logger = str(record.get("name"))
    # Keywords may be mere fields. The markup of colours is replaced like a gap.
    format = given if isinstance(given, str) else ""
    is_filled = (
        call.get("args") or (keywords and "{" in format) or (call.get("colors") and "</" in format)
    )
    logged.set_format(given, bool(is_filled))
    if format and format in text and not (is_filled or logged.template):
        logged.message = format[:LINE_CHARS]  # A patcher may have added an id to an f-string.
    return logged


def _is_failure_warning(record: logging.LogRecord) -> bool:
    start = _FAILURE_WARNINGS.get(record.name)
    # Temporal logs a failure that the program has declared benign with the same words, at the level DEBUG.
    return start is not None and record.levelno == logging.WARNING and str(record.msg).startswith(start)


def _is_repeated(record: logging.LogRecord) -> bool:
    """Whether another record or another process reports this error."""
    if record.process not in (None, os.getpid()) or record.name in REPEATED:
        return True
    if "dagster_event" in vars(record):  # Dagster sums up a run after it has logged each failed step.
        return " failed. Steps failed: " in str(record.msg)
    if record.name == "dagster":  # Dagster also logs each step that it skips after a failure.
        return "Dependencies for step " in (text := str(record.msg)) and text.endswith("Not executing.")
    if record.name == "vllm.entrypoints.launcher":
        return "is already dead" in str(record.msg)
    return record.name == "django.request" and not record.exc_info  # the program answers 500 on purpose
