"""Times for the page. They are written in UTC, and `page.js` rewrites them in the reader's time zone."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from aggregator.base.text import rfc3339
from aggregator.records.record import ErrorRecord
from node.api.schemas.errors import Series

FORMS = {  # `page.js` has the same
    "clock": "%H:%M",
    "zoned": "%H:%M UTC",
    "date": "%-d %b, %H:%M UTC",
    "exact": "%-d %b, %H:%M:%S UTC",
    "day": "%-d %b",  # never local, because the history counts by the days of UTC
}
LATEST = 2**37  # Unix seconds that are still a date
_CLOCK_TIME = re.compile(r"\b(?:(\d{1,2} [A-Z][a-z]{2}) (?:(\d{4}) )?)?(?<!:)(\d\d:\d\d) UTC\b(?![+-])")


def date_text(moment: str, form: str = "date") -> str:
    return format(datetime.fromisoformat(moment), FORMS[form])


def starts_of(series: Series) -> list[str]:
    start = datetime.fromisoformat(series.start)
    return [(start + timedelta(seconds=n * series.step)).isoformat() for n in range(len(series.counts))]


def sample_time(record: ErrorRecord) -> str:
    """Empty if the sample has none, or one that is no date."""
    seconds = record.seconds(0)
    return rfc3339(seconds) if 0 < seconds < LATEST else ""


def split_times(text: str) -> Iterator[tuple[str, str]]:
    """The pieces of one of the node's sentences. A piece that `clock_time` wrote comes with its moment."""
    today, position = datetime.now(UTC), 0
    for found in _CLOCK_TIME.finditer(text):
        whole = f"{found[1] or format(today, '%d %b')} {found[2] or today.year} {found[3]} Z"
        try:
            moment = datetime.strptime(whole, "%d %b %Y %H:%M %z")
        except ValueError:  # a person wrote it, in the reason for a mute
            continue
        yield from ((text[position : found.start()], ""), (found[0], moment.isoformat()))
        position = found.end()
    yield text[position:], ""
