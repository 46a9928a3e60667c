"""A team's own categories: the tables in its file of patterns that have `programs = true`."""

from collections.abc import Sequence

from aggregator.base.text import truncate
from aggregator.ci.logs.facts import read_facts
from aggregator.ci.logs.patterns import Matcher, Pattern
from aggregator.output.categories import CATEGORIES, match_rule
from aggregator.pulls.causes.advice import ADVICE
from aggregator.pulls.causes.classify import cut
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_text

LINE_CHARS = 1_000  # as in a log; a longer line could make a pattern too slow, and disable it
CATEGORY_BYTES, ADVICE_BYTES = 100, 1_000


def match_category(error: ErrorRecord | str, matchers: Sequence[Matcher]) -> Pattern | None:
    """The first table that matches. None for a failed CI job, which gets its category when its log is read."""
    chosen = sorted((each for each in matchers if each.pattern.programs), key=lambda each: each.fallback)
    if not chosen or (isinstance(error, ErrorRecord) and read_facts(error)):
        return None
    texts = [cut(each) for each in ([error] if isinstance(error, str) else _list_messages(error))]
    lines = [line[:LINE_CHARS] for text in texts for line in text.splitlines()]
    lines += [line.partition(": ")[2] for line in lines]  # `^` also finds the message behind its type
    found = next((each.pattern for each in chosen if any(map(each.search, lines))), None)
    if found and found.fallback and any(match_rule(text) not in (None, "unknown") for text in texts):
        return None
    return found


def _list_messages(record: ErrorRecord) -> list[str]:
    """The error and its causes. Log lines are left out, because they may be about an earlier error."""
    causes = [f"{each.type}: {record.message_of(index)}" for index, each in enumerate(record.exceptions)]
    return [f"{record.type_name}: {record.message}", *causes[1:]]


def advice_of(pattern: Pattern) -> str:
    """A table that names one of our categories has our advice, unless it gives its own."""
    usual = ADVICE[pattern.category] if pattern.category in CATEGORIES else ""
    return " ".join(pattern.advice.split()) or usual


def describe_category(pattern: Pattern) -> str:
    """One short line with the category and its advice, without secrets."""
    category = truncate(redact_text(pattern.category), CATEGORY_BYTES)
    advice = truncate(redact_text(advice_of(pattern)), ADVICE_BYTES)
    end = "." if advice and not advice.endswith((".", "!", "?")) else ""
    return f"Category: `{category}`. {advice}{end}".rstrip()
