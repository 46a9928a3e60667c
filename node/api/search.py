"""Selects and sorts the errors that a filter asks for."""

import re
from collections import Counter
from functools import cached_property
from itertools import islice
from typing import NamedTuple

from aggregator import limits
from aggregator.counts.catalog import Catalog, Entry, chunks, fold, in_order, keep
from aggregator.counts.history import DAY, KEPT_DAYS
from aggregator.counts.sums import machine_id
from aggregator.counts.tally import counted_name
from aggregator.counts.trend import HOUR, Bins, Scope
from aggregator.state.lookups import joined, patterns_of, peers_named
from aggregator.state.outages import all_outages, is_outage
from aggregator.state.patterns import is_pattern
from aggregator.steps import Slowly
from aggregator.text import BREAK, rfc3339
from aggregator.times import BadTimeError, seconds_since
from node.api.error_index import OwnErrors
from node.api.schemas import ErrorFilter, ErrorPage
from node.api.services import CommonServices
from node.clock import run_in_slices
from node.store.sample_index import SampleIndex

RELEASES = 3  # that a page names for its new errors
QUARTER = HOUR // 4
SHORT_ID = 6  # characters at the end of a peer id that stand for it
WORDS = 12  # of one search
_WORD = re.compile(r'["“]([^"”]+)["”]|([^\s"“”]+)')
_LINE = re.compile(r"(\.[a-z]{1,5})(?::\d+){1,2}$")  # as in cart.py:31, which changes with each release


class BadFilterError(ValueError):
    """A filter that makes no sense. The text says what was expected."""


class Selection(NamedTuple):
    entries: list[Entry]
    scope: Scope
    bins: Bins  # of each row's trend


