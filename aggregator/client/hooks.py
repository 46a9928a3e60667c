"""Hooks for errors that nobody caught, and for those that the program or a framework logs.

Each hook also calls the one that was there before. The hook in `logging` sees the failures of most frameworks, because
they log them with the exception. `frameworks` has the hooks for the others.
"""

from __future__ import annotations

import contextlib
import logging
import os
import re
import select
import sys
import threading
import time
from itertools import islice
from traceback import walk_stack
from types import FrameType, TracebackType

from aggregator.client.capture import LogLine, find_caller, is_library, members_of
from aggregator.client.frameworks import Frameworks
from aggregator.client.marks import find_report, inherit_report, mark_line, take_line
from aggregator.client.reraise import (
    find_told,
    is_raised_again,
    is_raised_next,
    is_wrapped_next,
    with_callers,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Mapping
    from typing import Any

    from aggregator.client.capture import Answer
    from aggregator.client.client import Client

CANCELLATIONS = (("asyncio.exceptions", "CancelledError"), ("trio", "Cancelled"))
PLACES: dict[str, tuple[Any, str]] = {
    "main": (sys, "excepthook"),
    "threads": (threading, "excepthook"),
    "unraisable": (sys, "unraisablehook"),
    "logging": (logging.Logger, "callHandlers"),
}
REPEATED = ("django.server", "celery.redirected")  # these loggers repeat what others have said
# these loggers may get a substitute for the exception, which Celery can pickle
SUBSTITUTING = ("celery.app.trace", "celery.worker.request")
VALUES = r"%(?:\(\w+\))?[^a-zA-Z%]*[a-zA-Z]|\{[^{}]*\}"  # in the template of a message
FRAMES_OF_STRUCTLOG = 12  # between the program and `logging`
TRACEBACK = "Traceback (most recent call last)"


class Error(Exception):
    """Stands for an error that was logged without an exception."""

    __module__ = "builtins"  # the name that people see


class LoggedMessage(threading.local):
    """The error that this thread is logging now."""

    text = ""
    is_busy = False  # the error is being taken


def is_stop(exception: BaseException) -> bool:
    """Whether somebody only asked the program to stop. For a group, this must be true of all members."""
    if isinstance(exception, (KeyboardInterrupt, SystemExit, GeneratorExit)):
        return True
    if isinstance(exception, BrokenPipeError):
        return _is_stdout_closed()
    if members := members_of(exception):
        return all(is_stop(member) for member in members)
    for module, name in CANCELLATIONS:
        # a program that raises it has loaded the module
        kind = getattr(sys.modules.get(module), name, None)
        if kind is not None and isinstance(exception, kind):
            return True
    return False


def _is_stdout_closed() -> bool:
    """Whether nobody reads the output of the program any more, as in `program | head`."""
    try:
        poll = select.poll()
        poll.register(sys.stdout.fileno(), 0)
        return any(event & (select.POLLERR | select.POLLHUP) for _, event in poll.poll(0))
    except (OSError, ValueError, AttributeError):
        return False


class Hooks:
    """The hooks of one client."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self._wanted = frozenset[str]()
        self._previous: dict[str, Callable[..., Any]] = {}
        self._ours: dict[str, Callable[..., Any]] = {
            "main": self._on_end,
            "threads": self._on_thread_end,
            "unraisable": self._on_unraisable,
            "logging": self._make_method(),
        }
        self._frameworks = Frameworks(self)
        self._logged = LoggedMessage()

    def set(self, wanted: frozenset[str]) -> None:
        """Set the hooks `wanted`, and remove all others. A hook that somebody has replaced is left alone."""
        if wanted and not self._wanted:
            self._frameworks.set()
        elif self._wanted and not wanted:
            self._frameworks.remove()
        self._wanted = wanted
        if "asyncio" in wanted:  # it logs its failed tasks
            wanted |= {"logging"}
        for name, (module, attribute) in PLACES.items():
            if name in wanted and name not in self._previous:
                self._previous[name] = getattr(module, attribute)
                setattr(module, attribute, self._ours[name])
            elif name not in wanted and getattr(module, attribute) == self._ours[name]:
                setattr(module, attribute, self._previous.pop(name))

    def _on_end(
        self, kind: type[BaseException], exception: BaseException, traceback: TracebackType | None
    ) -> None:
        answer = self.capture_end(exception)
        self._previous["main"](kind, exception, traceback)
        self.client.print_notice(answer)

    def capture_end(self, exception: BaseException) -> Answer | None:
        try:
            is_interactive = hasattr(sys, "ps1")  # an error at the prompt ends nothing
            if is_interactive or "main" not in self._wanted or is_stop(exception):
                return None
            return self.client.capture_end(exception)
        except Exception:
            return None

    def _on_thread_end(self, args: threading.ExceptHookArgs) -> None:
        self.capture("threads", args.exc_value)
        self._previous["threads"](args)

    def _on_unraisable(self, args: sys.UnraisableHookArgs) -> None:
        if not sys.is_finalizing():
            self.capture("unraisable", args.exc_value)
        self._previous["unraisable"](args)

    def capture(self, hook: str, exception: BaseException | None, **options: Any) -> None:
        """Report what a hook has found, unless it is not an error. `options` as in `Client.capture`."""
        try:
            if exception is not None and hook in self._wanted and not is_stop(exception):
                self.client.capture(exception, **{"handled": False, **options})
        except Exception:
            return

    def _make_method(self) -> Callable[[logging.Logger, logging.LogRecord], None]:
        """A function, because a bound method would not get the logger."""

        def call_handlers(logger: logging.Logger, record: logging.LogRecord) -> None:
            if record.name == "asyncio" and record.levelno >= logging.ERROR:
                self._on_stray_record(logger, record)
            else:
                self._on_record(logger, record)

        return call_handlers

    def _on_stray_record(self, logger: logging.Logger, record: logging.LogRecord) -> None:
        """An event loop logs a failed task, perhaps within another request. `logs.ROLES` names this function."""
        if "logging" not in self._wanted and record.exc_info:
            self.capture("asyncio", record.exc_info[1])
        self._on_record(logger, record)

    def _on_record(self, logger: logging.Logger, record: logging.LogRecord) -> None:
        handle = self._previous["logging"]
        if "logging" not in self._wanted:
            handle(logger, record)
            return
        error: LogLine | None = None
        with contextlib.suppress(Exception):  # the program must be able to log
            line = LogLine(record)
            if record.levelno >= logging.ERROR and not _is_repeated(record):
                error = line
            self.client.log.append(line, _find_exception(record.exc_info, line.text))
        if error is None:
            handle(logger, record)
            return
        template = record.msg if record.args and isinstance(record.msg, str) else ""
        exc_info = record.exc_info
        if exc_info and record.name in SUBSTITUTING:
            exc_info = sys.exc_info()[1] or exc_info
        with self.log_error(error.text, template, exc_info, vars(record)):
            handle(logger, record)

    @contextlib.contextmanager
    def log_error(
        self,
        text: str,
        template: str = "",
        exc_info: Any = None,
        extra: Mapping[str, Any] | None = None,
        is_new: bool = True,
    ) -> Generator[None]:
        """Report an error that the program logs, and let it be logged. Another library may pass it on meanwhile."""
        outer = self._logged.text
        if is_new and (not outer or outer not in text):
            self._report_logged(text, template, exc_info, extra or {})
        self._logged.text = text
        try:
            yield
        finally:
            self._logged.text = outer

    def _report_logged(self, text: str, template: str, exc_info: Any, extra: Mapping[str, Any]) -> None:
        if self._logged.is_busy:  # the text of an exception logs an error itself
            self.client.worker.counters.drop("logged while reporting another error")
            return
        self._logged.is_busy = True
        try:
            if "structlog" in sys.modules and (event := _find_event()):
                text, template, exc_info = event
            caller = find_caller()
            options: dict[str, Any] = {
                "handled": not is_library(caller.f_code.co_filename),
                "extra": extra,
            }
            exception = _find_exception(exc_info, text)
            told = find_told(text) if exception is None else None
            if told is not None and is_raised_again(told):
                with with_callers(told):
                    self.capture("logging", told, extra=extra, held_since=time.monotonic())
                return
            if told is not None and inherit_report(told):
                return
            if told is not None and (line_id := take_line(told)):  # an inner handler has logged it
                mark_line(told, line_id)
                return
            failure = told if exception is None else exception
            if failure is not None and is_raised_next(failure):
                options["held_since"] = time.monotonic()
            if exception is not None and is_wrapped_next(exception):  # it stands for the wrapper
                options["handled"] = False
            if exception is None:
                place = TracebackType(None, caller, caller.f_lasti, caller.f_lineno)
                exception = Error(text).with_traceback(place)
                # without words, as in "%s: %s", only the text says which error it is
                if re.search(r"\w", re.sub(VALUES, "", template)):
                    options["fingerprint"] = (template, _name_place(caller))
            self.capture("logging", exception, **options)
            if told is not None:
                mark_line(told, find_report(exception))
        except Exception:
            return
        finally:
            self._logged.is_busy = False


def _is_repeated(record: logging.LogRecord) -> bool:
    """Whether another record or another process reports this error."""
    if record.process not in (None, os.getpid()) or record.name in REPEATED:
        return True
    return record.name == "django.request" and not record.exc_info  # the program answers 500 on purpose


def _find_exception(exc_info: Any, text: str) -> BaseException | None:
    """The exception that an error was logged with. RQ and many programs write the traceback into the text."""
    if isinstance(exc_info, BaseException):
        return exc_info
    if hasattr(exc_info, "__getitem__"):
        return exc_info[1]
    return sys.exc_info()[1] if exc_info or TRACEBACK in text else None


def _name_place(frame: FrameType) -> str:
    module = str(frame.f_globals.get("__name__"))
    if module in ("__main__", "__mp_main__"):  # a script is known by its file
        module = os.path.basename(frame.f_code.co_filename)
    return f"{module}.{frame.f_code.co_qualname}"


def _find_event() -> tuple[str, str, Any] | None:
    """Message, template and exception as the program gave them to structlog, which makes other text of them."""
    caller = sys._getframe(1)  # pyright: ignore[reportPrivateUsage] - `inspect` takes 10 ms to import
    for frame, _ in islice(walk_stack(caller), FRAMES_OF_STRUCTLOG):
        if frame.f_code.co_name == "_proxy_to_logger":
            event, fields = frame.f_locals["event"], frame.f_locals["event_kw"]
            arguments = fields.get("positional_args")
            text = event % arguments if arguments else str(event)
            return text, str(event), fields.get("exc_info")
    return None
