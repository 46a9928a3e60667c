"""The shared state of one node, in memory."""

from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from aggregator.counts.history import DAY
from aggregator.state.entries import Decision, Fact, FactKey, IssueState, join
from aggregator.state.kinds import is_valid_decision
from aggregator.state.legacy import legacy_accepts
from aggregator.state.sums import Sums

T = TypeVar("T")


class SharedState:
    """All facts and decisions that this node knows. Commit a change before you put it here."""

    def __init__(self) -> None:
        self.sums = Sums()
        self.legacy_sums = Sums()  # over the entries that version 0.1.0 accepts
        self._facts: dict[FactKey, Fact] = {}
        self._by_group: dict[str, list[FactKey]] = {}
        self._decisions: dict[str, dict[str, Decision]] = {}  # by kind, by subject
        self._understood: dict[str, dict[str, Decision]] = {}  # those that pass the table of kinds
        self._derived: dict[str, Any] = {}  # by kind
        self._changed: set[str] = set()

    def put_fact(self, key: FactKey, fact: Fact) -> bool:
        """Merge a fact. Returns whether anything changed."""
        old = self._facts.get(key)
        new = join(old, fact) if old else fact
        if new == old:
            return False
        if old is None:
            self._by_group.setdefault(key.group, []).append(key)
        self._facts[key] = new
        self.sums.replace(("fact", key), old, new)
        self.legacy_sums.replace(("fact", key), old, new)
        return True

    def put_decision(self, decision: Decision) -> bool:
        """Merge a decision. Returns whether anything changed."""
        if not self.is_news(decision):
            return False
        self._replace(decision.kind, decision.subject, decision)
        self._changed.update(decision.subject.split(" "))  # some subjects name two groups
        return True

    def remove_decision(self, decision: Decision) -> None:
        """Forget a decision that no other node accepts. Otherwise the nodes would never agree."""
        self._replace(decision.kind, decision.subject, None)

    def _replace(self, kind: str, subject: str, new: Decision | None) -> None:
        name, old = ("decision", kind, subject), self._decision(kind, subject)
        self.sums.replace(name, old, new)
        self.legacy_sums.replace(name, _if(legacy_accepts, old), _if(legacy_accepts, new))
        for table, kept in ((self._decisions, new), (self._understood, _if(is_valid_decision, new))):
            of_kind = table.setdefault(kind, {})
            if kept:
                of_kind[subject] = kept
            else:
                of_kind.pop(subject, None)
        self._derived.pop(kind, None)

    def is_news(self, decision: Decision) -> bool:
        """Whether `put_decision` would change anything."""
        old = self._decision(decision.kind, decision.subject)
        return old is None or decision.rank() > old.rank()

    def decide(self, kind: str, subject: str, value: Any, origin: str) -> Decision:
        """Make a decision that replaces the one that is known. Commit it, then call `put_decision`."""
        old = self._decision(kind, subject)
        version = old.version + 1 if old else 1
        return Decision(kind, subject, value, version, origin)

    def mark_changed(self, group: str) -> None:
        """Let the next run look at this group, because another node says that it has an issue."""
        self._changed.add(group)

    def take_changed(self) -> set[str]:
        """The groups with new decisions or issues since the last call."""
        changed, self._changed = self._changed, set()
        return changed

    def value(self, kind: str, subject: str) -> Any:
        """The value of a decision. None if there is none, it was withdrawn, or this version cannot read it."""
        decision = self._understood.get(kind, {}).get(subject)
        return decision.value if decision else None

    def _decision(self, kind: str, subject: str) -> Decision | None:
        return self._decisions.get(kind, {}).get(subject)

    def decisions(self, kind: str | None = None) -> Iterator[Decision]:
        """The decisions of a kind that this version can read. Without a kind: all that are stored, unchecked."""
        for of_kind in self._decisions.values() if kind is None else [self._understood.get(kind, {})]:
            yield from of_kind.values()

    def derived(self, kind: str, make: Callable[[Iterator[Decision]], T]) -> T:
        """`make` of all decisions of a kind, cached until one of them changes. Each kind has only one `make`."""
        if kind not in self._derived:
            self._derived[kind] = make(self.decisions(kind))
        return self._derived[kind]

    def fact(self, key: FactKey) -> Fact | None:
        return self._facts.get(key)

    def facts(self) -> Iterator[tuple[FactKey, Fact]]:
        return iter(self._facts.items())

    def facts_about(self, group: str) -> Iterator[tuple[FactKey, Fact]]:
        """The facts about one group, in all repositories and generations."""
        for key in self._by_group.get(group, ()):
            yield key, self._facts[key]

    def waiting(self) -> set[str]:
        """The groups that are due and have no issue yet."""
        groups: set[str] = set()
        for key, fact in self._facts.items():
            if fact.state is not IssueState.FILED:
                groups.add(key.group)
        return groups

    def active(self, now: float) -> set[str]:
        """The groups that wait, or got an issue within a day. Their users decide whose turn it is."""
        return self.waiting().union(
            key.group for key, fact in self._facts.items() if now - fact.since < DAY
        )


def _if(passes: Callable[[Decision], bool], decision: Decision | None) -> Decision | None:
    return decision if decision and passes(decision) else None
