"""Describes the monthly counts of an error, and an error that has been quiet for more than 30 days."""

from datetime import date, datetime

from aggregator.base.limits import HISTORY_DAYS
from aggregator.base.text import long_date
from aggregator.counts.months import KEPT_MONTHS
from aggregator.counts.release_names import shorten_release
from node.api.schemas.errors import Lifetime, MonthCount
from node.api.words.answers import list_originals

QUIET = (
    f"This error has not occurred for more than {HISTORY_DAYS} days. "
    "Its title and its stack trace are no longer kept, and lists and searches do not show it."
)


def name_month(month: MonthCount) -> str:
    return format(date.fromisoformat(f"{month.month}-01"), "%b %Y")


def name_day(moment: str) -> str:
    """The day in UTC of a time in RFC 3339, such as `3 October 2026`."""
    return long_date(datetime.fromisoformat(moment).timestamp())


def list_months(lifetime: Lifetime | None) -> str:
    """The months with occurrences, such as `Mar 2026: 3, Dec 2026: 1`."""
    months = lifetime.months if lifetime else []
    return ", ".join(f"{name_month(each)}: {each.count:,}" for each in months if each.count)


def list_quiet_facts(lifetime: Lifetime) -> list[tuple[str, str]]:
    last = f", last on {name_day(lifetime.last_seen)}" if lifetime.last_seen else ""
    issues = ", ".join(each.url for each in lifetime.issues)
    facts = [
        ("Times", f"{lifetime.total:,} in {KEPT_MONTHS} months" if lifetime.total else ""),
        ("Seen", f"first on {name_day(lifetime.first_seen)}{last}"),
        ("First release", shorten_release(lifetime.first_release)),
        ("Services", ", ".join(lifetime.services)),
        ("Issue", f"{issues} (closed)" if lifetime.closed else issues),
        ("Duplicate of", ", ".join(list_originals(lifetime.issues))),
    ]
    return [(name, text) for name, text in facts if text]
