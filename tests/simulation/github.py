"""A virtual GitHub with the guarantees and the faults that the filing procedure must handle.

Guarantees: a ref is created only once, GraphQL moves it only from the expected commit, an issue can be read by number
once it exists, and numbers rise. REST moves a claim from any commit, and the token cannot see pull requests.
Faults: requests and answers get lost or delayed, lists and refs are stale, limits apply, and GitHub is unreachable.
People close, reopen, edit and delete issues.
"""

import hashlib
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, cast

import msgspec

from aggregator.base.reason import Reason
from aggregator.github.calls import (
    AddAssignees,
    AddComment,
    AddLabels,
    AdvanceClaim,
    Call,
    Comment,
    CreateClaim,
    CreateIssue,
    DuplicateOf,
    EditIssue,
    HighestNumber,
    Issue,
    IssueEvent,
    ListComments,
    Listed,
    ListIssues,
    ListNewer,
    ReadClaim,
    ReadIssue,
    ReadReopening,
    ReadRights,
    ReadTimeline,
    RemoveLabel,
    Rights,
)
from aggregator.github.claims import Claim
from aggregator.github.failures import Failure, GraphQLLimited, NotSent, Rejected, Unsure
from aggregator.issues.code.calls import ReadObjects
from aggregator.issues.same_bug.open_issues import ListOpenIssues
from aggregator.issues.text.source import ReadTree, Tree
from aggregator.pulls.calls import CreatePull, MarkReady, PushCommit
from tests.simulation.world import World

# seconds: takeover age minus the deadline for creating; the one exception to one issue per bug
LATE = 600.0 - 20.0
BOT = "aggregator[bot]"  # account of the token of all nodes
EMOJI = ("🔥",)  # a label must contain more than that
WRITES = (
    *(CreateClaim, AdvanceClaim, CreateIssue, EditIssue, AddComment, AddAssignees),
    *(PushCommit, CreatePull, AddLabels, RemoveLabel, MarkReady),
)


@dataclass
class Faults:
    """Probabilities and durations of faults, in seconds."""

    lost_request: float = 0.0
    lost_answer: float = 0.0
    refused: float = 0.0
    list_lag: float = 0.0  # seconds at most
    stale_ref: float = 0.0


class Stored:
    """An issue with data that only GitHub knows. `shown`: the time at which lists show its latest change."""

    def __init__(self, issue: Issue, shown: Callable[[], float], now: Callable[[], float]) -> None:
        self.deleted = False  # 410
        self.hidden = False  # 404, as if the token has no access
        self.comments: list[Comment] = []
        self.events: list[IssueEvent] = []
        self.duplicate_of = 0
        self.unlisted = False  # no list ever shows it
        self.creator: object = None  # the process that created it
        self._shown, self._now = shown, now
        self._versions = [(shown(), issue)]

    @property
    def issue(self) -> Issue:
        """The current state, as a read by number returns it."""
        return self._versions[-1][1]

    @issue.setter
    def issue(self, issue: Issue) -> None:
        issue = msgspec.structs.replace(issue, updated_at=self._now(), comments=len(self.comments))
        self._versions.append((max(self._shown(), self._versions[-1][0]), issue))

    def listed(self, now: float) -> Issue | None:
        """The state that the list shows, or None if it does not show the issue yet."""
        if self.unlisted:
            return None
        return next((issue for at, issue in reversed(self._versions) if at <= now), None)


