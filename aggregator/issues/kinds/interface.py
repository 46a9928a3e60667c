"""The three questions that each kind of issue answers, and the values that go with them."""

from typing import NamedTuple, Protocol

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.counts.tally import ServiceFilter, Total
from aggregator.github.calls import Issue, Steps
from aggregator.issues.bundles import Bundle
from aggregator.issues.kinds.view import WorkView
from aggregator.issues.life.endings import Ending, Evidence, Progress
from aggregator.issues.task import FilingSettings
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.records.record import ErrorRecord
from aggregator.state.closing import Closing
from aggregator.state.provenance import Provenance


class Subject(NamedTuple):
    """A canonical group in one repository."""

    group: str
    repository: str  # empty: its services have no route
    known: Knowledge
    counts: ServiceFilter  # selects its occurrences there


class Remark(NamedTuple):
    """A comment that is made once for its event."""

    event: str
    text: str


class IssuePlan(NamedTuple):
    """The planned changes to an issue, with their reason. A field that is None leaves its part unchanged."""

    reason: Reason
    open: bool | None = None
    body: str | None = None
    title: str | None = None
    remark: Remark | None = None
    add_labels: tuple[str, ...] = ()
    remove_labels: tuple[str, ...] = ()
    again: float = 0.0  # these three as in `Outcome`
    announce_as: Reason | None = None
    announce_title: str = ""
    provenance: Provenance | None = None  # The remark describes these facts.

    @property
    def is_edit(self) -> bool:
        return (self.open, self.body, self.title) != (None, None, None)


class IssueKind(Protocol):
    """A kind only answers. It writes neither to GitHub nor to the shared state."""

    has_own_counts: bool  # else it adds up those of other errors
    has_phases: bool  # it ends by itself, and its issue follows that
    has_code: bool  # It is one error in the code, so a release can bring it and fix it.
    return_hint: str  # for a person who resolves it

    # Is it due?

    def judge_due(self, subject: Subject, policy: Policy, was_due: bool) -> Slowly[Reason]:
        """`DUE`, or why not. It has no issue, and is not muted, resolved or covered."""
        ...

    # What does it say?

    def total_without_counts(self) -> Total | None:
        """Return the total that the issue shows after all counts have expired."""
        ...

    def collect(self, bundle: Bundle, known: Knowledge, counts: ServiceFilter) -> Slowly[Bundle]:
        """Add its own facts to those that all kinds have."""
        ...

    def read_sample(self, group: str, total: Total) -> Steps[ErrorRecord | None]: ...

    def points_at_code(self, total: Total, sample: ErrorRecord | None) -> bool:
        """Whether its issue names the sample's failing line, with that line's changes and owners."""
        ...

    def look_up(self, bundle: Bundle, linked: ErrorRecord | None) -> Steps[Bundle]:
        """Add the facts that need a request. `linked` is ignored, because `compose` looks up the code."""
        ...

    def write_body(
        self, bundle: Bundle, record: ErrorRecord | None, settings: FilingSettings, now: float
    ) -> str: ...

    def choose_labels(self, bundle: Bundle, settings: FilingSettings) -> tuple[str, ...]: ...

    # Should it be open?

    @property
    def is_over(self) -> bool:
        """Whether it has ended by itself."""
        ...

    @property
    def closes_despite_mute(self) -> bool: ...

    def find_evidence(self, subject: Subject, after: float) -> Slowly[Evidence]:
        """Its occurrences, in detail if one is later than `after`, in Unix seconds."""
        ...

    def judge_ending(
        self, subject: Subject, ending: Ending, grace: float, window: int
    ) -> Slowly[Progress]:
        """The answer of any node, without GitHub: whether it is back since its issue was closed."""
        ...

    def plan_from_list(self, work: WorkView, listed: Issue, closing: Closing | None) -> IssuePlan | None:
        """A plan without changes, if the list of issues shows enough. `closing`: the listed one, if it is recorded."""
        ...

    def plan(self, work: WorkView, issue: Issue, closing: Closing | None) -> Steps[IssuePlan]:
        """The answer of the filer. `issue` was just read, and was not declined. Without a `closing`, it is open."""
        ...
