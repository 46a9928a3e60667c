"""The JSON about errors: the filter, the list, one error, and totals."""

from typing import TYPE_CHECKING, Annotated, Any, Literal

import msgspec

from aggregator.base import limits
from aggregator.search.filters import ERROR_FILTERS, spell_states
from aggregator.search.query import FILTERS, find_pairs, tidy
from node.api.schemas.code import CodeFacts
from node.api.schemas.faults import FaultRow
from node.api.schemas.occurrences import OccurrenceList, OccurrenceRow, Reach
from node.api.schemas.patterns import PatternRow
from node.api.schemas.rules import RuleRow

NOTE_HEADER = "aggregator-note"
# This header names the filters that the node knows, with commas between them.
FILTERS_HEADER = "aggregator-filters"

if TYPE_CHECKING:

    class _Filters(msgspec.Struct, frozen=True):
        def __getattr__(self, name: str) -> str: ...

else:
    _Filters = msgspec.defstruct(
        "_Filters", [(name, str, "") for name in ERROR_FILTERS], frozen=True, kw_only=True
    )


class ErrorFilter(_Filters, frozen=True, kw_only=True, omit_defaults=True):
    """Which errors to list. It also has a field for each of the `ERROR_FILTERS`. An empty value selects all errors.

    `state` may be `unmuted`, too, and may have several states with commas between them.
    """

    limit: Annotated[int, msgspec.Meta(ge=0)] = 0
    page: Annotated[int, msgspec.Meta(ge=1)] = 1  # of `limit` rows
    text: str = ""  # words that must all occur, a pasted message, and filters such as service:shop
    since: str = ""  # such as 7d; empty: the lookback, or with `text` 30 days
    change: Literal["", "new", "rising"] = ""
    sort: Literal["", "new", "count", "users", "last", "trend"] = ""  # empty: by severity
    # A row can have thousands of machines. With `count` it names one only if there is no other.
    list_machines: Literal["all", "count", "none"] = "all"
    # An error is new if it began in this period, such as 7d. The default is 24 hours.
    new_since: str = ""

    def __post_init__(self) -> None:
        # Rows have the words that JSON uses.
        msgspec.structs.force_setattr(self, "state", spell_states(self.state, old=True))

    def list_filters(self) -> list[str]:
        """The names of the `ERROR_FILTERS` that are given, as fields or in the text."""
        given = {name for name in ERROR_FILTERS if getattr(self, name)}
        if ":" in self.text:
            # This module loads all readers of output, which is slow.
            from aggregator.search.paste import is_pasted

            text = tidy(self.text)
            given.update(
                each.key for each in find_pairs(text, is_pasted=is_pasted(text)) if each.key in FILTERS
            )
        return [name for name in ERROR_FILTERS if name in given]

    def why_too_long(self) -> str:
        """Empty if the text is within its limit."""
        if len(self.text) <= limits.SEARCH_CHARS:
            return ""
        return f"a search has at most {limits.SEARCH_CHARS:,} characters: paste only the message"


class IssueRef(msgspec.Struct, frozen=True, omit_defaults=True):
    repository: str
    number: int
    url: str
    original: int = 0  # A person has closed this issue as a duplicate of that number.
    original_url: str = ""


