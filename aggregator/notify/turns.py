"""Describing a new error reads the disk. So teams take turns, and one team's storm does not go before all others."""

from collections.abc import Iterable

from aggregator.base.steps import Slowly
from aggregator.counts.facets import guess_facets
from aggregator.knowledge.totals import Knowledge
from aggregator.state.lookups import rules_of

TURN = 100  # errors; more than a notification holds

Team = frozenset[tuple[int, str]]  # users and chats


class Turns:
    """New errors that wait for their event. It holds an error at most once."""

    def __init__(self, known: Knowledge) -> None:
        self._known = known
        self.waiting: dict[Team, list[str]] = {}

    def take(self, new: Iterable[str]) -> Slowly[list[str]]:
        """Add these groups, and return the oldest ones of each team."""
        for group in new:
            yield
            self.waiting.setdefault(self._team_of(group), []).append(group)
        taken = [group for groups in self.waiting.values() for group in groups[:TURN]]
        self.waiting = {team: rest for team, groups in self.waiting.items() if (rest := groups[TURN:])}
        return taken

    def _team_of(self, group: str) -> Team:
        ledger, rules = self._known.ledger, rules_of(self._known.shared)
        errors = (ledger.summaries[each] for each in ledger.signatures_of(group))
        return frozenset(
            (kind.user, chat)
            for error in errors
            for kind in error.recent
            for chat in rules.chats(guess_facets(error, kind) or ())
        )
