"""The summaries of all errors, with their indexes. Every answer here comes from memory.

There may be 100,000 errors. So each one has a rank, which is renewed when somebody asks after a change.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from aggregator.base import limits
from aggregator.base.steps import Slowly, finish
from aggregator.counts.day import Day
from aggregator.counts.sightings import Sightings
from aggregator.counts.summary import (
    FAULT_KEY,
    Brief,
    Counts,
    ErrorSummary,
    Kind,
    Owner,
    Rank,
    add_count,
)
from aggregator.counts.tally import ServiceFilter, Tally, group_of

RELATED = 100  # one user can report thousands of errors with the same type and place


class Summaries:
    """Windows from `since` on are the lookback. Earlier ones are *aged*: they are part of the history."""

    def __init__(self, since: int) -> None:
        self.since = since
        self.unsaved: set[str] = set()  # signatures
        self.unsaved_releases = Sightings()
        self.faults: set[str] = set()  # the signatures of machines' faults, also in the history
        self._errors: dict[str, ErrorSummary] = {}
        self._memory = Counter[Owner]()
        self._ranked: dict[Rank, set[str]] = {}  # signatures by rank
        self._unranked: set[str] = set()  # rank and size are out of date
        self._groups: dict[str, set[str]] = {}  # signatures by group
        # groups that may have several signatures, whose history counts, or whose count is a lower bound
        self._larger: set[str] = set()
        self._related: dict[str, set[str]] = {}  # signatures with windows, by related key
        self._causes: dict[str, dict[str, int]] = {}  # number of kinds, by cause and signature
        self._spreading: set[str] = set()  # causes
        self._changed: set[str] = set()
        self._listeners: list[Callable[[str], None]] = []

    def on_change(self, listener: Callable[[str], None]) -> None:
        """Call `listener` with each signature whose counts change, in the lookback or in the history."""
        self._listeners.append(listener)

    def notify_listeners(self, signatures: Iterable[str]) -> None:
        """Report a change that no summary shows, such as a change of the monthly counts."""
        for signature in filter(self._errors.__contains__, signatures):
            for listener in self._listeners:
                listener(signature)

    def take_changed(self) -> set[str]:
        """The signatures that changed since the last call."""
        changed, self._changed = self._changed, set()
        return changed

    def take_spreading(self) -> set[str]:
        """The causes of several errors that got a further tally since the last call."""
        spreading, self._spreading = self._spreading, set()
        return spreading

    @property
    def summaries(self) -> Mapping[str, ErrorSummary]:
        """By signature, of all errors in the lookback or the history."""
        return self._errors

    @property
    def memory(self) -> Counter[Owner]:
        """Estimated bytes."""
        self._rank()
        return self._memory

    # Errors within the lookback

    def __contains__(self, signature: str) -> bool:
        error = self._errors.get(signature)
        return error is not None and bool(error.recent)

    def count_signatures(self) -> int:
        return sum(map(len, self._rank().values()))

    def count_groups(self) -> int:
        several = (group for group in self._larger if len(self._groups[group]) > 1)
        return self.count_signatures() - sum(
            max(len(self.signatures_of(each)) - 1, 0) for each in several
        )

    def signatures(self) -> list[str]:
        return [name for names in self._rank().values() for name in names]

    def by_importance(self) -> Iterator[str]:
        """The signatures of now: the most severe first, then the most frequent, then the latest."""
        ranked = [(rank, list(names)) for rank, names in self._rank().items()]
        for _, names in sorted(ranked, reverse=True):
            yield from sorted(names)

    def severities(self) -> list[int]:
        """The occurrences of all errors, by severity of the error."""
        counts = [0] * len(limits.SEVERITIES)
        for (severity, count, _), names in self._rank().items():
            counts[severity] += count * len(names)
        return counts

    def severity_of(self, signature: str) -> int:
        """The severity of a signature that is here."""
        return max((kind.severity for kind in self._errors[signature].recent), default=0)

    def groups(self) -> set[str]:
        return {error.group for error in self._errors.values() if error.recent}

    def frequent_groups(self, thresholds: Sequence[int]) -> set[str]:
        """The groups that may have so many occurrences, by severity. Others have fewer."""
        groups = set(filter(self.signatures_of, self._larger))
        for (severity, count, _), names in self._rank().items():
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

    def count_errors_caused_by(self, cause: str) -> int:
        """The result is an upper bound, which needs no access to the disk."""
        return len(self._causes.get(cause, ()))

    def groups_caused_by(self, cause: str) -> set[str]:
        return self.groups_with(self._causes.get(cause, ()))

    def signatures_of(self, group: str) -> set[str]:
        return {name for name in self._groups.get(group, ()) if name in self}

    def count(self, signature: str) -> int:
        return sum(self._errors[signature].recent.values()) if signature in self._errors else 0

    def services(self, signatures: Iterable[str], aged: bool = False) -> set[str]:
        """The services that reported any of these signatures within the lookback, or in aged windows."""
        if aged:
            kinds = (each for error in self._find(signatures) for each in error.windows.items())
            return {kind.service for kind, times in kinds if min(times) < self.since}
        return {kind.service for error in self._find(signatures) for kind in error.recent}

    # All errors

    def all_signatures(self) -> Collection[str]:
        """The errors that have pages."""
        return {name for name, error in self._errors.items() if error.windows}

    def all_groups(self) -> list[str]:
        return list(self._groups)

    def all_signatures_of(self, group: str) -> Collection[str]:
        return self._groups.get(group, ())

    def all_services(self, signatures: Iterable[str]) -> set[str]:
        errors = self._find(signatures)
        return {kind.service for error in errors for kind in (*error.windows, *error.days)}

    def sources(self, signature: str) -> set[tuple[str, int]]:
        """The services and users that have pages with an error."""
        return {(kind.service, kind.user) for error in self._find([signature]) for kind in error.windows}

    def brief(
        self, signatures: Iterable[str], counts: ServiceFilter | None = None, *, ever: bool = False
    ) -> Brief | None:
        """The sum over the lookback, or `ever` with the history, of the services that `counts` accepts."""
        occurrences, severity, ended, at_least = 0, 0, False, False
        since = 0 if ever else self.since
        services: dict[str, int] = {}
        users: list[int] = []
        for error in self._find(signatures):
            kinds = error.recent.items()
            if ever:
                kinds = [(kind, sum(times.values())) for kind, times in error.all_counts()]
            for kind, count in kinds:
                if counts is None or counts(kind.service):
                    occurrences += count
                    severity, ended = max(severity, kind.severity), ended or kind.ended
                    at_least = at_least or error.is_undercounted(kind.service, since)
                    services[kind.service] = services.get(kind.service, 0) + count
                    users.append(kind.user)
        services.pop("", None)
        if not occurrences:
            return None
        return Brief(occurrences, severity, ended, services, frozenset(users), at_least)

    def by_window(
        self, signatures: Iterable[str], counts: ServiceFilter | None = None, since: int = 0
    ) -> Counter[int]:
        """The occurrences in each window from `since` on."""
        windows = Counter[int]()
        for error in self._find(signatures):
            for kind, times in error.windows.items():
                if counts is None or counts(kind.service):
                    windows.update({at: count for at, count in times.items() if at >= since})
        return windows

    def _find(self, signatures: Iterable[str]) -> list[ErrorSummary]:
        return [self._errors[name] for name in signatures if name in self._errors]

    # Changes. Add before you subtract, because an error without counts is forgotten.

    def restore(self, signature: str, error: ErrorSummary) -> None:
        """Take over a stored summary."""
        error.rank, error.size = None, 0
        error.is_stale |= error.affected is None
        self._insert(signature, error)
        for kind in error.windows:
            self._index(signature, error, kind, 1)
            self._spread(kind.cause)
        self._count_recent(signature, error)
        self._changed.add(signature)

    def count_day(self, day: Day, times: int) -> None:
        """Add a row of the history, or take it away with -1."""
        (signature, service, user, _), total = day.key, day.total
        error = self._errors.get(signature)
        error = error or self._insert(signature, ErrorSummary(day.group, total.related_key, ("", user)))
        _add(error.days, Kind(service, user, total.severity, total.ended), day.at, times * total.count)
        if times > 0:
            error.describe(total)
            self.unsaved_releases.note_counts(service, total)
            error.add_machines(day.machines)
            if day.machine_count > len(day.machines):
                error.machines = None
            if total.at_least:
                error.mark_undercounted(service, day.at)
        else:
            error.expire_marks()
        self._on_counted(signature, error)

    def mark_stale(self, signature: str) -> None:
        if signature in self._errors:
            self._errors[signature].is_stale = True

    def _add_tally(
        self,
        tally: Tally,
        window: int,
        peer: str,
        machines: Collection[int],
        counted: int = 0,
        before: Tally | None = None,
    ) -> None:
        """`before` is the previous version of this tally. `counted` of its occurrences stay in the summary."""
        error = self._errors.get(tally.signature) or self._insert(
            tally.signature, ErrorSummary(group_of(tally), tally.related_key, (peer, tally.user))
        )
        error.describe(tally)
        error.add_machines(machines)
        if tally.releases:
            self.unsaved_releases.note_counts(tally.service, tally, before)
        if tally.at_least:
            error.mark_undercounted(tally.service, window)
            error.may_stall |= tally.may_stall
            self._larger.add(error.group)
        self._count(tally, window, tally.count - counted)

    def _count(self, tally: Tally, window: int, count: int) -> None:
        error = self._errors[tally.signature]
        kind = Kind(tally.service, tally.user, tally.severity, tally.ended, tally.cause)
        if kinds := _add(error.windows, kind, window, count):
            self._index(tally.signature, error, kind, kinds)
        if window >= self.since:
            add_count(error.recent, kind, count)
        self._on_counted(tally.signature, error)

    def _on_counted(self, signature: str, error: ErrorSummary) -> None:
        self.unsaved.add(signature)
        self._changed.add(signature)
        self._unranked.add(signature)
        if not error.windows and not error.days:
            self._unranked.remove(signature)
            self._set_rank(signature, error, None, 0)
            del self._errors[signature]
            self.faults.discard(signature)
            discard(self._groups, error.group, signature)
            if error.group not in self._groups:
                self._larger.discard(error.group)
        for listener in self._listeners:
            listener(signature)

    def _set_since(self, since: int) -> None:
        before, self.since = self.since, since
        if since == before:
            return
        for signature, error in self._errors.items():
            recent = error.recent
            if error.windows and recent != self._count_recent(signature, error):
                if since < before:
                    self._changed.add(signature)
                for listener in self._listeners:
                    listener(signature)

    def _count_recent(self, signature: str, error: ErrorSummary) -> dict[Kind, int]:
        since, recent = self.since, dict[Kind, int]()
        for kind, times in error.windows.items():
            if count := sum([count for at, count in times.items() if at >= since]):
                recent[kind] = count
        if recent != error.recent or not error.size:
            error.recent = recent
            self._unranked.add(signature)
        return recent

    def _insert(self, signature: str, error: ErrorSummary) -> ErrorSummary:
        self._errors[signature] = error
        if error.related_key == FAULT_KEY:
            self.faults.add(signature)
        self._groups.setdefault(error.group, set()).add(signature)
        if error.group != signature or error.undercounted:
            self._larger.add(error.group)
        return error

    def _index(self, signature: str, error: ErrorSummary, kind: Kind, times: int) -> None:
        """The windows of an error have gained a kind, or lost it with -1."""
        if error.windows:
            self._related.setdefault(error.related_key, set()).add(signature)
        else:
            discard(self._related, error.related_key, signature)
        if kind.ended:
            self._larger.add(error.group)
        if kind.cause:
            add_count(self._causes.setdefault(kind.cause, {}), signature, times)
            if not self._causes[kind.cause]:
                del self._causes[kind.cause]

    def _spread(self, cause: str) -> None:
        if len(self._causes.get(cause, ())) > 1:
            self._spreading.add(cause)

    def renew_ranks(self) -> Slowly[None]:
        """Call this after many changes. Otherwise the next question renews all their ranks without a pause."""
        for signature in list(self._unranked):
            yield
            if signature in self._unranked:  # it may have been ranked or removed meanwhile
                self._unranked.remove(signature)
                error = self._errors[signature]
                self._set_rank(signature, error, error.find_rank(), error.estimate_size())
        self._unranked = set(self._unranked)  # an emptied set keeps its size

    def _rank(self) -> dict[Rank, set[str]]:
        finish(self.renew_ranks())
        return self._ranked

    def _set_rank(self, signature: str, error: ErrorSummary, rank: Rank | None, size: int) -> None:
        if error.rank:
            discard(self._ranked, error.rank, signature)
        if rank:
            self._ranked.setdefault(rank, set()).add(signature)
        add_count(self._memory, error.owner, size - error.size)
        error.rank, error.size = rank, size


def _add(counts: Counts, kind: Kind, at: int, count: int) -> int:
    """Returns 1 if the kind is new, -1 if it is gone, and else 0."""
    times = counts.get(kind)
    if times is None:
        counts[kind] = {at: count}
        return 1
    add_count(times, at, count)
    if times:
        return 0
    del counts[kind]
    return -1


def discard[K, T](index: dict[K, set[T]], key: K, member: T) -> None:
    """Take `member` from `index[key]`, and the key with its last member."""
    members = index[key]
    members.discard(member)
    if not members:
        del index[key]
