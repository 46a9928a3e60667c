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
from traceback import TracebackException
from types import TracebackType

from aggregator.client.authors.follow_ups import FollowUps
from aggregator.client.authors.formats import find_format
from aggregator.client.authors.places import find_place
from aggregator.client.capture import LogLine, find_caller, is_library, members_of, read_message
from aggregator.client.frameworks import Frameworks
from aggregator.client.hosts import uwsgi
from aggregator.client.hosts.forks import notice_fork
from aggregator.client.ignored import is_callers_mistake, is_complaint, is_listed
from aggregator.client.killed_tasks import KilledTasks
from aggregator.client.log_call import LogCall, find_exception
from aggregator.client.look_ahead import shows_exception_next
from aggregator.client.marks import (
    expect_raise,
    find_report,
    has_line,
    inherit_report,
    is_shown_by,
    mark_line,
    mark_replaceable,
    mark_sentence,
    mark_shown,
    take_line,
)
from aggregator.client.printed import find_crash, find_printed, find_writer, is_trial
from aggregator.client.reraise import (
    is_hidden_next,
    is_raised_again,
    is_raised_next,
    is_translated_next,
    is_wrapped_next,
    watch_exit,
    with_callers,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Mapping
    from types import FrameType
    from typing import Any

    from aggregator.client.capture import Answer
    from aggregator.client.client import Client

CANCELLATIONS = (("asyncio.exceptions", "CancelledError"), ("trio", "Cancelled"))
PLACES: dict[str, tuple[Any, str]] = {
    "main": (sys, "excepthook"),
    "threads": (threading, "excepthook"),
    "unraisable": (sys, "unraisablehook"),
    "logging": (logging.Logger, "callHandlers"),
    "printed": (TracebackException, "print"),  # `print_exc` and `print_exception` end here
}
# These loggers only repeat or accompany an error that another logger reports.
REPEATED = ("django.server", "celery.redirected", "vllm.logging_utils.dump_input")
# these loggers may get a substitute for the exception, which Celery can pickle
SUBSTITUTING = ("celery.app.trace", "celery.worker.request")
# uvicorn logs these right after the exception that has caused them.
UVICORN_SUMMARIES = ("Application startup failed. Exiting.", "Application shutdown failed. Exiting.")
SUMMARY_SECONDS = 10.0


class Error(Exception):
    """Stands for an error that was logged without an exception."""

    __module__ = "builtins"  # the name that people see


class LoggedMessage(threading.local):
    """The error that this thread is logging now."""

    text = ""
    is_busy = False  # the error is being taken
    printed: BaseException | None = None  # Its traceback is being written to standard error.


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
            "printed": self._make_print(),
        }
        self.killed_tasks = KilledTasks(client.report, lambda: client.settings)
        self._frameworks = Frameworks(self)
        self._logged = LoggedMessage()
        self._follow_ups = FollowUps()
        self._uvicorn_failed = float("-inf")  # when uvicorn last logged an error, in monotonic seconds
        self._crash: BaseException | None = None  # a hook has seen it
        self._skipped_lines: dict[str, str] = {}  # Each logger has one regular expression.

    def hook_on_import(self, module: str, hook: Callable[[Any], None]) -> None:
        """Call `hook` with this module once the program has imported it. Use this method before `set`."""
        self._frameworks.add(module, hook)

    def skip_lines(self, logger: str, pattern: str) -> None:
        """Do not report the lines that begin with `pattern`, because another hook reports their failure."""
        self._skipped_lines[logger] = pattern

    def is_set(self, hook: str) -> bool:
        return hook in self._wanted

    def set(self, wanted: frozenset[str]) -> None:
        """Set the hooks `wanted`, and remove all others. A hook that somebody has replaced is left alone."""
        if wanted and not self._wanted:
            self._frameworks.set()
        elif self._wanted and not wanted:
            self._frameworks.remove()
        self._wanted = wanted
        self.killed_tasks.is_wanted = "logging" in wanted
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
        if uwsgi.is_worker():  # uWSGI prints the exception of a request with this hook, and continues.
            self.capture("main", exception)
            with self._printing(exception):
                self._previous["main"](kind, exception, traceback)
            return
        answer = self.capture_end(exception)
        self._crash = exception if exception is getattr(sys, "last_value", None) else None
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

    def capture_exit(self, exception: BaseException) -> None:
        """Report an exception for which a framework ends the program, with an exit status of its own choice."""
        with contextlib.suppress(Exception):
            # A handler that has reported a failure often raises this exception only to end the program.
            handled = exception.__cause__ is None and exception.__context__
            is_sequel = handled and (find_report(handled) or has_line(handled))
            if not is_trial() and (is_sequel or self.capture_end(exception) or find_report(exception)):
                name, message = type(exception).__name__, read_message(exception)
                self.client.shown.add(name, message, f"{name}: {message}", lambda: True)

    def capture_crash(self) -> Answer | None:
        """Report the exception that has ended the program, if another `sys.excepthook` has replaced ours."""
        with contextlib.suppress(Exception):
            crash = find_crash()
            if crash is not None and crash is not self._crash:
                self._crash, answer = crash, self.capture_end(crash)
                if find_report(crash):  # that hook may choose any exit status
                    self.client.shown.add(type(crash).__name__, read_message(crash), "", lambda: True)
                return answer
        return None

    def _make_print(self) -> Callable[..., None]:
        def report_and_print(summary: TracebackException, **options: Any) -> None:
            exception = None
            with contextlib.suppress(Exception):
                if "printed" in self._wanted:
                    exception = find_printed(summary, options.get("file"), sys._getframe(1))  # pyright: ignore[reportPrivateUsage]
            with self.print_exception(exception):
                self._previous["printed"](summary, **options)

        return report_and_print

    @contextlib.contextmanager
    def print_exception(self, exception: BaseException | None) -> Generator[None]:
        """Report an exception that the program prints, and let it be printed. None: there is nothing to report."""
        if exception is None or is_stop(exception) or has_line(exception):
            yield
            return
        text = f"{type(exception).__name__}: {read_message(exception)}"
        with self.log_error(text, arguments=(exception,), hook="printed"), self._printing(exception):
            yield

    @contextlib.contextmanager
    def _printing(self, exception: BaseException | None) -> Generator[None]:
        outer, self._logged.printed = self._logged.printed, exception
        try:
            yield
        finally:
            self._logged.printed = outer

    def _on_thread_end(self, args: threading.ExceptHookArgs) -> None:
        self.capture("threads", args.exc_value)
        with self._printing(args.exc_value):
            self._previous["threads"](args)

    def _on_unraisable(self, args: sys.UnraisableHookArgs) -> None:
        if not sys.is_finalizing():
            self.capture("unraisable", args.exc_value)
        with self._printing(args.exc_value):
            self._previous["unraisable"](args)

    def capture(self, hook: str, exception: BaseException | None, **options: Any) -> None:
        """Report what a hook has found, unless it is not an error. `options` as in `Client.capture`."""
        try:
            if exception is None or hook not in self._wanted or is_stop(exception):
                return
            if hook in ("threads", "unraisable") or not is_callers_mistake(exception):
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
            notice_fork()  # A later reset would discard this line together with the lines of the parent.
            # The three nearest frames are this method, `call_handlers` and `Logger.handle`.
            line = LogLine(record, find_format(record.msg, record.pathname, depth=4))
            if record.levelno >= logging.ERROR and not self._is_noise(record, line.text):
                error = line
            self.client.log.append(line, find_exception(record.exc_info, line.text))
        if error is None:
            handle(logger, record)
            return
        template = record.msg if record.args and isinstance(record.msg, str) else ""
        exc_info = record.exc_info
        if exc_info and record.name in SUBSTITUTING:
            exc_info = sys.exc_info()[1] or exc_info
        with self.log_error(error.text, template, exc_info, vars(record), arguments=record.args):
            handle(logger, record)

    def _is_noise(self, record: logging.LogRecord, text: str) -> bool:
        """Whether a record of level error is about a caller's mistake, or repeats another report."""
        if record.name == "uvicorn.error":
            before, self._uvicorn_failed = self._uvicorn_failed, time.monotonic()
            if text in UVICORN_SUMMARIES and self._uvicorn_failed - before < SUMMARY_SECONDS:
                return True
        if record.name in self._skipped_lines and re.match(self._skipped_lines[record.name], text):
            return True
        if self.killed_tasks.take(record):
            return True
        return _is_repeated(record) or is_complaint(record.name, text, vars(record))

    @contextlib.contextmanager
    def log_error(
        self,
        text: str,
        template: str = "",
        exc_info: Any = None,
        extra: Mapping[str, Any] | None = None,
        is_new: bool = True,
        *,
        arguments: Any = (),
        hook: str = "logging",
    ) -> Generator[None]:
        """Report an error that the program logs, and let it be logged. Another library may pass it on meanwhile."""
        outer = self._logged.text
        call = LogCall(text, template, exc_info, arguments, extra or {})
        is_new = is_new and hook in self._wanted and (not outer or outer not in text)
        if is_new:
            self._report_logged(call, hook)
        self._logged.text = text
        try:
            yield
        finally:
            self._logged.text = outer
        if is_new and "wait" in self._wanted and not call.is_held:
            with contextlib.suppress(Exception):
                self.client.worker.hand_over()

    def _report_logged(self, call: LogCall, hook: str) -> None:
        if self._logged.is_busy:  # the text of an exception logs an error itself
            self.client.worker.counters.drop("logged while reporting another error")
            return
        self._logged.is_busy = True
        try:
            if "structlog" in sys.modules and hook == "logging":
                call.read_structlog()
            self._report_call(call, hook)
        except Exception:
            return
        finally:
            self._logged.is_busy = False

    def _report_call(self, call: LogCall, hook: str) -> None:
        if lines := call.find_quoted_traceback():
            self._report_traceback(lines)
            return
        exception, told = call.find_exceptions()
        caller = find_caller()
        is_ahead = False  # The call is a mere sentence, and a later call will show the exception.
        if exception is None and (current := self._logged.printed or sys.exception() or find_crash()):
            writer = find_writer(caller)
            if self._is_sequel(current, caller, is_redirected=writer is not None):
                self._add_sentence(current, call.text)
                return
            is_ahead = not is_stop(current) and shows_exception_next(writer or caller)
            exception = current if is_ahead else None
        options: dict[str, Any] = {
            "handled": not is_library(caller.f_code.co_filename),
            "extra": call.extra,
            "fields": call.fields,
            "logged_format": call.find_dependency_format(),
        }
        if options["logged_format"] is not None and self._is_follow_up(call.text, exception, caller):
            return
        if exception is None and told is not None and is_hidden_next(told):
            exception = told
        if exception is not None:
            if not is_ahead and _is_raised_further(exception):
                options["held_since"], call.is_held = time.monotonic(), True
            self._report_shown(call, exception, caller, hook, options)
        elif told is not None:
            self._report_told(call, told, find_place(caller, call.extra), hook, options)
        else:
            self._report_sentence(call, find_place(caller, call.extra), hook, options)

    def _report_shown(
        self,
        call: LogCall,
        exception: BaseException,
        caller: FrameType,
        hook: str,
        options: dict[str, Any],
    ) -> None:
        """Report a call whose exception is the error."""
        with contextlib.suppress(Exception):  # The class may refuse attributes.
            mark_shown(exception, caller)
        will_raise = expect_raise(exception)
        if will_raise and not is_raised_again(exception) and not watch_exit(exception):
            options["handled"] = False  # The report stands for the exception that the handler raises.
        if call.needs_place(exception) and hook == "logging":
            place = find_place(caller, call.extra)
            options["fingerprint"] = ("{{ default }}", *call.make_fingerprint(place)[:2])
        is_replaceable = call.is_held and not find_report(exception) and is_translated_next(exception)
        self._report_exception(exception, call.text, hook, options)
        if is_replaceable:
            mark_replaceable(exception)

    def _report_told(
        self, call: LogCall, told: BaseException, place: FrameType, hook: str, options: dict[str, Any]
    ) -> None:
        """Report a call whose text has the type or the message of the exception that is being handled."""
        if _is_raised_further(told):
            options["held_since"], call.is_held = time.monotonic(), True
        if is_raised_again(told):
            with with_callers(told):
                self._report_exception(told, call.text, hook, options | {"handled": False})
        elif self._is_ignored(told) or find_report(told) or inherit_report(told):
            return
        elif line_id := take_line(told):  # An inner handler has logged it.
            mark_line(told, line_id)
        else:
            self.client.withdraw_sentence(told)
            mark_line(told, self._report_line(call, place, hook, options))

    def _report_sentence(
        self, call: LogCall, place: FrameType, hook: str, options: dict[str, Any]
    ) -> None:
        """Report a call that names no exception. If its handler goes on to raise, any later report replaces it."""
        caught = _find_caught_in(place)
        if caught is None or not expect_raise(caught):
            self._report_line(call, place, hook, options)
        elif line_id := take_line(caught):
            mark_line(caught, line_id)
        elif not (find_report(caught) or inherit_report(caught)):
            self.client.withdraw_sentence(caught)
            options["held_since"], call.is_held = time.monotonic(), True
            mark_sentence(caught, self._report_line(call, place, hook, options))

    def _report_line(self, call: LogCall, place: FrameType, hook: str, options: dict[str, Any]) -> str:
        """Report the text of a call as an error of its own, and return the id of the record."""
        line = Error(call.text).with_traceback(TracebackType(None, place, place.f_lasti, place.f_lineno))
        # A held line may still be withdrawn, so its record must not be due before that.
        options["may_fold"] = not call.is_held
        if call.arguments and call.has_words():  # Otherwise only the message says what the error is.
            options["message_format"] = options["logged_format"]
        self.capture(hook, line, fingerprint=call.make_fingerprint(place), **options)
        return find_report(line)

    def _is_follow_up(self, text: str, exception: BaseException | None, caller: FrameType) -> bool:
        """Note an error that a dependency logs. Return whether it only sums up the exception of the previous one."""
        package = str(caller.f_globals.get("__name__")).partition(".")[0]
        if exception is None:
            return self._follow_ups.take(package, text, time.monotonic())
        if not is_stop(exception):  # Nothing reports a stop, so a sentence about it stays an error.
            self._follow_ups.add(package, exception, time.monotonic())
        return False

    def _is_ignored(self, exception: BaseException) -> bool:
        return is_listed(exception, self.client.settings.ignore) or is_callers_mistake(exception)

    def _is_sequel(self, exception: BaseException, caller: FrameType, is_redirected: bool) -> bool:
        """Whether a sentence only adds to what was shown of the exception. `is_redirected`: from standard error."""
        if is_stop(exception):  # Nothing reports a stop, so a sentence about it stays an error.
            return is_redirected
        if is_shown_by(exception, caller):
            return True
        is_known = (
            exception is self._logged.printed or exception is find_crash() or find_report(exception)
        )
        return is_redirected and (bool(is_known) or self._is_ignored(exception))

    def _add_sentence(self, exception: BaseException, text: str) -> None:
        """A supervisor must not count the sentence either, if the program's output ends with it."""
        if find_report(exception) and exception is not find_crash():
            self.client.shown.add(
                type(exception).__name__, read_message(exception), text, watch_exit(exception)
            )

    def _report_traceback(self, lines: list[str]) -> None:
        result = find_caller().f_locals.get("result")  # of Dask's worker
        with contextlib.suppress(LookupError, TypeError):
            if result and find_report(result["actual_exception"]):  # the task has logged it
                return
        end = next(index for index, line in enumerate(lines) if index and not line.startswith(" "))
        type, _, message = lines[end].partition(": ")
        stack_trace = lines if self.client.settings.stack_trace else ()
        self.client.report(message, type, place=hash(tuple(lines[:end])), stack_trace=stack_trace)

    def _report_exception(
        self, exception: BaseException, text: str, hook: str, options: dict[str, Any]
    ) -> None:
        if exception is find_crash():  # the program's own `sys.excepthook` shows it
            self.capture_crash()
        if is_wrapped_next(exception):  # it stands for the wrapper
            options["handled"] = False
        if hook == "logging" and self.client.settings.log_lines:
            options["context"] = {"logged": text.partition("\n")[0]}
        self.capture(hook, exception, shown=(text, watch_exit(exception)), **options)


def _is_raised_further(exception: BaseException) -> bool:
    return exception is sys.exception() and (expect_raise(exception) or is_raised_next(exception))


def _find_caught_in(frame: FrameType) -> BaseException | None:
    """Return the exception that this very function is handling, unless it is a stop."""
    exception = sys.exception()
    traceback = None if exception is None or is_stop(exception) else exception.__traceback__
    return exception if traceback is not None and traceback.tb_frame is frame else None


def _is_repeated(record: logging.LogRecord) -> bool:
    """Whether another record or another process reports this error."""
    if record.process not in (None, os.getpid()) or record.name in REPEATED:
        return True
    if record.name == "vllm.entrypoints.launcher":
        return "is already dead" in str(record.msg)
    return record.name == "django.request" and not record.exc_info  # the program answers 500 on purpose
