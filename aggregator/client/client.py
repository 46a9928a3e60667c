"""The client of one process. It takes errors in the thread that reports them, and gives them to the worker.

If an argument is wrong, the error is dropped and counted. The program never sees an `Exception` of ours.
"""

from __future__ import annotations

import atexit
import contextlib
import itertools
import os
import sys
import threading
import time

from aggregator.base import limits
from aggregator.client.capture import (
    MESSAGE_CHARS,
    Answer,
    Capture,
    ExceptionSnapshot,
    find_caller,
    follow_chain,
    hash_places,
    is_program_frame,
    read_message,
)
from aggregator.client.deployment.announcement import announce_deployment, may_announce
from aggregator.client.deployment.run_file import RunLock
from aggregator.client.handover import is_daemon_process
from aggregator.client.hooks import Hooks
from aggregator.client.hosts.forks import notice_fork, reset_after_fork
from aggregator.client.ignored import is_listed
from aggregator.client.log_fields import read_log_fields
from aggregator.client.logged.masked_marks import read_unmasked_fields
from aggregator.client.logs import Logs, find_user
from aggregator.client.machine import GAUGE
from aggregator.client.marks import (
    MARK,
    Catches,
    Mark,
    expect_raise,
    find_report,
    inherit_report,
    list_failures,
    read_mark,
    take_line,
    take_sentence,
)
from aggregator.client.origin import find_origin, find_task_arguments, name_time_limit
from aggregator.client.own_code import name_own_code
from aggregator.client.reported import FinalAnswer, mark_reported
from aggregator.client.reraise import is_raised_next
from aggregator.client.shown import ShownExceptions, as_counted
from aggregator.client.spares import SPARES, read_source
from aggregator.client.worker import Worker
from aggregator.output.disk_space import suggests_full_disk

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

    from aggregator.client.settings import Settings

WAIT_SECONDS = 0.2  # for the node, when the program ends
NAME_CHARS = 11  # of a signature; enough for `aggregator show`


