"""Links the errors that an upgrade has renamed. `aggregator.grouping.renames.upgrades` has the rules.

The pattern service signs the newest sample of each error at the first start of each version, so the new names cost
no further work.
"""

from collections.abc import Callable, Sequence
from itertools import chain

import structlog

from aggregator.base.steps import Slowly
from aggregator.counts.catalog import chunks
from aggregator.grouping.derived import Derived
from aggregator.grouping.renames.upgrades import correct_links, link_new_names, list_doubtful_names
from aggregator.knowledge.totals import Knowledge
from aggregator.state import Decision, kinds
from node.clock import run_in_slices
from node.store.sample_feed import Listed
from node.store.state import Facts, StateStore

log = structlog.get_logger("renames")


class UpgradeLinker:
    """It calls `wake` when `link` has work to do. Its tables have at most one entry for each error."""

    def __init__(self, known: Knowledge, state: StateStore, wake: Callable[[], None]) -> None:
        self._known, self._state, self._wake = known, state, wake
        # These are the new names by old group, until they are linked.
        self._renamed: dict[str, str] = {}
        self._new_names = set[str]()  # These are the values of `_renamed`.
        self._unchecked = set(list_doubtful_names(known.shared))  # Their links may need a correction.
        state.on_commit(self._on_commit)

    @property
    def has_work(self) -> bool:
        return bool(self._renamed or self._unchecked)

    @property
    def has_new_names(self) -> bool:
        return bool(self._new_names)

    def is_awaited(self, group: str) -> bool:
        return group in self._new_names

    def on_other_name(self, sample: Listed, derived: Derived, group: str) -> None:
        """This version gives the stored sample another name, which belongs to `group`."""
        if not derived.shows_upgrade:
            return
        summary = self._known.ledger.summaries.get(sample.signature)
        old = derived.stamped_group or (summary.group if summary else sample.signature)
        if old != group and old not in self._renamed:
            self._renamed[old] = group
            self._new_names.add(group)
            self._wake()

    async def link(self) -> None:
        """Call it only when this node knows the decisions of its fleet. Raises `StoreError`."""
        renamed = dict(self._renamed)
        links = await run_in_slices(link_new_names(renamed, self._known))
        for some in chunks(links):
            await self._state.merge([], list(chain.from_iterable(some)))
        if links:
            log.info("this version has renamed errors, which keep their issues", errors=len(links))
        self._renamed = {old: new for old, new in self._renamed.items() if old not in renamed}
        self._new_names = set(self._renamed.values())
        while self._unchecked:
            if decisions := await run_in_slices(self._find_correction()):
                await self._state.merge([], decisions)

    def _find_correction(self) -> Slowly[list[Decision]]:
        """The name of a wrong link stays unchecked, because the commit may fail, and a further link may be wrong."""
        for name in list(self._unchecked):
            yield
            if decisions := correct_links(name, self._known.shared):
                return decisions
            self._unchecked.remove(name)
        return []

    def _on_commit(self, _facts: Facts, decisions: Sequence[Decision]) -> None:
        """A link is in force once both of its decisions have arrived, which they may do in any order."""
        for decision in decisions:
            if decision.kind in (kinds.UPGRADED.name, kinds.MERGE.name):
                self._unchecked.update(decision.names)
                self._wake()
