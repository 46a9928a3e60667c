"""Decides whether an outage excuses the errors of a release.

A bug in a function with five callers forms an outage, just as a broken database does. So the kind of its cause decides
first. Even a failed connection may be the release's fault, because it may have a mistyped host name. So an outage is an
excuse only if code that is not under suspicion has the same cause, at the same time and in the same environment.

The fleet records no outage for errors that have open issues or belong to another outage. A mistyped host name often
hits just those errors, because their names mask the host. So this module also looks for outages in the counts.

An outage can be excused wrongly, because one occurrence in an older release or another service is enough. A tally also
keeps only its latest cause. So if the baseline and the canary have the same error on one machine in one window, both
releases count as having the later cause.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import IntEnum
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.counts.sums import Sum
from aggregator.counts.trend import Part
from aggregator.issues.outages.finding import FEWEST, find_beginning
from aggregator.knowledge.deploys.baseline import Baseline
from aggregator.knowledge.deploys.release_order import Release
from aggregator.knowledge.periods import TOGETHER, overlaps_outage
from aggregator.knowledge.totals import Knowledge
from aggregator.releases.counting import ReleaseCounter, count_by_release
from aggregator.signature.cause import is_external
from aggregator.state import canonical, kinds
from aggregator.state.cover import Cover
from aggregator.state.outages import PREFIX, all_outages, members_of


class Blame(IntEnum):
    """If an error is part of two outages, the higher value decides."""

    NOBODY = 0  # A connection, host name or disk also fails for an older release or another service.
    UNCLEAR = 1  # It fails only for this release, or no sample names the cause.
    RELEASE = 2  # The cause is a bug, so its errors are judged like any others.


class OutageInRelease(NamedTuple):
    name: str
    groups: frozenset[str]  # These canonical groups had the cause in the release.
    occurrences: int
    is_recorded: bool  # Otherwise the fleet has recorded no outage, so commands do not know its name.
    is_shared: bool  # An older release or another service has the cause, too.
    cause: str  # These are words such as `no connection to db:5432`. They are empty until a sample is found.

    @property
    def blame(self) -> Blame:
        if self.cause and not is_external(self.cause):
            return Blame.RELEASE
        return Blame.NOBODY if self.cause and self.is_shared else Blame.UNCLEAR


class OutageJudge:
    """Reads the counts of each outage once, however many releases it judges."""

    def __init__(self, known: Knowledge, counter: ReleaseCounter) -> None:
        self._known, self._counter = known, counter
        self._parts: dict[str, dict[str, list[Part]]] = {}  # by outage and canonical group
        self._groups: dict[str, set[str]] | None = None  # by outage

    def judge(
        self, release: Release, baseline: Baseline, groups: Collection[str]
    ) -> Slowly[list[OutageInRelease]]:
        """The outages in which a release took part. `groups` are the canonical groups that it may have had."""
        found: list[OutageInRelease] = []
        for outage, members in (yield from self._list_outages()).items():
            yield
            if not members.isdisjoint(groups):
                parts = yield from self._read_parts(outage, members)
                found += filter(
                    None, [(yield from self._judge_outage(outage, parts, release, baseline))]
                )
        return found

    def _list_outages(self) -> Slowly[dict[str, set[str]]]:
        """The groups of each recorded outage, and of each cause that enough errors have for an outage."""
        if self._groups is None:
            ledger, _, shared = self._known
            self._groups = {}
            for outage in {
                *all_outages(shared),
                *(PREFIX + each for each in ledger.common_causes(FEWEST)),
            }:
                yield
                groups = {
                    *members_of(shared, outage),
                    *ledger.groups_caused_by(outage.removeprefix(PREFIX)),
                }
                self._groups[outage] = {canonical(shared, each) for each in groups}
        return self._groups

    def _read_parts(self, outage: str, groups: Iterable[str]) -> Slowly[dict[str, list[Part]]]:
        """The counts that have the outage's cause. The daily history keeps no causes, so its rows go by their time."""
        if outage not in self._parts:
            cause, covers = outage.removeprefix(PREFIX), members_of(self._known.shared, outage)
            self._parts[outage] = found = dict[str, list[Part]]()
            for group in groups:
                found[group] = [
                    part
                    for part in (yield from self._counter.read_parts(group))
                    if (
                        part.counted.cause == cause
                        if isinstance(part.counted, Sum)
                        else _is_during(part, covers.get(group))
                    )
                ]
        return self._parts[outage]

    def _judge_outage(
        self, outage: str, parts: Mapping[str, Sequence[Part]], release: Release, baseline: Baseline
    ) -> Slowly[OutageInRelease | None]:
        shared, covers = self._known.shared, members_of(self._known.shared, outage)
        own, occurrences = dict[str, list[Part]](), 0
        for group, all_parts in parts.items():
            yield
            counted = self._counter.count(
                [each for each in all_parts if each.service == release.service], release.key
            )
            has_left = group in covers and covers[group].left
            if counted.total and not counted.is_excluded and not has_left:
                own[group] = [part for part, _ in counted.selected]
                occurrences += counted.total
        is_recorded = any(_is_during(part, covers.get(group)) for group in own for part in own[group])
        if not is_recorded and not _begin_together(own):
            return None
        own_parts = [part for some in own.values() for part in some]
        others = (part for some in parts.values() for part in some)
        name = shared.read(kinds.CAUSE, outage)
        return OutageInRelease(
            name=outage,
            groups=frozenset(own),
            occurrences=occurrences,
            is_recorded=is_recorded,
            is_shared=self._is_shared(own_parts, others, release, baseline),
            cause=name.words if name else "",
        )

    def _is_shared(
        self, own: Sequence[Part], others: Iterable[Part], release: Release, baseline: Baseline
    ) -> bool:
        start = min(part.counted.first for part in own) - TOGETHER
        selected = self._counter.environment
        environments = (
            {selected} if selected else {name for part in own for name in part.counted.environments}
        )
        for part in others:
            named = part.counted.environments
            is_elsewhere = environments and named and environments.isdisjoint(named)
            if part.counted.last < start or is_elsewhere:
                continue
            if part.service != release.service or any(map(baseline.makes_known, count_by_release(part))):
                return True
        return False


def _is_during(part: Part, cover: Cover | None) -> bool:
    return cover is not None and overlaps_outage(cover, part.counted)


def _begin_together(parts: Mapping[str, Sequence[Part]]) -> bool:
    moments = {
        group: [int(moment) for part in some for moment in (part.counted.first, part.counted.last)]
        for group, some in parts.items()
    }
    return find_beginning(moments) is not None
