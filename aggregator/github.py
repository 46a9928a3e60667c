"""Calls to GitHub as values, and the claims and hidden markers that make issues unique.

A procedure makes a call with `answer = yield from ask(call)`. The driver carries it out and sends the answer back, or
throws one of three failures:

- `NotSent`: surely nothing was done (refused connection, rate limit, bad credentials). It is safe to try again later.
- `Unsure`: it may have been done (lost answer, time-out, 5xx). Only a look at GitHub tells.
- `Rejected`: GitHub understood and refused. Trying the same again is useless.

A claim gives one process the sole right to create one issue or pull request. It is the git ref
`refs/error-aggregator/issue/<group>`, or `pull` instead of `issue`. The ref points at a commit whose message is a
`Claim` as JSON. GitHub creates a ref only once, and moves it only from the commit that the request names. So only one
of several processes succeeds, and that process may create.

    (no ref) ──create──▶ creating ──▶ filed n
                            │  ▲
             surely not sent│  │any process, at once
                            ▼  │
                         released          creating ──takeover, by age──▶ creating (attempt + 1)
                                           filed n ──refile──▶ creating (generation + 1)

A process that knows the number of the issue may put *filed* on top of any *creating* head.

A marker is valid only with its HMAC under the fleet's marker key, so error text cannot forge one. But anybody can copy
one. So a marker counts only in the issues of some authors (see `read_own_issue`), and the marker of a comment names its
issue. People may edit everything around a marker.
"""

import hashlib
import hmac
import re
from collections.abc import Callable, Generator
from itertools import islice
from typing import Any, ClassVar, Generic, Literal, NamedTuple, TypeVar

import msgspec
from msgspec.structs import replace

from aggregator.counts.tally import Total
from aggregator.reason import Reason
from aggregator.records.record import ErrorRecord
from aggregator.state import Fact, FactKey
from aggregator.state.declaration import Declared, Names
from aggregator.upgrade.formats import former_event, upgrade_claim

Kind = Literal["issue", "pull", "attempt"]  # what a claim gives the right to create
State = Literal["creating", "released", "filed"]


class Claim(msgspec.Struct, frozen=True, kw_only=True):
    """The content of the commit at the head of a claim. `sha` and `parent` are the commit's own, not in the message."""

    repository: str
    group: str
    nonce: str  # drawn by the process for this attempt
    node: str  # peer id
    login: str  # of the token
    attempt: int
    state: State
    floor: int  # highest issue number seen before the first attempt of this generation
    at: float  # Unix seconds on the writer's clock; the commit's date, never compared with another clock
    generation: int = 0
    number: int = 0  # of the issue or pull request, once filed
    kind: Kind = "issue"
    sha: str = ""
    parent: str = ""

    def message(self) -> str:
        """The commit message: the same value always gives the same text."""
        plain = replace(self, sha="", parent="")
        return msgspec.json.encode(plain, order="deterministic").decode()

    def released(self, at: float) -> "Claim":
        """The claim given back: surely nothing was created under it."""
        return replace(self, state="released", at=at, parent=self.sha, sha="")

    def filed(self, number: int, at: float, generation: int = 0) -> "Claim":
        """The claim with the issue of this generation."""
        return replace(
            self,
            state="filed",
            number=number,
            generation=generation,
            at=at,
            parent=self.sha,
            sha="",
        )


_claims = msgspec.json.Decoder(dict[str, Any])


def read_claim(message: str, sha: str) -> Claim | None:
    """The claim in a commit message; None if the message is not a valid claim."""
    try:
        claim = msgspec.convert(upgrade_claim(_claims.decode(message.strip())), Claim)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None
    numbers = claim.attempt >= 1 and claim.floor >= 0 and claim.generation >= 0
    valid = numbers and bool(claim.nonce) and (claim.number > 0) == (claim.state == "filed")
    return replace(claim, sha=sha, parent="") if valid else None


def ref(group: str, kind: Kind = "issue") -> str:
    """The full name of a group's claim."""
    return f"refs/error-aggregator/{kind}/{group}"


# Markers

_ISSUE = re.compile(  # f80939c wrote `root`
    r"<!-- error-aggregator:1 repository=([!-~]+) (?:group|root)=([!-~]+) generation=([0-9]{1,9})"
    r" mac=([0-9a-f]{32}) -->"
)
_EVENT = re.compile(r"<!-- error-aggregator-event:1 ([!-~]++) ")
_HIDDEN = re.compile(r"<!-- error-aggregator[ -;=?-~]*+>")
FIRST = 4  # hidden lines of a body that are kept; ours has two, and one each for mute and pattern
HIDDEN_CHARS = 2_000  # of these lines together. If a status block is longer, the issue itself is read


def issue_marker(key: bytes, repository: str, group: str, generation: int) -> str:
    """The line that makes an issue the one about `group`."""
    mac = _mac(key, "issue", repository.lower(), group, str(generation))
    return f"<!-- error-aggregator:1 repository={repository} group={group} generation={generation} mac={mac} -->"


def read_issue_marker(key: bytes, body: str) -> tuple[str, int] | None:
    """(group, generation) of the first genuine marker in `body`; None if there is none."""
    for repository, group, generation, mac in _ISSUE.findall(body):
        if hmac.compare_digest(mac, _mac(key, "issue", repository.lower(), group, generation)):
            return group, int(generation)
    return None


def hidden_lines(body: str) -> str:
    """The marker of an issue and the numbers of its status block, without the text around them."""
    return "\n".join(found[0] for found in islice(_HIDDEN.finditer(body), FIRST))[:HIDDEN_CHARS]


