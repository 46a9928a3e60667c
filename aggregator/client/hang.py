"""Reads the limit and reports the hang for both `expect_progress` and `exec --silence`."""

from __future__ import annotations

from datetime import timedelta

from aggregator.base.times import read_duration
from aggregator.client.settings import trim

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from aggregator.client.client import Client

HANG_TYPE, HANG_FINGERPRINT = "Hang", "hang"
EXPECTED_LIMIT = "expected a duration above zero, such as 30s, 5m or 2h"


def read_limit(given: Any) -> float | None:
    """Return the seconds of a duration, a number or a `timedelta`, or None if it is not a valid limit."""
    try:
        if isinstance(given, str):
            seconds = read_duration(trim(given)) or 0.0
        else:
            seconds = given.total_seconds() if isinstance(given, timedelta) else float(given)
    except Exception:  # The program may pass any object.
        return None
    return seconds if seconds > 0 and not isinstance(given, bool) else None


def report_hang(client: Client, message: str, subject: str, **options: Any) -> None:
    """Report a hang. `subject` is the library function or the command that hangs, and becomes part of the name.

    Because of the fingerprint, nodes of all releases keep hangs out of outages and patterns.
    """
    fingerprint = [HANG_FINGERPRINT, "{{ default }}", *filter(None, [subject])]
    client.report(message, HANG_TYPE, severity="critical", fingerprint=fingerprint, **options)
