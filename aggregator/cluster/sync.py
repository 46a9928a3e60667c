"""Two neighbours compare what they have, and each fetches what it lacks.

    Compare: do the pages differ, and in which windows? Does the shared state differ?
    ListVersions: the versions of all pages in the windows that differ.
    FetchPages: the pages that this node lacks, as many as fit into one answer.
    FetchState: the entries of every part of the shared state that differs.

They compare sums. Every page version has a mark: a hash of its key and content, as a number. A sum of marks, modulo
2^256, stands for a set of versions, and changes by one subtraction and one addition when a page does.

`pull` is a generator that yields questions and receives answers, so the daemon, the simulator and the tests drive the
same code. `answer` is the other side. After a full list `pull` asks for the rest. It fetches a limited number of pages,
and reports whether it was `complete`. If not, the next comparison finds what is left.

`legacy` says that the neighbour has version 0.1.0. Both sides then compare only the decisions that it accepts.
"""

import hashlib
from collections.abc import Generator, Iterable, Iterator
from itertools import islice
from typing import NamedTuple, TypeVar

import msgspec

from aggregator.cluster.messages import (
    Answer,
    BadAnswer,
    Compare,
    Compared,
    FetchPages,
    FetchState,
    ListVersions,
    PageMessage,
    Question,
    StateEntry,
    StateMessage,
    Version,
    VersionList,
    pack_state,
)
from aggregator.counts.page import FUTURE, Page, PageKey
from aggregator.state import SharedState, Sums, bucket_of
from aggregator.state.legacy import legacy_accepts

MODULUS = 2**256


def version_of(page: Page) -> Version:
    return Version(page.key, *page.rank())


def mark(version: Version) -> int:
    """The number that stands for one version of one page."""
    return int.from_bytes(hashlib.sha256(msgspec.msgpack.encode(version)).digest())


class Digest:
    """All signed pages that are kept, and sums over their versions by window.

    It has this node's own pages as they were last signed. The ledger may have newer versions of them.
    """

    def __init__(self) -> None:
        self.horizon = 0  # pages of earlier windows are neither asked for nor given
        self._pages: dict[int, dict[PageKey, tuple[Page, Version]]] = {}  # by window
        self._sums: dict[int, int] = {}  # by window

    def put(self, page: Page) -> None:
        self.remove(page.key)
        window, version = page.key.window, version_of(page)
        self._pages.setdefault(window, {})[page.key] = page, version
        self._sums[window] = (self._sums.get(window, 0) + mark(version)) % MODULUS

    def remove(self, key: PageKey) -> None:
        found = self._pages.get(key.window, {}).pop(key, None)
        if found:
            self._sums[key.window] = (self._sums[key.window] - mark(found[1])) % MODULUS

    def set_horizon(self, horizon: int) -> None:
        self.horizon = horizon
        for window in [each for each in self._pages if each < horizon]:
            del self._pages[window], self._sums[window]

    def __iter__(self) -> Iterator[PageKey]:
        """The keys of all pages."""
        for pages in self._pages.values():
            yield from pages

    def page(self, key: PageKey) -> Page | None:
        found = self._pages.get(key.window, {}).get(key)
        return found[0] if found else None

    def total(self, lowest: int) -> bytes:
        """The sum over the windows from `lowest` on, 32 bytes."""
        found = sum(total for window, total in self._sums.items() if window >= lowest)
        return (found % MODULUS).to_bytes(32)

    def windows(self, lowest: int) -> dict[int, bytes]:
        """The sum of each window from `lowest` on, the newest first."""
        found = sorted((window for window in self._sums if window >= lowest), reverse=True)
        return {window: self._sums[window].to_bytes(32) for window in found}

    def versions(self, window: int, after: PageKey | None = None) -> Iterator[Version]:
        """The versions of a window by key, or those behind `after`."""
        pages = self._pages.get(window, {})
        for key in sorted(pages):
            if after is None or key > after:
                yield pages[key][1]


ANSWER_BYTES = 200 * 1024  # of pages or entries in one answer
PAGE_BYTES = 200  # of a page beside its body
LISTED = 4_096  # items of any list in an answer
FETCHED = 64  # pages asked for at once: as many as one answer holds
PULLED = 1_024  # pages fetched at most in one pull

A = TypeVar("A", bound=Answer)


class Pulled(NamedTuple):
    """The result of one pull. It is not checked yet."""

    pages: list[Page]
    state: StateMessage
    complete: bool  # whether it has everything that the other side has


def sums_for(state: SharedState, legacy: bool) -> Sums:
    return state.legacy_sums if legacy else state.sums


def pull(
    digest: Digest, state: SharedState, now: float, legacy: bool = False
) -> Generator[Question, Answer, Pulled]:
    """Ask a neighbour for everything that we lack. Raises `BadAnswer` if it does not keep to the protocol."""
    sums = sums_for(state, legacy)
    question = Compare(digest.horizon, digest.total(digest.horizon), sums.total())
    compared = _expect(Compared, (yield question))
    entries = StateMessage()
    if compared.state:
        entries = _expect(StateMessage, (yield FetchState(sums.all(), int(now * 1000))))
    ours = digest.windows(digest.horizon)
    nothing = bytes(32)
    differing: list[int] = []
    for window, total in compared.windows:
        if digest.horizon <= window <= now + FUTURE and total != ours.get(window, nothing):
            differing.append(window)
    missing = yield from _find_missing(digest, differing)
    pages = yield from fetch_pages(missing[:PULLED])
    complete = len(compared.windows) < LISTED and len(pages) == len(missing) and not entries.more
    return Pulled(pages, entries, complete)


