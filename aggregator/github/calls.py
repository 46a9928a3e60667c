"""Calls to GitHub, and their answers, as values.

A procedure makes a call with `answer = yield from ask(call)`. The driver carries it out and sends the answer back, or
throws one of the `failures`.
"""

from collections.abc import Callable, Generator
from typing import Any, ClassVar, NamedTuple

import msgspec

from aggregator.counts.tally import Total
from aggregator.github.claims import Claim, Kind
from aggregator.github.failures import Rejected, is_hidden_pull
from aggregator.records.record import ErrorRecord
from aggregator.state import Fact, FactKey
from aggregator.state.declaration import Declared


class Call[T](msgspec.Struct, frozen=True):
    """Base of all calls; `T` is the type of the answer."""

    # in the audit log, for calls that change what people see on GitHub
    action: ClassVar[str] = ""


type Steps[T] = Generator[Call[Any], Any, T]


def ask[T](call: Call[T]) -> Steps[T]:
    """Make one call: `answer = yield from ask(call)`."""
    answer: T = yield call
    return answer


def try_ask[T](call: Call[T]) -> Steps[T | None]:
    """Like `ask`, but None if GitHub rejects only this call, for example because an issue was deleted."""
    try:
        return (yield from ask(call))
    except Rejected as failure:
        if failure.stops:
            raise
        return None


class Issue(msgspec.Struct, frozen=True):
    """An issue as GitHub shows it."""

    repository: str
    number: int
    title: str
    body: str
    open: bool
    state_reason: str  # "", completed, not_planned, duplicate, reopened
    labels: tuple[str, ...]
    author: str  # login
    author_association: str  # OWNER, MEMBER, COLLABORATOR, CONTRIBUTOR, NONE, …
    created_at: float  # Unix seconds
    closed_at: float  # 0 while open
    closed_by: str = ""  # login
    assignees: tuple[str, ...] = ()  # logins
    has_milestone: bool = False
    updated_at: float = 0.0  # Unix seconds
    comments: int = 0  # their number


class Comment(NamedTuple):
    body: str
    author: str
    id: int = 0  # later comments have higher ones
    at: float = 0.0  # Unix seconds


class Rights(NamedTuple):
    """The rights of an account in a repository."""

    write: bool = False
    triage: bool = False


class Listed(NamedTuple):
    """Our issues as GitHub's list shows them."""

    issues: tuple[Issue, ...]
    at: float = 0.0  # Unix seconds on GitHub's clock; 0: unknown


# Reading from GitHub. All may raise NotSent (a read is safe to repeat) and Rejected.


class ReadClaim(Call[Claim | None], frozen=True):
    """The claim of a group. None: GitHub shows no such ref, which proves nothing."""

    repository: str
    group: str
    kind: Kind = "issue"


class ListIssues(Call[Listed], frozen=True):
    """All issues with our label from the list, never from search. Their bodies are cut by `shorten_body`.

    A very long list is cut: the newest are given. An older issue is found by its claim.
    """

    repository: str
    label: str = ""  # instead of ours


class HighestNumber(Call[int], frozen=True):
    """The highest number of an issue or pull request that the list shows; 0 in an empty repository.

    The list omits pull requests if the token may not read them, so much higher numbers may be in use.
    """

    repository: str


class ListNewer(Call[tuple[Issue, ...]], frozen=True):
    """All issues and pull requests with a number above `number`, with any labels. Their bodies have only the
    hidden lines.
    """

    repository: str
    number: int


class ReadIssue(Call[Issue | None], frozen=True):
    """One issue by number, which does not lag. None: 404. A pull request is returned as an issue with an empty body.

    A moved issue is returned with its new repository and number, or raises `Rejected(Reason.TRANSFERRED)` if the token
    cannot see it there. A deleted one raises `Rejected(Reason.GONE)`. See also `is_hidden_pull`.
    """

    repository: str
    number: int


def read_visible_issue(repository: str, number: int) -> Steps[Issue | None]:
    """Like `try_ask(ReadIssue(…))` for a number that somebody else has named. A hidden pull request gives None."""
    try:
        return (yield from try_ask(ReadIssue(repository, number)))
    except Rejected as failure:
        if is_hidden_pull(failure):
            return None
        raise


class ListComments(Call[tuple[Comment, ...]], frozen=True):
    repository: str
    number: int


class ReadRights(Call[Rights], frozen=True):
    repository: str
    login: str
    fresh: bool = False  # else the answer may be an hour old


class DuplicateOf(Call[int | str | None], frozen=True):
    """The number of the issue that this one was closed as a duplicate of; 0 if there is none.

    An issue of another repository gives a name such as `acme/lib#1`. None means that GitHub does not tell.
    """

    repository: str
    number: int