class ErrorRow(msgspec.Struct, frozen=True, kw_only=True):
    """One error. Counts are those of the lookback; `total` includes the days before."""

    signature: str
    group: str
    title: str
    count: int
    total: int
    nodes: list[str]
    machines: list[str]
    services: dict[str, int]
    releases: dict[str, int]
    environments: dict[str, int] = {}
    # An estimate of the users within the lookback, or with `sort=users` in the filter. 2,000 stands for more, too.
    affected: int = 0
    first_seen: str
    last_seen: str
    severity: str
    threshold: int  # 0 on a light node
    state: str  # new, due, waiting, filed, muted, refused; on a light node: counted
    reason: str
    issue: IssueRef | None
    further_issues: list[IssueRef] = []  # in other repositories, whose services report the error as well
    outage: str = (
        ""  # the name of the outage that covers it; state and issue are then those of the outage
    )
    counted: int = 0  # if it ended its program: the occurrences that count towards its threshold
    merged_count: int = 0  # if it is merged and below its threshold: the occurrences of all its errors
    closed: bool = False  # its issue
    matched: int = 0  # occurrences that match the filter
    exact: bool = True  # False: the filter only selected this row, so `matched` may be too high
    trend: list[int] = []  # `matched` over time, the newest last
    new: bool = False  # first seen within 24 hours, or within `ErrorFilter.new_since`
    rise: float = 0.0  # its rate divided by its usual rate; 0 unless it is rising
    first_release: str = ""
    members: int = 1  # errors that share this row; the callers and the names of one error count once
    machine_count: int = 0  # may exceed `machines`: the history from a neighbour names only 20 a day
    pattern: str = ""  # the name of the pattern to which it belongs
    at_least: bool = False  # a sender drops repeats, so the counts are lower bounds
    excluded: int = (
        0  # if it is below its threshold: the occurrences that rules keep from counting towards it
    )
    resolved: bool = False  # it was resolved or its issue was closed, and it has not returned
    regression: bool = False  # it has returned after a fix, and was not resolved since
    assignees: list[str] = []  # of its issue
    repository: str = ""  # that has its issue, or would get it
    # If a search has found single occurrences: the newest ones, their number, and that of all that are kept.
    occurrences: list[OccurrenceRow] = []
    kept_matching: int = 0
    kept: int = 0
    held_by: list[FaultRow] = []  # These faults of machines explain it.

    @property
    def issues(self) -> list[IssueRef]:
        return [self.issue, *self.further_issues] if self.issue else []


class ErrorPage(msgspec.Struct, frozen=True, kw_only=True):
    """One page of a search. Merged errors share a row, and so do those of an outage.

    Such a row has the name and title of its most frequent error, and the counts, times, users and places of all.
    The row of a pattern has the pattern's name and title.
    """

    rows: list[ErrorRow]
    total: int  # rows on all pages
    trend_start: str
    trend_step: int  # seconds of each number in `ErrorRow.trend`
    # The rest is about all pages, and ignores `ErrorFilter.change`.
    errors: int
    occurrences: int
    exact: bool
    new: int
    rising: int
    new_by_release: dict[str, int]  # the releases that brought the most new errors
    repositories: list[str] = []  # that get the issues of the fleet
    reach: Reach | None = None  # if the text was searched in occurrences
    lookback: int = 86_400  # The list covers this many seconds unless the filter has `since` or `text`.
    # The node repeats this field of the filter if it was given.
    new_since: str | msgspec.UnsetType = msgspec.UNSET


class Series(msgspec.Struct, frozen=True):
    """Occurrences over time, the newest last."""

    start: str = ""
    step: int = 0  # seconds
    counts: list[int] = []


class MonthCount(msgspec.Struct, frozen=True):
    month: str  # such as 2026-12, in UTC
    count: int


class Lifetime(msgspec.Struct, frozen=True, kw_only=True):
    """An error with all that are merged with it, over 13 months. It is known even if the error has been quiet."""

    first_seen: str
    first_release: str = ""
    last_seen: str = ""  # It is empty if only the issue remembers the error.
    total: int = 0  # This is the sum over `months`.
    months: list[MonthCount] = []  # They end with the current month.
    services: list[str] = []
    issues: list[IssueRef] = []
    closed: bool = False  # It is true if the first of these issues is closed.


class Shares(msgspec.Struct, frozen=True):
    """All stored occurrences of an error by name, the most frequent first."""

    total: int = 0
    machines: dict[str, int] = {}  # without days of the history on which several machines had the error
    releases: dict[str, int] = {}
    environments: dict[str, int] = {}
    services: dict[str, int] = {}
    namesakes: dict[str, int] = {}  # the number of machines, for each host name that several have
    further_machines: int = 0  # that a brief answer does not name
    further_count: int = 0  # their occurrences

    @property
    def on_machines(self) -> int:
        """The occurrences whose machine is known."""
        return sum(self.machines.values()) + self.further_count


class Event(msgspec.Struct, frozen=True):
    at: str
    text: str


