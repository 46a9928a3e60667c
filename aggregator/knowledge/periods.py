"""Totals over other periods than the lookback: the last month of a job, and the duration of an outage."""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.base.times import DAY
from aggregator.counts.facets import select_days, select_sums
from aggregator.counts.history import KEPT_DAYS, History
from aggregator.counts.ledger import Ledger
from aggregator.counts.sums import Sum, add_sums
from aggregator.counts.tally import ServiceFilter, Tally, Total, combine, is_late
from aggregator.state.cover import Cover

JOB_LOOKBACK = KEPT_DAYS * DAY  # seconds that count for an error that ended its program
TOGETHER = 900  # seconds within which the errors of an outage begin


def total_after(
    moment: int,
    signatures: Sequence[str],
    ledger: Ledger,
    history: History,
    counts: ServiceFilter | None,
) -> Slowly[Total | None]:
    """The sum over lookback and history after the second `moment`. A tally or day that began earlier is left out."""
    sums: list[Sum] = []
    days: list[Total] = []
    for signature in signatures:  # in one step, or a page that ages meanwhile would count twice
        around = select_sums(ledger.sums_around(signature, [moment]), counts)
        sums += [each for each in around if _find_start(each) > moment]
        days += [
            day for _, day in select_days(history.days(signature), counts) if int(day.first) > moment
        ]
    recent = yield from add_sums(sums)
    return (yield from combine([recent, *days] if recent else days)) if days else recent


def _find_start(counted: Sum) -> int:
    """A window that began after a moment counts wholly, unless its occurrences are late."""
    first = int(counted.first)
    return first if is_late(counted, counted.window) else max(counted.window, first)


def total_during(
    cover: Cover,
    signatures: Iterable[str],
    ledger: Ledger,
    history: History,
    counts: ServiceFilter | None,
) -> Slowly[Total | None]:
    """The occurrences of one group in an outage: those that the ledger has, else the days that the history kept."""
    sums: list[Sum] = []
    days: list[Total] = []
    for signature in signatures:
        selected = select_sums(ledger.sums(signature), counts)
        sums += [each for each in selected if each.cause == cover.cause and overlaps_outage(cover, each)]
        days += [
            day for _, day in select_days(history.days(signature), counts) if overlaps_outage(cover, day)
        ]
    total = yield from add_sums(sums)
    if total is None and days:
        total = yield from combine(days)
    if total and cover.until and total.last > cover.until:  # a later occurrence must reopen nothing
        return replace(total, last=max(total.first, cover.last))
    return total


def overlaps_outage(cover: Cover, counted: Tally | Total) -> bool:
    return counted.last >= cover.since - TOGETHER and not 0 < cover.until < counted.first
