"""All patterns that a node applies, and the errors that they leave alone. A light node gets a copy."""

from collections import Counter
from collections.abc import Iterable

from aggregator.base.rule import Rule
from aggregator.grouping.patterns.free_text import match_open
from aggregator.grouping.patterns.statement import Scope, Statement
from aggregator.grouping.patterns.words import match_anywhere, match_whole
from aggregator.state.patterns import Pattern, is_pattern
from aggregator.state.rule_matching import tells_apart


def find_value(pattern: Pattern, statement: Statement) -> str | None:
    """The word that `*` stands for; None if the pattern does not match.

    A learned pattern must match the whole message, because nobody has said that a longer one is the same bug. Only an
    open pattern matches any continuation. Its value is empty, because free text must not be shown as an example.
    """
    if pattern.is_open:
        return "" if _is_covered(pattern, statement) else None
    if pattern.is_learned:
        has_frames = pattern.frames in (statement.frames, statement.former_frames)
        if statement.is_fixed or pattern.service != statement.service or not has_frames:
            return None
        return match_whole(pattern.text, statement.message)
    if pattern.service not in ("", statement.service):
        return None
    return match_anywhere(pattern.text, f"{statement.type}: {statement.message}")


def _is_covered(pattern: Pattern, statement: Statement) -> bool:
    if statement.is_fixed or pattern.scope != statement.scope:
        return False
    # When two patterns merge, all nodes treat the pattern with the larger name as the member.
    if is_pattern(statement.group) and statement.group <= pattern.name:
        return False
    return match_open(pattern.text, statement.message)


def rank(pattern: Pattern) -> tuple[bool, int, str]:
    """If several patterns match, an operator's wins, and then the oldest."""
    return pattern.is_learned, pattern.at, pattern.text


def would_end_rule(rules: Iterable[Rule], statement: Statement, title: str) -> bool:
    """Whether a rule would no longer match an error, if that were counted under this title."""
    return any(tells_apart(each, statement.service, statement.title, title) for each in rules)


class PatternBook:
    """It never changes. `apart`: groups that people have muted, declined or split off."""

    def __init__(
        self, patterns: Iterable[Pattern] = (), apart: Iterable[str] = (), rules: Iterable[Rule] = ()
    ) -> None:
        self.patterns = tuple(sorted(patterns, key=rank))
        self.apart = frozenset(apart)
        self.rules = tuple(each for each in rules if each.title)
        self.learned = Counter(each.service for each in self.patterns if each.is_learned)
        self._typed = [each for each in self.patterns if not each.is_learned]
        self._by_scope: dict[Scope, list[Pattern]] = {}
        for each in self.patterns[len(self._typed) :]:
            self._by_scope.setdefault(each.scope, []).append(each)

    def find(self, statement: Statement) -> Pattern | None:
        """The one pattern to which an error belongs."""
        pattern = self._find_best(statement)
        if pattern and pattern.is_learned and would_end_rule(self.rules, statement, pattern.title):
            return None
        return pattern

    def list_frames(self, service: str) -> list[str]:
        """The hashes of the stack traces for which this service has learned patterns."""
        return [frames for each, frames in self._by_scope if each == service]

    def keeps_name(self, statement: Statement) -> bool:
        """Whether a pattern matches an error, but a rule needs the error's own title.

        An operator's pattern still merges it, because rules apply to each part of a merged error.
        """
        pattern = self._find_best(statement) if self.rules else None
        return pattern is not None and would_end_rule(self.rules, statement, pattern.title)

    def _find_best(self, statement: Statement) -> Pattern | None:
        if statement.group in self.apart:
            return None
        found = self.find_all(statement)
        best = next((each for each in found if not each.split), None)
        # An open pattern must not merge the messages of an earlier pattern that was split.
        return None if best and best.is_open and found[0].split else best

    def find_all(self, statement: Statement) -> list[Pattern]:
        """All that match, also those that were split."""
        former = self._by_scope.get((statement.service, statement.former_frames), ())
        candidates = (*self._typed, *former, *self._by_scope.get(statement.scope, ()))
        return [each for each in candidates if find_value(each, statement) is not None]
