"""Runs the sender in a thread.

The thread starts with the first error and ends when nothing is left to do. If no thread can be started, because the
interpreter ends, `flush` does the work itself. After a fork the child starts anew, and the parent sends its own errors.

Where uWSGI allows no thread, the caller sends each error itself.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import time
from _thread import start_new_thread  # if gevent replaces threads later, it must fit the queue
from queue import Empty, SimpleQueue

from aggregator.client.access import explain_denial
from aggregator.client.counters import Counters
from aggregator.client.handover import (
    ONCE_SECONDS,
    TASK_SECONDS,
    Handover,
    WaitBudget,
    is_daemon_process,
    is_in_event_loop,
)
from aggregator.client.hosts import uwsgi
from aggregator.client.queue import ALONE, RECORDS, FoldedKey, RecordQueue
from aggregator.client.sender import Sender
from aggregator.client.sent_users import SentUsers
from aggregator.client.settings import socket_paths

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from aggregator.client.capture import Capture
    from aggregator.client.queue import Key
    from aggregator.client.settings import Settings

GRACE_SECONDS = 1.0  # that a flush may take longer, to write to the disk
# the same when the program ends: a busy machine needs some time for the last thousand records
END_SECONDS = 10.0
SLOT_SECONDS = 0.1  # Held lines share a record only if they are logged within one such interval.


class Flush:
    """A request to hand over everything that was captured before it, until `deadline` (monotonic seconds)."""

    def __init__(self, deadline: float, closing: bool) -> None:
        self.deadline = deadline
        self.closing = closing  # the program ends
        self.done = threading.Event()
        self.safe = False  # the node or the disk has everything
        self.arrives = False  # the node, or a spool that it reads, has everything
        self.target: int | None = None  # how many records must be settled; None: some have no number yet


class Worker:
    """Owns the sender thread. There is one per process."""

    def __init__(self, settings: Callable[[], Settings]) -> None:
        self._settings = settings
        self._denial = ""  # the line that was printed
        self._begin()

    def _begin(self) -> None:
        self.counters = Counters()
        self.has_handed_over = True  # False: numbered records will never reach a node
        self._has_checked_access = False
        self._lock = threading.RLock()
        self._waiting = RecordQueue(self._lock, self.counters)
        self._requests: SimpleQueue[Flush | Handover | None] = SimpleQueue()  # None: a new error
        self._budget = WaitBudget()
        self._users = SentUsers()
        self._latest = threading.local()  # `is_folded` describes the last error of each thread.
        self._thread = 0  # the id of the one that sends
        self._running = False
        self._captured = 0  # So many errors were captured when the last task of a pool ended.
        self._lost = 0  # errors that an earlier flush has answered for
        # the program ends, and an error may wait so many seconds for the node
        self._end: float | None = None
        self._sender: Sender | None = None  # the thread makes it, because that takes time

    def after_fork(self) -> None:
        """In the child: forget the records, the connection and the spool of the parent."""
        sender = self._sender
        self._begin()
        if sender:
            sender.close()

    def choose_key(self, key: Key, user: object = None, may_fold: bool = False) -> Key:
        """Return the key of the record that takes this occurrence. A key that no other error has gives it its own."""
        waiting = self._waiting
        key = (self._fold(key) if may_fold else None) or waiting.widen(key)
        is_single = waiting.keeps_single(key, time.monotonic())
        if self._sender and self._sender.is_away():
            return tuple(key)  # The queue has its own pause while the node is away.
        keeps_user = user is not None and waiting.keeps_user(key)
        new_user = self._users.add(key, user, time.time()) if keeps_user else 0
        if (is_single or new_user) and any(map(os.path.exists, socket_paths(self._settings()))):
            return (*key, new_user, object())
        return key

    def choose_slot(self) -> int:
        """Return a part for the key of a held line, so that it shares a record only with lines of the same moment.

        A record is held from its first line on. A line that joined it 1.9 seconds later would be sent after only 0.1.
        While the node is away, the lines of one place must share a key, so that they do not fill the spool.
        """
        is_away = self._sender and self._sender.is_away()
        return 0 if is_away else int(time.monotonic() / SLOT_SECONDS)

    def _fold(self, key: Key) -> Key | None:
        """Return the key for all repeats of this error, if they are worth adding up and are known to be one error."""
        sender, waiting = self._sender, self._waiting
        has_storm = waiting.has_storm(key)
        if sender is None or not (has_storm or waiting.is_crowded()):
            return None
        if has_storm and waiting.is_folding(key):  # This spares identical repeats the lookup.
            return FoldedKey(key)
        if error := sender.storms.find_error(key):
            shared, load = (*key[:2], error), RECORDS // 2
        elif has_storm and sender.storms.is_identical_repeat(key):
            shared, load = key, ALONE
        else:
            return None
        if not waiting.admits(shared, load):
            return None
        if has_storm and (
            waiting.is_folding(shared) or (sender.storms.is_frequent(key) and not is_daemon_process())
        ):
            return FoldedKey(shared)
        return shared if waiting.is_crowded() else None

    def repeat(self, key: Key, count: int) -> str:
        """Add `count` to a record that waits. Returns its id, or "" if none waits for `key`."""
        self._latest.is_folded = isinstance(key, FoldedKey)
        id = self._waiting.repeat(key, count, time.time())
        if id and not self._running:  # no thread could be started before
            self._ensure_running()
        return id

    def put(self, key: Key, capture: Capture) -> str:
        """Let `capture` wait for the thread. Returns the id of its record, or "" if it was dropped and counted."""
        id = self._waiting.put(key, capture)
        if id:
            if not self._has_checked_access:
                self._check_access()
            self._requests.put(None)
            self._ensure_running()
            if self._end is not None:  # no flush comes any more
                self._flush(self._end, closing=True)
        return id

    def mark_ended(self, id: str) -> bool:
        """An error ends the program, so all folded records are due. Return False if no record with this id waits."""
        is_waiting = self._waiting.mark_ended(id)
        if self._running:
            self._requests.put(None)
        return is_waiting

    def release(self) -> None:
        self._latest.is_folded = False
        self._waiting.release()
        if self._running:
            self._requests.put(None)

    def withdraw(self, id: str) -> None:
        self._waiting.withdraw(id)

    def hand_over(self) -> None:
        """Wait until the socket or the spool has all errors that are not held, if this thread may wait."""
        if getattr(self._latest, "is_folded", False):
            return
        began = time.monotonic()
        seconds = self._budget.seconds_left(began)
        if seconds <= 0 or self._thread == threading.get_ident() or is_in_event_loop():
            return
        self._wait_for_handover(seconds)
        self._budget.spend(time.monotonic() - began)

    def send_now(self, seconds: float) -> None:
        """Wait until the socket or the spool has all errors, whatever the budget, because SIGKILL is imminent."""
        self.release()
        self._wait_for_handover(seconds, is_urgent=True)

    def end_task(self) -> None:
        """Send the errors of a pool's task before its result, because the parent may then kill this process."""
        before, self._captured = self._captured, self.counters.captured
        if self._captured != before:
            self.send_now(TASK_SECONDS)

    def _wait_for_handover(self, seconds: float, is_urgent: bool = False) -> None:
        handover = Handover(time.monotonic() + min(seconds, ONCE_SECONDS) / 2, is_urgent)
        with self._lock:
            if not self._running:
                return
            self._requests.put(handover)
        handover.done.wait(seconds)

    def flush(self, seconds: float, closing: bool = False) -> bool:
        """See `api.flush`. `closing`: the program ends, so the node gets the spool."""
        is_safe = self._flush(seconds, closing)
        if closing:
            self._end = seconds
        before, self._lost = self._lost, self.counters.lost()
        return is_safe and self._lost == before

    def _flush(self, seconds: float, closing: bool) -> bool:
        with self._lock:
            if not self._running and self._is_idle():
                return True
            flush = Flush(time.monotonic() + seconds, closing)
            self._requests.put(flush)
        if not self._ensure_running():
            self._run(flush)
        is_safe = flush.done.wait(seconds + (END_SECONDS if closing else GRACE_SECONDS)) and flush.safe
        if closing and not (is_safe and flush.arrives):
            self.has_handed_over = False
            self._check_access()  # the program may have changed its user
        return is_safe

    def has_ended(self) -> bool:
        return self._end is not None

    def _check_access(self) -> None:
        """Print the fix once. The sender thread cannot do it: its line could land in the middle of a traceback."""
        self._has_checked_access = True
        with contextlib.suppress(Exception):  # stderr may be closed, or any object
            if not self._denial and (denial := explain_denial(self._settings())):
                self._denial = denial
                sys.stderr.write(denial + "\n")
                sys.stderr.flush()

    def _is_idle(self) -> bool:
        if self._waiting or not self._requests.empty():
            return False
        return self._sender is None or self._sender.is_idle()

    def _ensure_running(self) -> bool:
        if uwsgi.forbids_threads():
            self._run_in_caller()
            return True
        with self._lock:
            if self._running:
                return True
            try:
                self._running = True
                start_new_thread(self._run, ())
            except RuntimeError:  # no thread can be started now; the next call tries again
                self._running = False
        return self._running

    def _run(self, only: Flush | None = None) -> None:
        """Work until nothing is left. In a thread of the program, work until the flush `only` is over."""
        self._thread = threading.get_ident()
        try:
            sender = self._open_sender()
            while not (only.done.is_set() if only else self._end_if_idle()):
                requests = self._wait(sender.wait_answer())
                sender.step(requests, time.monotonic())
        except Exception:  # a bug of ours must not reach the program
            self._restart()
            if only:
                only.done.set()

    def _run_in_caller(self) -> None:
        """Send all errors now, because nothing would send a held or folded record later."""
        with self._lock:
            if self._running:  # Another caller is sending, and will also take this request.
                return
            self._running, self._thread = True, threading.get_ident()
        try:
            has_requests = True
            while has_requests:
                requests = self._wait(0.0)
                self._waiting.release()
                self._open_sender().deliver(requests, self._budget)
                with self._lock:
                    has_requests = self._running = not self._requests.empty()
        except Exception:
            self._restart()
        except BaseException:  # A signal handler of the program has raised it.
            self._restart()
            raise
        finally:
            self._thread = 0

    def _open_sender(self) -> Sender:
        if self._sender is None:
            self._sender = Sender(self._settings, self.counters, self._waiting)
        return self._sender

    def _end_if_idle(self) -> bool:
        with self._lock:  # so that nobody adds a record between the look and the end
            self._running = not self._is_idle()
            if not self._running:
                self._thread = 0  # a new thread may get the same id
            return not self._running

    def _wait(self, seconds: float) -> list[Flush | Handover]:
        """Wait at most `seconds` for requests. Returns those that somebody waits for."""
        requests: list[Flush | Handover | None] = []
        try:
            requests.append(self._requests.get(timeout=seconds))
            while True:
                requests.append(self._requests.get_nowait())
        except Empty:
            return [request for request in requests if request]

    def _restart(self) -> None:
        """Save what the disk takes, count the rest as lost, and start again with the next error."""
        if self._sender:
            # the same bug may strike again; the loss is counted below
            with contextlib.suppress(Exception):
                self._sender.spill()
        with self._lock:
            lost = self._sender.close() if self._sender else 0
            self.has_handed_over &= not lost
            self.counters.drop("sender failed", max(1, lost))
            self._sender = None
            self._running = False
