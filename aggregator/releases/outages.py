"""Decides whether an outage excuses the errors of a release.

A bug in a function with five callers forms an outage, just as a broken database does. So the kind of its cause decides
first. Even a failed connection may be the release's fault, because it may have a mistyped host name. So an outage is an
excuse only if code that is not under suspicion has the same cause.
"""

from enum import Enum, auto
from typing import NamedTuple

from aggregator.counts.sums import Sum
from aggregator.counts.trend import Part
from aggregator.issues.due.periods import TOGETHER
from aggregator.issues.knowledge import Knowledge
from aggregator.issues.life.release_order import Release
from aggregator.releases.baseline import Baseline
from aggregator.releases.counting import ReleaseCounter, list_releases
from aggregator.signature.cause import is_external
from aggregator.state import canonical, kinds
from aggregator.state.outages import PREFIX, all_outages, cover_of, members_of
from aggregator.steps import Slowly


class Blame(Enum):
    RELEASE = auto()  # The cause is a bug, so its errors are judged like any others.
    NOBODY = (
        auto()
    )  # A connection, host name or disk also fails for an older release or another service.
    UNCLEAR = auto()  # It fails only for this release, or no sample has named the cause yet.


class OutageInRelease(NamedTuple):
    name: str
    cause: str  # These are words such as `no connection to db:5432`. They are empty until a sample is found.
    blame: Blame
    groups: frozenset[str]  # These canonical groups had the cause in the release.
    occurrences: int


class OutageJudge:
    """Reads the counts of each outage once, however many releases it judges."""

    def __init__(self, known: Knowledge, counter: ReleaseCounter) -> None:
        self._known, self._counter = known, counter
        self._parts: dict[str, dict[str, list[Part]]] = {}  # by outage and canonical group

    def judge(self, release: Release, baseline: Baseline) -> Slowly[list[OutageInRelease]]:
        """The outages in which this release took part."""
        found: list[OutageInRelease] = []
        for outage, covers in list(all_outages(self._known.shared).items()):
            yield
            if any(not each.until or each.until >= release.first for each in covers.values()):
                found += filter(None, [(yield from self._judge_outage(outage, release, baseline))])
        return found

    def _judge_outage(
        self, outage: str, release: Release, baseline: Baseline
    ) -> Slowly[OutageInRelease | None]:
        own: dict[str, int] = {}
        is_shared = False
        for group, parts in (yield from self._read_outage(outage)).items():
            yield
            in_service = [part for part in parts if part.service == release.service]
            counted = self._counter.count(in_service, release.key)
            cover = cover_of(self._known.shared, group)
            if counted.total and not counted.is_excluded and not (cover and cover.left):
                own[group] = counted.total
            is_shared |= len(in_service) < len(parts)
            is_shared |= any(map(baseline.makes_known, list_releases(in_service)))
        if not own:
            return None
        name = self._known.shared.read(kinds.CAUSE, outage)
        cause = name.words if name else ""
        return OutageInRelease(
            outage, cause, _assign_blame(cause, is_shared), frozenset(own), sum(own.values())
        )

    def _read_outage(self, outage: str) -> Slowly[dict[str, list[Part]]]:
        """The counts with the outage's cause. Errors with an open issue are no members, but they share the cause."""
        if outage in self._parts:
            return self._parts[outage]
        (ledger, _, shared), cause = self._known, outage.removeprefix(PREFIX)
        covers = {canonical(shared, group): cover for group, cover in members_of(shared, outage).items()}
        latest = max(covers.values(), key=lambda cover: (cover.since, not cover.until, cover.until))
        found: dict[str, list[Part]] = {}
        for group in {*covers, *(canonical(shared, each) for each in ledger.groups_caused_by(cause))}:
            cover = covers.get(group, latest)
            found[group] = [
                part
                for part in (yield from self._counter.read_parts(group))
                # The daily history does not keep causes.
                if not isinstance(part.counted, Sum) or part.counted.cause == cause
                if part.counted.last >= cover.since - TOGETHER
                if not cover.until or part.counted.first <= cover.until
            ]
        self._parts[outage] = found
        return found


def _assign_blame(cause: str, is_shared: bool) -> Blame:
    if not cause:
        return Blame.UNCLEAR
    if not is_external(cause):
        return Blame.RELEASE
    return Blame.NOBODY if is_shared else Blame.UNCLEAR
