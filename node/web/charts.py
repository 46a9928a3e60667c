"""Chooses the charts of an error. Each begins when the error began, so a young error has no empty charts."""

from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.text import rfc3339
from node.api.schemas.errors import Detail, Lifetime, Series

FEWEST_BARS = 3


class Charts(NamedTuple):
    """A chart is None if the error is too young to fill it."""

    hours: Series | None
    days: Series | None
    lifetime: Lifetime | None


def choose_charts(detail: Detail, first_seen: str) -> Charts:
    lifetime = detail.lifetime
    months = [each for each in lifetime.months if each.month >= first_seen[:7]] if lifetime else []
    return Charts(
        _trim(detail.hours, first_seen),
        _trim(detail.days, first_seen),
        replace(lifetime, months=months) if lifetime and len(months) >= FEWEST_BARS else None,
    )


def _trim(series: Series, first_seen: str) -> Series | None:
    if not series.counts:
        return None
    start, began = (datetime.fromisoformat(each).timestamp() for each in (series.start, first_seen))
    skipped = max(int((began - start) // series.step), 0)
    if len(series.counts) - skipped < FEWEST_BARS:
        return None
    return Series(rfc3339(start + skipped * series.step), series.step, series.counts[skipped:])
