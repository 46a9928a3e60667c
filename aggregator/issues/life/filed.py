"""The issues that the shared state knows by number.

People remove our label, rewrite our text and delete our claims, and the token's account changes. The number stays. But
a repository may be deleted and made again, and then the number belongs to a stranger. So `FiledIssue.matches` asks for
one more sign.
"""

from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.counts.tally import Total
from aggregator.github.calls import Issue
from aggregator.github.markers import has_marker
from aggregator.issues.rules.counting import counted_in
from aggregator.issues.task import OWN_LABEL
from aggregator.issues.text.content import Bundle, bundle
from aggregator.knowledge.deploys.baseline import find_baseline
from aggregator.knowledge.deploys.releases import Span, find_spans
from aggregator.knowledge.deploys.running import FirstStarts, list_first_starts
from aggregator.knowledge.totals import (
    Knowledge,
    Policy,
    all_totals,
    filed_number,
    find_closing,
    known_total,
    services_of,
    signatures_of,
)
from aggregator.state import FactKey, SharedState, canonical, generation_of, issue_subject, joined, kinds
from aggregator.state.closing import Closing
from aggregator.state.duplicates import DuplicateMark
from aggregator.state.outages import outage_of

LONGEST_RUN = 900.0  # seconds


class FiledIssue(NamedTuple):
    group: str
    generation: int
    number: int
    since: float  # Unix seconds: when GitHub created it. Early releases stored when their run began

    def matches(self, issue: Issue, login: str) -> bool:
        """Whether the issue that GitHub shows under this number is the one that was filed."""
        if issue.created_at == self.since:
            return True
        if has_marker(issue.body):
            return f"={self.group} " in issue.body
        looks_ours = issue.author == login or OWN_LABEL in issue.labels
        return looks_ours and issue.created_at <= self.since + LONGEST_RUN


class Filed:
    """What this node knows about the issues of one repository. `window`: the length of one, in seconds."""

    def __init__(self, repository: str, known: Knowledge, policy: Policy, window: int) -> None:
        self.repository, self.shared, self.window = repository, known.shared, window
        self.known, self.policy = known, policy
        self._services = counted_in(repository, known.shared, policy)

    def all(self) -> list[FiledIssue]:
        groups = {key.group for key, fact in self.shared.facts() if fact.number}
        return [found for group in sorted(groups) if (found := self.issue_of(group))]

    def issue_of(self, group: str) -> FiledIssue | None:
        """The present issue of this very group, without those that are merged with it."""
        generation = generation_of(self.shared, group, self.repository)
        fact = self.shared.fact(FactKey(self.repository, group, generation))
        return FiledIssue(group, generation, fact.number, fact.since) if fact and fact.number else None

    def find(self, group: str, number: int) -> FiledIssue | None:
        """The issue with this number, if it belongs to the group or to one that is merged with it."""
        issues = filter(None, map(self.issue_of, sorted(joined(self.shared, group))))
        return next((each for each in issues if each.number == number), None)

    def mark_of(self, known: FiledIssue) -> DuplicateMark | None:
        mark = self.shared.read(kinds.DUPLICATE, known.group, self.repository)
        return mark if mark and mark.number == known.number else None

    def find_duplicate(self, group: str, number: int) -> DuplicateMark | None:
        """The mark of this issue, if a person has closed it as a duplicate. `find` explains the arguments."""
        known = self.find(group, number)
        mark = known and self.mark_of(known)
        return mark if mark and mark.original else None

    def interpret(self, known: FiledIssue, issue: Issue) -> Issue:
        """The issue with the reason `duplicate`, if a comment has marked its present closing as such."""
        mark = self.mark_of(known)
        is_marked = mark and mark.original and not issue.open and mark.closed_at == int(issue.closed_at)
        return replace(issue, state_reason="duplicate") if is_marked else issue

    def covered(self, group: str, now: float) -> Bundle | None:
        """The bundle of a group that an outage covers, unless its own issue is known."""
        if not outage_of(self.shared, group) or filed_number(group, self.repository, self.shared):
            return None
        return self.bundle(group, now)

    def bundle(self, group: str, now: float) -> Bundle | None:
        return finish(bundle(group, self.repository, now, self.known, self.policy))

    def has_counts(self, group: str) -> bool:
        return bool(signatures_of(group, self.known))

    def services(self, group: str) -> frozenset[str]:
        return services_of(group, self.known, self._services)

    def baseline(self, group: str, release: str) -> str:
        return find_baseline(group, release, self.known, self._services)

    def first_starts(self, group: str) -> list[FirstStarts]:
        return list_first_starts(self.services(group), self.known)

    def total(self, group: str) -> Total | None:
        """The counts of a canonical group, from the services of this repository."""
        return finish(known_total(group, self.known, self._services))

    def own_totals(self, group: str) -> list[Total]:
        """`all_totals` of this very group, without those that are merged with it."""
        signatures = sorted(self.known.ledger.all_signatures_of(group))
        return finish(all_totals(signatures, self.known, self._services))

    def is_main(self, group: str, number: int) -> bool:
        """Whether this issue is the one that stands for the group and all that are merged with it."""
        return number == filed_number(group, self.repository, self.shared)

    def names(self, group: str) -> tuple[str, str]:
        """Those in a decision about the group's issue."""
        return canonical(self.shared, group), self.repository

    def subject(self, group: str) -> str:
        return issue_subject(*self.names(group))

    def closing(self, group: str) -> Closing | None:
        return find_closing(self.shared, group, self.repository)

    def suppressed(self, group: str) -> str:
        """The name of the reason why the group is never filed again; empty: there is none."""
        return self.shared.read(kinds.SUPPRESS, *self.names(group)) or ""

    def spans(self, group: str, *moments: float) -> list[Span]:
        """`moments`: those with which the caller compares the spans."""
        known = self.known
        return list(
            find_spans(signatures_of(group, known), known.ledger, known.history, self._services, moments)
        )


def is_closed(shared: SharedState, group: str, repository: str) -> bool:
    """Whether the filer has last seen the group's issue closed. For a duplicate, its original counts."""
    closing = find_closing(shared, group, repository)
    return closing is not None and closing.number == filed_number(group, repository, shared)
