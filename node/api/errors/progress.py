"""Which errors are resolved, and which have returned.

Each list asks this about thousands of closed issues, and one that still occurs needs the disk. So an answer is kept
until the counts of its error, a decision about it, or the settings change.
"""

from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple, Protocol

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly, finish
from aggregator.issues.due.verdict import find_repositories
from aggregator.issues.life.returns import Progress, is_resolved, judge_progress
from aggregator.knowledge.totals import Knowledge, signatures_of
from aggregator.state import Decision, canonical, kinds
from aggregator.state.shared import Entry

if TYPE_CHECKING:
    from node.api.issues.filers import Filers
    from node.tasks.issues import IssueService

REMEMBERED = 20_000  # errors; further ones are judged each time
# without one of these decisions, no error is resolved
ENDING = (kinds.CLOSING.name, kinds.RESOLVE.name, kinds.SUPPRESS.name)
ABOUT_MANY = (
    kinds.MERGE.name,
    kinds.CONTINUES.name,
    kinds.UPGRADED.name,
    kinds.OUTAGE.name,
    kinds.RULE.name,
    kinds.RETITLED.name,
    kinds.RENAMED.name,
)

# The last run gave one of these reasons, and the error or its issue may have changed since.
WAS_CLOSED = (Reason.CLOSED_QUIET, Reason.OLD_RELEASE, Reason.FLAPPING)
PASSING = (
    *WAS_CLOSED,
    *(Reason.CREATED, Reason.FOUND, Reason.UPDATED, Reason.UP_TO_DATE, Reason.REOPENED, Reason.OUTAGE),
    *(Reason.CI_GREEN, Reason.CI_FLAKY, Reason.JOB_ENDED, Reason.NOT_ELECTED, Reason.NOT_SYNCED),
)


class Overall(NamedTuple):
    """The progress of an error in all its repositories."""

    by_repository: dict[str, Progress]
    is_resolved: bool = False  # in all of them
    is_regression: bool = False  # in any


class Sources(Protocol):
    """The `Services` that own the index."""

    @property
    def known(self) -> Knowledge: ...
    @property
    def issues(self) -> IssueService: ...
    @cached_property
    def filers(self) -> Filers: ...


class ProgressIndex:
    def __init__(self, services: Sources) -> None:
        self._services, self._known = services, services.known
        self._answers: dict[str, tuple[int, Overall]] = {}  # each with a hash of the counts
        self._settings: object = None
        self._changes = 0
        self._outages: dict[tuple[str, str], bool] = {}  # see `is_outage_resolved`
        self._known.shared.on_change(self._on_change)
        self._known.ledger.on_change(self._on_counted)

    def find(self, group: str) -> Slowly[Overall]:
        """`group`: a canonical group or an outage."""
        known, filers = self._known, self._services.filers
        policy, grace = settings = filers.policy, filers.config.filing.closing_grace
        if settings != self._settings:
            self._answers, self._changes = {}, self._changes + 1
        self._settings, signatures, changes = settings, signatures_of(group, known), self._changes
        summaries = filter(None, map(known.ledger.summaries.get, signatures))
        counts = hash(tuple((each.last, each.rank) for each in summaries))
        if (kept := self._answers.get(group)) and kept[0] == counts:
            return kept[1]
        found: dict[str, Progress] = {}
        for place in find_repositories(group, known.ledger.all_services(signatures), known, policy):
            found[place] = yield from judge_progress(
                group, place, known, policy, grace, self._services.issues.window
            )
        states = {
            each.state
            for place, each in found.items()  # a repository without an issue matters while the error occurs there
            if each != Progress() or known.ledger.brief(signatures, policy.routed_to(place))
        }
        overall = Overall(
            found, states == {"resolved"}, any(each.is_regression for each in found.values())
        )
        is_worth = states - {"open"} and len(self._answers) < REMEMBERED
        if changes == self._changes and (kept or is_worth):
            self._answers[group] = counts, overall
        return overall

    def is_outage_resolved(self, outage: str, repository: str) -> bool:
        """For an outage without an issue. A list asks this for each of its errors."""
        shared = self._known.shared
        has_former_issue = any(fact.number for _, fact in shared.facts_about(outage))
        if not shared.read(kinds.RESOLVE, outage) and not has_former_issue:
            return False
        if (key := (outage, repository)) not in self._outages:
            self._outages[key] = finish(is_resolved(*key, self._known, self._services.filers.policy))
        return self._outages[key]

    def _on_counted(self, _signature: str) -> None:
        if any(self._outages.values()):  # further counts take no return back
            self._outages = {key: False for key, resolved in self._outages.items() if not resolved}

    def _on_change(self, entry: Entry) -> None:
        if isinstance(entry, Decision) and entry.kind in (*ENDING, *ABOUT_MANY):
            self._outages.clear()
        self._changes += 1
        if isinstance(entry, Decision) and entry.kind in ABOUT_MANY:
            self._answers.clear()
        elif self._answers:
            group = entry.names[0] if isinstance(entry, Decision) else entry[0].group
            self._answers.pop(canonical(self._known.shared, group), None)


def present_reason(last: Reason, progress: Progress, was_reopened: bool) -> Reason:
    """The reason of an error with an issue. `last`: that of the last run. Its obstacles stay visible."""
    if last not in PASSING or (last is Reason.FLAPPING and progress.reason is Reason.REOPENING):
        return last
    if progress.reason and progress.reason is not Reason.REOPENED:
        return progress.reason
    return (progress.reason or Reason.UP_TO_DATE) if was_reopened and last in WAS_CLOSED else last
