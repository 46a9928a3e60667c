"""Finds the unresolved critical errors for the web page and the command line.

A failure that stops work often occurs only once, so frequent errors bury it, and it leaves the list after a day.
"""

import time
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.times import seconds_since
from node.api.client import Client, Refused
from node.api.schemas.errors import ErrorFilter, ErrorPage, ErrorRow

_DAYS = 7
_SHOWN = 5


class CriticalErrors(NamedTuple):
    rows: Sequence[ErrorRow] = ()  # The error that occurred last comes first.
    has_more: bool = False


def find_critical(
    node: Client, wanted: ErrorFilter, listed: ErrorPage, *, without: Sequence[ErrorRow] = ()
) -> CriticalErrors:
    """The errors of the last week that pass the other filters of `wanted`. `listed` is the answer to `wanted`."""
    excluded = {row.outage or row.group for row in without}

    def select(page: ErrorPage) -> list[ErrorRow]:
        return [
            row for row in page.rows if _is_urgent(row) and (row.outage or row.group) not in excluded
        ]

    if (
        wanted.page > 1
        or wanted.severity not in ("", "critical")
        or wanted.state in ("muted", "resolved")
    ):
        return CriticalErrors()
    # A search may wait for the whole fleet, so do not repeat it if its answer is known.
    if _covers_week(wanted) and listed.total == len(listed.rows) and not select(listed):
        return CriticalErrors()
    asked = replace(
        wanted, severity="critical", since=f"{_DAYS}d", state=wanted.state or "active", sort="last"
    )
    limit = _SHOWN + 1
    # The node refuses if the text names another severity, or if it is a light node, which knows no states.
    with suppress(Refused):
        while True:
            page = node.search(replace(asked, limit=limit, list_machines="none"))
            rows = select(page)
            if len(rows) > _SHOWN or page.total <= limit:
                return CriticalErrors(rows[:_SHOWN], has_more=len(rows) > _SHOWN)
            limit *= 10
    return CriticalErrors()


def _is_urgent(row: ErrorRow) -> bool:
    return row.severity == "critical" and not (row.resolved or row.held_by or row.state == "muted")


def _covers_week(wanted: ErrorFilter) -> bool:
    if not wanted.since.strip():
        return bool(wanted.text)
    return seconds_since(wanted.since, time.time()) >= _DAYS * 86_400
