"""Tells the log how far a long part of the start has come."""

import time
from collections.abc import Iterable, Iterator

import structlog

EVERY = 5.0  # seconds; shorter work logs nothing

log = structlog.get_logger("store")


def with_progress[T](work: str, items: Iterable[T], total: int) -> Iterator[T]:
    logged = time.monotonic()
    for done, item in enumerate(items):
        if time.monotonic() - logged >= EVERY:
            logged = time.monotonic()
            log.info(work, percent=100 * done // total)
        yield item
