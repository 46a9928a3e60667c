"""Decides which error a log call reports, so that one failure counts once.

A program often tells of one failure several times. A handler logs `could not fetch page 7` and raises the exception
again, and its caller logs that exception. If each log call were an error, this bug would get two issues, and one of
them would have no stack trace. The calls without an exception cannot be ignored either, because many programs log
nothing else.

The rule is that the exception is the error whenever it is reported, and that a line is an error only in its absence:

1. A call that shows an exception reports it, and marks it so that later calls do not count it again (`marks`).
2. A sentence before or after such a call in the same `except` block belongs to that exception (`look_ahead`).
   Only the first call is reported, so a search does not find the error by the ids in later calls.
3. A line whose handler goes on to raise is held for two seconds. If the exception or its wrapper is reported in that
   time, the line is withdrawn. Otherwise the line is the error (`reraise`, `queue`).
4. A line of a handler that catches everything and goes on reports the caught exception (`caught`).
5. Any other line is an error of its own, which is named after its format string and its function (`log_call`).

A printed traceback is treated like a call that shows its exception.
"""

from __future__ import annotations

import contextlib
import functools
import os
import sys
import threading
import time
from types import TracebackType

from aggregator.client.authors.follow_ups import FollowUps
from aggregator.client.authors.places import find_place
from aggregator.client.capture import find_caller, is_library, name_package, read_message
from aggregator.client.ignored import is_callers_mistake, is_listed, is_logger_listed, is_stop
from aggregator.client.log_call import LogCall
from aggregator.client.logged.caught import find_caught_bug, find_step_failure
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
from aggregator.client.printed import find_crash, find_writer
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
    from collections.abc import Callable, Generator
    from types import FrameType
    from typing import Any

    from aggregator.client.hooks import Hooks


class Error(Exception):
    """Stands for an error that was logged without an exception."""

    __module__ = "builtins"  # the name that people see


class LoggedMessage(threading.local):
    """The error that this thread is logging now."""

    # It returns the message as it was given, and as the program's filters have changed it so far.
    read_texts: Callable[[], tuple[str, ...]] = tuple
    waiting_pid = (
        0  # This process will report the error once the handlers have run. A forked child will not.
    )
    exit_status: int | None = None  # A handler has called `os._exit` with this status.
    is_busy = False  # The library is reporting the error.
    printed: BaseException | None = None  # Its traceback is being written to standard error.


