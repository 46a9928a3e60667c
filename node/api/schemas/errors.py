"""The JSON of the control socket and of `--json`: requests first, then answers.

A field may be added, but none changes its meaning. Times are RFC 3339 in UTC. A reason is the name of a `Reason`; empty
means that there is none. `node`, `peer` and `nodes` are peer ids, `machine` and `machines` are host names.
"""

from typing import Annotated, Any, Literal

import msgspec

from aggregator import limits
from node.api.schemas.patterns import PatternRow
from node.api.schemas.rules import RuleRow
from node.upgrade.fields import OldGroup, OldRotate, OldRotated, OldRow, OldRuled, OldRunner

NOTE_HEADER = "aggregator-note"
USER_HEADER = "aggregator-user"  # who gives a command; older nodes would refuse a further field
NOT_JOINED = "this machine has not joined"  # begins a warning


class ErrorFilter(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Which errors to list. An empty value selects all."""

    state: str = ""  # as in `ErrorRow`, or `unmuted`, `resolved` or `active`; several with commas
    service: str = ""
    environment: str = ""
    severity: str = ""
    limit: Annotated[int, msgspec.Meta(ge=0)] = 0
    page: Annotated[int, msgspec.Meta(ge=1)] = 1  # of `limit` rows
    text: str = ""  # words that must all occur, a pasted message, and filters such as service:shop
    since: str = ""  # such as 7d; empty: the lookback, or with `text` 30 days
    release: str = ""
    machine: str = ""
    change: Literal["", "new", "rising"] = ""
    sort: Literal["", "new", "count", "last", "trend"] = ""  # empty: by severity
    # A row can have thousands of machines. With `count` it names one only if there is no other.
    list_machines: Literal["all", "count", "none"] = "all"

    def why_too_long(self) -> str:
        """Empty if the text is within its limit."""
        if len(self.text) <= limits.SEARCH_CHARS:
            return ""
        return f"a search has at most {limits.SEARCH_CHARS:,} characters: paste only the message"


class DecisionRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A decision about one error."""

    action: str
    subject: str
    other: str = ""  # merge, split
    further: list[str] = []  # mute, unmute, forget, merge, resolve, unresolve: more errors
    until: str = "forever"  # mute: forever, time, rate, release, environment
    seconds: Annotated[float, msgspec.Meta(ge=0, le=366 * 86_400)] = 0.0  # mute for this time
    # mute until more than this occur in one window
    count: Annotated[int, msgspec.Meta(ge=0, le=2**53)] = 0
    # mute until it is seen in this release
    release: Annotated[str, msgspec.Meta(max_length=limits.NAME_CHARS)] = ""
    environment: Annotated[str, msgspec.Meta(max_length=limits.NAME_CHARS)] = ""


class Ban(msgspec.Struct, frozen=True, kw_only=True):
    """Ban a machine or an invitation, or lift the ban."""

    subject: str
    lift: bool = False


class Rotate(OldRotate, msgspec.Struct, frozen=True, kw_only=True):
    """Make a new network key. `now`: machines use it at once."""

    now: bool = False


class SettingChange(msgspec.Struct, frozen=True):
    """Change a setting of the whole fleet."""

    key: str  # also an entry of a table, such as bundle.services.web
    value: Any  # None removes it
    offer: bool = False  # only if the fleet has no value yet


# Errors and issues


class IssueRef(msgspec.Struct, frozen=True):
    repository: str
    number: int
    url: str


class ErrorRow(OldRow, msgspec.Struct, frozen=True, kw_only=True):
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
    affected: int = 0  # users, within the lookback; an estimate, and 2,000 stands for any higher number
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
    new: bool = False  # first seen within 24 hours
    rise: float = 0.0  # its rate divided by its usual rate; 0 unless it is rising
    first_release: str = ""
    members: int = 1  # errors that share this row of an `ErrorPage`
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

    @property
    def issues(self) -> list[IssueRef]:
        return [self.issue, *self.further_issues] if self.issue else []


class ErrorPage(msgspec.Struct, frozen=True, kw_only=True):
    """One page of a search. Merged errors share a row, and so do those of an outage.

    Such a row is that of its most frequent error, with `matched`, `trend`, times, users and places of all.
    The row of a pattern has the pattern's name and title, and also `count` and `total` of all.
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


class Series(msgspec.Struct, frozen=True):
    """Occurrences over time, the newest last."""

    start: str = ""
    step: int = 0  # seconds
    counts: list[int] = []


class Shares(msgspec.Struct, frozen=True):
    """All stored occurrences of an error by name, the most frequent first."""

    total: int = 0
    machines: dict[str, int] = {}  # without days of the history on which several machines had the error
    releases: dict[str, int] = {}
    environments: dict[str, int] = {}
    services: dict[str, int] = {}
    namesakes: dict[str, int] = {}  # the number of machines, for each host name that several have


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


class Detail(OldRow, msgspec.Struct, frozen=True):
    """All that is known about one error."""

    group: str  # canonical
    repository: str  # of its issue; empty: no repository is configured
    errors: list[ErrorRow]
    joined: list[str]  # groups that an operator merged with it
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


class BundleRow(OldRow, msgspec.Struct, frozen=True, kw_only=True):
    """One error that is due and has no issue."""

    group: str
    repository: str
    title: str
    severity: str
    count: int
    due_since: str
    state: str  # due, waiting, refused
    reason: str
    at_least: bool = False  # `count` is a lower bound


class IssueRow(OldRow, msgspec.Struct, frozen=True):
    repository: str
    number: int
    url: str
    group: str
    title: str
    count: int  # within the lookback
    last_seen: str
    at_least: bool = False  # `count` is a lower bound


class PullRow(msgspec.Struct, frozen=True):
    """The pull request about an error, or why there is none."""

    repository: str
    group: str
    title: str  # of the error
    state: str  # see `aggregator.state.PullRecord`
    number: int  # 0: there is none
    url: str
    fixer: str
    at: str
    attempt: int
    checks: str  # green, red, skipped (none has run), cancelled; empty: undecided
    files: tuple[str, ...]
    why: str
    needs_approval: bool = False
    failed_checks: tuple[str, ...] = ()
    skipped_checks: tuple[str, ...] = ()
    conflict: bool = False
    changes_requested_by: tuple[str, ...] = ()
    turned_back: bool = False  # a person has made it a draft again
    outcome: str = ""  # of a merged fix: quiet, returned, reverted; empty: not known

    @property
    def remarks(self) -> list[str]:
        """What people must know besides its state."""
        is_open = self.state in ("draft", "ready", "failed")
        applies = {
            f"checks {self.checks or 'pending'}": (is_open and self.checks != "green")
            or (self.state, self.checks) == ("assigned", "red"),
            "conflict": self.conflict,
            "changes requested": self.changes_requested_by,
            "held by a person": self.turned_back,
            "needs approval": is_open and self.needs_approval,
            "error returned": self.outcome == "returned",
            "reverted": self.outcome == "reverted",
        }
        return [text for text in applies if applies[text]]


class Action(msgspec.Struct, frozen=True):
    """An entry of the audit log."""

    at: str
    machine: str
    action: str
    subject: str
    detail: str  # JSON


class Panic(msgspec.Struct, frozen=True):
    """Stop everything that the fleet does on GitHub. `close`: and close its pull requests. `end`: continue."""

    close: bool = False
    end: bool = False


class Planned(OldGroup, msgspec.Struct, frozen=True):
    """The text of an issue."""

    group: str
    repository: str
    action: str  # create, update; empty: nothing is written now, see `reason`
    title: str
    labels: list[str]
    body: str
    state: str = ""  # as in `ErrorRow`
    reason: str = ""
    assignees: list[str] = []


class Listed(msgspec.Struct, frozen=True):
    """The errors of the lookback as an `ErrorPage` lists them: merged errors count as one, and so does an outage."""

    errors: int
    muted: int  # of these


class Held(msgspec.Struct, frozen=True):
    """An error that is below its threshold."""

    group: str
    repository: str
    title: str
    count: int
    threshold: int
    setting: str  # that has this threshold
    at_least: bool = False


class Summary(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one run of filing, or what it would do."""

    at: str
    dry_run: bool = False
    unique: int = 0  # groups that occurred within the lookback
    meeting_threshold: int = 0
    created: int = 0
    updated: int = 0
    waiting: int = 0
    refused: int = 0
    existing_checked: int = 0  # issues that GitHub listed
    calls: int = 0  # to GitHub
    reason: str = ""  # why nothing was filed, if all errors have the same reason
    planned: list[Planned] = []
    asked: list[str] = []  # other machines whose runs are included
    problems: list[str] = []  # why other machines did not run
    # Only a run of the whole fleet and a dry run have these.
    listed: Listed | None = None
    below_threshold: int = 0  # errors
    held: list[Held] = []  # the most frequent of them
    pauses: list[str] = []  # of other machines that would create the issues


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


# The node


class Obstacle(msgspec.Struct, frozen=True):
    """Why another machine creates no issues in a repository, while none takes its place."""

    repository: str
    peer: str
    machine: str
    cause: str  # a reason, its state in `PeerRow`, or paused


class Filing(msgspec.Struct, frozen=True, kw_only=True):
    """Whether errors become issues."""

    enabled: bool
    paused: bool
    pending: int  # errors that are due and have no issue
    waiting: dict[str, int] = {}  # the same by reason
    candidates: list[str] = []  # repositories for which this node may file
    trouble: dict[str, str] = {}  # by repository: the reason why it may not
    absent: list[str] = []  # machines that created the issues, are offline, and have no successor
    obstacles: list[Obstacle] = []


class TokenStatus(msgspec.Struct, frozen=True):
    """Whether there is a token, and where it came from. Never the token."""

    present: bool
    source: str


class Finding(msgspec.Struct, frozen=True):
    """The result of one check of `doctor`."""

    check: str
    about: str  # a repository, a path, a service; empty if the check has only one subject
    state: str  # ok, problem, unknown
    found: str
    mend: str = ""  # what to do; with the state ok, it is only advice


class LightSummary(msgspec.Struct, frozen=True):
    """The light machines whose counts or signs of life have not expired yet."""

    machines: int = 0
    with_errors: int = 0
    last_error: str = ""
    lost: int = 0  # occurrences that expired before a full node had them


class DeliveryStatus(msgspec.Struct, frozen=True, kw_only=True):
    """How far a light node has handed its errors to the fleet."""

    last_call: str = ""  # that a full node answered; empty: there was none
    holder: str = ""  # the host name of that node
    waiting: int = 0  # occurrences that no full node has
    uncopied: int = 0  # occurrences that only one full node has
    lost: int = 0  # occurrences that expired before a full node had them
    full_nodes: int = 0  # that this node knows
    reachable: int = 0  # of these: they answered their last call, or were not called yet


class Status(msgspec.Struct, frozen=True, kw_only=True):
    node: str
    machines: dict[str, str]  # host names by peer id, of all nodes that are named here
    version: str
    deliveries: DeliveryStatus | None = None  # None: this is a full node
    started: str
    errors: int  # different errors within the lookback
    peers: list[str]  # nodes that this one is linked with
    settled: bool  # this node knows the fleet well enough to create issues
    leader: dict[str, str]  # by repository: the node that files
    received: int  # records, without those that could not be stored and come again
    acknowledged: int  # records that are stored
    refused: dict[str, int]  # records by reason
    dropped: int  # errors that programs dropped, because they reported too many different ones at once
    losses: list[Finding]  # the same refused and dropped errors of the last 24 hours, by program
    # Connections that the node ended, by reason. A reason appears for an hour after its last occurrence.
    told_to_wait: dict[str, int]
    storage: str  # why no error can be counted now; empty: the store works
    warnings: list[str]  # problems that need an operator, with the remedy
    gossip: dict[str, int]
    filing: Filing
    bundle: Summary | None  # the last run of filing
    enabled: bool
    configured: bool
    repository: str
    github_token: TokenStatus
    auto_create_issues: bool
    max_log_lines: int
    issue_labels: list[str]
    config_files: list[str] = []  # the node reads the first one that exists
    online: int = 1  # machines, including this one
    offline: int = 0  # machines that fell silent within a day, without a goodbye
    stopped: int = 0  # machines that said goodbye within a day
    light_machines: LightSummary = LightSummary()  # they are neither online, offline nor stopped
    listed: Listed | None = None  # the number of errors that people see


class Delivery(msgspec.Struct, frozen=True):
    """Whether one notification arrived."""

    target: str  # command, webhook, chat, `chat NAME`, or machine
    trouble: str  # why it did not arrive; empty: it did


class ChatTest(msgspec.Struct, frozen=True):
    name: Annotated[str, msgspec.Meta(min_length=1)]


class Notified(msgspec.Struct, frozen=True, kw_only=True):
    """The notifications of this node since its start."""

    targets: dict[str, str]  # the command, and where the address of the webhook came from
    events: list[str]  # kinds that are sent
    sent: int = 0
    failed: int = 0
    waiting: int = 0  # events that wait to be sent
    dropped: int = 0  # events that found no room
    last: list[Delivery] = []  # the last notification of each target
    trouble: str = ""  # why the webhook cannot be used


# The fleet


class FleetSetting(msgspec.Struct, frozen=True, kw_only=True):
    key: str
    value: Any
    author: str  # the machine on which it was changed last
    at: str
    overridden_by: str  # the file or variable that overrides it on this machine


class Difference(msgspec.Struct, frozen=True, order=True):
    """A setting in which a machine differs. Values are JSON, and long ones are cut."""

    key: str
    value: str
    expected: str
    filer: str  # the machine that has the expected value; empty: it is the fleet's


class PeerRow(msgspec.Struct, frozen=True, kw_only=True):
    """One node of the fleet, as this node sees it."""

    peer: str
    machine: str = ""
    # self, here, away (silent for a while), left (stopped in order), unknown (silent since this node started)
    state: str
    link: str  # in, out; empty: its messages come through other nodes
    address: str
    last_seen: str  # empty: never
    # seconds since this node had all that the other one has; None: they do not compare
    lag: float | None
    version: str
    settled: bool
    candidate: list[str]  # repositories that it may file for
    joined: str  # empty: it is not a member
    invitation: str  # key of the invitation that it redeemed, in hex
    reason: str  # why its messages do not count
    listens: str = ""  # the address at which this node can reach it, with its peer id
    former: bool = False  # absent for more than a day
    features: list[str] = []
    outdated: bool = False  # it lacks a feature of this node
    settings: list[Difference] = []  # known while it is online


class LightRow(msgspec.Struct, frozen=True, kw_only=True):
    """One light machine, as a full node sees it."""

    peer: str
    machine: str
    joined: str
    invitation: str  # its key, in hex
    last_error: str  # empty: none
    lost: int  # occurrences that expired before a full node had them
    banned: bool


class Runner(OldRunner, msgspec.Struct, frozen=True, kw_only=True):
    """One node, with regard to one repository."""

    peer: str
    machine: str = ""
    rank: int | None  # 0 files, the next one takes over; None: it is not a candidate
    reason: str  # why it is not a candidate, or its state in `PeerRow`
    trouble: str = ""  # of a candidate: the reason why its last attempt failed


class Leading(msgspec.Struct, frozen=True, kw_only=True):
    """The node that files for one repository."""

    repository: str
    leader: str  # empty: no node can file
    reason: str  # why this node is not a candidate
    runners: list[Runner]  # candidates by rank, then the others


# Results of commands


class Ruled(OldRuled, msgspec.Struct, frozen=True):
    """A decision that was stored."""

    action: str
    subject: str
    value: Any
    decisions: list[str]  # "kind subject"
    pattern: PatternRow | None = None  # split: the one that has ended, or that the subject has left
    issues: list[IssueRef] = []  # resolve, unresolve: those that the filer will close or reopen
    notes: list[str] = []
    warnings: list[str] = []  # why the fleet does not follow it yet


class Reloaded(msgspec.Struct, frozen=True):
    """The settings that changed."""

    changed: list[str]
    restart: list[str]  # of these: settings that take effect when the node restarts
    token: str = ""  # where the token came from; empty: there is none
    exchanged: bool = False  # whether it is another token than before


class Banned(msgspec.Struct, frozen=True, kw_only=True):
    """A ban that was stored or lifted."""

    subject: str  # a peer id, or the key of an invitation in hex
    members: list[str]  # peer ids
    machines: list[str]  # the same by name
    since: str  # later counts of these members are ignored; empty: the ban was lifted


class Rotated(OldRotated, msgspec.Struct, frozen=True):
    """The newest network key."""

    generation: int
    starts: str  # when all nodes use it
    unconfirmed: list[str]  # peer ids of the members that have not confirmed it
    machines: list[str] = []  # the same by name
