"""A full node learns patterns, and joins their members.

Its own records teach it at once. It knows all other errors from their samples, which every full node collects. Only a
new occurrence here or on a light node completes a pattern, so neither a start nor an upgrade merges any issues.
"""

from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import batched

import structlog
import trio
from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.counts.tally import counted_name
from aggregator.grouping.callers.mistakes import may_be_mistake
from aggregator.grouping.derived import Derived, derive
from aggregator.grouping.patterns import members
from aggregator.grouping.patterns.book import PatternBook, find_value
from aggregator.grouping.patterns.index import STATEMENTS, StatementIndex
from aggregator.grouping.patterns.learning import has_room, learn
from aggregator.grouping.patterns.statement import Statement
from aggregator.grouping.patterns.words import read_text
from aggregator.grouping.renames.error_releases import has_release
from aggregator.grouping.renames.moved_patterns import copy_pattern, find_former_pattern
from aggregator.issues.patterns.pattern_plan import Plan, plan_pattern
from aggregator.knowledge.totals import Knowledge
from aggregator.state import Decision
from aggregator.state.lookups import patterns_of, rules_of
from aggregator.state.patterns import Pattern, is_pattern
from node.clock import Clock, run_in_slices
from node.grouping.patterns.naming import Naming
from node.rest import wait_or_rest
from node.store import Connection, Store, StoreError
from node.store.derived import DerivedCache
from node.store.sample_feed import ROWS, Listed, find_id, find_last_row, find_newest_rows, list_samples
from node.store.state import Facts, StateStore
from node.store.store import find_sample

LOOK = 2.0  # seconds between two looks for new samples
DOUBT = 30.0  # seconds for which an uncertain correction waits
PRUNE = 3600.0  # seconds between two looks for errors that have expired
RECORDS = 50  # that are read at once

# It gets neither a path nor a mistake if the sample no longer gets the name under which it was stored.
SampleListener = Callable[[Listed, Derived], None]
# Its last argument is the group that this version gives the sample.
OtherNameListener = Callable[[Listed, Derived, str], None]

log = structlog.get_logger("patterns")


