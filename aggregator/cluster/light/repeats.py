"""A large fleet slows the repeats of its light nodes.

Every full node stores every changed page, so further full nodes do not share that work. But a page has all counts of
its window, so a light node can send it less often and lose no count. Each receipt says how long mere repeats may wait.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from aggregator.base import limits
from aggregator.counts.tally import Key, Tally

SHORTEST_PAUSE, LONGEST_PAUSE = 60, 300  # seconds
CALL_RATE = 25  # All light nodes together should bring repeats in this many calls a second.
BUSY_SECONDS = 2 * LONGEST_PAUSE  # A light node counts as busy for this long after its last error.
CRITICAL = limits.SEVERITIES.index("critical")


def choose_pause(busy_nodes: int) -> int:
    """The seconds between two calls of one light node that bring only repeats."""
    return limit_pause(busy_nodes // CALL_RATE)


def limit_pause(seconds: int) -> int:
    return min(max(seconds, SHORTEST_PAUSE), LONGEST_PAUSE)


@dataclass
class _Traits:
    """Describes an error in one window, apart from how often it occurred."""

    names: set[tuple[str, object]] = field(default_factory=set[tuple[str, object]])
    critical_count: int = 0


class RepeatFilter:
    """Tells mere repeats from changes that a rule, an issue or a release may wait for.

    It remembers the latest two windows. So an error that returns after a longer silence is news again.
    """

    def __init__(self) -> None:
        self._windows: dict[int, dict[Key, _Traits]] = {}

    def has_news(self, window: int, tallies: Iterable[Tally]) -> bool:
        """Takes the new version of a page. Returns False if it only has further repeats."""
        current = self._windows.setdefault(window, {})
        if len(self._windows) > 2:
            del self._windows[next(each for each in self._windows if each != window)]
        has_news = False
        for tally in tallies:
            names = _list_names(tally)
            known = [each[tally.key].names for each in self._windows.values() if tally.key in each]
            traits = _Traits(names, tally.count if tally.severity == CRITICAL else 0)
            has_news |= bool(names.difference(*known))
            has_news |= traits.critical_count > current.get(tally.key, _Traits()).critical_count
            current[tally.key] = traits
        return has_news


def _list_names(tally: Tally) -> set[tuple[str, object]]:
    return {
        ("severity", tally.severity),
        *(("release", name) for name in tally.releases),
        *(("environment", name) for name in tally.environments),
    }
