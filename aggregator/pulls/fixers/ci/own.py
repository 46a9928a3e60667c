"""A team's own fixers: the commands in its file of patterns.

A record can only select one of them. None of its text becomes part of a command.
"""

import re
from collections.abc import Sequence

from aggregator.ci.logs.advice import ADVICE
from aggregator.ci.logs.facts import read_facts
from aggregator.ci.logs.patterns import Matcher
from aggregator.pulls.fix import Fix, show
from aggregator.pulls.proposing.restraint import records
from aggregator.records.record import ErrorRecord
from aggregator.redact import REDACTED
from aggregator.signature.s1 import digest
from aggregator.state import SharedState
from aggregator.text import brief

OWN = (
    "own-"  # begins the name of such a fixer, so that a table called `engine` is not taken for the agent
)


def name_fixer(table: str) -> str:
    """A name that fits into the last line of a commit message."""
    if re.fullmatch(r"[\w-]{1,36}", table):
        return OWN + table
    return OWN + "-".join([*re.findall(r"\w+", table[:26]), digest([table], 3)])


def find_own_fixer(shared: SharedState, name: str) -> str:
    """The fixer that has this name or table, and has made a fix. Only the filer may have the file."""
    used = {each.fixer for each in records(shared).values() if each.fixer.startswith(OWN)}
    return next((each for each in (name, name_fixer(name)) if each in used), "")


def find_own_fix(record: ErrorRecord, matchers: Sequence[Matcher]) -> Fix | None:
    """The fix of the table that describes a failed CI job, if that table names a command."""
    facts = read_facts(record)
    matcher = choose_fixer(facts.category, (*facts.key_lines, *record.logs), matchers) if facts else None
    if matcher is None:
        return None
    command = brief(" ".join(show(matcher.pattern.command).split()))
    return Fix(
        fixer=name_fixer(matcher.name),
        title=f"Run {command}",
        reason=f"The log of the failed job matches your pattern `{matcher.name}`, whose command is `{command}`.",
        edit=(matcher.pattern.command,),
        check=(matcher.pattern.check,),
    )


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