class PatternService(Naming):
    """Give it to ingest, and `run` it."""

    def __init__(self, known: Knowledge, state: StateStore, store: Store, clock: Clock) -> None:
        super().__init__()
        self._known, self._state, self._store, self._clock = known, state, store, clock
        self._index, self._cache = StatementIndex(), DerivedCache(store)
        self._apart = set[str]()
        self._ruled = set[Statement]()  # of the index: they keep their names for a rule
        self._ruled_groups: frozenset[str] | None = None
        self._unsaved: dict[str, Pattern] = {}  # learned, by name
        self._unjoined = set[Statement]()  # they match a pattern
        self._joined_by = self.book  # all of the index was compared with it
        self._has_news = True  # decisions have changed since the last corrections
        self._doubts: dict[str, float] = {}  # since when, by subject of the merge
        self._row = 0  # of the last sample that was read
        self._last_id: str | None = None  # This is the id of that sample.
        self._start_row: int | None = None  # of the last sample from before the start
        self._listeners: list[SampleListener] = []
        self._other_name_listeners: list[OtherNameListener] = []
        self._reading, self._saving = trio.Lock(), trio.Lock()
        self._read_decisions()
        state.on_commit(self._on_commit)

    def on_sample(self, listener: SampleListener) -> None:
        """Call `listener` with the newest sample of each error at the start.

        Afterwards it gets the first sample of each error that another machine has counted. It also gets all samples
        of learned patterns, and of errors that have a release or may be mistakes.
        """
        self._listeners.append(listener)

    def on_other_name(self, listener: OtherNameListener) -> None:
        """Call `listener` with each of those samples that no longer gets the name under which it was stored."""
        self._other_name_listeners.append(listener)

    def find(self, statement: Statement) -> Pattern | None:
        pattern = super().find(statement)
        if pattern is None or statement.signature in self._known.ledger.summaries:
            self._add(statement)
        if pattern is None:
            self._learn(statement)
        return pattern

    async def save(self) -> None:
        if not self._unsaved and not self._unjoined:
            return
        async with self._saving:
            learned, statements = dict(self._unsaved), set(self._unjoined)
            merges = await run_in_slices(members.join_members(self._known.shared, self.book, statements))
            await self._state.merge([], [*map(members.record_pattern, learned.values()), *merges])
            self._unjoined -= statements
            for name, pattern in learned.items():
                del self._unsaved[name]
                log.info("learned a pattern", name=name, service=pattern.service)

    async def run(self) -> None:
        """Until cancelled."""
        pruned, has_failed = self._clock.elapsed(), False
        while True:
            try:
                await self.catch_up()
                has_failed = False
            except StoreError as error:
                if not has_failed:
                    log.error("could not join errors to their patterns", reason=str(error))
                has_failed = True
            if self._clock.elapsed() - pruned > PRUNE:
                pruned = self._clock.elapsed()
                self._index.keep(self._known.ledger.summaries)
            await wait_or_rest(LOOK)

    async def catch_up(self) -> None:
        """Read the new samples, and make the decisions that are missing. Raises `StoreError`."""
        async with self._reading:
            await self._read_samples()
            if self._joined_by is not (book := self.book):
                self._unjoined |= await run_in_slices(self._find_unjoined())
                self._joined_by = book
            self._ruled = {
                each for each in self._ruled if self._index.get(each.signature, each.service) == each
            }
            if (groups := frozenset(each.group for each in self._ruled)) != self._ruled_groups:
                self._ruled_groups = groups
            await self.save()
            if self._has_news or self._doubts:
                await self._correct()

    def may_be_mistake(self, signature: str, service: str) -> bool:
        """It is true for every error of which this node has seen no record yet."""
        statement = self._index.get(signature, service)
        return statement is None or may_be_mistake(statement)

    def find_statement(self, signature: str, service: str) -> Statement | None:
        return self._index.get(signature, service)

    def find_ruled(self) -> frozenset[str] | None:
        """The groups that keep their names for a rule; the same object until they change. None: not known yet."""
        return self._ruled_groups

    async def plan(self, typed: str, service: str = "") -> Plan:
        """The decisions for an operator's pattern. Raises `BadPattern` and `StoreError`."""
        pattern = Pattern(read_text(typed), service=counted_name(service), at=int(self._clock.now()))
        await self.catch_up()
        return await run_in_slices(plan_pattern(pattern, self._known, self._index))

    def _on_commit(self, _facts: Facts, decisions: Sequence[Decision]) -> None:
        if any(each.kind in members.DECIDING for each in decisions):
            self._read_decisions()

    def _read_decisions(self) -> None:
        self._apart, self._has_news = members.find_apart(self._known.shared), True
        self._renew_book()

    def _renew_book(self) -> None:
        if patterns := {**self._unsaved, **patterns_of(self._known.shared)}:
            self.use(PatternBook(patterns.values(), self._apart, rules_of(self._known.shared).all))

    def _add(self, statement: Statement) -> None:
        self._index.add(statement)
        self._apply_rules(statement)
        if len(self._unjoined) < STATEMENTS and self._may_join(statement):
            self._unjoined.add(statement)

    def _apply_rules(self, statement: Statement) -> None:
        if self.book.keeps_name(statement):
            self._ruled.add(statement)
        else:
            self._ruled.discard(statement)

    def _may_join(self, statement: Statement) -> bool:
        return not members.is_member(self._known.shared, statement.group) and bool(
            self.book.find(statement)
        )

    def _find_unjoined(self) -> Slowly[set[Statement]]:
        learned = [
            members.as_statement(each)
            for each in self.book.patterns
            if each.is_learned and not each.split
        ]
        found = set[Statement]()
        for statement in (*learned, *self._index.all()):
            self._apply_rules(statement)
            if self._may_join(statement):
                found.add(statement)
            yield
        return found

    def _learn(self, statement: Statement) -> None:
        if not has_room(self.book, statement.service):
            return
        is_free = partial(members.is_free, self._known.shared, self.book, self._apart)
        rules = rules_of(self._known.shared).all
        if learned := learn(statement, self._index, is_free, self._clock.now(), rules):
            pattern, alike = learned
            self._unsaved[pattern.name] = pattern
            self._unjoined.update(alike)
            self._renew_book()

    async def _correct(self) -> None:
        now, found = self._clock.elapsed(), list(members.find_corrections(self._known.shared))
        since = {each.decision.subject: self._doubts.get(each.decision.subject, now) for each in found}
        self._doubts, self._has_news = since, False
        if due := [
            each for each, is_certain in found if is_certain or now - since[each.subject] >= DOUBT
        ]:
            await self._state.merge([], due)

    async def _read_samples(self) -> None:
        await self._cache.prepare()
        last, id = await self._store.read(lambda db: (find_last_row(db), find_id(db, self._row)))
        # SQLite uses the highest rows again after they were deleted, so some of them may have new samples.
        if last < self._row or id not in (None, self._last_id):
            self._row = max(0, min(self._row, last) - ROWS)
        self._start_row = start = last if self._start_row is None else min(self._start_row, last)
        newest = await self._store.read(find_newest_rows) if self._row < start else set[int]()
        while self._row < last:
            listed = await self._store.read(partial(list_samples, after=self._row, last=last))
            unknown = {
                (each.signature, each.service): each
                for each in listed
                if (each.row > start or each.row in newest) and self._is_worth_reading(each)
            }
            samples = list(unknown.values())
            derived = await self._cache.find([each for each in samples if each.row <= start])
            derived |= await self._derive([each for each in samples if each not in derived])
            await run_in_slices(self._add_samples(samples, derived))
            await run_in_slices(self._learn_from([each for each in listed if each.row > start]))
            self._row, self._last_id = (listed[-1].row, listed[-1].id) if listed else (last, None)

    def _is_worth_reading(self, sample: Listed) -> bool:
        if pattern := patterns_of(self._known.shared).get(sample.signature):
            return pattern.is_learned
        if is_pattern(sample.signature):
            return False
        summary = self._known.ledger.summaries.get(sample.signature)
        return self.may_be_mistake(sample.signature, sample.service) or has_release(summary)

    async def _derive(self, samples: Sequence[Listed]) -> dict[Listed, Derived]:
        """Sign these samples, and cache the results."""
        derived: dict[Listed, Derived] = {}
        for some in batched(samples, RECORDS, strict=False):
            records = await self._store.read(partial(_read_records, samples=some))
            derived |= await run_in_slices(_derive_each(records))
        await self._cache.save(derived)
        return derived

    def _add_samples(self, samples: Sequence[Listed], derived: Mapping[Listed, Derived]) -> Slowly[None]:
        for sample in filter(derived.__contains__, samples):
            yield
            with _skip_on_error(sample):
                self._tell_listeners(sample, derived[sample])
                self._add_statement(sample, derived[sample].statement)

    def _tell_listeners(self, sample: Listed, derived: Derived) -> None:
        name, group = derived.statement.signature, derived.statement.group
        if is_pattern(sample.signature):
            name = group = self._name_again(sample.signature, derived)
        if name != sample.signature:
            derived = replace(derived, path=None, mistake=None)
        for listener in self._listeners:
            listener(sample, derived)
        if name != sample.signature:
            for listener in self._other_name_listeners:
                listener(sample, derived, group)

    def _add_statement(self, sample: Listed, statement: Statement) -> None:
        if is_pattern(sample.signature) or self._index.get(sample.signature, sample.service):
            return
        if statement.signature != sample.signature:  # as on a machine that keeps no stack traces
            group = sample.signature if statement.group == statement.signature else statement.group
            statement = replace(statement, signature=sample.signature, group=group, frames="")
        self._add(statement)

    def _name_again(self, name: str, derived: Derived) -> str:
        """The name of a learned pattern's sample. If an upgrade has changed its frames, the pattern gets a copy."""
        pattern, statement = patterns_of(self._known.shared)[name], derived.statement
        if find_value(pattern, statement) is not None:
            return name
        if pattern.split or not derived.shows_upgrade:
            return statement.group
        if (widest := find_former_pattern(self.book, statement, pattern.scope[1])) is None:
            return statement.group
        if widest != pattern:
            return name  # The copy of the wider pattern covers it.
        copy = copy_pattern(pattern, statement, self._clock.now())
        if copy.name not in patterns_of(self._known.shared):
            self._unsaved[copy.name] = copy
            self._renew_book()
        return copy.name

    def _learn_from(self, samples: Sequence[Listed]) -> Slowly[None]:
        """Own samples count too: their records may have arrived before the earlier samples were read."""
        light = self._known.shared.light.find({each.peer for each in samples if each.is_copy})
        peers = {each.peer for each in light}
        for sample in samples:
            statement = self._index.get(sample.signature, sample.service)
            if statement and (not sample.is_copy or sample.peer in peers):
                self._learn(statement)
            yield


def _read_records(db: Connection, samples: Sequence[Listed]) -> dict[Listed, bytes]:
    return {each: record for each in samples if (record := find_sample(db, each.id))}


def _derive_each(records: Mapping[Listed, bytes]) -> Slowly[dict[Listed, Derived]]:
    derived: dict[Listed, Derived] = {}
    for sample, record in records.items():
        with _skip_on_error(sample):
            derived[sample] = yield from derive(record, sample.signature, sample.service)
    return derived


@contextmanager
def _skip_on_error(sample: Listed) -> Generator[None]:
    try:
        yield
    except Exception as error:  # One sample must not end the node.
        log.debug(
            "could not read an occurrence", signature=sample.signature, reason=type(error).__name__
        )