def _find_missing(digest: Digest, windows: list[int]) -> Generator[Question, Answer, list[PageKey]]:
    """Pages that this node lacks, or has in an older version. Stops when there are enough."""
    missing: list[PageKey] = []
    after: PageKey | None = None
    while windows and len(missing) <= PULLED:
        versions = _expect(VersionList, (yield ListVersions(windows, after))).versions
        for theirs in versions:
            ours = digest.page(theirs.key)
            if ours is None or theirs > version_of(ours):
                missing.append(theirs.key)
        if len(versions) < LISTED:
            break
        after = versions[-1].key
        if after.window not in windows:
            raise BadAnswer("the answer covers a window that this node did not request")
        windows = windows[windows.index(after.window) :]
    return missing


def fetch_pages(keys: list[PageKey]) -> Generator[Question, Answer, list[Page]]:
    """The pages, answer by answer, until all are here or the other side has no more."""
    pages: dict[PageKey, Page] = {}
    while keys:
        asked = keys[:FETCHED]
        answered = _expect(PageMessage, (yield FetchPages(asked))).pages
        found = {page.key: page for page in answered if page.key in asked}
        if not found:
            break
        pages |= found
        keys = [key for key in keys if key not in found]
    return list(pages.values())


def _expect(kind: type[A], given: Answer) -> A:
    if not isinstance(given, kind):
        raise BadAnswer(f"expected {kind.__name__}, got {type(given).__name__}")
    return given


def answer(question: Question, digest: Digest, state: SharedState, legacy: bool = False) -> Answer:
    """Answer a neighbour's question. The size of an answer is limited."""
    match question:
        case Compare():
            horizon = max(question.horizon, digest.horizon)
            windows = [] if has_same_pages(question, digest) else list(digest.windows(horizon).items())
            return Compared(windows[:LISTED], question.state != sums_for(state, legacy).total())
        case ListVersions():
            return VersionList(list(islice(_list_versions(question, digest), LISTED)))
        case FetchPages():
            return PageMessage(_find_pages(question.keys[:FETCHED], digest))
        case FetchState():
            entries = _differing_entries(question.sums, state, legacy)
            start = question.start % max(1, len(entries))
            return pack_state(entries[start:] + entries[:start], ANSWER_BYTES)


def has_same_pages(question: Compare, digest: Digest) -> bool:
    """Whether this node has the same pages as the asking one, and compares as many windows."""
    return question.horizon >= digest.horizon and question.pages == digest.total(question.horizon)


def _list_versions(question: ListVersions, digest: Digest) -> Iterable[Version]:
    after = question.after
    for window in question.windows:
        yield from digest.versions(window, after)
        after = None


def _find_pages(keys: list[PageKey], digest: Digest) -> list[Page]:
    pages: list[Page] = []
    room = ANSWER_BYTES
    for page in filter(None, map(digest.page, keys)):
        room -= len(page.body) + PAGE_BYTES
        if room < 0:
            break
        pages.append(page)
    return pages


def _differing_entries(sums: list[bytes], state: SharedState, legacy: bool) -> list[StateEntry]:
    """The entries of every bucket that differs from `sums`, bucket by bucket."""
    ours = sums_for(state, legacy).all()
    differing = {bucket for bucket, total in enumerate(ours) if sums[bucket : bucket + 1] != [total]}
    found: list[tuple[int, StateEntry]] = []
    for key, fact in state.facts():
        found.append((bucket_of(("fact", key)), (key, fact)))
    for decision in filter(legacy_accepts, state.decisions()) if legacy else state.decisions():
        found.append((bucket_of(("decision", decision.kind, decision.subject)), decision))
    found.sort(key=lambda each: each[0])
    return [entry for bucket, entry in found if bucket in differing]


# Turns: one comparison serves both neighbours.
#
# If a comparison finds no difference, both are up to date, and the neighbour that was asked skips its turn. So one of
# the two asks every time, and the other one only when the first falls silent. If there is a difference, the neighbour
# that was asked compares soon, because it may lack something. A shortest pause remains, because a difference may stay.

EVERY = 2.0  # seconds between two comparisons of one pair
SOONEST = 0.8  # of `EVERY`
LATEST = 1.2  # of `EVERY`
# of `EVERY`: longer than the other's longest pause, so that turns do not change back and forth
QUIET = 1.5


class Turns:
    """When to compare with each neighbour next. `now` is in seconds, on a clock that never steps back."""

    def __init__(self) -> None:
        self._last: dict[str, float] = {}  # when this node compared with a neighbour
        self._next: dict[str, float] = {}

    def is_due(self, peer: str, now: float) -> bool:
        """Whether this node should compare with that neighbour now. True for a new neighbour."""
        return now >= self._next.get(peer, 0.0)

    def on_compare(self, peer: str, now: float, jitter: float) -> None:
        """This node compares now. `jitter` is a random number from 0 to 1."""
        self._last[peer] = now
        self._next[peer] = now + EVERY * (SOONEST + (LATEST - SOONEST) * jitter)

    def on_question(self, peer: str, agrees: bool, now: float) -> None:
        """That neighbour has compared. `agrees`: it found no difference."""
        soonest = self._last.get(peer, float("-inf")) + EVERY * SOONEST
        self._next[peer] = now + EVERY * QUIET if agrees else max(now, soonest)

    def postpone(self, peer: str, until: float) -> None:
        self._next[peer] = until
