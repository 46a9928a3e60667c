"""The hook in `logging`."""

from __future__ import annotations

import contextlib
import logging
import os
import re
import sys
import time

from aggregator.client.authors.formats import find_format
from aggregator.client.capture import LogLine
from aggregator.client.hosts.forks import notice_fork
from aggregator.client.ignored import is_complaint
from aggregator.client.log_call import find_exception

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from aggregator.client.hooks import Hooks

# These loggers only repeat or accompany an error that another logger reports.
REPEATED = ("django.server", "celery.redirected", "vllm.logging_utils.dump_input")
# these loggers may get a substitute for the exception, which Celery can pickle
SUBSTITUTING = ("celery.app.trace", "celery.worker.request")
# uvicorn logs these right after the exception that has caused them.
UVICORN_SUMMARIES = ("Application startup failed. Exiting.", "Application shutdown failed. Exiting.")
SUMMARY_SECONDS = 10.0


class Loggers:
    def __init__(self, hooks: Hooks, find_previous: Callable[[], Callable[..., None]]) -> None:
        self._hooks = hooks
        self._find_previous = find_previous
        self._uvicorn_failed = float("-inf")  # when uvicorn last logged an error, in monotonic seconds
        self.skipped_lines: dict[str, str] = {}  # Each logger has one regular expression.

    def make_method(self) -> Callable[[logging.Logger, logging.LogRecord], None]:
        """A function, because a bound method would not get the logger."""

        def call_handlers(logger: logging.Logger, record: logging.LogRecord) -> None:
            if record.name == "asyncio" and record.levelno >= logging.ERROR:
                self._on_stray_record(logger, record)
            else:
                self._on_record(logger, record)

        return call_handlers

    def _on_stray_record(self, logger: logging.Logger, record: logging.LogRecord) -> None:
        """An event loop logs a failed task, perhaps within another request. `logs.ROLES` names this function."""
        if not self._hooks.is_set("logging") and record.exc_info:
            self._hooks.capture("asyncio", record.exc_info[1])
        self._on_record(logger, record)

    def _on_record(self, logger: logging.Logger, record: logging.LogRecord) -> None:
        handle = self._find_previous()
        if not self._hooks.is_set("logging"):
            handle(logger, record)
            return
        error: LogLine | None = None
        with contextlib.suppress(Exception):  # the program must be able to log
            notice_fork()  # A later reset would discard this line together with the lines of the parent.
            # The three nearest frames are this method, `call_handlers` and `Logger.handle`.
            line = LogLine(record, find_format(record.msg, record.pathname, depth=4))
            if record.levelno >= logging.ERROR and not self._is_noise(record, line.text):
                error = line
            self._hooks.client.log.append(line, find_exception(record.exc_info, line.text))
        if error is None:
            handle(logger, record)
            return
        template = record.msg if record.args and isinstance(record.msg, str) else ""
        exc_info = record.exc_info
        if exc_info and record.name in SUBSTITUTING:
            exc_info = sys.exc_info()[1] or exc_info
        with self._hooks.log_error(error.text, template, exc_info, vars(record), arguments=record.args):
            handle(logger, record)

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


def _is_repeated(record: logging.LogRecord) -> bool:
    """Whether another record or another process reports this error."""
    if record.process not in (None, os.getpid()) or record.name in REPEATED:
        return True
    if record.name == "vllm.entrypoints.launcher":
        return "is already dead" in str(record.msg)
    return record.name == "django.request" and not record.exc_info  # the program answers 500 on purpose
