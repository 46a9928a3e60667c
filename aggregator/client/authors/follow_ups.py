"""Recognises the error line with which a dependency sums up the exception that it has just logged.

Prefect logs the exception of a task, and then `Finished in state Failed(…)`, which quotes it. That is one failure.
A line that does not name the exception may be about something else, so it stays an error.
"""

from __future__ import annotations

import re
import threading

from aggregator.client.capture import read_message

_SECONDS = 1.0
_WORDS = 20  # A line may shorten a long message, so only its first words are compared.
_WORD = re.compile(r"\w+")


class FollowUps(threading.local):
    """Remembers for each thread the exception that a dependency has logged last. Times are monotonic seconds."""

    _package = ""
    _names: tuple[str, ...] = ()  # The exception itself would keep the program's variables alive.
    _time = 0.0

    def add(self, package: str, exception: BaseException, now: float) -> None:
        self._package, self._time = package, now
        self._names = type(exception).__name__, read_message(exception)

    def take(self, package: str, text: str, now: float) -> bool:
        """Return whether this error line of `package` only follows up on its exception. Only the next line can."""
        if package != self._package:
            return False
        self._package = ""
        if now - self._time > _SECONDS:
            return False
        line = f" {' '.join(_WORD.findall(text))} "
        names = (" ".join(_WORD.findall(name)[:_WORDS]) for name in self._names)
        return any(name and f" {name} " in line for name in names)
