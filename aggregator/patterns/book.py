"""All patterns that a node applies, and the errors that they leave alone. A light node gets a copy."""

from collections import Counter
from collections.abc import Iterable

from aggregator.patterns.statement import Scope, Statement
from aggregator.patterns.words import match_anywhere, match_whole
from aggregator.state.patterns import Pattern


def find_value(pattern: Pattern, statement: Statement) -> str | None:
    """The word that `*` stands for; None if the pattern does not match.

    A learned pattern must match the whole message, because nobody has said that a longer one is the same bug.
    """
    if pattern.is_learned:
        has_frames = pattern.frames in (statement.frames, statement.former_frames)
        if statement.is_fixed or pattern.service != statement.service or not has_frames:
            return None
        return match_whole(pattern.text, statement.message)
    if pattern.service not in ("", statement.service):
        return None
    return match_anywhere(pattern.text, f"{statement.type}: {statement.message}")


def rank(pattern: Pattern) -> tuple[bool, int, str]:
    """If several patterns match, an operator's wins, and then the oldest."""
    return pattern.is_learned, pattern.at, pattern.text


class PatternBook:
    """It never changes. `apart`: groups that people have muted, declined or split off."""

    def __init__(self, patterns: Iterable[Pattern] = (), apart: Iterable[str] = ()) -> None:
        self.patterns = tuple(sorted(patterns, key=rank))
        self.apart = frozenset(apart)
        self.learned = Counter(each.service for each in self.patterns if each.is_learned)
        self._typed = [each for each in self.patterns if not each.is_learned]
        self._by_scope: dict[Scope, list[Pattern]] = {}
        for each in self.patterns[len(self._typed) :]:
            self._by_scope.setdefault((each.service, each.frames), []).append(each)

    def find(self, statement: Statement) -> Pattern | None:
        """The one pattern to which an error belongs."""
        if statement.group in self.apart:
            return None
        return next((each for each in self.find_all(statement) if not each.split), None)

    def find_all(self, statement: Statement) -> list[Pattern]:
        """All that match, also those that were split."""
        former = self._by_scope.get((statement.service, statement.former_frames), ())
        candidates = (*self._typed, *former, *self._by_scope.get(statement.scope, ()))
        return [each for each in candidates if find_value(each, statement) is not None]
