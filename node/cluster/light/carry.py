"""Keeps the undelivered errors of a light node from expiring (see `aggregator.cluster.light.remainder`)."""

from itertools import groupby
from operator import attrgetter

from aggregator.cluster.light.delivery import Deliveries
from aggregator.cluster.light.remainder import MOVED_AFTER, split_page
from aggregator.counts.page import Content, Page, write_body
from aggregator.counts.tally import Seen
from node.store.counts import CountStore


async def carry_over(counts: CountStore, deliveries: Deliveries, now: float) -> None:
    """Move the remainder of old pages to the present window. Raises `StoreError`.

    One transaction shortens the old pages and counts their remainder, so a kill loses and doubles nothing.
    """
    overdue = deliveries.list_overdue(now - MOVED_AFTER * counts.lookback, counts.window, now)
    by_window = attrgetter("window")
    for _, keys in groupby(sorted(overdue, key=by_window), by_window):
        moved, shortened = list[Seen](), list[Content]()
        for page, tallies in filter(None, map(counts.ledger.cache.content, keys)):
            kept, remainder = split_page(tallies, deliveries.pages[page.key].offered, now)
            if remainder:
                moved += remainder
                shortened.append((Page(page.key, page.sequence + 1, write_body(kept)), kept))
        if moved:
            await counts.count(moved, {}, (), rewritten=shortened)
