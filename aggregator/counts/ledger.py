"""All pages that this node keeps, and what they add up to.

Tallies count from `since` on, the start of the lookback. It follows the clock, ahead and back. Pages are kept longer,
down to the `horizon`, which never goes back. So if a clock was wrong for up to two hours, all counts return when it is
right again. Tallies between the two are *aged*: they are part of the history.

There may be 100,000 errors. So each one has a rank, which every change of its tallies keeps up to date.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import TypeVar

from aggregator import limits
from aggregator.counts.page import Content, Page, PageKey, newer
from aggregator.counts.tally import ServiceFilter, Tally, Total, group_of, total_in_steps
from aggregator.steps import Slowly

RELATED = 100  # one user can report thousands of errors with the same type and place
ERROR_BYTES = 1_500  # of memory for one signature and its indexes, without its tallies
T = TypeVar("T")
K = TypeVar("K")

# severity, occurrences and newest window of an error within the lookback: the highest rank matters most
Rank = tuple[int, int, int]
Owner = tuple[str, int]  # peer id and user


class _Error:
    """One signature. Its group and related key are the same in all its tallies."""

    __slots__ = ("counts", "group", "last", "owner", "rank", "related_key", "tallies")

    def __init__(self, tally: Tally, owner: Owner) -> None:
        self.owner = owner  # its memory counts for this one
        self.group = group_of(tally)
        self.related_key = tally.related_key
        self.last = 0  # the newest window with a tally
        self.counts = [0] * len(limits.SEVERITIES)  # within the lookback, by severity
        self.rank: Rank | None = None  # None: it did not occur within the lookback
        self.tallies: dict[tuple[PageKey, str, int], Tally] = {}  # by page, service and user

    def find_rank(self) -> Rank | None:
        count = sum(self.counts)
        if not count:
            return None
        severity = len(self.counts) - 1
        while not self.counts[severity]:
            severity -= 1
        return severity, count, self.last


class Ledger:
    """Pages by key, and tallies by signature. Commit a page before you put it here."""

    def __init__(self, horizon: int = 0) -> None:
        self.horizon = self.since = horizon
        self.memory = Counter[Owner]()  # estimated bytes
        self._pages: dict[PageKey, Content] = {}
        self._errors: dict[str, _Error] = {}
        self._ranked: dict[Rank, set[str]] = {}  # signatures by rank
        self._groups: dict[str, set[str]] = {}  # signatures by group
        self._larger: set[str] = (
            set()
        )  # groups that may have several signatures, or whose history counts
        self._related: dict[str, set[str]] = {}  # signatures by related key
        self._causes: dict[str, dict[str, int]] = {}  # number of tallies, by cause and signature
        self._spreading: set[str] = set()  # causes
        self._changed: set[str] = set()
        self._listeners: list[Callable[[str], None]] = []

    def on_change(self, listener: Callable[[str], None]) -> None:
        """Call `listener` with each signature whose counts change."""
        self._listeners.append(listener)

    def _announce(self, signature: str) -> None:
        for listener in self._listeners:
            listener(signature)

    def put(self, page: Page, tallies: list[Tally]) -> bool:
        """Merge a page that was checked. Returns whether anything changed."""
        key = page.key
        if key.window < self.horizon or not newer(page, self.page(key)):
            return False
        gone = {tally.key: tally for tally in self.tallies_of(key)}
        self._pages[key] = page, tallies
        for tally in tallies:
            before = gone.pop(tally.key, None)
            if before != tally:
                self._put(key, tally, before)
        for tally in gone.values():
            self._remove(key, tally)
        return True

    def set_lookback(self, horizon: int, since: int) -> None:
        """Count from the window `since` on, and refuse pages below `horizon`."""
        self.horizon = max(horizon, self.horizon)
        before, self.since = self.since, max(since, self.horizon)
        if self.since < before:
            self._changed.update(self._errors)
        if self.since == before:
            return
        for key, (_, tallies) in self._pages.items():
            if (key.window >= self.since) != (key.window >= before):
                for tally in tallies:
                    self._count(tally, 1 if key.window >= self.since else -1)
                    self._announce(tally.signature)

    def expired(self) -> list[PageKey]:
        """The pages below the horizon."""
        return [key for key in self._pages if key.window < self.horizon]

    def drop(self, keys: Iterable[PageKey]) -> None:
        """Remove these pages, with their counts."""
        for key in keys:
            for tally in self.tallies_of(key):
                self._remove(key, tally)
            self._pages.pop(key, None)

    def take_changed(self) -> set[str]:
        """The signatures that changed since the last call."""
        changed, self._changed = self._changed, set()
        return changed

    def take_spreading(self) -> set[str]:
        """The causes of several errors that got a further tally since the last call."""
        spreading, self._spreading = self._spreading, set()
        return spreading

    def pages(self) -> Iterator[Page]:
        return (page for page, _ in self._pages.values())

    def page(self, key: PageKey) -> Page | None:
        content = self._pages.get(key)
        return content[0] if content else None

    def tallies_of(self, key: PageKey) -> list[Tally]:
        """The tallies of one page."""
        content = self._pages.get(key)
        return content[1] if content else []

    # Errors within the lookback

    def __contains__(self, signature: str) -> bool:
        error = self._errors.get(signature)
        return error is not None and error.rank is not None

    def count_signatures(self) -> int:
        return sum(map(len, self._ranked.values()))

    def count_groups(self) -> int:
        several = (group for group in self._larger if len(self._groups[group]) > 1)
        return self.count_signatures() - sum(
            max(len(self.signatures_of(each)) - 1, 0) for each in several
        )

    def signatures(self) -> list[str]:
        return [name for names in self._ranked.values() for name in names]

    def by_importance(self) -> Iterator[str]:
        """The signatures of now: the most severe first, then the most frequent, then the latest."""
        ranked = [(rank, list(names)) for rank, names in self._ranked.items()]
        for _, names in sorted(ranked, reverse=True):
            yield from sorted(names)

    def severities(self) -> list[int]:
        """The occurrences of all errors, by severity of the error."""
        counts = [0] * len(limits.SEVERITIES)
        for (severity, count, _), names in self._ranked.items():
            counts[severity] += count * len(names)
        return counts

    def severity_of(self, signature: str) -> int:
        """The severity of a signature that is here."""
        rank = self._errors[signature].rank
        return rank[0] if rank else 0

    def groups(self) -> set[str]:
        return {error.group for error in self._errors.values() if error.rank}

    def frequent_groups(self, thresholds: Sequence[int]) -> set[str]:
        """The groups that may have so many occurrences, by severity. Others have fewer."""
        groups = set(self._larger)
        for (severity, count, _), names in self._ranked.items():
            if count >= thresholds[severity]:
                groups.update(self._errors[name].group for name in names)
        return groups

    def group_of(self, signature: str) -> str:
        """The group of a signature that is here."""
        return self._errors[signature].group

    def groups_with(self, signatures: Iterable[str]) -> set[str]:
        """The groups of these signatures."""
        return {self.group_of(name) for name in signatures if name in self}

    def groups_related(self, related_key: str) -> set[str]:
        """The groups of errors with the same type and place; none if there are more than `RELATED` errors."""
        names = self._related.get(related_key, ())
        return self.groups_with(names) if len(names) <= RELATED else set()

    def common_causes(self, least: int) -> set[str]:
        """The causes that so many errors may have. Others have fewer."""
        return {cause for cause, names in self._causes.items() if len(names) >= least}

    def groups_caused_by(self, cause: str) -> set[str]:
        return self.groups_with(self._causes.get(cause, ()))

    def signatures_of(self, group: str) -> set[str]:
        return {name for name in self._groups.get(group, ()) if name in self}

    def count(self, signature: str) -> int:
        return sum(self._errors[signature].counts) if signature in self._errors else 0

    # Errors within the lookback, or the aged ones

    def all_signatures(self) -> Collection[str]:
        return self._errors.keys()

    def all_tallies(self, signature: str) -> Iterable[tuple[tuple[PageKey, str, int], Tally]]:
        """The tallies of one signature, aged or not, each with its page, service and user."""
        return self._errors[signature].tallies.items() if signature in self._errors else ()

    def tallies(self, signature: str, aged: bool = False) -> Iterator[tuple[PageKey, Tally]]:
        """The tallies of one signature, each with its page."""
        if signature not in self._errors:
            return
        for (key, _, _), tally in self._errors[signature].tallies.items():
            if (key.window < self.since) == aged:
                yield key, tally

    def total(
        self, signatures: Iterable[str], counts: ServiceFilter | None = None, aged: bool = False
    ) -> Slowly[Total | None]:
        """The sum over these signatures, or over the services that `counts` accepts. None if nothing is left."""
        found: list[tuple[str, Tally]] = []
        for signature in signatures:
            for key, tally in self.tallies(signature, aged):
                if counts is None or counts(tally.service):
                    found.append((key.origin.peer, tally))
        return total_in_steps(found)

    def services(self, signatures: Iterable[str], aged: bool = False) -> set[str]:
        """The services that reported any of these signatures."""
        services: set[str] = set()
        for signature in signatures:
            services.update(tally.service for _, tally in self.tallies(signature, aged))
        return services

    def environments(self, signature: str) -> set[str]:
        """The environments in which an error occurred within the lookback."""
        return {name for _, tally in self.tallies(signature) for name in tally.environments}

    def aged_groups(self) -> set[str]:
        return {
            error.group for name, error in self._errors.items() if any(self.tallies(name, aged=True))
        }

    def aged_signatures_of(self, group: str) -> set[str]:
        return {name for name in self._groups.get(group, ()) if any(self.tallies(name, aged=True))}

    def _put(self, key: PageKey, tally: Tally, before: Tally | None) -> None:
        """`before`: the tally that this one replaces."""
        signature = tally.signature
        self._changed.add(signature)
        self._announce(signature)
        error, owner = self._errors.get(signature), (key.origin.peer, tally.user)
        if error is None:
            error = _Error(tally, owner)
            self._add_memory(owner, ERROR_BYTES)
            self._errors[signature] = error
            self._groups.setdefault(error.group, set()).add(signature)
            if error.group != signature:
                self._larger.add(error.group)
            self._related.setdefault(error.related_key, set()).add(signature)
        error.tallies[key, tally.service, tally.user] = tally
        if tally.ended:
            self._larger.add(error.group)
        if before is None or before.cause != tally.cause:
            self._index_cause(before, -1)
            self._index_cause(tally, 1)
        self._add_memory(owner, _estimate_size(tally) - _estimate_size(before))
        error.last = max(error.last, key.window)
        if key.window >= self.since:
            if before:
                error.counts[before.severity] -= before.count
            self._count(tally, 1)

    def _remove(self, key: PageKey, tally: Tally) -> None:
        signature = tally.signature
        self._changed.add(signature)
        error = self._errors[signature]
        self._announce(signature)
        del error.tallies[key, tally.service, tally.user]
        self._index_cause(tally, -1)
        self._add_memory((key.origin.peer, tally.user), -_estimate_size(tally))
        if error.tallies and key.window == error.last:
            error.last = max(page.window for page, _, _ in error.tallies)
        if key.window >= self.since:
            self._count(tally, -1)
        if not error.tallies:
            del self._errors[signature]
            self._add_memory(error.owner, -ERROR_BYTES)
            discard(self._groups, error.group, signature)
            if error.group not in self._groups:
                self._larger.discard(error.group)
            discard(self._related, error.related_key, signature)

    def _index_cause(self, tally: Tally | None, times: int) -> None:
        """Add a tally to the index of causes, or take it away with -1."""
        if tally is None or not tally.cause:
            return
        names = self._causes.setdefault(tally.cause, {})
        if left := names.pop(tally.signature, 0) + times:
            names[tally.signature] = left
        if not names:
            del self._causes[tally.cause]
        elif times > 0 and len(names) > 1:
            self._spreading.add(tally.cause)

    def _add_memory(self, owner: Owner, size: int) -> None:
        self.memory[owner] += size
        if not self.memory[owner]:
            del self.memory[owner]

    def _count(self, tally: Tally, times: int) -> None:
        """Add a tally to the rank of its error, or take it away with -1."""
        error = self._errors[tally.signature]
        error.counts[tally.severity] += times * tally.count
        rank = error.find_rank()
        if rank != error.rank:
            if error.rank:
                discard(self._ranked, error.rank, tally.signature)
            if rank:
                self._ranked.setdefault(rank, set()).add(tally.signature)
            error.rank = rank


def _estimate_size(tally: Tally | None) -> int:
    """Bytes of memory. A character takes up to four, and one more in the page."""
    if tally is None:
        return 0
    texts = (tally.title, tally.service, *tally.releases, *tally.environments)
    return 1_000 + 80 * len(texts) + 5 * sum(map(len, texts))


def discard(index: dict[K, set[T]], key: K, member: T) -> None:
    """Take `member` from `index[key]`, and the key with its last member."""
    members = index[key]
    members.discard(member)
    if not members:
        del index[key]