class Search:
    def __init__(self, services: CommonServices, errors: OwnErrors) -> None:
        self._known, self._context, self._errors = services.known, services.context, errors
        self._samples = SampleIndex(services.context.store)

    @cached_property
    def _catalog(self) -> Catalog:
        return Catalog(self._known.ledger, self._known.history)

    async def select(self, wanted: ErrorFilter, *, folded: bool) -> Selection:
        """The errors that match all but `wanted.change`, in any order. Raises `BadFilterError`.

        `folded`: merged errors share one entry, and so do those of an outage.
        """
        text = wanted.text.replace(BREAK, "").casefold()  # people copy it from an issue
        words = [quoted or _LINE.sub(r"\1", bare) for quoted, bare in _WORD.findall(text)]
        if len(words) > WORDS:
            raise BadFilterError(
                f"the search has {len(words)} words: use at most {WORDS}, or put them in quotes"
            )
        start = self._find_start(wanted.since or (f"{KEPT_DAYS}d" if words else ""))
        return await run_in_slices(self._select(wanted, start, await self._samples.find(words), folded))

    def _select(
        self, wanted: ErrorFilter, start: float | None, words: dict[str, set[str]], folded: bool
    ) -> Slowly[Selection]:
        entries = yield from self._catalog.entries(self._context.clock.now())
        for word, sampled in words.items():
            entries = yield from self._with_word(entries, word, sampled)
        if wanted.severity:
            entries = yield from keep(
                entries, lambda each: limits.SEVERITIES[each.severity] == wanted.severity
            )
        service, release, environment = map(
            counted_name, (wanted.service, wanted.release, wanted.environment)
        )
        scope = Scope(start, service, release, environment, self._find_machines(wanted.machine))
        entries = yield from self._catalog.within(entries, scope)
        if wanted.state:
            entries = yield from self._in_states(entries, wanted.state.split(","))
        if folded:
            entries = yield from fold(entries, (yield from self._errors.find_shared_rows()))
        return Selection(entries, scope, self.bins_from(start))

    def _with_word(self, entries: list[Entry], word: str, sampled: set[str]) -> Slowly[list[Entry]]:
        if word.startswith("s1-") or is_pattern(word):
            sampled = sampled | {each.signature for each in entries if each.signature.startswith(word)}
        elif is_outage(word):
            outages = all_outages(self._known.shared)
            groups = {group for name in outages if name.startswith(word) for group in outages[name]}
            sampled = sampled | {each.signature for each in entries if each.group in groups}
        members = set[str]()
        for name, pattern in patterns_of(self._known.shared).items():
            title = pattern.title.replace(BREAK, "").casefold()
            if word in title or (is_pattern(word) and name.startswith(word)):
                members |= joined(self._known.shared, name)
        return keep(
            entries, lambda each: word in each.text or each.signature in sampled or each.group in members
        )

    def _find_start(self, since: str) -> float | None:
        """The start of the window, or in the history of the day, that was so long ago. None: the lookback."""
        if not since.strip():
            return None
        now = self._context.clock.now()
        try:
            start = now - seconds_since(since, now)
        except BadTimeError as error:
            raise BadFilterError(f"since: {error}") from None
        step = DAY if start < self._known.ledger.horizon else self._context.settings.config.bundle.window
        return start // step * step

    def bins_from(self, start: float | None) -> Bins:
        now, config = self._context.clock.now(), self._context.settings.config.bundle
        start = now - config.lookback if start is None else max(start, now - KEPT_DAYS * DAY)
        if now - start > 2 * DAY or start < self._known.ledger.horizon:
            return Bins.between(start, now, DAY)
        return Bins.ending(
            start, (now // QUARTER + 1) * QUARTER, HOUR if now - start > 7 * HOUR else QUARTER
        )

    def _find_machines(self, machine: str) -> frozenset[int] | None:
        """The machines with this host name or ID. Several may have one name."""
        if not machine:
            return None
        peers = {machine, *peers_named(self._known.shared, machine)}
        if len(end := machine.removeprefix("machine ")) == SHORT_ID:
            peers |= self._known.ledger.cache.peers_ending(end)
        return frozenset(map(machine_id, peers))

    def _in_states(self, entries: list[Entry], states: list[str]) -> Slowly[list[Entry]]:
        """To judge an error takes long, so this judges only those that may differ from most."""

        def is_wanted(state: str) -> bool:
            return state in states or ("unmuted" in states and state != "muted")

        if {"muted", "unmuted"}.issuperset(states):
            doubtful = {each.subject for each in self._known.shared.decisions("mute") if each.value}
        else:
            doubtful = self._errors.notable()
        doubtful.update((yield from self._errors.find_shared_rows()))
        usual, exceptions = is_wanted(self._errors.usual.state), set[str]()
        if doubtful:
            for group in {
                self._errors.canonical(entry.group)
                for entry in (yield from keep(entries, lambda each: each.group in doubtful))
            }:
                verdicts = yield from self._errors.judge(group)
                if is_wanted(verdicts[0].state) != usual:
                    exceptions |= joined(self._known.shared, group)
        if not exceptions:
            return entries if usual else []
        return (yield from keep(entries, lambda each: (each.group in exceptions) != usual))


def cut_page(entries: list[Entry], wanted: ErrorFilter, now: float) -> Slowly[tuple[list[Entry], int]]:
    """The entries of the wanted page in order, and the number of those on all pages."""
    if wanted.change == "new":
        entries = yield from keep(entries, lambda each: each.first > now - DAY)
    elif wanted.change == "rising":
        entries = yield from keep(entries, lambda each: each.rise)
    size = wanted.limit or len(entries)
    end, page = min(wanted.page * size, len(entries)), list[Entry]()
    ordered = yield from in_order(entries, wanted.sort, now, end)
    for entry in islice(ordered, end):
        yield
        page.append(entry)
    return page[(wanted.page - 1) * size :], len(entries)


def sum_up(entries: list[Entry], bins: Bins, now: float) -> Slowly[ErrorPage]:
    """A page without rows."""
    occurrences, rising, is_exact, new, yesterday = 0, 0, True, Counter[str](), now - DAY
    for chunk in chunks(entries):
        yield
        new.update([each.first_release for each in chunk if each.first > yesterday])
        for each in chunk:
            occurrences += each.count
            if each.rise:
                rising += 1
            if not each.is_exact:
                is_exact = False
    unnamed = new.pop("", 0)
    return ErrorPage(
        rows=[],
        total=0,
        trend_start=rfc3339(bins.start),
        trend_step=bins.step,
        errors=len(entries),
        occurrences=occurrences,
        exact=is_exact,
        new=new.total() + unnamed,
        rising=rising,
        new_by_release=dict(new.most_common(RELEASES)),
    )
