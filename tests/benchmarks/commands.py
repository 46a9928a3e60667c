"""Counts of many errors without samples, which are quick to write. `past.py` has a load that is like a user's."""

import time
from collections.abc import Iterator
from pathlib import Path

from aggregator.counts.page import Page, PageKey, window_at, write_body
from aggregator.counts.writer import PER_PAGE
from node.store import open_store
from node.store.count_tables import put_pages
from tests.unit.factories import ALICE, tally

LENGTH = 900  # seconds of a window
WINDOWS = 50  # that have errors
TWICE = 2  # windows in which each error occurs
FREQUENT = 50  # one error in so many reaches its threshold
SETTINGS = '[github]\nrepository = "acme/shop"\n'


def pages(errors: int) -> Iterator[Page]:
    """Pages of the last hours, in which each error occurs in two windows."""
    last, each = window_at(time.time(), LENGTH), errors // WINDOWS
    for number in range(WINDOWS):
        window = last - number * LENGTH
        some = [(number * each + i) % errors for i in range(TWICE * each)]
        for start in range(0, len(some), PER_PAGE):
            tallies = [
                tally(
                    n,
                    1 if n % FREQUENT else 5,
                    first=window,
                    last=window + 60.0,
                    title=f"OrderError: order {n} was not paid in shop.pay",
                    related_key=f"{n // 3:016x}",
                    service=f"shop-{n % 8}",
                    releases={"2.4.1": 1},
                )
                for n in some[start : start + PER_PAGE]
            ]
            yield Page(PageKey(ALICE, window, start // PER_PAGE), 1, write_body(tallies))


async def fill(directory: Path, errors: int) -> None:
    async with open_store(directory) as store:
        await store.commit([put_pages(pages(errors))])
