"""The patterns that a light node has from its calls. It keeps them over a restart.

A light node learns that an error was muted, or split from a pattern, only in its next call. Occurrences before that
call stay counted under the pattern.
"""

from collections.abc import Iterable

import structlog
from msgspec.structs import replace

from aggregator.cluster.light.excerpt import SERVICES, Excerpt, ExcerptRequest
from aggregator.grouping.patterns.book import PatternBook
from aggregator.grouping.patterns.statement import Statement
from aggregator.state.patterns import Pattern
from node.grouping.patterns.naming import Naming
from node.store import Store, StoreError
from node.store.delivery import PATTERNS_NAME, read_held_patterns
from node.store.store import put_value

log = structlog.get_logger("light")


class ReceivedPatterns(Naming):
    def __init__(self, store: Store, fleet: bytes) -> None:
        """Raises `StoreError`."""
        super().__init__()
        self._store = store
        self._held = self._stored = store.read_nowait(lambda db: read_held_patterns(db, fleet))
        self.book = PatternBook(self._held.excerpt.patterns)

    def find(self, statement: Statement) -> Pattern | None:
        pattern = super().find(statement)
        return pattern if pattern and not self._held.excerpt.may_be_apart(statement.group) else None

    def add_services(self, services: Iterable[str]) -> None:
        """This node reports them. Beyond `SERVICES`, it forgets the earliest."""
        if new := sorted(set(services).difference(self._held.services)):
            self._held = replace(
                self._held, edition=None, services=[*self._held.services, *new][-SERVICES:]
            )

    def make_request(self, edition: bytes | None) -> ExcerptRequest | None:
        """None if a full node with this edition has no news."""
        held = self._held
        if edition in (None, held.edition) or not (edition or held.excerpt.patterns):
            return None
        return ExcerptRequest(held.services, held.excerpt.tag)

    def on_answer(self, request: ExcerptRequest, edition: bytes | None, excerpt: Excerpt | None) -> None:
        if request != ExcerptRequest(self._held.services, self._held.excerpt.tag):
            return  # a call to another node has overtaken this one
        self._held = replace(self._held, edition=edition, excerpt=excerpt or self._held.excerpt)
        if excerpt:  # also if only its filter is new, so that ingest names its errors again
            self.book = PatternBook(excerpt.patterns)
            log.info("received patterns", patterns=len(excerpt.patterns))

    async def store(self) -> None:
        if (held := self._held) is self._stored:
            return
        try:
            await self._store.commit([put_value(PATTERNS_NAME, held)])
        except StoreError as error:
            log.warning("could not store the patterns of the fleet", reason=str(error))
        else:
            self._stored = held
