"""Sends the records of the outbox to the node and reads the answers.

    no connection ──due──▶ hello sent ──answered──▶ ready ──▶ … ──▶ no connection
          ▲                      │    no answer, gap, error, end     │
          └────────── pause ─────┴───────────────────────────────────┘

Without a connection, the records in memory go to the spool. If a node reads that directory, it gets the file.
"""

from __future__ import annotations

import os

from aggregator.base import limits
from aggregator.client.connection import choose_codec, connect
from aggregator.client.outbox import Outbox
from aggregator.client.settings import socket_paths, spool_directory
from aggregator.client.spares import SPARES
from aggregator.client.spool import is_taken

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from aggregator.client.connection import Connection, Map
    from aggregator.client.counters import Counters
    from aggregator.client.settings import Settings

FIRST_SECONDS = 0.1  # pause before the next connection; each one is twice as long as the one before
MOST_SECONDS = 30.0
SPILL_RETRY_SECONDS = 1.0  # after the disk had no room
PROBE_SECONDS = 5.0  # The process checks this often whether a node reads the spool.
WINDOW_RECORDS = 128  # sent and not yet acknowledged
ANSWER_SECONDS = 5.0  # a node that owes an answer for so long hangs
IDLE_SECONDS = 2.0  # a connection without work is kept so long
ERRORS_BEFORE_DROP = 3  # in a row, for the same record


