"""Says what a search that found nothing has looked for. The command line, the web page and MCP share these words."""

import time

from aggregator.base.limits import HISTORY_DAYS
from aggregator.base.text import join_with_and, truncate
from aggregator.base.times import DAY, describe_duration, format_duration, read_duration, seconds_since
from aggregator.search.filters import ERROR_FILTERS, spell_states
from aggregator.search.query import find_pairs, remove_pairs, unwrap
from node.api.schemas.errors import ErrorFilter, ErrorPage
from node.api.words.answers import ONLY_SAMPLES, safe

_QUOTED = 60  # bytes of a search text or a value
_ONLY_SOME_WORDS = (
    "A search for words reads only a few occurrences of each error, so try the whole message."
)


def explain_no_match(wanted: ErrorFilter, page: ErrorPage, where: str = "") -> str:
    """`where` follows the word "errors", as in "No errors in this tab"."""
    terms = [_quote(unwrap(wanted.text))] if wanted.text else []
    for name in ERROR_FILTERS:
        if value := getattr(wanted, name):
            terms.append(f"the {name} {_quote(spell_states(value) if name == 'state' else value)}")
    subject = " ".join(filter(None, ["No", wanted.change, "errors", where]))
    verb = f"match {join_with_and(terms)}" if terms else "occurred"
    sentences = [f"{subject} {verb} {_describe_period(wanted, page)}."]
    given = {name: ERROR_FILTERS[name] for name in wanted.list_filters()}
    names = [name for name, each in given.items() if not each.choices]
    if of_issue := [name for name in names if given[name].about_issue]:
        sentences.append(f"Only an error with an issue can match a filter by {' or '.join(of_issue)}.")
    if of_error := [name for name in names if name not in of_issue]:
        sentences.append(f"A filter by {' or '.join(of_error)} needs the whole name.")
    return " ".join(filter(None, [*sentences, _advise_on_text(wanted.text, page)]))


def describe_new(page: ErrorPage) -> str:
    """Which errors the node has counted as new, such as `first seen in the last 7 days`."""
    since = page.new_since if isinstance(page.new_since, str) else "24h"
    return f"first seen {_describe_period(ErrorFilter(since=since), page)}"


def _advise_on_text(text: str, page: ErrorPage) -> str:
    pairs = [each for each in find_pairs(text, is_pasted=False) if each.key in ERROR_FILTERS]
    if misplaced := [each.key for each in pairs if not ERROR_FILTERS[each.key].in_text]:
        return f"The search text cannot filter by {misplaced[0]}. Use the option or filter of that name."
    if page.reach:  # The text has an id or a tag.
        return ONLY_SAMPLES
    return _ONLY_SOME_WORDS if remove_pairs(text, pairs).strip(' "') else ""


def _quote(text: str) -> str:
    return f'"{safe(truncate(" ".join(text.split()), _QUOTED))}"'


def _describe_period(wanted: ErrorFilter, page: ErrorPage) -> str:
    since, longest = wanted.since.strip(), HISTORY_DAYS * DAY
    seconds = seconds_since(since, time.time()) if since else longest if wanted.text else page.lookback
    if since and seconds < longest and not read_duration(since):
        return f"since {safe(since)}"
    seconds = round(min(seconds, longest))
    words = "24 hours" if seconds == DAY else describe_duration(seconds)
    # A rounded period would be untrue: a search of 62 hours has not covered 3 days.
    period = words.removeprefix("1 ") if read_duration(words) == seconds else format_duration(seconds)
    return f"in the last {period}"
