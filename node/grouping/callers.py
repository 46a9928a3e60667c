"""Joins the callers of one faulty function. `aggregator.grouping.callers` has the rules.

The service for renames drives this class, because renames come first: a renamed caller is no further caller. Nothing
here runs when an error is counted. An error that may be a further caller is *awaited* until it has been compared.
"""

from collections.abc import Callable, Sequence

import structlog

from aggregator.base.steps import Slowly
from aggregator.grouping.callers.correcting import correct_caller
from aggregator.grouping.callers.joining import join_callers
from aggregator.grouping.callers.mistakes import MistakeIndex
from aggregator.grouping.derived import Derived
from aggregator.knowledge.totals import Knowledge
from aggregator.signature.cause import is_external
from aggregator.signature.s1 import VERSION
from aggregator.state import Decision, canonical, kinds
from aggregator.state.callers import is_join
from aggregator.state.lookups import callers_by_key, callers_of, list_merges
from node.clock import Clock, run_in_slices
from node.grouping.patterns.service import PatternService
from node.store.sample_feed import Listed
from node.store.state import Facts, StateStore

PATIENCE = 10.0  # A new error waits this many seconds for its sample.
OVERDUE = 60.0  # It waits this much longer if the node is too busy, or cannot read its samples.
BATCH = 2_000  # A commit has about this many decisions.

# These kinds of decisions may require a correction, or let an error join that could not join before.
_DECIDING = frozenset(
    each.name
    for each in (kinds.CALLER, kinds.MERGE, kinds.MUTE, kinds.RESOLVE, kinds.FORGET, kinds.CONTINUES)
)

log = structlog.get_logger("callers")


