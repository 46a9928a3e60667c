"""The shared state of this node, in memory and on disk. Every change is committed first, one at a time."""

import os
from collections.abc import Callable, Sequence
from typing import Any

import structlog
import trio
from msgspec.msgpack import decode

from aggregator.state import MACHINE_CHARS, Decision, Fact, FactKey, SharedState, join
from node.clock import Clock
from node.store.database import StoreError
from node.store.store import Operation, Store, add_to_audit_log, put_entry, read_entries

log = structlog.get_logger("state")

Facts = Sequence[tuple[FactKey, Fact]]
Seal = Callable[[Decision], Decision]


class StateStore:
    """Use `open_state`. All methods that change something raise `StoreError`; then nothing is changed."""

    def __init__(self, store: Store, peer: str, clock: Clock) -> None:
        self.shared = SharedState()
        self._store = store
        self._peer = peer
        self._clock = clock
        self._lock = trio.Lock()
        self._on_commit: list[Callable[[Facts, Sequence[Decision]], None]] = []

    def on_commit(self, listener: Callable[[Facts, Sequence[Decision]], None]) -> None:
        """Call `listener` with the entries of each commit, those of other nodes, too."""
        self._on_commit.append(listener)

    async def load(self) -> None:
        """Read what the store has. Raises `StoreError`."""
        for entry in await self._store.read(lambda db: read_entries(db, "fact")):
            self.shared.put_fact(*decode(entry, type=tuple[FactKey, Fact]))
        for entry in await self._store.read(lambda db: read_entries(db, "decision")):
            self.shared.put_decision(decode(entry, type=Decision))

    async def publish_machine_name(self) -> None:
        """Tell the fleet the host name of this machine, if that has changed. Raises nothing."""
        name = os.uname().nodename[:MACHINE_CHARS]
        if not name.isprintable() or name in ("", self.shared.value("machine", self._peer)):
            return
        try:
            await self.decide("machine", self._peer, name)
        except StoreError as error:
            log.warning("could not store this machine's host name", reason=str(error))

    async def put_fact(self, key: FactKey, fact: Fact) -> None:
        await self.merge([(key, fact)], [])

    async def decide(self, kind: str, subject: str, value: Any) -> None:
        """Make a decision that replaces the one that is known."""
        async with self._lock:
            decision = self.shared.decide(kind, subject, value, self._peer)
            await self._commit([], [decision])

    async def decide_for_operator(
        self,
        action: str,
        subject: str,
        decisions: Sequence[tuple[str, str, Any]],
        seal: Seal = lambda decision: decision,
    ) -> None:
        """Make the decisions (kind, subject, value) of one command, with an entry in the audit log."""
        async with self._lock:
            made: list[Decision] = []
            for kind, about, value in decisions:
                decision = self.shared.decide(kind, about, value, self._peer)
                made.append(seal(decision))
            entry = add_to_audit_log(
                self._clock.now(), self._peer, action, subject, {"decisions": list(decisions)}
            )
            await self._commit([], made, entry)

    async def merge(self, facts: Facts, decisions: Sequence[Decision]) -> None:
        """Take over entries that were checked."""
        async with self._lock:
            await self._commit(facts, decisions)

    async def _commit(self, facts: Facts, decisions: Sequence[Decision], *also: Operation) -> None:
        changes = list(also)
        new_facts: list[tuple[FactKey, Fact]] = []
        for key, fact in facts:
            known = self.shared.fact(key)
            merged = join(known, fact) if known else fact
            if merged != known:
                new_facts.append((key, merged))
                changes.append(put_entry("fact", " ".join(map(str, key)), (key, merged)))
        new_decisions = [decision for decision in decisions if self.shared.is_news(decision)]
        for decision in new_decisions:
            name = f"{decision.kind} {decision.subject}"
            changes.append(put_entry("decision", name, decision))
        if not changes:
            return
        await self._store.commit(changes)
        for key, fact in new_facts:
            self.shared.put_fact(key, fact)
        for decision in new_decisions:
            self.shared.put_decision(decision)
        for listener in self._on_commit:
            listener(new_facts, new_decisions)


async def open_state(store: Store, peer: str, clock: Clock) -> StateStore:
    """The shared state in `store`. Raises `StoreError`."""
    state = StateStore(store, peer, clock)
    await state.load()
    return state
