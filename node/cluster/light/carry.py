"""Keeps the undelivered errors of a light node from expiring (see `aggregator.cluster.light.remainder`)."""

from aggregator.cluster.light.delivery import Deliveries
from aggregator.cluster.light.remainder import MOVED_AFTER, split_page
from aggregator.counts.page import Page, write_body
from node.store.counts import CountStore


async def carry_over(counts: CountStore, deliveries: Deliveries, now: float) -> None:
    """Move the remainder of old pages to the present window. Raises `StoreError`.

    One transaction shortens the old page and counts its remainder, so a kill neither loses nor doubles an occurrence.
    """
    for key in deliveries.list_overdue(now - MOVED_AFTER * counts.lookback, counts.window, now):
        if content := counts.ledger.cache.content(key):
            page, tallies = content
            kept, remainder = split_page(tallies, deliveries.pages[key].offered, now)
            if remainder:
                shortened = Page(key, page.sequence + 1, write_body(kept))
                await counts.count(remainder, {}, (), rewritten=[(shortened, kept)])
