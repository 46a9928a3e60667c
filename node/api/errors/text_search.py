"""Selects the errors that the text of a search asks for: by its words, its tags, or a pasted message."""

import re
from collections.abc import Sequence

from aggregator.base.steps import Slowly
from aggregator.base.text import BREAK
from aggregator.counts.catalog import Entry, keep
from aggregator.issues.triage.orders import groups_of_issue, read_issue_name
from aggregator.knowledge.totals import Knowledge
from aggregator.search.details import ANY
from aggregator.search.filters import ERROR_FILTERS
from aggregator.search.likeness import Ranking
from aggregator.search.paste import Paste, is_pasted, read_paste
from aggregator.search.query import FILTERS, WORDS, Pair, find_pairs, read_words, remove_pairs, tidy
from aggregator.state.lookups import joined, patterns_of
from aggregator.state.outages import all_outages, is_outage, members_of, outage_title
from aggregator.state.patterns import is_pattern
from node.api.words.answers import IN_JOB
from node.clock import run_in_slices
from node.store.sample_index import SampleIndex

AT_ONCE = 50  # errors that one step rules out
_JOB_ENDING = re.compile(f'{IN_JOB}[^"\n]*')  # People copy it from a title, but no count has it.


class TextSearch:
    def __init__(self, known: Knowledge, samples: SampleIndex) -> None:
        self._known, self._samples = known, samples
        # A list asks again for its critical errors, and for each further page. So this maps the last paste to the
        # titles and messages that are unlike it. It holds only hashes, so that no erased text stays in memory.
        self._unlike: dict[int, set[int]] = {}

    async def select(self, entries: list[Entry], given: str) -> tuple[list[Entry], list[Pair]]:
        """The matching entries, and the `FILTERS` in the text, which the caller applies. Raises `StoreError`."""
        return (await self.select_with_tags(entries, given))[:2]

    async def select_with_tags(
        self, entries: list[Entry], given: str
    ) -> tuple[list[Entry], list[Pair], list[str]]:
        """The same with the tags that a sample of each entry has."""
        text = _JOB_ENDING.sub("", tidy(given))
        pasted = is_pasted(text)
        pairs = find_pairs(text, is_pasted=pasted)
        if pasted or len(remove_pairs(text, pairs).split()) > 1:  # it may be a message
            pairs = [each for each in pairs if await self._can_filter(entries, each, pasted)]
        if remove_pairs(text, pairs):
            pairs = [each for each in pairs if not await self._is_in_message(entries, text, each, pairs)]
        if rest := remove_pairs(text, pairs):
            entries = await self._with_text(entries, rest, details=True)
        tags = [each.word for each in pairs if each.key not in FILTERS]
        entries = await self._with_words(entries, tags, details=True)
        return entries, [each for each in pairs if each.key in FILTERS], tags

    async def _can_filter(self, entries: list[Entry], pair: Pair, pasted: bool) -> bool:
        """`db:5432` is no tag, because no sample has such a field."""
        if pair.key in FILTERS:
            # A pasted log line may have its own level in a word such as `severity:error`.
            choices = ERROR_FILTERS[pair.key].choices
            return not (pasted and choices) or pair.value.casefold() in choices
        if pasted and ":" in pair.value:  # `ERROR:root:message`
            return False
        # A pasted log line may end with `order:48213`, and then that is one more value.
        is_value = pasted and pair.stem != pair.word
        signatures = {each.signature for each in entries}
        tag = f'{pair.key}:"{pair.value.casefold() if is_value else ANY}"'
        return bool(await self._samples.find_in_details(tag, signatures, first=True))

    async def _is_in_message(
        self, entries: list[Entry], text: str, pair: Pair, pairs: list[Pair]
    ) -> bool:
        """Whether an error has `pair` in its message, together with the rest of the text."""
        holders = await self._with_words(entries, [pair.stem], details=False)
        rest = remove_pairs(text, set(pairs) - {pair})
        return bool(holders and await self._with_text(holders, rest, details=False))

    async def _with_text(self, entries: list[Entry], text: str, *, details: bool) -> list[Entry]:
        words, paste = read_words(text), await run_in_slices(read_paste(text))
        alike = await self._find_alike(entries, paste)
        if not alike:
            found = await self._with_words(entries, words, details=details)
            if not found and (logged := read_words(paste.logged)):
                return await self._with_words(entries, logged, details=details)
            return found
        found = await self._with_words(entries, words, details=False)
        if any(each.signature in alike for each in found):
            alike.clear()  # an error has even the same values
        if details and len(text.split()) <= WORDS:
            found = await self._with_words(entries, words, details=True)
        alike.update(each.signature for each in found)
        return await run_in_slices(keep(entries, lambda each: each.signature in alike))

    async def _with_words(
        self, entries: list[Entry], words: Sequence[str], *, details: bool
    ) -> list[Entry]:
        """`details`: the context and log of a sample count, too."""
        for word in words:
            entries = entries and await self._with_word(entries, word, details)
        return entries

    async def _with_word(self, entries: list[Entry], word: str, details: bool) -> list[Entry]:
        groups, is_name = self._find_groups(word), word.startswith("s1-") or is_pattern(word)
        others = await run_in_slices(
            keep(entries, lambda each: word not in each.text and each.group not in groups)
        )
        lacking = {
            each.signature for each in others if not (is_name and each.signature.startswith(word))
        }
        if lacking:
            lacking -= (await self._samples.find([word]))[word]
        if lacking and details:
            lacking -= await self._samples.find_in_details(word, lacking)
        return await run_in_slices(keep(entries, lambda each: each.signature not in lacking))

    def _find_groups(self, word: str) -> set[str]:
        """The members of the outages, patterns and issues that `word` names. A bare number is no issue."""
        shared, groups = self._known.shared, set[str]()
        if not word.isdecimal() and (issue := read_issue_name(word)):
            for owner in groups_of_issue(shared, *issue).values():
                for member in members_of(shared, owner) or [owner]:
                    groups |= joined(shared, member)
        for name, members in all_outages(shared).items():
            if word in outage_title(shared, name, "").casefold() or (
                is_outage(word) and name.startswith(word)
            ):
                groups.update(members)
        for name, pattern in patterns_of(shared).items():
            title = pattern.title.replace(BREAK, "").casefold()
            if word in title or (is_pattern(word) and name.startswith(word)):
                groups |= joined(shared, name)
        return groups

    async def _find_alike(self, entries: list[Entry], paste: Paste) -> set[str]:
        """The signatures of the errors that the paste names, or else of those whose message it has."""
        named = [each for name in paste.names for each in await self._with_word(entries, name, False)]
        ranking = Ranking(paste)
        if named or not ranking.is_message:
            return {each.signature for each in named}
        sampled = await self._samples.list_messages() if ranking.needs_samples else {}
        key = hash((paste.is_pasted, *paste.lines))
        self._unlike = {key: self._unlike.get(key, set())}
        return await run_in_slices(self._rank(entries, ranking, sampled, self._unlike[key]))

    def _rank(
        self,
        entries: list[Entry],
        ranking: Ranking,
        sampled: dict[str, tuple[str, ...]],
        unlike: set[int],
    ) -> Slowly[set[str]]:
        shared, summaries, covered = self._known.shared, self._known.ledger.summaries, set[str]()
        for name, pattern in list(patterns_of(shared).items()):
            yield
            if not pattern.split and ranking.is_covered_by(pattern):
                covered |= joined(shared, name)
        members = yield from keep(entries, lambda each: each.group in covered)
        if not ranking.needs_samples:
            entries = yield from keep(entries, lambda each: "…" in each.text)
        for number, entry in enumerate(entries):
            if number % AT_ONCE == 0:
                yield
            summary, lines = summaries.get(entry.signature), sampled.get(entry.signature, ())
            if not summary or (texts := hash((summary.titles, lines))) in unlike:
                continue
            is_candidate = ranking.is_candidate(summary.titles, lines)
            if not (is_candidate and (yield from ranking.add(entry.signature, summary.titles, lines))):
                unlike.add(texts)
        return ranking.best() | {each.signature for each in members}
