"""Combines the rows of several errors into the one row that stands for them."""

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from aggregator.base import limits
from node.api.schemas.errors import CallerRow, ErrorRow, Lifetime, LinkRow
from node.api.schemas.patterns import PatternRow


def heading_row(
    rows: list[ErrorRow],
    pattern: PatternRow | None = None,
    title: str = "",
    lifetime: Lifetime | None = None,
) -> ErrorRow:
    """The most frequent error of a group, with the age, trend and severity that the list gives the whole group."""
    earliest = min(rows, key=lambda each: each.first_seen)
    if lifetime and lifetime.first_seen < earliest.first_seen:  # The oldest member has been quiet.
        earliest = replace(
            earliest, first_seen=lifetime.first_seen, first_release=lifetime.first_release, new=False
        )
    row = replace(
        max(rows, key=lambda each: (each.count, each.total)),
        first_seen=earliest.first_seen,
        first_release=earliest.first_release,
        new=earliest.new,
        last_seen=max(each.last_seen for each in rows),
        at_least=any(each.at_least for each in rows),
        rise=max(each.rise for each in rows),
        severity=max((each.severity for each in rows), key=limits.SEVERITIES.index),
    )
    if pattern is None:
        return replace(row, title=title or row.title)
    count, total = sum(each.count for each in rows), sum(each.total for each in rows)
    return replace(
        row,
        signature=pattern.name,
        title=pattern.title,
        count=count,
        total=total,
        affected=pattern.affected,
    )


def fold_renamed(
    rows: Sequence[ErrorRow], links: Sequence[LinkRow], callers: Sequence[CallerRow] = ()
) -> list[ErrorRow]:
    """One row for all names and callers of an error.

    It has the original name, and the title of the newest name that still occurs.
    """
    originals = {each.name: each.head for each in callers if each.head}
    for link in links:
        originals[link.name] = originals.get(link.continues, link.continues)
    by_name: dict[str, list[ErrorRow]] = {}
    for row in rows:
        by_name.setdefault(originals.get(row.signature, row.signature), []).append(row)
    folded = set(originals.values())
    return [_add_up(some, name) if name in folded else some[0] for name, some in by_name.items()]


def _add_up(rows: list[ErrorRow], name: str) -> ErrorRow:
    count, total = sum(each.count for each in rows), sum(each.total for each in rows)
    environments = sum((Counter(each.environments) for each in rows), Counter[str]())
    newest = max(rows, key=lambda each: (each.count > 0, each.first_seen))
    return replace(
        heading_row(rows, title=newest.title),
        signature=name,
        count=count,
        total=total,
        environments=dict(environments),
    )