class ReadReopening(Call[tuple[float, str] | None], frozen=True):
    """When an issue was last reopened, in Unix seconds, and the login that did it. None if GitHub does not tell."""

    repository: str
    number: int


# Writing to GitHub. All may raise NotSent, Unsure and Rejected.


class CreateClaim(Call[Claim | None], frozen=True):
    """Create the ref at a new commit. Returns the claim at the head of the ref: this one, or the one that was there.

    None: there is another one that cannot be read yet. The commit has fixed dates, so the same claim makes the same
    commit, and repeating the call after a lost answer is safe.
    """

    claim: Claim


class AdvanceClaim(Call[Claim | None], frozen=True):
    """Move the ref if it points at the commit `claim.parent`. Returns the claim with its `sha`, or None if another
    process was quicker. Repeating it is safe. Also raises `GraphQLLimited`.

    Until `held_until` on the clock of `Elapsed`, the caller knows that no other process can take the claim over. The
    ref is then set through REST, which does not compare it, and which does not use GraphQL's quota.
    """

    claim: Claim
    held_until: float = 0.0


class CreateIssue(Call[Issue], frozen=True):
    """POST once. Nothing on the way may repeat it. Also raises `LabelRejected`."""

    action = "create issue"
    repository: str
    title: str
    body: str
    labels: tuple[str, ...]


class EditIssue(Call[None], frozen=True):
    """PATCH with absolute values, safe to repeat. None: no change. Also closes pull requests."""

    action = "edit issue"
    repository: str
    number: int
    body: str | None = None
    open: bool | None = None
    state_reason: str | None = None
    duplicate_of: int | None = None  # number
    title: str | None = None


class AddComment(Call[None], frozen=True):
    """POST once. The caller has looked for the comment's event marker before."""

    action = "comment"
    repository: str
    number: int
    body: str


class AddLabels(Call[None], frozen=True):
    """To an issue or a pull request."""

    action = "add labels"
    repository: str
    number: int
    labels: tuple[str, ...]


class AddAssignees(Call[tuple[str, ...]], frozen=True):
    """Returns all assignees of the issue. GitHub silently leaves out those who lack access."""

    action = "add assignees"
    repository: str
    number: int
    logins: tuple[str, ...]


class RemoveLabel(Call[None], frozen=True):
    """From an issue or a pull request, if it has the label."""

    action = "remove label"
    repository: str
    number: int
    label: str


# On this node


class Elapsed(Call[float], frozen=True):
    """Seconds on a clock that never steps and counts suspension (CLOCK_BOOTTIME)."""


class ReadSample(Call[ErrorRecord | None], frozen=True):
    """One full record of these signatures, from this node or another; None if none can be read now."""

    total: Total
    group: str = ""  # if this node holds the latest record of this group, that one


class Compute[T](Call[T], frozen=True):
    """The result of `work`, which changes nothing and may take too long for the event loop."""

    work: Callable[[], T]


class SaveFact(Call[None], frozen=True):
    """Commit the state of an issue to the shared state."""

    key: FactKey
    fact: Fact


class SaveDecision(Call[None], frozen=True):
    """Commit a decision to the shared state."""

    kind: str
    subject: str
    value: Any


def save_decision[T, *Names](kind: Declared[T, *Names], *names: *Names, value: T | None) -> Steps[None]:
    return ask(SaveDecision(*kind.change(*names, value=value)))


class SaveOrder(Call[None], frozen=True):
    """Commit the decisions (kind, subject, value) that a person ordered, with an entry in the audit log."""

    order: str
    subject: str
    decisions: tuple[tuple[str, str, Any], ...]
    by: str = ""  # login
    groups: tuple[str, ...] = ()  # whose history gets an entry
    detail: str = ""  # of that entry


class Head(NamedTuple):
    """The newest commit of a branch."""

    branch: str
    sha: str


class IssueEvent(NamedTuple):
    kind: str  # labeled, cross-referenced, connected, reopened, assigned, milestoned, unmarked_as_duplicate
    id: int
    actor: str
    at: float  # Unix seconds
    label: str = ""
    source: int = 0  # the issue or pull request of this repository that refers to this one
    assignee: str = ""


class ReadHead(Call[Head], frozen=True):
    """Read the newest commit of the default branch."""

    repository: str


class ReadTimeline(Call[tuple[IssueEvent, ...]], frozen=True):
    """The events of an issue, the oldest first. `IssueEvent` lists their kinds."""

    repository: str
    number: int


OWN_BRANCHES = "error-aggregator/"


class OldFile(NamedTuple):
    commit: str
    path: str
    text: str
