"""In which releases an error occurred, and when: first, before its issue was closed, and since.

A tally knows its first and last moment, but not when each of its releases failed. So only a window that ended before
the closing shows that a release lacks the fix.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from aggregator.base.times import DAY
from aggregator.counts.facets import select_days, select_sums
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.tally import OTHER, ServiceFilter, Tally, Total, UserRelease
from aggregator.state.closing import Closing

# Old releases may still fail for this long after a closing without reopening the issue.
ROLLOUT = 7 * DAY
RECORDED = 50  # A closing records at most this many releases, and prefers the latest failures.
UNNAMED = ""  # stands for occurrences without a release, and for releases that were counted together


class Span(NamedTuple):
    """The occurrences that one account reported in one window, or on one day of the history."""

    user: int
    counts: Tally | Total

    @property
    def releases(self) -> Mapping[str, int]:
        """All occurrences by release, in the order in which the releases first failed."""
        named = {name: count for name, count in self.counts.releases.items() if name != OTHER}
        rest = self.counts.count - sum(named.values())
        return {**named, UNNAMED: rest} if rest > 0 else named


class Recurrence(NamedTuple):
    """The occurrences since a closing."""

    releases: Counter[str]
    is_exact: bool  # else there may be more


def find_spans(
    signatures: Iterable[str],
    ledger: Ledger,
    history: History,
    services: ServiceFilter | None = None,
    moments: Collection[float] = (),
) -> Iterator[Span]:
    """Machines are added up, except around these `moments`."""
    for signature in signatures:
        for key, total in select_days(history.days(signature), services):
            yield Span(key.user, total)
        for each in select_sums(ledger.sums_around(signature, moments), services):
            yield Span(each.user, each)


def earliest_release(spans: Iterable[Span]) -> str:
    """The release of the first occurrence; empty if it had none."""
    first = min(spans, key=lambda span: span.counts.first, default=None)
    return next(iter(first.releases), UNNAMED) if first else UNNAMED


def failed_before(spans: Iterable[Span], closed_at: float, window: int) -> tuple[UserRelease, ...]:
    """The releases that failed in a window that ended before the closing."""
    start, found = closed_at // window * window, dict[UserRelease, None]()
    for span in sorted(spans, key=lambda span: -span.counts.last):
        # If a span continues after the closing, only its first occurrence is known to precede the closing.
        if span.counts.last < start or (span.counts.first < start and len(span.releases) == 1):
            found |= {(span.user, name): None for name in span.releases if name}
    return tuple(sorted(list(found)[:RECORDED]))


def count_before(spans: Iterable[Span], closed_at: float, window: int) -> dict[str, int] | None:
    """The value of `Closing.counted`."""
    counted = Counter[str]()
    for span in spans:
        if _is_around(span, closed_at, window):
            if is_after(span.counts.last, closed_at):
                return None
            counted.update(span.releases)
    return dict(counted) if len(counted) <= RECORDED else None


def count_since(spans: Iterable[Span], closing: Closing, window: int) -> Recurrence:
    since, around = Counter[str](), list[Span]()
    for span in spans:
        if is_after(span.counts.first, closing.at):
            since.update(span.releases)
        elif _is_around(span, closing.at, window):
            around.append(span)
    mixed = [span for span in around if is_after(span.counts.last, closing.at)]
    if not mixed:
        return Recurrence(since, True)
    if closing.counted is not None and all(isinstance(span.counts, Tally) for span in around):
        whole = sum((Counter(span.releases) for span in around), Counter[str]())
        return Recurrence(since + (whole - Counter(closing.counted)), True)
    for span in mixed:  # a release that appeared in the course of this window is taken to be later
        first, *others = span.releases
        new = [name for name in others if name and (span.user, name) not in closing.releases]
        since.update({name: span.releases[name] for name in new} or {UNNAMED if others else first: 1})
    return Recurrence(since, False)


def find_silent(spans: Collection[Span], closing: Closing, window: int) -> set[UserRelease]:
    """The releases that failed in the window of the closing, but only before it."""
    since = count_since(spans, closing, window)
    names = set(closing.counted or ()) - {UNNAMED, *since.releases} if since.is_exact else ()
    return {(span.user, name) for span in spans for name in names}


def has_new_release(spans: Iterable[Span], after: float, old: Collection[UserRelease]) -> bool:
    """Whether code that may have the fix failed after this moment. Code without a release may have it."""
    later = [span for span in spans if span.counts.last > after]
    # A day of the history mixes before and after. Earlier runs have judged its windows.
    later = [
        span for span in later if isinstance(span.counts, Tally) or span.counts.first > after
    ] or later
    return any((span.user, name) not in old for span in later for name in span.releases)


def has_unseen_release(
    spans: Iterable[Span], at: float, recent: Collection[str] | None, lower: Collection[UserRelease] = ()
) -> bool:
    """Whether a release failed for the first time after this moment.

    `recent`: see `Resolution`. `lower`: releases that do not count (see `versions`).
    """
    old, later = {UNNAMED, *(recent or ())}, set[str]()
    for span in spans:
        names = list(span.releases)
        later.update(name for name in names if (span.user, name) not in lower)
        if span.counts.first <= at:
            can_tell = span.counts.last > at and recent is not None and isinstance(span.counts, Tally)
            if not can_tell or len(names) == 1:
                old.update(names)
    return not later <= old


def is_after(moment: float, closed_at: float) -> bool:
    return moment >= closed_at + 1  # GitHub's times have whole seconds


def _is_around(span: Span, closed_at: float, window: int) -> bool:
    """Whether a span began before the closing, and reaches into its window."""
    return span.counts.last >= closed_at // window * window and not is_after(
        span.counts.first, closed_at
    )
