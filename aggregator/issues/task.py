"""The settings of filing, the task for one error, what is remembered between runs, and the outcome."""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

import msgspec
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.base.reason import Reason

if TYPE_CHECKING:  # the command line imports the settings from here, and must start quickly
    from aggregator.github.calls import Issue
    from aggregator.github.claims import Kind
    from aggregator.issues.bundles import Bundle
    from aggregator.records.record import ErrorRecord

OWN_LABEL = "error-aggregator"  # on every issue of ours; the list of issues is filtered by it
MANUAL_LABEL = "needs-manual-fix"  # The fleet adds it when it cannot fix an error.


class Caps(msgspec.Struct, frozen=True):
    """New issues per repository, counted over the whole fleet from GitHub's own list."""

    hour: int = 20
    day: int = 50
    # whether one service gets only a share of that limit
    divides_hour: bool = False
    divides_day: bool = False

    @property
    def share(self) -> Caps:
        """The part that one service may use for errors that are not critical."""
        ordinary = self.for_severity(0)
        return Caps(
            math.ceil(ordinary.hour * 2 / 3) if self.divides_hour else ordinary.hour,
            math.ceil(ordinary.day * 2 / 3) if self.divides_day else ordinary.day,
        )

    def for_severity(self, severity: int) -> Caps:
        """The part that an error may use. The last quarter, rounded down, is kept for critical errors."""
        if limits.SEVERITIES[severity] == "critical":
            return self
        return Caps(self.hour - self.hour // 4, self.day - self.day // 4)


class DraftLimits(NamedTuple):
    """The maximum number of new pull requests in one repository."""

    hour: int = 3
    day: int = 10


class FilingSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The configuration of filing, with the names of token and node. Made once per run."""

    node: str  # peer id
    login: str  # account of the token
    triagers: frozenset[str] = frozenset()  # other logins, lower case, whose issues may carry our marker
    # issues that are ours whoever wrote them: group and generation, by repository and number
    numbers: Mapping[tuple[str, int], tuple[str, int]] = {}
    marker_key: bytes
    # seconds for which a claim must stay unchanged before another node may take it over
    takeover_age: float = 600.0
    # seconds from winning a claim to sending; far shorter than the takeover age
    create_deadline: float = 20.0
    relist_gap: float = 120.0  # seconds between two looks before something counts as missing on GitHub
    missing_in_a_row: int = 20  # numbers that do not exist, after which a scan by number ends
    update_interval: float = 3600.0  # seconds between two updates of one issue's first line
    # seconds after closing in which an occurrence does not reopen the issue
    closing_grace: float = 900.0
    flap_limit: int = 3  # an issue is reopened this often, then a person decides
    close_after: float = 30 * 86_400.0  # quiet seconds until a closing is announced; 0 turns it off
    caps: Caps = Caps()
    draft_limits: DraftLimits = DraftLimits()
    labels: tuple[str, ...] = ("bug", "severity:{severity}")  # besides our own
    pull_labels: tuple[str, ...] = (OWN_LABEL,)
    title: str = "{type}: {message} in {function}"
    stack_trace: bool = True
    code_owners: bool = True
    repositories: frozenset[str] = frozenset()  # that this fleet may write to, lower case
    variables: bool = False  # Issues show the whole record, with its values and local variables.
    site: str = ""  # `web.url`
    github_site: str = ""  # such as `https://github.com`
    # a paragraph with the team's category and advice, or nothing; it may be slow, so it belongs in a `Compute`
    describe_cause: Callable[[ErrorRecord], str] = lambda _: ""

    def url_of(self, repository: str) -> str:
        """The web page of a repository. It is empty if the site or the repository is unknown."""
        return self.github_site and repository and f"{self.github_site}/{repository}"

    def __repr__(self) -> str:
        return f"Settings(node={self.node!r}, login={self.login!r})"  # never the key


class Outcome(NamedTuple):
    """The result of one run for one group."""

    group: str
    repository: str
    state: str  # due, waiting, filed, refused
    reason: Reason
    number: int = 0
    again: float = 0.0  # seconds after which trying again makes sense; 0: at the next tick
    text: str = ""  # GitHub's own words, redacted
    announce_as: Reason | None = None  # notifications go by this instead of `reason`
    announce_title: str = ""  # and by this instead of the title of the counts


class FilingTask(msgspec.Struct, frozen=True):
    """One group that is due, or that is filed and was seen again."""

    bundle: Bundle
    now: float  # Unix seconds, read once for the run
    nonce: str  # drawn for this run; names this attempt in the claim
    number: int = 0  # of its issue, if the shared state has one
    holder: str = ""  # login by which this fleet created the issue, according to its claim
    kind: Kind = "issue"  # what this task creates
    request: int = 0  # how often people have asked for this pull request
    round: int = 0  # of a pull request: see `aggregator.pulls.proposing.recurring`

    @property
    def repository(self) -> str:
        return self.bundle.repository

    @property
    def group(self) -> str:
        return self.bundle.group

    def about(self, group: str, generation: int) -> FilingTask:
        """The same task for a group that is joined with this one, or for a later generation."""
        bundle = replace(self.bundle, group=group, generation=generation)
        return replace(self, bundle=bundle)

    def outcome(
        self, state: str, reason: Reason, number: int = 0, again: float = 0.0, text: str = ""
    ) -> Outcome:
        return Outcome(self.group, self.repository, state, reason, number, again, text)


@dataclass
class RetryState:
    """This process keeps one for each group, from run to run.

    It is only in memory, because a restarted process must not trust the intentions of the one before. If it is lost,
    filing takes longer and stays correct.
    """

    generation: int = 0  # of the group that all this is about
    head: str = ""  # commit at the head of the claim when last read
    since: float = 0.0  # elapsed seconds when that head was first seen
    unsent: str = ""  # nonce of an attempt under which surely nothing was created
    # when an issue was created that the list may not show yet, on GitHub's clock
    posted_at: float | None = None
    posted: int = 0  # number of that issue, if the answer arrived
    title: str = ""  # of that issue
    # elapsed seconds when GitHub did not show the known issue for the first time
    missing_at: float | None = None
    unrecorded: int = 0  # number of an issue that its claim does not name yet
    stopped_run: bool = False  # this task ended the last run, so it goes last in the next one
    # for these, no comments need to be read any more
    settled_events: set[str] = field(default_factory=set[str])
    unfinished: Issue | None = None  # a new issue that may lack assignees or labels
    tries_left: int = 0  # to add them

    def observe(self, head: str, elapsed: float) -> None:
        """Remember the commit at the head of the claim. A new one restarts every wait."""
        if head != self.head:
            self.head, self.since = head, elapsed

    def missing_for(self, elapsed: float) -> float:
        """Seconds for which GitHub has not shown the known issue."""
        if self.missing_at is None:
            self.missing_at = elapsed
        return elapsed - self.missing_at

    @property
    def has_claim(self) -> bool:
        """Whether this process has seen a claim of the group. Then reading it is cheaper than trying to create it."""
        return bool(self.head or self.unsent or self.posted_at is not None)

    def on_recorded(self) -> None:
        """Claim and shared state name the issue: forget the attempt."""
        self.head = ""
        self.since = 0.0
        self.unsent = ""
        self.unrecorded = 0