class DecisionRow(msgspec.Struct, frozen=True):
    """A decision that is in force, or with the kind `history` a past command, closing or reopening."""

    kind: str
    subject: str
    value: Any
    machine: str  # empty: no person made it
    title: str = ""  # of the error that it is about
    at: str = ""  # empty: unknown
    by: str = ""  # a user of that machine
    on_github: bool = False  # `by` is a login there


class LinkRow(msgspec.Struct, frozen=True, kw_only=True):
    """An error that continues an error of an earlier release, because only its name has changed."""

    name: str
    continues: str
    since_release: str
    title: str = ""  # It is empty once the counts of `name` have expired.
    # The stack traces of the two names differ in these calls. Only `Detail` has them, and only if it has both samples.
    removed_calls: list[str] = []
    added_calls: list[str] = []
    # If an upgrade to this version of the node has changed the name, and not a refactoring, `since_release` is empty.
    since_version: str = ""


class CallerRow(msgspec.Struct, frozen=True, kw_only=True):
    """One of the errors that are joined because they fail alike in one function."""

    name: str
    head: str  # This is the error that the caller has joined. It is empty if the caller has joined none.
    function: str  # This function identifies the caller.
    total: int  # These are its occurrences within 30 days.


class Detail(msgspec.Struct, frozen=True):
    """All that is known about one error."""

    group: str  # canonical
    repository: str  # of its issue; empty: no repository is configured
    errors: list[ErrorRow]  # one row for each signature
    joined: list[str]  # groups that are merged or linked with it
    related: list[str]  # groups with the same type and place
    mute: dict[str, Any] | None
    records: list[dict[str, Any]]  # samples, redacted, the newest first
    hours: Series = Series()  # the last day
    days: Series = Series()  # in UTC, including today
    shares: Shares = Shares()
    events: list[Event] = []  # the oldest first
    decisions: list[DecisionRow] = []
    titles: dict[str, str] = {}  # of the `related` groups
    pattern: PatternRow | None = None
    rules: list[RuleRow] = []  # that match some of its occurrences
    erased: str = ""  # RFC 3339: an operator erased its samples up to then; empty: never
    title: str = ""  # of an outage; its errors keep their own
    code: CodeFacts = CodeFacts()  # as in its issue
    may_fix: bool = False  # pull requests are on for its repository
    occurrences: OccurrenceList = OccurrenceList()
    opened: OccurrenceRow | None = None  # the name was that of an occurrence, which is the only record
    personal: dict[str, str] = {}  # of that one: the user's hash, and what `occurrences.requests` keeps
    lifetime: Lifetime | None = None  # An outage has none.
    held: dict[
        str, str
    ] = {}  # For the fault of a machine, these are the titles of the errors that it holds.
    links: list[LinkRow] = []  # The oldest comes first. `joined` has these names, too.
    callers: list[CallerRow] = []  # The caller that was asked for comes first, then the most frequent.
    # This is the row that an `ErrorPage` has for the whole group. It is None if `errors` is empty.
    heading: ErrorRow | None = None
    # Each error of a merge, an outage or a pattern has one row for all its callers and names, the most frequent first.
    members: list[ErrorRow] = []

    @property
    def row(self) -> ErrorRow:
        """Call it only if there are `errors`."""
        return self.heading or self.errors[0]


class Listed(msgspec.Struct, frozen=True):
    """The errors of the lookback as an `ErrorPage` lists them: merged errors count as one, and so does an outage."""

    errors: int
    muted: int  # of these


class Stats(msgspec.Struct, frozen=True, kw_only=True):
    """Counts within the lookback."""

    signatures: int
    occurrences: int
    by_severity: dict[str, int]  # occurrences
    by_service: dict[str, int]  # occurrences
    top: list[ErrorRow]
    actions: dict[str, int]  # decisions of operators, by action
    listed: Listed | None = None
    # These take a look at every error, so `?brief=1` leaves them empty.
    roots: int = 0  # groups; merged errors count once
    total: int = 0  # occurrences of these errors, including the days before
    by_state: dict[str, int] = {}  # errors
