"""Chooses the operator's pattern whose command repairs a failure. `ci analyze` shows it, and a fixer runs it."""

import re
from collections.abc import Sequence

from aggregator.ci.logs.advice import ADVICE
from aggregator.ci.logs.patterns import Matcher
from aggregator.redact import REDACTED
from aggregator.signature.s1 import digest

OWN = (
    "own-"  # begins the name of such a fixer, so that a table called `engine` is not taken for the agent
)


def name_fixer(table: str) -> str:
    """A name that fits into the last line of a commit message."""
    if re.fullmatch(r"[\w-]{1,36}", table):
        return OWN + table
    return OWN + "-".join([*re.findall(r"\w+", table[:26]), digest([table], 3)])


def choose_fixer(category: str, lines: Sequence[str], matchers: Sequence[Matcher]) -> Matcher | None:
    """The table whose command repairs a failure. `lines`: of its analysis, the best key line first."""
    table = _choose_table(category, lines, matchers) if lines else None
    return table if table and table.pattern.command and table.pattern.fix else None


def _choose_table(category: str, lines: Sequence[str], matchers: Sequence[Matcher]) -> Matcher | None:
    """As in the analysis, the first table wins. This searches again, because the file may have changed since."""
    named = [each for each in matchers if each.pattern.category == category]
    for matcher in sorted(matchers, key=lambda each: each.fallback):
        if (not matcher.fallback or matcher in named) and any(map(matcher.search, lines)):
            return matcher
    # Redaction may have removed the very words that matched.
    is_named = len(named) == 1 and category not in ADVICE
    return named[0] if is_named and REDACTED in lines[0] else None
