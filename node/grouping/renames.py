"""Links new errors to the errors of earlier releases that they continue, and ends the links that are wrong.

The pattern service reads the samples, and passes them on. A sample is stored after its counts, and may come
from another machine. So a new error is *awaited* until its sample has been compared. Meanwhile it gets no issue, no
notification and no outage, and the check of a release waits for it.

A new error that continues no other error may be a further caller of a known bug. So this service then joins callers.

Any new error may be an old one that an upgrade has renamed. So all new errors are awaited while the node is *starting*:
until it has read its own samples, and those that it has fetched from its fleet after the first sync.
"""

from collections.abc import Callable, Iterable, Sequence
from math import inf
from typing import NamedTuple

import structlog
import trio
from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.counts.release_names import counted_release
from aggregator.grouping.derived import Derived
from aggregator.grouping.renames.call_paths import CallPath, CallPathIndex
from aggregator.grouping.renames.ending import end_wrong_link
from aggregator.grouping.renames.error_releases import has_release, mark_releases, name_first_release
from aggregator.grouping.renames.matching import link_errors
from aggregator.grouping.renames.moved_patterns import link_copy
from aggregator.grouping.renames.titles import record_titles
from aggregator.knowledge.totals import Knowledge
from aggregator.signature.s1 import VERSION
from aggregator.state import Decision, kinds
from aggregator.state.lookups import (
    find_link,
    links_of,
    list_upgraded_names,
    patterns_of,
    rules_of,
    upgrades_of,
)
from aggregator.state.patterns import is_pattern
from node.clock import Clock, run_in_slices, wait_beat
from node.grouping.callers import OVERDUE, PATIENCE, CallerJoiner
from node.grouping.patterns.service import PatternService
from node.grouping.upgrades import UpgradeLinker
from node.store import StoreError
from node.store.sample_feed import Listed
from node.store.state import Facts, StateStore

LOOK = 1.0  # seconds between two looks while there is work
POLL = 0.2  # seconds between two looks while somebody waits
PRUNE = 3600.0  # seconds between two looks for errors that have expired

log = structlog.get_logger("renames")


class FleetReadiness(NamedTuple):
    """Whether new links are safe. The defaults are for a node without a fleet."""

    may_link: Callable[[], bool] = lambda: True  # This node has joined its fleet, and has synced.
    is_synced: Callable[[], bool] = lambda: True
    is_fetching: Callable[[], bool] = lambda: False  # This node still lacks samples that it can get.