class Transport:
    """For one thread at a time. `now` is monotonic seconds."""

    def __init__(self, settings: Callable[[], Settings], counters: Counters) -> None:
        self._settings = settings
        self._codec = choose_codec()
        self.outbox = Outbox(self._codec, counters, make_session, self._spool_directory)
        self.has_lost_node = False
        self._link: Connection | None = None
        self._pause = FIRST_SECONDS
        self._connect_at = 0.0
        self._spill_at = 0.0
        self._probe_at = 0.0
        self._progress_at = 0.0  # when the node last answered, or began to owe an answer
        self._errors = 0

    def _spool_directory(self) -> str:
        settings = self._settings()
        return "" if settings.on_absent == "drop" else spool_directory(settings)

    def is_connected(self) -> bool:
        return self._link is not None

    def has_written_all(self) -> bool:
        """Whether the node can read all records, even if this process ends now."""
        link, held = self._link, self.outbox.held()
        is_flushed = link is not None and link.ready and link.has_written_all()
        return not held or (is_flushed and self.outbox.in_flight() == held)

    def has_room(self, now: float, hurry: bool) -> bool:
        """Whether the outbox takes one more record. `hurry`: use the disk even if the node may take some soon."""
        if self.outbox.is_full() and (hurry or self._link is None):
            self.spill(now)
        return not self.outbox.is_full()

    def spill(self, now: float) -> None:
        """Move the records in memory to disk, unless it had no room a moment ago."""
        if now < self._spill_at:
            return
        self._offer_spool(now)
        if self.outbox.spool is None:
            self._probe_at = now + PROBE_SECONDS
        if not self.outbox.spill():
            self._spill_at = now + SPILL_RETRY_SECONDS

    def _offer_spool(self, now: float) -> None:
        """Give up the spool file if a node reads its directory or has taken it, or if the program has closed it."""
        spool = self.outbox.spool
        if spool is None or self._link is not None:
            return
        is_due = now >= self._probe_at
        if is_due:
            self._probe_at = now + PROBE_SECONDS
        if not spool.is_open() or is_taken(spool.path) or (is_due and spool.probe_for_reader()):
            self.outbox.leave_spool()

    def retry_now(self) -> None:
        """Do not wait for the end of a pause."""
        self._connect_at = 0.0
        self._spill_at = 0.0

    def due(self, now: float) -> float:
        """Seconds until there is something to do without new records or answers."""
        if self._link is not None:
            return max(0.0, self._end_of_patience(self._link) - now)
        if not self.outbox.held():
            return IDLE_SECONDS
        wake_at = min(self._connect_at, self._probe_at) if self.outbox.spool else self._connect_at
        return max(0.0, wake_at - now)

    def wait_answer(self, seconds: float) -> bool:
        """If the node owes an answer, wait for it. Returns whether it owes one."""
        if self._link is None or not self._owes_answer(self._link):
            return False
        self._link.wait(seconds)
        return True

    def _owes_answer(self, link: Connection) -> bool:
        return not link.ready or self.outbox.held() > 0

    def _end_of_patience(self, link: Connection) -> float:
        """When to close a connection on which nothing happens."""
        return self._progress_at + (ANSWER_SECONDS if self._owes_answer(link) else IDLE_SECONDS)

    def exchange(self, now: float) -> None:
        """Connect if that is due, send records and read answers."""
        link = self._link
        if link is not None and link.ready and not self.outbox.in_flight():
            link.exchange()
            if link.closed:  # while it was idle, so a new one is due at once
                self._hang_up()
        self._offer_spool(now)
        if self._link is None and self.outbox.held() and now >= self._connect_at:
            self._connect(now)
        while self._link is not None and self._exchange_once(self._link, now):
            pass
        if self._link is not None:
            self._check(self._link, now)
        if self._link is None:
            self.spill(now)

    def _connect(self, now: float) -> None:
        self._link = connect(socket_paths(self._settings()), self._codec)
        if self._link is None:
            self._lose(now)
            return
        self.has_lost_node = False
        self._link.send(self.outbox.hello())
        self._progress_at = now

    def _exchange_once(self, link: Connection, now: float) -> bool:
        """Returns whether answers came, so that more can be sent."""
        if link.ready:
            self._send(link, now)
        answers = link.exchange()
        for answer in answers:
            if self._link is link:  # an earlier answer may have ended the connection
                self._on_answer(link, answer, now)
        return bool(answers)

    def _send(self, link: Connection, now: float) -> None:
        if self.outbox.held() and not self.outbox.in_flight():
            self._progress_at = now  # from now on the node owes an answer
        while link.takes_more() and self.outbox.in_flight() < WINDOW_RECORDS:
            try:
                frame = self.outbox.next_frame(link.keeps_requests)
            except OSError:
                self.outbox.drop_all("spool damaged")
                self._lose(now)
                return
            if not frame:
                return
            link.send(frame)

    def _on_answer(self, link: Connection, answer: Map, now: float) -> None:
        if "error" in answer:
            self._on_error(link, answer)
            self._lose(now)
        elif not link.ready:
            link.ready = self.outbox.resume(answer["next"])
            link.keeps_requests = answer.get("requests") is True
            self._progress_at = now
            if not link.ready:
                self.outbox.renew()
                self._lose(now)
        else:
            refused = {item["seq"]: item["reason"] for item in answer.get("refused", ())}
            known = {item["seq"]: item for item in answer.get("known", ())}
            if self.outbox.settle(answer["ack"], refused, known):
                self._progress_at = now
                self._pause = FIRST_SECONDS
                self._errors = 0

    def _on_error(self, link: Connection, answer: Map) -> None:
        if answer["error"] == "gap":
            self.outbox.resume(answer["next"])
            self.outbox.renew()
        elif link.ready and not answer.get("retry"):
            self._errors += 1
            if self._errors >= ERRORS_BEFORE_DROP and self.outbox.held():
                self._errors = 0
                self.outbox.drop_first(f"node: {answer['error']}"[: limits.NAME_CHARS])

    def _check(self, link: Connection, now: float) -> None:
        """Close a connection that has ended, hangs, or has nothing left to do."""
        if not link.closed and now < self._end_of_patience(link):
            return
        if self._owes_answer(link):
            self._lose(now)
        elif link.closed or SPARES.refill():
            self._hang_up()
        else:  # The program has no free descriptor, and would take this one too.
            self._progress_at = now

    def _lose(self, now: float) -> None:
        """Close the connection, and wait before the next one. Chance keeps programs from connecting all at once."""
        self._hang_up()
        self.has_lost_node = True
        self._connect_at = now + self._pause * (1 + os.urandom(1)[0] / 256) / 2
        self._pause = min(2 * self._pause, MOST_SECONDS)

    def _hang_up(self) -> None:
        if self._link is not None:
            self._link.close()
            self._link = None
        SPARES.refill()

    def close(self) -> None:
        """Close all descriptors, and leave the spool to the node."""
        self._hang_up()
        self.outbox.close()


def make_session() -> bytes:
    return os.urandom(limits.SESSION_BYTES)