class LoggedErrors:
    """Reports the errors that a program logs or prints."""

    def __init__(self, hooks: Hooks) -> None:
        self._hooks = hooks
        self._client = hooks.client
        self._logged = LoggedMessage()
        self._follow_ups = FollowUps()

    @contextlib.contextmanager
    def print_exception(self, exception: BaseException | None) -> Generator[None]:
        """Report an exception that the program prints, and let it be printed. None: there is nothing to report."""
        if exception is None or is_stop(exception) or has_line(exception):
            yield
            return
        text = f"{type(exception).__name__}: {read_message(exception)}"
        with (
            self.log(LogCall(text, "", None, (exception,), {}), "printed"),
            self.printing(exception),
        ):
            yield

    @contextlib.contextmanager
    def printing(self, exception: BaseException | None) -> Generator[None]:
        """Note that the traceback of `exception` is being written to standard error, which may lead to a logger."""
        outer, self._logged.printed = self._logged.printed, exception
        try:
            yield
        finally:
            self._logged.printed = outer

    @contextlib.contextmanager
    def log(self, call: LogCall, hook: str) -> Generator[None]:
        """Report the error of `call` as `begin` does. The block writes the line."""
        finish = self.begin(call, hook)
        try:
            yield
        finally:
            finish()

    def note_writing(self, read_texts: Callable[[], tuple[str, ...]]) -> Callable[[], None]:
        """Note that handlers are writing an error's line. Call the returned function once they have finished.

        Until then, a line that contains one of the texts was forwarded, and does not count as a further error.
        """
        outer, self._logged.read_texts = self._logged.read_texts, read_texts
        return functools.partial(setattr, self._logged, "read_texts", outer)

    def await_handlers(self, read_texts: Callable[[], tuple[str, ...]]) -> Callable[[], None]:
        """Call `note_writing` for an error that is not yet reported. Call `resume_exit` after the report."""
        end_writing = self.note_writing(read_texts)
        outer, self._logged.waiting_pid = self._logged.waiting_pid, os.getpid()

        def end_waiting() -> None:
            end_writing()
            self._logged.waiting_pid = outer

        return end_waiting

    def postpone_exit(self, status: int) -> None:
        """Return to the log call if one of its handlers ends the process, so that its error is reported first."""
        if self._logged.waiting_pid == os.getpid():
            self._logged.exit_status = status
            raise SystemExit(status)

    def resume_exit(self) -> None:
        if self._logged.exit_status is not None:
            os._exit(self._logged.exit_status)

    def report(self, call: LogCall) -> None:
        """Report the error of a call whose line is written."""
        self.begin(call)()

    def begin(self, call: LogCall, hook: str = "logging") -> Callable[[], None]:
        """Report the error of `call`. Call the returned function once the line is written."""
        text = call.text
        is_forwarded = any(outer and outer in text for outer in self._logged.read_texts())
        is_new = self._hooks.is_set(hook) and not is_forwarded
        if is_new:
            self._report_logged(call, hook)
        end_writing = self.note_writing(lambda: (text,))

        def finish() -> None:
            end_writing()
            if is_new and self._hooks.is_set("wait") and not call.is_held:
                with contextlib.suppress(Exception):
                    self._client.worker.hand_over()

        return finish

    def _report_logged(self, call: LogCall, hook: str) -> None:
        if self._logged.is_busy:  # the text of an exception logs an error itself
            self._client.worker.counters.drop("logged while reporting another error")
            return
        self._logged.is_busy = True
        try:
            if "structlog" in sys.modules and hook == "logging":
                call.read_structlog()
            ignored = self._client.settings.ignore
            if not (ignored and hook == "logging" and is_logger_listed(call.name_logger(), ignored)):
                self._report_call(call, hook)
        except Exception:
            self._hooks.guard.count_drop()
        finally:
            self._logged.is_busy = False

    def _report_call(self, call: LogCall, hook: str) -> None:
        if lines := call.find_quoted_traceback():
            self._report_traceback(lines)
            return
        exception, told = call.find_exceptions()
        caller = call.find_caller()
        is_ahead = False  # The call is a mere sentence, and a later call will show the exception.
        if exception is None and (current := self._logged.printed or sys.exception() or find_crash()):
            writer = find_writer(caller)
            if self._is_sequel(current, caller, is_redirected=writer is not None):
                self._add_sentence(current, call.text)
                return
            is_ahead = not is_stop(current) and shows_exception_next(writer or caller)
            exception = current if is_ahead else find_caught_bug(caller, call.text, told is not None)
        options: dict[str, Any] = {
            "handled": not is_library(caller.f_code.co_filename),
            "extra": call.extra,
            "fields": call.fields,
            "logged_format": call.find_dependency_format(),
        }
        if exception is None and (failure := find_step_failure(call.extra)):
            exception, step = failure
            options["fingerprint"] = ("{{ default }}", "dagster", step)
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
        self._report_exception(exception, call.text, hook, options | {"is_replaceable": is_replaceable})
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
            self._client.withdraw_sentence(told)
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
            self._client.withdraw_sentence(caught)
            options["held_since"], call.is_held = time.monotonic(), True
            mark_sentence(caught, self._report_line(call, place, hook, options))

    def _report_line(self, call: LogCall, place: FrameType, hook: str, options: dict[str, Any]) -> str:
        """Report the text of a call as an error of its own, and return the id of the record."""
        line = Error(call.message).with_traceback(
            TracebackType(None, place, place.f_lasti, place.f_lineno)
        )
        # A held line may still be withdrawn, so its record must not be due before that.
        options["may_fold"], options["is_replaceable"] = not call.is_held, call.is_held
        if call.arguments and call.has_words():  # Otherwise only the message says what the error is.
            options["message_format"] = options["logged_format"]
        if call.message != call.text and self._client.settings.log_lines:
            # A search must find the ids that an adapter has added.
            options["context"] = {"logged": call.text.partition("\n")[0]}
        self._hooks.capture(hook, line, fingerprint=call.make_fingerprint(place), **options)
        return find_report(line)

    def _is_follow_up(self, text: str, exception: BaseException | None, caller: FrameType) -> bool:
        """Note an error that a dependency logs. Return whether it only sums up the exception of the previous one."""
        package = name_package(caller)
        if exception is None:
            return self._follow_ups.take(package, text, time.monotonic())
        if not is_stop(exception):  # Nothing reports a stop, so a sentence about it stays an error.
            self._follow_ups.add(package, exception, time.monotonic())
        return False

    def _is_ignored(self, exception: BaseException) -> bool:
        return is_listed(exception, self._client.settings.ignore) or is_callers_mistake(exception)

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
            self._client.shown.add(
                type(exception).__name__, read_message(exception), text, watch_exit(exception)
            )

    def _report_traceback(self, lines: list[str]) -> None:
        """Report the traceback of a Dask task. If its exception also ends Dask's client, that is a second error."""
        result = find_caller().f_locals.get("result")  # The caller is Dask's worker.
        with contextlib.suppress(LookupError, TypeError):
            if result and find_report(result["actual_exception"]):  # the task has logged it
                return
        end = next(index for index, line in enumerate(lines) if index and not line.startswith(" "))
        type, _, message = lines[end].partition(": ")
        stack_trace = lines if self._client.settings.stack_trace else ()
        self._client.report(message, type, place=hash(tuple(lines[:end])), stack_trace=stack_trace)

    def _report_exception(
        self, exception: BaseException, text: str, hook: str, options: dict[str, Any]
    ) -> None:
        if exception is find_crash():  # the program's own `sys.excepthook` shows it
            self._hooks.capture_crash()
        if is_wrapped_next(exception):  # it stands for the wrapper
            options["handled"] = False
        if hook == "logging" and self._client.settings.log_lines:
            options["context"] = {"logged": text.partition("\n")[0]}
        self._hooks.capture(hook, exception, shown=(text, watch_exit(exception)), **options)


def _is_raised_further(exception: BaseException) -> bool:
    return exception is sys.exception() and (expect_raise(exception) or is_raised_next(exception))


def _find_caught_in(frame: FrameType) -> BaseException | None:
    """Return the exception that this very function is handling, unless it is a stop."""
    exception = sys.exception()
    traceback = None if exception is None or is_stop(exception) else exception.__traceback__
    return exception if traceback is not None and traceback.tb_frame is frame else None
