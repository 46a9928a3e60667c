"""A team's own fixers: the commands in its file of patterns.

A record can only select one of them. None of its text becomes part of a command.
"""

from collections.abc import Sequence

from aggregator.base.commands import show
from aggregator.base.text import brief
from aggregator.ci.logs.facts import read_facts
from aggregator.ci.logs.own_commands import OWN, choose_fixer, name_fixer
from aggregator.ci.logs.patterns import Matcher
from aggregator.pulls.fix import Fix
from aggregator.pulls.proposing.restraint import records
from aggregator.records.record import ErrorRecord
from aggregator.state import SharedState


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
