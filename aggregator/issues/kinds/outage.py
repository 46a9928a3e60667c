"""Many errors with one cause. `issues.outages` decides which errors an outage covers."""

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly, finish
from aggregator.counts.tally import ServiceFilter, Total
from aggregator.github.calls import Steps
from aggregator.issues.bundles import Bundle
from aggregator.issues.kinds.error import ErrorIssue
from aggregator.issues.kinds.interface import Subject
from aggregator.issues.life.endings import Evidence
from aggregator.issues.outages.outage_text import LISTED
from aggregator.issues.rules.counting import without_excluded
from aggregator.issues.text.paths import read_paths
from aggregator.knowledge.totals import (
    Knowledge,
    Policy,
    completed_at,
    filed_number,
    find_members,
    known_total,
    total_of_member,
)
from aggregator.records.record import ErrorRecord
from aggregator.signature.cause import find_cause, is_external
from aggregator.state import canonical, kinds
from aggregator.state.outages import members_of


class OutageIssue(ErrorIssue):
    has_own_counts = False
    has_code = False

    # Is it due?

    def judge_due(self, subject: Subject, policy: Policy, was_due: bool) -> Slowly[Reason]:
        """It is due wherever one of its errors relies on it."""
        del was_due  # it has no threshold
        outage, repository, known, services = subject
        shared = known.shared
        covers, counts = members_of(shared, outage), without_excluded(shared, services)
        dropped_at = shared.read(kinds.FORGET, outage) or 0
        for group, cover in covers.items():
            yield
            if (whole := canonical(shared, group)) != group and whole in covers:
                continue
            if cover.left or cover.since <= dropped_at or shared.read(kinds.MUTE, group):
                continue
            closed = completed_at(whole, repository, shared)
            if filed_number(group, repository, shared) and not closed:
                continue
            total = yield from total_of_member(group, cover, known, counts)
            if total and (not closed or total.last > closed + policy.grace):
                return Reason.DUE
        return Reason.DROPPED if dropped_at else Reason.BELOW_THRESHOLD

    # What does it say?

    def collect(self, bundle: Bundle, known: Knowledge, counts: ServiceFilter) -> Slowly[Bundle]:
        return replace(bundle, members=tuple((yield from find_members(bundle.group, known, counts))))

    def read_sample(self, group: str, total: Total) -> Steps[ErrorRecord | None]:
        for each in narrow_to_outage(total):
            if sample := (yield from super().read_sample(group, each)):
                return sample
        return None

    def points_at_code(self, total: Total, sample: ErrorRecord | None) -> bool:
        """The callers of a broken function all fail in the same line. No line is to blame for a broken database."""
        return sample is not None and not is_external(finish(find_cause(sample)).text or total.title)

    def look_up(self, bundle: Bundle, linked: ErrorRecord | None) -> Steps[Bundle]:
        del linked
        members = bundle.members
        paths = yield from read_paths(each.total for each in members[:LISTED])
        listed = [each._replace(path=path) for each, path in zip(members, paths, strict=False)]
        return replace(bundle, members=(*listed, *members[LISTED:]))

    # Should it be open?

    def _read_evidence(self, subject: Subject) -> Slowly[Evidence]:
        """Its beginning counts instead of releases, because no release fixes an outage."""
        total = yield from known_total(subject.group, subject.known, subject.counts)
        return Evidence(total.last, outage_since=total.first) if total else Evidence(0.0)


def narrow_to_outage(total: Total) -> list[Total]:
    """First the samples that the outage's counts name: at other times, its errors may have had another cause."""
    return [replace(total, sources=frozenset()), total]
