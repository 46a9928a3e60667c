"""The log of the node: events with key=value pairs, or JSON, on standard error.

Secrets are removed from every event, as a last line of defence. A warning or error that repeats is written once a
minute, with the number of repetitions, so that a lasting fault does not bury everything else. Events that answer a
request of an operator (`asked=True`) are always written.
"""

import logging
import os
from collections.abc import Mapping, MutableMapping
from typing import Any, TextIO, cast

import structlog

from aggregator.base.text import escape_controls
from aggregator.redact import redact_text, redact_value
from node.clock import Clock

log = structlog.get_logger("node")

Event = MutableMapping[str, Any]

QUIET = 60.0  # seconds in which a warning or error is not repeated
# different warnings and errors; then the oldest is forgotten, and would be written again
REMEMBERED = 256
LOUD = frozenset({"warning", "error", "critical", "exception"})
TRACEBACK_CHARS = 4_000
STANDARD_ERROR = 2  # the descriptor


def configure(level: str, form: str, clock: Clock, stream: TextIO | None = None) -> None:
    """Set up structlog for the process. `level` and `form` as in the settings."""
    renderer = (
        structlog.processors.JSONRenderer() if form == "json" else structlog.processors.LogfmtRenderer()
    )
    structlog.configure(
        processors=[
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            structlog.processors.format_exc_info,
            DropRepeats(clock),
            redact_event,
            renderer,
            escape_line,
        ],
        wrapper_class=structlog.make_filtering_bound_logger(getattr(logging, level.upper())),
        logger_factory=structlog.PrintLoggerFactory(stream or cast("TextIO", Output())),
    )


class Output:
    """Standard error, as far as a logger needs it. Lines that cannot be written are lost: the node goes on."""

    def __init__(self, descriptor: int = STANDARD_ERROR) -> None:
        self._descriptor = descriptor
        self._line = ""

    def write(self, text: str) -> None:
        self._line += text

    def flush(self) -> None:
        line, self._line = self._line.encode(errors="replace"), ""
        try:
            while line:
                line = line[os.write(self._descriptor, line) :]
        except OSError:  # a full disk, or a reader that has gone
            return


class DropRepeats:
    """Events are the same if `event`, `reason` and `place` are."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        # when it was written, and repetitions since
        self._seen: dict[tuple[str, str, str], tuple[float, int]] = {}

    def __call__(self, _logger: object, method: str, event: Event) -> Event:
        asked = event.pop("asked", False)
        if method not in LOUD or asked:
            return event
        key = (str(event.get("event")), str(event.get("reason")), str(event.get("place")))
        now = self._clock.elapsed()
        written, repeated = self._seen.pop(key, (-QUIET, 0))
        if now - written < QUIET:
            self._seen[key] = written, repeated + 1
            raise structlog.DropEvent
        self._seen[key] = now, 0
        if len(self._seen) > REMEMBERED:
            del self._seen[next(iter(self._seen))]
        if repeated:
            event["repeated"] = repeated
        return event


def redact_event(_logger: object, _method: str, event: Event) -> Mapping[str, Any]:
    """Time, level and event come first, so that people can read down one column."""
    if isinstance(
        event.get("exception"), str
    ):  # long values are cut, but a traceback ends with its cause
        event["exception"] = redact_text(event["exception"])[-TRACEBACK_CHARS:]
    first = {key: event[key] for key in ("timestamp", "level", "event") if key in event}
    return redact_value({**first, **event})


def escape_line(_logger: object, _method: str, line: Any) -> str:
    """People read the log in a terminal."""
    return escape_controls(line)