class RenameService:
    """Each of its tables has at most one entry for each error and service."""

    def __init__(
        self,
        known: Knowledge,
        state: StateStore,
        clock: Clock,
        patterns: PatternService,
        fleet: FleetReadiness,
    ) -> None:
        self._known, self._state, self._clock = known, state, clock
        self._patterns, self._fleet = patterns, fleet
        self._index = CallPathIndex()
        self._scopes = CallPathIndex()  # It has the same paths by the `frames` that patterns name.
        # Only a service with two releases can have links, so this keeps at most two for each service.
        self._releases: dict[str, set[str]] = {}
        self._uncompared: dict[tuple[str, str], CallPath] = {}  # by signature and service
        self._compared = set[str]()  # These signatures are not awaited again.
        self._deadlines: dict[str, float] = {}  # elapsed seconds, by awaited signature
        self._postponed: dict[int, set[str]] = {}  # For each key, these errors could not be linked yet.
        self._linked = set[str]()
        self._watch(name for names in known.shared.subjects(kinds.CONTINUES) for name in names)
        # These errors have occurred since their links were last checked.
        self._unchecked = {name for name in self._linked if name in known.ledger}
        self._marks: dict[str, int] = {}  # `mark_releases` at the last check, by signature
        self._retitled = set(self._list_newer_names())  # A rule may need the former titles of these.
        self._has_read = False
        self._starting_until: float | None = (
            inf  # It is None after the start, and infinite before the first sync.
        )
        self._pruned = clock.elapsed()
        self._wake, self._lock = trio.Event(), trio.Lock()
        known.ledger.on_change(self._on_counted)
        state.on_commit(self._on_commit)
        patterns.on_sample(self._on_sample)
        self._upgrades = UpgradeLinker(known, state, lambda: self._wake.set())
        patterns.on_other_name(self._upgrades.on_other_name)
        self._callers = CallerJoiner(known, state, clock, patterns, lambda: self._wake.set())

    def is_awaited(self, group: str) -> bool:
        """Whether this new error may turn out in a moment to continue another one, or to be a further caller."""
        return self._may_be_renamed(group) or self._callers.is_awaited(group)

    def _may_be_renamed(self, group: str) -> bool:
        if self._is_reading() or self._upgrades.is_awaited(group):
            return True
        deadline = self._deadlines.get(group)
        if deadline and self._clock.elapsed() < deadline + OVERDUE and self._has_other_release(group):
            return True
        return any(group in names for names in self._postponed.values()) and self.waits_for_fleet()

    def waits_for_fleet(self) -> bool:
        """Whether this node has links to make once it has synced with its fleet."""
        if self._is_reading() or self._upgrades.has_new_names:
            return True
        return bool(self._postponed)

    def _is_reading(self) -> bool:
        """Before its first sync, a node waits only for its own samples, because it may never reach its fleet."""
        return self._starting_until is not None and (not self._has_read or self._fleet.is_synced())

    async def run(self) -> None:
        """Until cancelled. It sleeps while no error needs a comparison."""
        has_failed = False
        while True:
            is_starting = self._starting_until is not None
            has_work = self._upgrades.has_work or self._callers.has_work or self._retitled
            if not (
                has_failed
                or is_starting
                or has_work
                or self._deadlines
                or self._postponed
                or self._unchecked
            ):
                await self._wake.wait()
            await wait_beat(LOOK)
            self._wake = trio.Event()
            try:
                await self.catch_up()
                has_failed = False
            except StoreError as error:
                if not has_failed:
                    log.error("could not link renamed errors or join callers", reason=str(error))
                has_failed, self._starting_until = True, None

    async def wait_compared(self) -> None:
        """Wait for the samples of the errors that are new now, for at most `PATIENCE`. Raises `StoreError`."""
        await self.catch_up()
        awaited, end = list(self._deadlines), trio.current_time() + PATIENCE
        missing = await run_in_slices(self._callers.list_missing_samples())
        while trio.current_time() < end and (
            self._is_reading()
            or any(each in self._deadlines for each in awaited)
            or any(map(self._callers.waits_for_sample, missing))
        ):
            await trio.sleep(POLL)
            await self.catch_up()

    async def catch_up(self) -> None:
        """Read the new samples, and make the decisions that are missing. Raises `StoreError`."""
        async with self._lock:
            now = self._clock.elapsed()  # A wait ends only after a read that began after its deadline.
            has_samples = self._has_samples(now)
            await self._patterns.catch_up()
            self._has_read = True
            if self._fleet.may_link():
                await self._upgrades.link()
            if has_samples:
                self._starting_until = None
            await self._end_wrong_links()
            await self._link_new_errors()
            await self._end_wrong_links()
            await self._record_titles()
            for signature, deadline in list(self._deadlines.items()):
                if now >= deadline or not self._has_other_release(signature):
                    self._finish(signature)
            self._callers.end_waits(now)
            if self._fleet.may_link():
                await self._callers.correct()
                await self._callers.join(self._may_be_renamed)
            if now - self._pruned > PRUNE:
                self._prune()

    def _has_samples(self, now: float) -> bool:
        """Whether the start may end. In a storm of new errors, a node never stops fetching, so the wait has a limit."""
        if self._starting_until is None or not self._fleet.is_synced():
            return False
        self._starting_until = min(self._starting_until, now + OVERDUE)
        return not self._fleet.is_fetching() or now >= self._starting_until

    async def _link_new_errors(self) -> None:
        ledger = self._known.ledger
        # A sample may also arrive before its counts.
        paths = [
            each
            for each in self._uncompared.values()
            if has_release(ledger.summaries.get(each.signature))
            and each.service in ledger.all_services([each.signature])
        ]
        if not paths and not self._postponed:
            return
        may_link = self._fleet.may_link()
        keys = [each.key for each in paths if len(self._releases[each.service]) > 1]
        keys += self._postponed if may_link else ()
        while found := await run_in_slices(self._find_links(dict.fromkeys(keys))):
            if not may_link:
                self._postponed |= {key: self._list_waiting(key, some) for key, some in found.items()}
                break
            keys, decisions = list(found), [each for some in found.values() for each in some]
            await self._state.merge([], decisions)
            if any(is_pattern(newer) for newer, _ in _list_links(decisions)):
                await self._patterns.catch_up()  # The errors join the copy of their pattern.
            for newer, older in _list_links(decisions):
                log.info("an error continues an earlier one", error=newer, continues=older)
        if may_link:
            self._postponed.clear()
        for path in paths:
            if self._uncompared.get((path.signature, path.service)) is path:
                del self._uncompared[path.signature, path.service]
            self._finish(path.signature)

    def _find_links(self, keys: Iterable[int]) -> Slowly[dict[int, list[Decision]]]:
        found: dict[int, list[Decision]] = {}
        for key in keys:
            yield
            paths = self._index.find(key)
            decisions = (yield from link_errors(paths, self._known)) if paths[1:] else []
            if decisions := decisions or (yield from self._link_pattern(paths)):
                found[key] = decisions
        return found

    def _link_pattern(self, paths: Sequence[CallPath]) -> Slowly[list[Decision]]:
        """The decisions that continue a learned pattern in one of these errors, which have one key."""
        book = self._patterns.book
        if not paths or not book.learned[service := paths[0].service]:
            return []
        known = (self._scopes.get(frames, service) for frames in book.list_frames(service))
        scopes = [each for each in known if each and each.code == paths[0].code]
        for path in paths if scopes else ():
            yield
            statement = self._patterns.find_statement(path.signature, service)
            if statement and (decisions := link_copy(statement, path, scopes, book, self._known)):
                return decisions
        return []

    def _list_waiting(self, key: int, decisions: Iterable[Decision]) -> set[str]:
        """The errors that these decisions would link. The errors of a copied pattern still have their own names."""
        names = {newer for newer, _ in _list_links(decisions)}
        if any(map(is_pattern, names)):
            names.update(each.signature for each in self._index.find(key))
        return names

    async def _record_titles(self) -> None:
        """In a chain of links, one decision may require another one."""
        names, self._retitled = self._retitled, set[str]()
        while names and (decisions := await run_in_slices(record_titles(names, self._known))):
            await self._state.merge([], decisions)

    def _list_newer_names(self) -> list[str]:
        return [*links_of(self._known.shared), *upgrades_of(self._known.shared).by_newer]

    def _check_titles(self, names: Iterable[str]) -> None:
        if rules_of(self._known.shared).titles:
            self._retitled.update(each for each in names if find_link(self._known.shared, each))
        if self._retitled:
            self._wake.set()

    async def _end_wrong_links(self) -> None:
        while self._unchecked and (decisions := await run_in_slices(self._find_wrong_links())):
            await self._state.merge([], decisions)
            for errors in {each.subject for each in decisions if each.kind == kinds.MERGE.name}:
                log.info("two errors are no longer linked", errors=errors)

    def _find_wrong_links(self) -> Slowly[list[Decision]]:
        """The errors of a wrong link stay unchecked, because its commit may fail, and a further link may be wrong."""
        decisions: list[Decision] = []
        for signature in list(self._unchecked):
            yield
            self._unchecked.remove(signature)
            mark, checked = mark_releases(signature, self._known), self._marks.get(signature)
            self._marks[signature] = mark
            if mark != checked and (found := (yield from end_wrong_link(signature, self._known))):
                self._check_again(signature)
                decisions += found
        return list(filter(self._known.shared.is_news, decisions))

    def _watch(self, names: Iterable[str]) -> None:
        """Check the link of a refactoring whenever one of its errors occurs, also under a name from an upgrade."""
        self._linked.update(
            each for name in names for each in list_upgraded_names(self._known.shared, name)
        )

    def _check_again(self, signature: str) -> None:
        self._marks.pop(signature, None)
        self._unchecked.add(signature)
        self._wake.set()

    def _has_other_release(self, signature: str) -> bool:
        """Whether the index may have an error of the same service from another release."""
        ledger = self._known.ledger
        summary = ledger.summaries.get(signature)
        if not self._has_read or summary is None:
            return summary is not None
        own = {name_first_release(summary)}
        return any(self._releases.get(each, own) - own for each in ledger.all_services([signature]))

    def _finish(self, signature: str) -> None:
        self._compared.add(signature)
        self._deadlines.pop(signature, None)

    def _prune(self) -> None:
        summaries, self._pruned = self._known.ledger.summaries, self._clock.elapsed()
        self._index.keep(summaries)
        self._callers.prune()
        self._compared.intersection_update(summaries)
        self._uncompared = {
            name: path for name, path in self._uncompared.items() if name[0] in summaries
        }

    def _on_sample(self, sample: Listed, derived: Derived) -> None:
        if not derived.release and not has_release(self._known.ledger.summaries.get(sample.signature)):
            return
        if (path := derived.path) is None:
            self._finish(sample.signature)
            return
        if len(releases := self._releases.setdefault(sample.service, set())) < 2:
            releases.add(counted_release(derived.release))
        self._scopes.add(replace(path, signature=derived.statement.frames), derived.at)
        if self._index.add(path, derived.at):
            # Only the index needs the calls. At a start, far more errors wait here than the index holds.
            self._uncompared[sample.signature, sample.service] = replace(path, functions=(), sources=())
            self._wake.set()

    def _on_counted(self, signature: str) -> None:
        self._check_titles([signature])
        if signature in self._linked:
            self._unchecked.add(signature)
            self._wake.set()
            return
        if signature in self._compared or signature in self._deadlines:
            return
        pattern = patterns_of(self._known.shared).get(signature)
        may_be_linked = signature.startswith(VERSION) or (pattern and pattern.is_learned)
        if may_be_linked and has_release(self._known.ledger.summaries.get(signature)):
            self._deadlines[signature] = self._clock.elapsed() + PATIENCE
            self._wake.set()

    def _on_commit(self, _facts: Facts, decisions: Sequence[Decision]) -> None:
        for decision in decisions:
            if decision.kind == kinds.RULE.name:
                self._check_titles(self._list_newer_names())
            elif decision.kind in (kinds.MERGE.name, kinds.CONTINUES.name, kinds.UPGRADED.name):
                self._check_titles(decision.names)
            if decision.kind == kinds.CONTINUES.name:
                self._watch(decision.names)
            elif decision.kind in (kinds.MERGE.name, kinds.UPGRADED.name):
                self._watch(self._linked.intersection(decision.names))
            else:
                continue
            for name in self._linked.intersection(decision.names):
                self._check_again(name)


def _list_links(decisions: Iterable[Decision]) -> list[list[str]]:
    """The newer and the older name of each link that these decisions make."""
    return [each.names for each in decisions if each.kind == kinds.CONTINUES.name]