class CallerJoiner:
    """It calls `wake` when it has work to do. Its tables have at most one entry for each error and service."""

    def __init__(
        self,
        known: Knowledge,
        state: StateStore,
        clock: Clock,
        patterns: PatternService,
        wake: Callable[[], None],
    ) -> None:
        self._known, self._state, self._clock = known, state, clock
        self._patterns, self._wake = patterns, wake
        self._index = MistakeIndex()
        self._places = set[str]()  # These are the related keys of the errors in the index.
        self._read = set[str]()  # These signatures do not wait for a sample any more.
        self._uncounted = set[str]()  # The samples of these signatures arrived before their counts.
        self._deadlines: dict[str, float] = {}  # elapsed seconds, by signature without a sample
        self._uncompared: dict[str, float] = {}  # elapsed seconds at the last change, by signature
        self._changed = set[str]()  # These signatures have changed during the present comparison.
        self._unchecked = set(callers_of(known.shared))  # Their joins may need a correction.
        patterns.on_sample(self._on_sample)
        state.on_commit(self._on_commit)

    @property
    def has_work(self) -> bool:
        """A sample whose counts do not arrive is compared before the next run of filing instead."""
        summaries, since = self._known.ledger.summaries, self._clock.elapsed() - OVERDUE
        is_ready = any(name in summaries or at > since for name, at in self._uncompared.items())
        return is_ready or bool(self._deadlines or self._unchecked)

    def is_awaited(self, group: str) -> bool:
        """Whether this error may turn out in a moment to be one bug with another error."""
        if group in self._unchecked:
            return True
        if group in self._uncompared:
            self._wake()
            return True
        return self.waits_for_sample(group)

    def waits_for_sample(self, signature: str) -> bool:
        """The wait begins with the first question about an error."""
        if signature in self._read:
            return False
        if signature not in self._deadlines:
            if not self._may_be_caller(signature):
                return False
            self._deadlines[signature] = self._clock.elapsed() + PATIENCE
            self._wake()
        return self._clock.elapsed() < self._deadlines[signature] + OVERDUE

    def list_missing_samples(self) -> Slowly[list[str]]:
        """The signatures that wait for their samples."""
        missing: list[str] = []
        for signature in self._known.ledger.summaries.keys() - self._read:
            yield
            if self.waits_for_sample(signature):
                missing.append(signature)
        return missing

    def end_waits(self, read_at: float) -> None:
        """All samples that this node had at the elapsed time `read_at` have been read."""
        for signature in [name for name, end in self._deadlines.items() if end <= read_at]:
            self._stop_waiting(signature)

    async def correct(self) -> None:
        """Call it only when this node knows the decisions of its fleet. Raises `StoreError`."""
        while self._unchecked and (decisions := await run_in_slices(self._find_corrections())):
            await self._state.merge([], decisions)

    async def join(self, is_renaming: Callable[[str], bool]) -> None:
        """Call it only if all full nodes have this feature. Raises `StoreError`."""
        while self._uncompared and (decisions := await run_in_slices(self._find_joins(is_renaming))):
            await self._state.merge([], decisions)
            if joins := sum(each.kind == kinds.MERGE.name and bool(each.value) for each in decisions):
                log.info("joined the callers of a faulty function", errors=joins)
            await self.correct()

    def prune(self) -> None:
        """A sample is read only once, so an error whose counts are still on their way stays until the next pruning."""
        summaries = self._known.ledger.summaries
        kept, self._uncounted = summaries.keys() | self._uncounted, set[str]()
        self._index.keep(kept)
        self._read.intersection_update(kept)
        self._places.intersection_update(each.related_key for each in summaries.values())
        self._uncompared = {name: at for name, at in self._uncompared.items() if name in kept}
        self._changed.clear()

    def _find_corrections(self) -> Slowly[list[Decision]]:
        """An error with a correction stays unchecked, because the commit may fail."""
        shared, decisions = self._known.shared, list[Decision]()
        for name in list(self._unchecked):
            yield
            if found := correct_caller(shared, name):
                decisions += found
            else:
                self._unchecked.remove(name)
            if len(decisions) >= BATCH:
                break
        return decisions

    def _find_joins(self, is_renaming: Callable[[str], bool]) -> Slowly[list[Decision]]:
        """The errors of a key stay uncompared until that key needs no further decision."""
        summaries = self._known.ledger.summaries
        waiting = {name for name in self._uncompared if name not in summaries or is_renaming(name)}
        ready, self._changed = self._uncompared.keys() - waiting, set[str]()
        decisions, unfinished, touched = list[Decision](), set[str](), set[str]()
        for key in sorted({key for name in ready for key in self._list_keys(name)}):
            yield
            if len(decisions) >= BATCH:
                unfinished.add(key)
                continue
            stored = callers_by_key(self._known.shared).get(key, {})
            read = dict(self._index.find(key))
            for name in read.keys() & waiting | read.keys() & self._changed:
                del read[name]
            # An error may have several keys, which must not each choose a head for it in one commit.
            wholes = {canonical(self._known.shared, name) for name in (*stored, *read)}
            if not touched.isdisjoint(wholes):
                unfinished.add(key)
                continue
            errors = {name: each.as_caller() for name, each in read.items() if name not in stored}
            if found := (yield from join_callers({**errors, **stored}, self._known)):
                decisions += found
                touched |= wholes
                unfinished.add(key)
        for name in ready - self._changed:
            if unfinished.isdisjoint(self._list_keys(name)):
                del self._uncompared[name]
        return decisions

    def _may_be_caller(self, signature: str) -> bool:
        """It needs only the counts. All callers of one mistake have the same related key, and usually one cause."""
        ledger = self._known.ledger
        summary = ledger.summaries.get(signature)
        if not summary or not summary.related_key or not signature.startswith(VERSION):
            return False
        is_excluded = any(map(is_external, summary.titles)) or not any(
            self._patterns.may_be_mistake(signature, each) for each in ledger.all_services([signature])
        )
        if is_excluded or signature in callers_of(self._known.shared):
            self._read.add(signature)
            return False
        is_common = any(ledger.count_errors_caused_by(kind.cause) > 1 for kind in summary.recent)
        return is_common or summary.related_key in self._places

    def _list_keys(self, name: str) -> set[str]:
        stored = callers_of(self._known.shared).get(name)
        return {*self._index.list_keys(name), *([stored.key] if stored else ())}

    def _stop_waiting(self, signature: str) -> None:
        self._read.add(signature)
        self._deadlines.pop(signature, None)

    def _compare_again(self, name: str) -> None:
        """An error that shares its key with no other error needs no comparison."""
        by_key = callers_by_key(self._known.shared)
        if any(len(self._index.find(key)) > 1 or key in by_key for key in self._list_keys(name)):
            self._uncompared[name] = self._clock.elapsed()
            self._changed.add(name)
            self._wake()

    def _on_sample(self, sample: Listed, derived: Derived) -> None:
        self._stop_waiting(sample.signature)
        if not (mistake := derived.mistake):
            return
        if summary := self._known.ledger.summaries.get(sample.signature):
            self._places.add(summary.related_key)
        else:
            self._uncounted.add(sample.signature)
        if self._index.add(sample.signature, mistake):
            # The first error of a key has not needed a comparison so far, but it may now join the second one.
            names = self._index.find(mistake.key)
            for name in names if len(names) == 2 else [sample.signature]:
                self._compare_again(name)

    def _on_commit(self, _facts: Facts, decisions: Sequence[Decision]) -> None:
        shared = self._known.shared
        deciding = [each for each in decisions if each.kind in _DECIDING]
        for name in {name for each in deciding for name in each.names}:
            self._compare_again(name)
            joins = [each for each in list_merges(shared, name) if each.value and is_join(each)]
            if joins or name in callers_of(shared):
                self._unchecked.update([name], *(each.names for each in joins))
                self._wake()