class VirtualGitHub:
    """One repository. `perform` answers a call at once; the caller decides how long request and answer travel."""

    def __init__(self, world: World, faults: Faults, repository: str = "acme/app") -> None:
        self.world, self.faults, self.repository = world, faults, repository
        self.issues: dict[int, Stored] = {}
        self.refs: dict[str, list[Claim]] = {}
        # issues that were transferred to another repository
        self.elsewhere: dict[tuple[str, int], Stored] = {}
        self.moved: dict[int, tuple[str, int]] = {}
        self.writers = {"maintainer"}
        self.triagers = {"maintainer"}
        self.locked: set[int] = set()
        self.unreadable: set[str] = set()  # groups whose claim a person has overwritten
        self.drops_labels = False
        self.trouble: Failure | None = None  # raised for every call
        self.refuses_writes: Failure | None = None
        self.calls: list[str] = []
        self.on_change: Callable[[], None] = lambda: None
        self.down = False
        self.slow = 0.0  # additional seconds that a request or an answer may take
        self.limited = {"all": 0.0, "writes": 0.0, "graphql": 0.0}  # when each rate limit ends
        self.caller = ""  # the machine that sent the call
        self.process: object = None  # of that machine
        self.lists: dict[object, list[float]] = {}  # times of all lists by process
        self.late = 0.0  # seconds between the sender's last check and the arrival of the call
        self.epoch = 0.0  # the time at which the sender's elapsed clock showed zero
        # issues that were transferred to a place that the token cannot see
        self.out_of_sight: set[int] = set()
        # issues that may exist beside another one: created too late, or reopened by a person
        self.excused: set[int] = set()
        self.discussions: set[int] = set()
        self.hidden_pulls: set[int] = set()
        self.touched: set[str] = set()  # groups whose issues people have changed

    def latency(self, who: str) -> float:
        """The travel time in one direction, in seconds."""
        draw = self.world.draw(f"latency {who}")
        return draw.uniform(0.02, 0.4) + (draw.uniform(0, self.slow) if self.slow else 0.0)

    def let_in(self, call: Call[Any], *, revoked: bool = False, no_refs: bool = False) -> None:
        """Raise the failure that GitHub returns for this token, if any."""
        if self.down:
            raise _lost(isinstance(call, WRITES))
        if revoked:
            raise NotSent(Reason.BAD_CREDENTIALS, "Bad credentials")
        if no_refs and isinstance(call, CreateClaim | AdvanceClaim):
            raise Rejected(Reason.FORBIDDEN, "Resource not accessible by personal access token")
        until = max(self.limited["all"], self.limited["writes"] if isinstance(call, WRITES) else 0.0)
        if until > self.world.now:
            raise NotSent(
                Reason.RATE_LIMITED, "API rate limit exceeded", retry_after=until - self.world.now
            )

    def perform(self, call: Call[Any]) -> Any:
        """Carry out `call`, or raise one of the three failures. If the answer gets lost, it does both."""
        self.calls.append(type(call).__name__)
        writes = isinstance(call, WRITES)
        if self.trouble or (writes and self.refuses_writes):
            raise self.trouble or cast("Failure", self.refuses_writes)
        if self._chance("refused", self.faults.refused):
            raise NotSent(Reason.RATE_LIMITED, "API rate limit exceeded", retry_after=60.0)
        if self._chance("lost request", self.faults.lost_request):
            raise _lost(writes)
        answer = self._do(call)
        if self._chance("lost answer", self.faults.lost_answer):
            raise _lost(writes)
        return answer

    def _chance(self, what: str, probability: float) -> bool:
        return probability > 0 and self.world.draw(f"github {what}").random() < probability

    def open_issues(self) -> list[Issue]:
        return [s.issue for s in self.issues.values() if s.issue.open and not s.deleted and not s.hidden]

    def stored(self, repository: str, number: int) -> Stored | None:
        """Find an issue by its current number, or by the one before its transfer."""
        if repository == self.repository and number in self.moved:
            repository, number = self.moved[number]
        return (
            self.issues.get(number)
            if repository == self.repository
            else self.elsewhere.get((repository, number))
        )

    def close(
        self, number: int, state_reason: str, by: str = "maintainer", duplicate_of: int = 0
    ) -> None:
        """A person closes an issue."""
        stored = self._there(self.repository, number)
        stored.duplicate_of = duplicate_of
        stored.issue = msgspec.structs.replace(
            stored.issue, open=False, state_reason=state_reason, closed_at=self.world.now, closed_by=by
        )

    def assign(self, number: int, logins: Iterable[str], by: str = "maintainer") -> tuple[str, ...]:
        """A person assigns an issue. Returns all its assignees."""
        stored = self._there(self.repository, number)
        new = [each for each in dict.fromkeys(logins) if each not in stored.issue.assignees]
        stored.events += [IssueEvent("assigned", 0, by, self.world.now, assignee=each) for each in new]
        stored.issue = msgspec.structs.replace(stored.issue, assignees=(*stored.issue.assignees, *new))
        return stored.issue.assignees

    def reopen(self, number: int, by: str = "maintainer") -> None:
        """A person reopens an issue."""
        stored = self._there(self.repository, number)
        stored.events.append(IssueEvent("reopened", 0, by, self.world.now))
        stored.issue = msgspec.structs.replace(
            stored.issue, open=True, state_reason="reopened", closed_at=0.0
        )
        self.on_change()

    def comment(self, number: int, body: str, by: str = "maintainer", repository: str = "") -> None:
        stored = self._there(repository or self.repository, number)
        stored.comments.append(Comment(body, by, at=self.world.now))
        stored.issue = stored.issue

    def unmark_duplicate(self, number: int, by: str = "maintainer") -> None:
        """A person presses GitHub's *Undo* beside the mark."""
        stored = self._there(self.repository, number)
        stored.events.append(IssueEvent("unmarked_as_duplicate", 0, by, self.world.now))
        stored.duplicate_of, stored.issue = 0, stored.issue

    def edit(self, number: int, body: str) -> None:
        """A person edits the body of an issue."""
        stored = self.issues[number]
        stored.issue = msgspec.structs.replace(stored.issue, body=body)

    def label(self, number: int, *labels: str) -> None:
        """A person replaces the labels of an issue."""
        stored = self._there(self.repository, number)
        stored.issue = msgspec.structs.replace(stored.issue, labels=labels)

    def add_labels(self, number: int, *labels: str, by: str = "maintainer") -> None:
        stored = self._there(self.repository, number)
        new = [each for each in dict.fromkeys(labels) if each not in stored.issue.labels]
        stored.events += [IssueEvent("labeled", 0, by, self.world.now, each) for each in new]
        self.label(number, *stored.issue.labels, *new)

    def set_milestone(self, number: int, by: str = "maintainer") -> None:
        stored = self.issues[number]
        stored.events.append(IssueEvent("milestoned", 0, by, self.world.now))
        stored.issue = msgspec.structs.replace(stored.issue, has_milestone=True)

    def transfer(self, number: int, repository: str, new: int) -> None:
        """A person transfers an issue to another repository."""
        stored = self.issues.pop(number)
        stored.issue = msgspec.structs.replace(stored.issue, repository=repository, number=new)
        self.moved[number] = repository, new
        self.elsewhere[repository, new] = stored

    def report_by_hand(self, title: str, body: str, author: str, labels: tuple[str, ...] = ()) -> int:
        """A person creates an issue."""
        return self._create(CreateIssue(self.repository, title, body, labels), author).number

    def remake(self) -> None:
        """A person deletes the repository and creates it again under the same name. People create issues in it."""
        for every in (self.issues, self.refs, self.moved, self.discussions, self.excused, self.locked):
            every.clear()
        self.hidden_pulls.clear()
        for number in range(3):
            self.report_by_hand(f"Question {number}", "How do I install it?", "somebody")

    def discuss(self, author: str) -> int:
        """A person starts a discussion. It uses a number of the issues, and reading this issue returns 404."""
        number = self.report_by_hand("How do I install it?", "", author)
        self.issues[number].hidden = True
        self.discussions.add(number)
        return number

    def open_hidden_pull(self, author: str) -> int:
        """A person opens a pull request. No list shows it to the token, and reading its number returns 403."""
        number = self.report_by_hand("Tidy up", "", author)
        self.issues[number].hidden = True
        self.hidden_pulls.add(number)
        return number

    def _do(self, call: Call[Any]) -> Any:
        match call:
            case ListIssues():
                self.lists.setdefault(self.process, []).append(self.world.now)
                ours = (issue for issue in self._shown_now() if "error-aggregator" in issue.labels)
                return Listed(tuple(ours), self.world.now)
            case HighestNumber():
                return max((issue.number for issue in self._shown_now()), default=0)
            case ListNewer(number=number):
                return tuple(issue for issue in self._shown_now() if issue.number > number)
            case ListOpenIssues():
                return tuple(issue for issue in self._shown_now() if issue.open)
            case ReadIssue():
                return self._read_issue(call)
            case ListComments():
                return tuple(self._there(call.repository, call.number).comments)
            case ReadReopening():
                was_reopened = self._there(call.repository, call.number).issue.state_reason
                return (self.world.now, "maintainer") if was_reopened else None
            case ReadTimeline():
                return tuple(self._there(call.repository, call.number).events)
            case DuplicateOf():
                return self._there(call.repository, call.number).duplicate_of
            case ReadClaim(group=group):
                return self._read_claim(group)
            case CreateClaim(claim=claim):
                return self._create_claim(claim)
            case AdvanceClaim(claim=claim):
                is_held = self.world.now - self.late - self.epoch < call.held_until
                return self._set_claim(claim) if is_held else self._swap_claim(claim)
            case CreateIssue():
                labels = () if self.drops_labels else call.labels
                issue = self._create(msgspec.structs.replace(call, labels=labels), BOT)
                self.on_change()
                return issue
            case EditIssue():
                return self._edit(call)
            case AddComment(number=number, body=body):
                if number in self.locked:
                    raise Rejected(Reason.LOCKED, "Unable to create comment because issue is locked.")
                return self.comment(number, body, BOT, call.repository)
            case AddLabels(number=number):
                if any(each in EMOJI for each in call.labels):
                    raise Rejected(Reason.REJECTED, "Validation Failed")
                labels = self._there(call.repository, number).issue.labels
                return self.label(number, *dict.fromkeys((*labels, *call.labels)))
            case AddAssignees(number=number):
                known = (each for each in call.logins if each in self.writers | self.triagers)
                return self.assign(number, known, BOT)
            case RemoveLabel(number=number):
                labels = self._there(call.repository, number).issue.labels
                return self.label(number, *(each for each in labels if each != call.label))
            case ReadTree():
                return Tree()
            case ReadObjects():
                return {}
            case ReadRights(login=login):
                return Rights(login in self.writers, login in self.writers | self.triagers)
            case _:
                raise AssertionError(f"no such call: {call}")

    def _read_issue(self, call: ReadIssue) -> Issue | None:
        if call.number in self.hidden_pulls:
            raise Rejected(Reason.FORBIDDEN, "403 Resource not accessible by personal access token")
        if call.number in self.out_of_sight:
            raise Rejected(Reason.TRANSFERRED, "its new place answers 404")
        stored = self.stored(call.repository, call.number)
        if stored is not None and stored.deleted:
            raise Rejected(Reason.GONE, "This issue was deleted")
        return stored.issue if stored and not stored.hidden else None

    def _shown_now(self) -> list[Issue]:
        """The current list, newest first."""
        there = [s for s in self.issues.values() if not s.deleted and not s.hidden]
        return [issue for s in reversed(there) if (issue := s.listed(self.world.now))]

    def _there(self, repository: str, number: int) -> Stored:
        stored = self.stored(repository, number)
        if stored is None or stored.hidden:
            raise Rejected(Reason.REJECTED, "Not Found")
        if stored.deleted:
            raise Rejected(Reason.GONE, "This issue was deleted")
        return stored

    def _read_claim(self, group: str) -> Claim | None:
        if group in self.unreadable:
            raise Rejected(Reason.CLAIM_UNREADABLE, group)
        heads = self.refs.get(group, [])
        if heads and self._chance("stale ref", self.faults.stale_ref):
            return heads[-2] if len(heads) > 1 else None
        return heads[-1] if heads else None

    def _create_claim(self, claim: Claim) -> Claim | None:
        committed = _commit(claim)
        if claim.group in self.unreadable:
            return self._read_claim(claim.group)
        heads = self.refs.setdefault(claim.group, [committed])
        return committed if heads[-1].sha == committed.sha else self._read_claim(claim.group)

    def _set_claim(self, claim: Claim) -> Claim:
        """REST does not compare the old commit of a ref that is not a branch."""
        committed, heads = _commit(claim), self.refs.get(claim.group)
        if not heads:
            raise Rejected(Reason.CLAIM_REFUSED, "422 Reference does not exist")
        if heads[-1].sha != committed.sha:
            heads.append(committed)
        return committed

    def _swap_claim(self, claim: Claim) -> Claim | None:
        """GraphQL compares the old commit. Its refusal has no type, so the node reads the ref, which may be stale."""
        if (wait := self.limited["graphql"] - self.world.now) > 0:
            raise GraphQLLimited(Reason.RATE_LIMITED, "API rate limit already exceeded", wait)
        committed, heads = _commit(claim), self.refs.get(claim.group)
        if heads and heads[-1].sha == claim.parent:
            heads.append(committed)
            return committed
        head = self._read_claim(claim.group)
        if head is None or head.sha == claim.parent:
            raise Unsure(Reason.OUTCOME_UNKNOWN, "Something went wrong while executing your query.")
        return head if head.sha == committed.sha else None

    def _create(self, call: CreateIssue, author: str) -> Issue:
        number = max([0, *self.issues, *self.moved]) + 1
        issue = Issue(
            repository=self.repository,
            number=number,
            title=call.title,
            body=call.body,
            open=True,
            state_reason="",
            labels=call.labels,
            author=author,
            author_association="MEMBER" if author in self.writers | self.triagers else "NONE",
            created_at=self.world.now,
            closed_at=0.0,
        )
        stored = self.issues[number] = Stored(issue, self._shown, lambda: self.world.now)
        if author == BOT:
            stored.creator = self.process
            if self.late > LATE:
                self.excused.add(number)
        return issue

    def _shown(self) -> float:
        lag = self.faults.list_lag
        return self.world.now + (self.world.draw("list").uniform(0, lag) if lag else 0.0)

    def _edit(self, call: EditIssue) -> None:
        stored = self._there(call.repository, call.number)
        if call.title is not None:
            stored.issue = msgspec.structs.replace(stored.issue, title=call.title)
        if call.body is not None:
            stored.issue = msgspec.structs.replace(stored.issue, body=call.body)
        if call.open is False and stored.issue.open:
            self.close(call.number, call.state_reason or "completed", BOT, call.duplicate_of or 0)
        if call.open is True and not stored.issue.open:
            self.reopen(call.number, BOT)


def _commit(claim: Claim) -> Claim:
    """Add a hash of the claim's content and parents, so that the same claim has the same commit."""
    text = msgspec.json.encode([claim.message(), claim.parent])
    return msgspec.structs.replace(claim, sha=hashlib.sha1(text).hexdigest(), parent="")


def _lost(writes: bool) -> Failure:
    text = "connection reset"
    return Unsure(Reason.GITHUB_AWAY, text) if writes else NotSent(Reason.GITHUB_AWAY, text)