class Client:
    """There is one per process. `install()` makes it."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._deployment = ""
        self._run_lock = RunLock()
        self.log = Logs(settings.log_lines)
        self._worker = Worker(lambda: self.settings)
        self.hooks = Hooks(self)
        self._removed = False
        self._begin()
        atexit.register(self._end_program)
        self._exit = os._exit
        self._own_exit = os._exit = self._make_exit()
        reset_after_fork(self._after_fork)

    @property
    def worker(self) -> Worker:
        """The worker holds all locks of the client, so it is reset first if the process has forked."""
        notice_fork()
        return self._worker

    def _begin(self) -> None:
        self._ids = itertools.count(1)
        self._id_prefix = os.urandom(6).hex()
        # it did not answer in time, so the end of the program does not wait again
        self._is_node_silent = False
        self._final: FinalAnswer | None = None
        self.shown = ShownExceptions()

    def configure(self, settings: Settings) -> None:
        """Use `settings` from now on."""
        self.settings = settings
        # This is part of each key. It is text, because a program may give a release that cannot be hashed.
        self._deployment = repr((settings.service, settings.release, settings.environment))
        self.log.length = settings.log_lines
        name_own_code(settings.own_code)
        self.hooks.set(settings.hooks)
        SPARES.reserve()
        if may_announce():
            self._run_lock.announce(settings)
        announce_deployment(settings)

    def capture(self, exception: BaseException | None, explicit: bool = False, **options: Any) -> str:
        """See `api.capture`. `explicit`: the program asks for it, and not a hook.

        A hook sets the option `shown` if the output has the exception: the further arguments of `ShownExceptions.add`.
        """
        try:
            notice_fork()
            if not isinstance(exception, BaseException):
                self.worker.counters.drop("not an exception")
                return ""
            message = read_message(exception)
            if shown := options.pop("shown", None):
                self.shown.add(type(exception).__name__, message, *shown)
            if is_listed(exception, self.settings.ignore):
                return ""
            # it changes when the exception is raised further out
            place = id(exception.__traceback__) if explicit else 0
            record_id = find_report(exception)
            if not record_id:
                return inherit_report(exception, place) or self._add(exception, message, place, options)
            earlier = read_mark(exception)
            if (
                isinstance(earlier, Mark)
                and earlier.catches
                and earlier.catches.is_further_failure(exception)
            ):
                return self._add(exception, message, place, options, earlier)
            # the program may report the same exception at the same place again, as in a loop
            return (
                self._add(exception, message, place, options)
                if explicit and earlier[1] == place
                else record_id
            )
        except Exception:
            self.worker.counters.drop("capture failed")
            return ""

    def _add(
        self,
        exception: BaseException,
        message: str,
        place: int,
        options: dict[str, Any],
        earlier: Mark | None = None,
    ) -> str:
        """Queue one occurrence, and mark the exception. `earlier`: the mark of a failure with the same object."""
        chain = follow_chain(exception)
        extra, fields = options.pop("extra", {}), options.pop("fields", ())
        messages = (message, *[read_message(linked[0]) for linked in chain[1:]])
        snapshots = earlier and earlier.chain
        settings = self.settings
        lines = id(snapshots) if snapshots else hash_places(chain)
        may_fold = options.pop("may_fold", "answer" not in options)
        origin, user, personal = find_origin(exception, options["handled"], extra)
        if (named := options.get("user")) is not None or (named := find_user(exception)) is not None:
            user = named
        if "task" in origin and not options.get("fingerprint"):
            options["fingerprint"] = name_time_limit(exception, origin["task"]["name"])
        grouping = _grouping(options, self._deployment)
        if options.get("is_replaceable") and not may_fold:  # It is a held line, not a held exception.
            grouping += (self._worker.choose_slot(),)
        key = self._worker.choose_key((lines, grouping, messages), user, may_fold)
        will_raise = bool(place) and expect_raise(exception)
        record_id = self._worker.repeat(key, 1)
        if not record_id:
            capture = self._new_capture(message, type(exception).__qualname__, options, exception)
            capture.context = {**origin, **capture.context}
            capture.user, capture.personal = user, personal
            capture.place = key[:2] if may_fold else ()
            if settings.log_lines and options.get("logs") is None:
                sources = (capture.log_fields, *fields, find_task_arguments(), extra)
                capture.log_fields = read_log_fields(sources)
            capture.chain = snapshots = snapshots or [
                ExceptionSnapshot(*each, settings.stack_trace, settings.with_variables)
                for each in zip(chain, messages, strict=True)
            ]
            if exception.__traceback__ is None and is_program_frame(caller := find_caller()):
                capture.site = caller.f_code, caller.f_lasti
            if will_raise or (place and is_raised_next(exception)):
                capture.held_since = time.monotonic()
            _measure_disk_if_full(capture, messages)
            _read_sources_if_exhausted(capture, messages)
            record_id = self._worker.put(key, capture)
        if record_id:
            for failure in list_failures(exception) if len(chain) > 1 else (exception,):
                if line_id := take_line(failure):
                    self._worker.withdraw(line_id)
                self.withdraw_sentence(failure)
            mark = Mark((record_id, place))
            mark.release, mark.chain = self.release_held, snapshots
            mark.catches = earlier.catches if earlier else Catches(exception)
            object.__setattr__(exception, MARK, mark)
            self.hooks.futures.on_reported(exception)
        return record_id

    def withdraw_sentence(self, exception: BaseException) -> None:
        """Take back the sentence that a handler has logged before it raised this exception, if it is still held."""
        if record_id := take_sentence(exception):
            self._worker.withdraw(record_id)

    def release_held(self) -> None:
        """Send the reports that wait for the outcome of an exception, because it leaves this process."""
        self.worker.release()
        if "wait" in self.settings.hooks:
            self.worker.hand_over()

    def hand_over_in_daemon(self) -> None:
        """`multiprocessing` ends a daemon, such as the worker of a pool, with a signal, so it cannot flush at exit."""
        with contextlib.suppress(Exception):
            if is_daemon_process() and self.hooks.is_set("wait"):
                self.worker.hand_over()

    def report(self, message: str, type: str | None = None, count: int = 1, **options: Any) -> str:
        """See `api.report`. The option `place` stands for the lines of code, if they are in another program."""
        try:
            count = max(1, min(int(count), limits.COUNT))
            message, type = str(message)[:MESSAGE_CHARS], type or "Error"
            caller = find_caller()
            may_fold = options.keys().isdisjoint(("place", "answer", "stack_trace", "ended"))
            place = options.pop("place", None) or (caller.f_code.co_filename, caller.f_lineno)
            grouping = type, _grouping(options, self._deployment)
            user = options.setdefault("user", find_user(None))
            key = self.worker.choose_key((place, grouping, (message,)), user, may_fold)
            record_id = self.worker.repeat(key, count)
            if not record_id:
                capture = self._new_capture(message, type, options)
                capture.count, capture.place = count, key[:2] if may_fold else ()
                if may_fold and is_program_frame(caller):
                    capture.site = caller.f_code, caller.f_lasti
                _measure_disk_if_full(capture, (message,))
                record_id = self.worker.put(key, capture)
            return record_id
        except Exception:
            self.worker.counters.drop("capture failed")
            return ""

    def _new_capture(
        self, message: str, type: str, options: dict[str, Any], exception: BaseException | None = None
    ) -> Capture:
        id = f"{self._id_prefix}-{next(self._ids)}"
        thread = options.get("thread") or threading.current_thread().name
        capture = Capture(id, time.time(), thread, message, type)
        capture.settings = self.settings
        marks = options.pop("marks", {})  # A caller that gives the log lines may also give their marks.
        for name, value in options.items():
            if value is not None:
                setattr(capture, name, value)
        capture.context = {name: _cut(value) for name, value in capture.context.items()}
        job = self.log.read_job(exception)
        if options.get("logs") is None:
            capture.logs, marks = job.lines, job.marks
        capture.logs = tuple(capture.logs)
        capture.log_fields = {**read_unmasked_fields(marks), **capture.log_fields}
        if job.tags and isinstance(own := capture.context.get("tags", {}), dict):
            capture.context["tags"] = {**job.tags, **own}
        return capture

    def capture_end(self, exception: BaseException) -> Answer | None:
        """Report what ends the program. Returns the answer to wait for, unless it was reported before."""
        notice_fork()
        if is_listed(exception, self.settings.ignore):  # A supervisor must not report it either.
            self.shown.add(type(exception).__name__, read_message(exception), "", lambda: True)
            return None
        answer = FinalAnswer(1)  # Python always ends with 1 after an exception
        earlier = find_report(exception) or inherit_report(exception)
        is_new = not earlier
        if not self.worker.mark_ended(earlier) and not is_new and self._final is None:
            self._report_worse(exception)
        if is_new and not self.capture(exception, handled=False, ended=True, answer=answer):
            return None
        self._name_crash(exception)
        if is_new or self._final is None:
            self.mark_at_exit(answer)
        return answer if is_new else None

    def _name_crash(self, exception: BaseException) -> None:
        """A wrapper such as `make` may change the exit status, so a supervisor must also recognise the traceback."""
        name, message = type(exception).__name__, read_message(exception)
        last_line = f"{name}: {message}"
        with contextlib.suppress(Exception):  # Most exceptions have no notes.
            last_line = str(exception.__notes__[-1])
        self.shown.add(name, message, last_line, None)

    def _report_worse(self, exception: BaseException) -> None:
        """The node has counted the exception, but does not know that it has ended the program."""
        options = {"ended": True, "logs": (), **as_counted(time.time())}
        capture = self._new_capture(read_message(exception), type(exception).__qualname__, options)
        capture.chain = [
            ExceptionSnapshot(each, read_message(each[0]), self.settings.stack_trace)
            for each in follow_chain(exception)
        ]
        self.worker.put((capture.id,), capture)

    def mark_at_exit(self, answer: FinalAnswer) -> None:
        """When the process ends, mark its failure as reported if the error has arrived."""
        self._final = answer
        if self.worker.has_ended():
            self._at_exit()

    def print_notice(self, answer: Answer | None) -> None:
        """If the node accepts the report in time, tell the user of the program about it."""
        if answer is None:
            return
        self._is_node_silent = not answer.wait(WAIT_SECONDS)
        if self._is_node_silent:
            return
        place = answer.issue or f"queued as {answer.signature[:NAME_CHARS] or 'a new error'}"
        # nothing that a terminal would obey
        place = "".join(char for char in place if char.isprintable())
        with contextlib.suppress(OSError, ValueError, AttributeError):  # stderr is closed or missing
            fix = " (will attempt to fix)" if answer.may_fix else ""
            sys.stderr.write(f"An error occurred and has been automatically reported: {place}{fix}\n")
            sys.stderr.flush()

    def remove(self) -> None:
        """Remove the hooks, and hand over what is held."""
        self.hooks.set(frozenset())
        self._run_lock.release()
        self._at_exit()
        self._removed = True
        atexit.unregister(self._end_program)
        if os._exit is self._own_exit:
            os._exit = self._exit

    def _end_program(self) -> None:
        answer = self.hooks.capture_crash()
        self.hooks.futures.report_remaining()
        self._at_exit()
        if answer and answer.accepted:
            self.print_notice(answer)

    def _at_exit(self) -> None:
        with contextlib.suppress(Exception):
            self.worker.flush(0.0 if self._is_node_silent else WAIT_SECONDS, closing=True)
            SPARES.release()  # The notes for a supervisor need a descriptor, too.
            final, self._final = self._final, None
            if final and (final.accepted or (self.worker.has_handed_over and not final.is_lost)):
                mark_reported(final.status)
            if self.worker.has_handed_over and not self.worker.counters.lost():
                self.shown.tell_supervisor()

    def _make_exit(self) -> Callable[[int], NoReturn]:
        """Children of `multiprocessing` and RQ end with `os._exit`, which calls no function of `atexit`."""

        def report_and_exit(status: int) -> NoReturn:
            if not self._removed:
                self.hooks.postpone_exit(status)
                self._end_program()
            self._exit(status)

        # With these names, pickle finds the function, as it must for `pool.submit(os._exit, 1)`.
        report_and_exit.__module__, report_and_exit.__qualname__ = "os", "_exit"
        return report_and_exit

    def _after_fork(self) -> None:
        if not self._removed:
            self.log.clear()
            self._begin()
            self._worker.after_fork()
            SPARES.release()  # A socket that the parent connects would be connected here, too.
            SPARES.reserve()


def _measure_disk_if_full(capture: Capture, messages: tuple[str, ...]) -> None:
    """Measure at once if an error is about disk space, because the program may delete its file next."""
    if not capture.is_foreign and suggests_full_disk(" ".join(messages)):
        with contextlib.suppress(Exception):  # The error matters more than the figure.
            capture.machine_facts = GAUGE.read_fresh_disk(time.monotonic())


def _read_sources_if_exhausted(capture: Capture, messages: tuple[str, ...]) -> None:
    """Fill the cache of source lines in this thread, which could take the spare that the sender frees for them."""
    if any("Too many open files" in message for message in messages):
        with contextlib.suppress(Exception):  # The error matters more than its source lines.
            for file in {frame[0].co_filename for taken in capture.chain for frame in taken.frames}:
                read_source(file)


def _grouping(options: dict[str, Any], deployment: str) -> tuple[object, ...]:
    """Return the options and settings that keep errors from the same lines apart."""
    get = options.get
    fingerprint = get("fingerprint") or ()
    if fingerprint:
        parts = (
            [fingerprint] if isinstance(fingerprint, str) else fingerprint[: limits.FINGERPRINT_PARTS]
        )
        fingerprint = tuple(str(part)[:MESSAGE_CHARS] for part in parts)
    options["fingerprint"] = fingerprint
    return fingerprint, get("service"), get("release"), get("severity"), get("handled"), deployment


def _cut(value: object) -> object:
    """The beginning of a long text, so that errors that wait hold no large texts of the program."""
    return value[: limits.CONTEXT_CHARS + 512] if isinstance(value, str) else value