def has_marker(body: str) -> bool:
    """Whether there is an issue marker, made with any key."""
    return _ISSUE.search(body) is not None


def event_marker(key: bytes, event: str) -> str:
    """The line that makes a comment the one about `event` (no white space), so that it is made once."""
    return f"<!-- error-aggregator-event:1 {event} mac={_mac(key, 'event', event)} -->"


def has_event(key: bytes, body: str, event: str) -> bool:
    """Whether `body` carries the genuine marker of `event`."""
    return any(event_marker(key, each) in body for each in {event, former_event(event)})


def is_own_comment(key: bytes, body: str) -> bool:
    """Whether a comment begins with the genuine marker of any event."""
    return bool(read_own_event(key, body))


def read_own_event(key: bytes, body: str) -> str:
    """The event with whose genuine marker a comment begins. It is empty for any other comment."""
    found = _EVENT.match(body)
    return found[1] if found and body.startswith(event_marker(key, found[1])) else ""


def _mac(key: bytes, *parts: str) -> str:
    return hmac.new(key, "\0".join(parts).encode(), hashlib.sha256).hexdigest()[:32]


# Requests and their answers

T = TypeVar("T")


# After one of these it is useless to continue with other tasks of the repository now.
STOP = frozenset(
    {
        Reason.STOPPED,
        Reason.FILING_OFF,
        Reason.RATE_LIMITED,
        Reason.GITHUB_AWAY,
        Reason.BAD_CREDENTIALS,
        Reason.NO_TOKEN,
        Reason.REPOSITORY_MISSING,
        Reason.REPOSITORY_PUBLIC,
        Reason.ISSUES_OFF,
        Reason.FORBIDDEN,
    }
)


class Failure(Exception):
    """Base of the three failures. `text` is GitHub's own message, redacted."""

    kind = "rejected"  # in statistics

    def __init__(self, reason: Reason, text: str = "", retry_after: float = 0.0) -> None:
        is_permission = reason is Reason.FORBIDDEN and lacks_permission(text)
        meaning = "the token lacks a required permission" if is_permission else reason.value
        super().__init__(f"{meaning}: {text}" if text else meaning)
        self.reason = reason
        self.text = text
        self.retry_after = retry_after  # seconds in which nothing may be sent to GitHub; 0: no limit

    @property
    def stops(self) -> bool:
        """Whether it is useless to ask for anything else in this repository now."""
        return self.reason in STOP


class NotSent(Failure):
    """Surely nothing was done."""

    kind = "not_sent"


class GraphQLLimited(NotSent):
    """GraphQL's own rate limit was reached. Calls that use only REST still work."""

    @property
    def stops(self) -> bool:
        return False


class Unsure(Failure):
    """It may have been done."""

    kind = "unsure"


class Rejected(Failure):
    """Understood and refused."""


class LabelRejected(Rejected):
    """GitHub refused a new issue because of one of its labels, such as an archived one."""


SIGN_ON = (
    "log in again with `gh auth login`, or authorise the token for the organisation's single sign-on"
)


# An organisation may refuse a token that has every permission. The keys are words of GitHub's messages.
_POLICY_REMEDIES = {
    "saml enforcement": SIGN_ON,
    "token's lifetime": "use a token with a shorter lifetime, as the organisation requires",
    "ip allow list": "ask an owner of the organisation to add this machine's address to its IP allow list",
    "forbids access via": "use a kind of token that the organisation accepts, or a GitHub App",
}
# We add these words where GitHub answers 404 for a missing permission.
CANNOT_WRITE = "the token cannot write contents"


def lacks_permission(text: str) -> bool:
    """Whether the text of a refusal says that a permission is missing. Other causes also have the status 403."""
    return "resource not accessible" in text.lower() or CANNOT_WRITE in text


def find_policy_remedy(text: str) -> str:
    """The remedy if these words of GitHub say that an organisation's policy refuses the token, or else nothing."""
    return next((remedy for words, remedy in _POLICY_REMEDIES.items() if words in text.lower()), "")


def advise_on_refusal(text: str) -> str:
    """The remedy for a 403 that is not about a missing permission."""
    return (
        find_policy_remedy(text)
        or "remove the cause that this refusal names, or ask an owner of the repository"
    )


def needs_sign_on(text: str) -> bool:
    """Whether these words of GitHub say that the token is not authorised for an organisation's single sign-on."""
    return "saml enforcement" in text.lower()


def is_hidden_pull(failure: Failure) -> bool:
    """Whether GitHub refused `ReadIssue` because the number is a pull request that the token may not see.

    A token that cannot read any issue gets the same answer. So ask this only after a list of the repository was read.
    """
    return failure.reason is Reason.FORBIDDEN and not find_policy_remedy(failure.text)


class Call(msgspec.Struct, Generic[T], frozen=True):
    """Base of all calls; `T` is the type of the answer."""

    # in the audit log, for calls that change what people see on GitHub
    action: ClassVar[str] = ""


Steps = Generator[Call[Any], Any, T]


def ask(call: Call[T]) -> Steps[T]:
    """Make one call: `answer = yield from ask(call)`."""
    answer: T = yield call
    return answer


def try_ask(call: Call[T]) -> Steps[T | None]:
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


class DuplicateOf(Call[int | None], frozen=True):
    """The number of the issue that this one was closed as a duplicate of; 0 if there is none.

    None if that issue is in another repository, or GitHub does not tell.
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


class Compute(Call[T], frozen=True):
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


def save_decision(kind: Declared[T, *Names], *names: *Names, value: T | None) -> Steps[None]:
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
