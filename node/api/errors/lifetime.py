"""Describes an error over 13 months, from its monthly counts and its recent ones."""

from collections.abc import Sequence

from aggregator.base.text import rfc3339
from aggregator.counts.months import add_months, count_by_month, list_kept_months, make_month
from aggregator.counts.trend import Part
from aggregator.issues.life.filed import is_closed
from aggregator.knowledge.first_seen import FirstSeen
from aggregator.state import joined
from node.api.errors.index import OwnErrors
from node.api.schemas.errors import Lifetime, MonthCount


def describe_lifetime(
    group: str, first: FirstSeen, parts: Sequence[Part], errors: OwnErrors, now: float
) -> Lifetime:
    """`parts` are the counts of the last 30 days of a canonical group."""
    ledger, _, shared = errors.known
    groups = joined(shared, group)
    # Most recent days are in the stored months too, so the two are merged as versions of the same rows.
    rows = ledger.archive.months(groups) + add_months(
        make_month(part.signature, part.group, part.service, part.at, part.counted) for part in parts
    )
    counts = count_by_month(rows)
    months = [
        MonthCount(f"{each // 12}-{each % 12 + 1:02}", counts[each]) for each in list_kept_months(now)
    ]
    repositories = {key.repository for each in groups for key, _ in shared.facts_about(each)}
    issues = errors.issues_of(group, sorted(repositories))
    return Lifetime(
        first_seen=rfc3339(first.at),
        first_release=first.release,
        last_seen=rfc3339(max(row.last for row in rows)) if rows else "",
        total=sum(each.count for each in months),
        months=months,
        services=sorted({row.service for row in rows if row.service}),
        issues=issues,
        closed=any(each.original or is_closed(shared, group, each.repository) for each in issues[:1]),
    )
