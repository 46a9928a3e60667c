"""Keeps the monthly counts: derives them from the daily history, merges those of neighbours, and removes old ones.

A day is written to its month once it is complete, and again if a neighbour corrects it. The work is done in short
transactions of its own, so it never delays a count for long.
"""

from collections.abc import Sequence
from functools import partial
from sqlite3 import Connection

import structlog
import trio

from aggregator.base.times import DAY
from aggregator.counts.ledger import Ledger
from aggregator.counts.months import KEPT_MONTHS, MONTH_ROWS, Month, list_kept_months, sum_days
from node.store.count_tables import read_day_sums, read_days
from node.store.month_tables import find_surplus, merge_months, remove_months, remove_sightings
from node.store.store import Store, put_value, read_value

WRITTEN = "days_in_months"  # This entry of `meta` holds the sum of each day as it was last written.
ERRORS_AT_ONCE = 200
ROWS_AT_ONCE = 2_000

log = structlog.get_logger("counts")


class MonthStore:
    """Every method raises `StoreError`."""

    def __init__(self, store: Store, ledger: Ledger) -> None:
        self._store, self._ledger = store, ledger
        self._writing = trio.Lock()

    async def write_days(self) -> None:
        """Write the complete days of the history that have changed since the last call."""
        async with self._writing:
            sums = await self._store.read(read_day_sums)
            complete = {day: total for day, total in sums.items() if day < self._ledger.horizon // DAY}
            written: dict[int, int] = await self._store.read(partial(read_value, name=WRITTEN)) or {}
            days = [day for day, total in complete.items() if total != written.get(day)]
            if not days:
                return
            names = sorted(name for name, error in self._ledger.summaries.items() if error.days)
            for start in range(0, len(names), ERRORS_AT_ONCE):
                some = names[start : start + ERRORS_AT_ONCE]
                if rows := await self._store.read(partial(_sum_stored, signatures=some, days=days)):
                    await self._store.commit([merge_months(rows)])
            await self._store.commit([put_value(WRITTEN, complete)])

    async def merge(self, rows: Sequence[Month]) -> None:
        """Take over rows of a neighbour."""
        await self._store.commit([merge_months(rows)])
        self._ledger.notify_listeners({row.signature for row in rows})

    async def expire(self, now: float) -> None:
        oldest, evicted = list_kept_months(now).start, 0
        find = partial(find_surplus, oldest=oldest, kept=MONTH_ROWS, most=ROWS_AT_ONCE)
        while keys := await self._store.read(find):
            await self._store.commit([remove_months(keys)])
            self._ledger.notify_listeners({signature for signature, _, _ in keys})
            evicted += sum(month >= oldest for _, _, month in keys)
        await self._store.commit([remove_sightings(now - KEPT_MONTHS * 31 * DAY)])
        if evicted:
            log.warning(
                f"removed monthly counts before their {KEPT_MONTHS} months",
                reason="the fleet reports too many different errors or services",
                rows=evicted,
            )


def _sum_stored(db: Connection, signatures: Sequence[str], days: Sequence[int]) -> list[Month]:
    return sum_days(read_days(db, signatures, days))
