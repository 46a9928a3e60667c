"""This node's share of the gossip budget of its fleet.

Every node checks and stores every version of every page. A limit on messages does not limit that work, because sync
spreads each version that was signed. So a node of a large fleet signs its changed pages only in turns. A turn sends one
message. Further pages travel by sync, which brings a page once, and not once for each link.

An error that is new to the fleet gets an extra turn. A bad release brings the same error to all machines at once. So
each waits for a random moment, and gives up the extra turn if it hears of the error first.

All times are seconds on a clock that never steps back.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence

from aggregator.cluster.outbox import Outbox, RateLimit
from aggregator.counts.page import Content, PageKey
from aggregator.state import Decision, Fact, FactKey, IssueState, kinds
from aggregator.state.callers import is_by_person

SMALL = 20  # nodes that need no turns
TURN_RATE = 2.0  # turns a second, of all nodes of a very large fleet together
JITTER = 0.1  # of the pause, in both directions
EXTRA_TURNS = 3  # in a row; a node regains one in each pause
LISTEN = 1 / 30  # of the pause: the longest wait before an extra turn
NEW_ERRORS = 256  # that wait for an extra turn; further ones go with them


def turn_pause(nodes: int) -> float:
    """The average time between two turns of one node: 90 seconds in a fleet of 200."""
    return max(0, nodes - SMALL) / TURN_RATE


class Budget:
    """`sign_changed` signs the changed pages and adds them to `outbox`. `draw` returns a random number from 0 to 1."""

    def __init__(
        self, peer: str, outbox: Outbox, sign_changed: Callable[[], None], draw: Callable[[], float]
    ) -> None:
        self._peer, self._outbox = peer, outbox
        self._sign_changed, self._draw = sign_changed, draw
        self._limit = RateLimit()
        self._has_changes = self._is_lifted = False
        self._last_turn = self._extras_regained = float("-inf")
        self._jitter = draw()
        self._new: dict[str, PageKey] = {}  # by signature
        self._new_since = 0.0

    @property
    def is_idle(self) -> bool:
        return not self._has_changes and not len(self._outbox)

    def on_change(self) -> None:
        """An own page has changed."""
        self._has_changes = True

    def on_new_errors(self, pages: Mapping[str, PageKey], now: float) -> None:
        """This node has counted errors that no node had before. `pages`: by signature."""
        if not self._new:
            self._new_since = now
        for signature, key in pages.items():
            if len(self._new) < NEW_ERRORS:
                self._new[signature] = key

    def on_received(self, pages: Iterable[Content]) -> None:
        """The errors in these pages of other nodes are not new any more."""
        for _, tallies in pages if self._new else ():
            for tally in tallies:
                self._new.pop(tally.signature, None)

    def add_state(
        self, facts: Sequence[tuple[FactKey, Fact]], decisions: Sequence[Decision], nodes: int
    ) -> None:
        """A large fleet leaves to sync the entries that all its nodes work out at the same time."""
        if nodes > SMALL:
            facts = [(key, fact) for key, fact in facts if fact.state is IssueState.FILED]
            decisions = [each for each in decisions if not self._is_made_everywhere(each)]
        self._outbox.add_state(facts, decisions)

    def lift(self) -> None:
        """This node stops, so its pages wait for no turn from now on."""
        self._is_lifted = True

    def take(self, now: float, nodes: int) -> list[bytes]:
        """The messages that one of `nodes` sends now. Call this several times a second, unless it `is_idle`."""
        pause = turn_pause(nodes)
        pages = None
        if self._has_changes and self._take_turn(now, pause):
            self._release(now)
            if pause:
                pages = self._outbox.drain_pages()
        messages: list[bytes | None] = []
        while len(self._outbox) and self._limit.take(now, nodes, self._draw()):
            messages.append(self._outbox.take())
        return [each for each in (*messages, pages) if each]

    def _take_turn(self, now: float, pause: float) -> bool:
        due = self._last_turn + pause * (1 + JITTER * (2 * self._jitter - 1))
        if self._is_lifted or now >= due:
            return True
        if not self._new or now < self._new_since + pause * LISTEN * self._jitter:
            return False
        if self._extras_regained - now > (EXTRA_TURNS - 1) * pause:
            return False
        self._extras_regained = max(self._extras_regained, now) + pause
        return True

    def _release(self, now: float) -> None:
        self._sign_changed()
        self._outbox.put_first(self._new.values())
        self._new.clear()
        self._has_changes = False
        self._last_turn, self._jitter = now, self._draw()

    def _is_made_everywhere(self, decision: Decision) -> bool:
        """Every node finds outages, links, callers and members of patterns, and ends a mute in its author's name."""
        if decision.kind in (
            kinds.MERGE.name,
            kinds.CONTINUES.name,
            kinds.UPGRADED.name,
            kinds.RETITLED.name,
            kinds.CALLER.name,
            kinds.SUPPRESS.name,
        ):
            return not is_by_person(decision)
        return decision.kind == kinds.OUTAGE.name or (
            decision.kind == kinds.MUTE.name and decision.origin != self._peer
        )
