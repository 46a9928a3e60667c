"""The occurrences of a light node's page that no full node can have, and that may therefore be counted elsewhere.

Full nodes refuse pages that are older than a day. They cannot add such pages to their daily history either, because
two rows of that history are never added. So a light node moves the *remainder* of an old page to the present window,
and a job's node moves it to the spool. The occurrences keep their times and releases.

A full node may have a page although its receipt was lost. So the light node records each version before it offers the
version, and the remainder is only what the page has gained since then.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.times import DAY
from aggregator.counts.tally import Seen, Tally, group_of

CARRIED = 29 * DAY  # A remainder is kept for as long as a spool file.
# A page moves after this share of the lookback, so that it still counts towards a threshold when it arrives.
MOVED_AFTER = 0.9


class Offered(NamedTuple):
    """The version of a tally that a full node may have. A tally keeps its position in all versions of its page."""

    occurrences: int
    last: float
    releases: dict[str, int]
    environments: dict[str, int]


def as_offered(tallies: Sequence[Tally]) -> tuple[Offered, ...]:
    return tuple(Offered(each.count, each.last, each.releases, each.environments) for each in tallies)


def split_page(
    tallies: Sequence[Tally], offered: Sequence[Offered], now: float
) -> tuple[list[Tally], list[Seen]]:
    """Return the tallies that stay in the page, and the remainder. Tallies that are too old stay, and expire."""
    kept, remainder = list[Tally](), list[Seen]()
    for tally, before in zip_longest(tallies, offered[: len(tallies)]):
        if tally.last < now - CARRIED:
            kept.append(tally)
            continue
        if before:
            count, last, releases, environments = before
            kept.append(
                replace(tally, count=count, last=last, releases=releases, environments=environments)
            )
        remainder += _subtract(tally, before or Offered(0, tally.first, {}, {}))
    return kept, remainder


def _subtract(tally: Tally, before: Offered) -> Iterator[Seen]:
    """A tally does not say which release ran in which environment, so they are paired in their order."""
    releases = Counter(tally.releases) - Counter(before.releases)
    environments = Counter(tally.environments) - Counter(before.environments)
    left, first = tally.count - before.occurrences, before.last
    while left > 0:
        release, environment = next(iter(releases), ""), next(iter(environments), "")
        count = min(left, releases[release] or left, environments[environment] or left)
        yield Seen(
            signature=tally.signature,
            group=group_of(tally),
            title=tally.title,
            related_key=tally.related_key,
            count=count,
            first=first,
            last=tally.last,
            severity=tally.severity,
            service=tally.service,
            user=tally.user,
            release=release,
            environment=environment,
            affected=tally.affected,
            samples=tally.samples,
            cause=tally.cause,
            ended=tally.ended,
            at_least=tally.at_least,
            may_stall=tally.may_stall,
        )
        releases -= Counter({release: count})
        environments -= Counter({environment: count})
        # Only the first release has a known beginning.
        left, first = left - count, tally.last
