"""Queries about patterns. A full node has them in its shared state, and a light node has a copy of the book."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.base.text import rfc3339
from aggregator.counts.affected import estimate
from aggregator.counts.tally import counted_name
from aggregator.grouping.patterns.book import find_value
from aggregator.grouping.patterns.statement import Statement, read_statement
from aggregator.knowledge.totals import known_total, signatures_of
from aggregator.records.record import ErrorRecord
from aggregator.signature.values import Q
from aggregator.state import joined, kinds
from aggregator.state.lookups import pattern_of, patterns_of
from aggregator.state.patterns import VALUE_CHARS, VALUES, Pattern, is_pattern
from node.api.errors.timeline import author_of
from node.api.schemas.patterns import MatchRequest, PatternRow
from node.api.services import CommonServices
from node.clock import run_in_slices


class PatternList:
    def __init__(self, services: CommonServices) -> None:
        self._known, self._state = services.known, services.known.shared
        self._naming, self._settings = services.patterns, services.context.settings

    async def rows(self) -> list[PatternRow]:
        """The newest first, and those that were split last."""
        return await run_in_slices(self._list())

    def _list(self) -> Slowly[list[PatternRow]]:
        rows: list[PatternRow] = []
        for pattern in sorted(
            self._by_name().values(), key=lambda each: (each.split, -each.at, each.text)
        ):
            yield
            rows.append(self.describe(pattern))
        return rows

    def _by_name(self) -> Mapping[str, Pattern]:
        received = self._naming.book.patterns if self._naming else ()
        return patterns_of(self._state) or {each.name: each for each in received}

    async def match(self, asked: MatchRequest) -> list[PatternRow]:
        """The pattern to which a further occurrence would belong, if there is one."""
        service = counted_name(asked.service or self._settings.config.node.service_default)
        statement = Statement(
            "",
            asked.group,
            asked.title,
            service,
            asked.type,
            asked.frames,
            asked.message,
            asked.is_fixed,
            asked.former_frames,
        )
        found = self._naming and self._naming.book.find(statement)
        pattern = pattern_of(self._state, asked.group) or found
        return [self.describe(pattern)] if pattern else []

    def describe_group(self, group: str, samples: Iterable[ErrorRecord]) -> Slowly[PatternRow | None]:
        """A pattern that is older than its occurrences has no values, so the samples add theirs."""
        pattern = pattern_of(self._state, group) or (is_pattern(group) and self._by_name().get(group))
        if not pattern:
            return None
        values = list(pattern.values)
        for sample in samples if len(values) < VALUES else ():
            _, statement = yield from read_statement(sample, pattern.service)
            if not statement.is_private:
                values.append((find_value(pattern, statement) or "")[:VALUE_CHARS])
        distinct = tuple(dict.fromkeys(filter(None, values)))
        row = self.describe(replace(pattern, values=distinct[:VALUES]))
        total = yield from known_total(group, self._known)
        return replace(row, affected=estimate(total.affected, total.count)) if total else row

    def describe(self, pattern: Pattern) -> PatternRow:
        name = pattern.name
        decision, widest = self._state.find(kinds.PATTERN, name), pattern_of(self._state, name)
        ever = self._known.ledger.brief(signatures_of(name, self._known), ever=True)
        return PatternRow(
            name=name,
            text=_readable(pattern.text),
            title=pattern.title,
            service=pattern.service,
            learned=pattern.is_learned,
            split=pattern.split,
            muted=bool(self._state.read(kinds.MUTE, name)),
            values=list(map(_readable, pattern.values)),
            created=rfc3339(pattern.at),
            machine=author_of(self._state, decision) if decision else "",
            part_of=widest.name if widest and widest.name != name else "",
            members=len(joined(self._state, name)) - 1,
            total=ever.count if ever else 0,
            at_least=bool(ever and ever.at_least),
            own=self.count([name]),
        )

    def count(self, signatures: Iterable[str]) -> int:
        """All stored occurrences."""
        brief = self._known.ledger.brief(list(signatures), ever=True)
        return brief.count if brief else 0


def _readable(masked: str) -> str:
    return masked.replace(Q, "'…'").replace("\n", " / ")
