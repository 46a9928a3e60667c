"""From an error that is due to its issue: claim, create, record; and recover if an answer was lost.

**Under one claim at most one issue is created.** Only the process that has just moved the head of the claim may create,
because GitHub lets one of several succeed. It must do so within 20 s and only once. These seconds begin before the
claim is sent, on a clock that counts suspension. So a process that was stopped anywhere between gives up.

**Recovery.** A claim at *creating* whose holder is silent may have an issue that no list shows yet. The holder may be
dead, may wait for a lost answer, or may have been this node before a restart. So:

1. The claim must stay unchanged for the takeover age. Its holder gives up long before that.
2. List all newer issues. Then read the numbers that the list lacks, until 20 in a row do not exist. The list may lag,
   but reads by number do not. Pull requests may be hidden from the token; after 100 of them, trust the list.
3. Take the claim over. Only one process wins, and only from the head that it has waited for.
4. Create within the deadline.

**Recording.** *Filed* may follow every *creating* or *released* head, because a number that exists ends all attempts.
If the claim already names another issue, that one stays, and this one is closed as its duplicate.

Every move of a claim compares its head, which only GraphQL can do. There is one exception, so that a new issue does not
depend on GraphQL's quota: within its deadline, the holder records the issue that it has just created without comparing.
"""

from typing import TypeGuard

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.github.calls import (
    AdvanceClaim,
    CreateClaim,
    CreateIssue,
    Elapsed,
    ListNewer,
    ReadClaim,
    ReadIssue,
    SaveFact,
    Steps,
    ask,
    save_decision,
)
from aggregator.github.claims import Claim
from aggregator.github.failures import Failure, LabelRejected, NotSent, Rejected, Unsure, is_hidden_pull
from aggregator.issues.creating.additions import PAUSE, begin_additions, find_lacking
from aggregator.issues.creating.assignment import assign_new_issue, retry_assignment
from aggregator.issues.creating.compose import compose
from aggregator.issues.listing import OwnIssue, Work, close_duplicate, is_about, read_own_issue
from aggregator.issues.task import OWN_LABEL, FilingSettings, FilingTask, Outcome, RetryState
from aggregator.state import Fact, IssueState, kinds

GONE = frozenset({Reason.GONE, Reason.TRANSFERRED})  # about one number, not about others
# heads of other processes between reading and advancing a claim, before a later run tries again
TRIES = 4
# seconds until then; a read of a ref may lag, and then no head that is read can be advanced
LATER = 60.0
# A repository may have thousands of pull requests that the token cannot see, and each would cost a request.
_MOST_HIDDEN_PULLS = 100


def find_or_create(work: Work) -> Steps[Outcome]:
    """Find or create the issue of a due error, or say why it must wait.

    An issue in the list comes first, then the claim. Only without any of these is a new one created.
    """
    task, retry = work.task, work.retry
    if retry.unrecorded:
        return (yield from record(work, retry.unrecorded, Reason.CREATED))
    found = work.listed.find(task)
    if found is not None:
        return (yield from record_found(work, found))
    if retry.posted_at is None and not work.listed.has_room(task):
        return wait_for_room(work)
    head = None
    # else there is hardly one, and trying to create it tells
    if retry.has_claim or task.bundle.generation:
        head = yield from ask(ReadClaim(task.repository, task.group))
    return (yield from continue_from(work, head))


def wait_for_room(work: Work) -> Outcome:
    reason = work.listed.why_no_room(work.task) or Reason.CAP_REACHED
    return work.task.outcome("waiting", reason, text=work.listed.name_limit(work.task))


def continue_from(work: Work, head: Claim | None) -> Steps[Outcome]:
    """Continue from the head of the claim. None: no claim is known."""
    task = work.task
    # refiled by a node that this one has not heard
    if head is not None and head.generation > task.bundle.generation:
        task = task.about(task.group, head.generation)
        work = work._replace(task=task)
    if is_filed(head, task):
        return (yield from record(work, head.number, Reason.FOUND, head))
    if head is not None and head.state == "creating" and head.nonce != work.retry.unsent:
        return (yield from recover(work, head))
    # No issue of ours exists. The list of this run is new enough for that: an issue that was created since then has
    # moved the claim, and so keeps this process from winning it.
    return (yield from claim_and_create(work, head))


# Claim and create


def claim_and_create(work: Work, head: Claim | None, floor: int | None = None) -> Steps[Outcome]:
    """Create the issue if the caps allow it and this process wins the claim. `floor`: its number will be higher."""
    task = work.task
    if not work.listed.has_room(task):
        return wait_for_room(work)
    taken = work.listed.other_titles(task)
    post = yield from compose(
        task.bundle, work.settings, task.now, taken, linked=True, open_issues=work.listed.open_issues
    )
    if floor is None:
        floor = yield from work.listed.highest_number(task.repository)
    started = yield from ask(Elapsed())
    won = yield from win(claim_for(task, work.settings, head, floor), work.retry)
    if won is None:
        return task.outcome("waiting", Reason.CLAIMED_BY_OTHER, again=work.settings.takeover_age)
    if won.nonce != task.nonce or won.state != "creating":  # there was a claim
        return (yield from continue_from(work, won))
    return (yield from create(work, won, started, post))


def claim_for(task: FilingTask, settings: FilingSettings, head: Claim | None, floor: int) -> Claim:
    """The claim of this attempt: the first, the next of the same generation, or the first of a new one.

    `floor`: the highest number in the repository now. It counts unless an earlier attempt may have created an issue.
    """
    first = Claim(
        repository=task.repository,
        group=task.group,
        nonce=task.nonce,
        node=settings.node,
        login=settings.login,
        attempt=1,
        state="creating",
        floor=floor,
        at=task.now,
        generation=task.bundle.generation,
        kind=task.kind,
    )
    if head is None:
        return first
    if head.generation != task.bundle.generation:
        return replace(first, parent=head.sha)
    floor = max(head.floor, floor) if head.state == "released" else head.floor
    return replace(first, parent=head.sha, attempt=head.attempt + 1, floor=floor)


def win(claim: Claim, retry: RetryState) -> Steps[Claim | None]:
    """Make `claim` the head. Returns the head, which may be another's; None if another process was quicker.

    After a lost answer, the claim is read. If that fails, this raises `NotSent`: nothing was created under the claim.
    """
    earlier, retry.unsent = retry.unsent, claim.nonce
    try:
        return (yield from ask(AdvanceClaim(claim) if claim.parent else CreateClaim(claim)))
    except NotSent:
        retry.unsent = earlier  # The head may still be this process's unused claim.
        raise
    except Unsure as failure:
        head = yield from ask(ReadClaim(claim.repository, claim.group, claim.kind))
        if head is not None and head.nonce == claim.nonce and head.state == "creating":
            return head
        raise NotSent(failure.reason, failure.text) from failure


def create(work: Work, claim: Claim, started: float, post: CreateIssue) -> Steps[Outcome]:
    """Create the issue under a claim that this process has just won, with one POST.

    If GitHub refuses a label, it has created nothing, so a second POST follows with only our own label.
    `started`: elapsed seconds before the claim was sent.
    """
    task, retry, settings, listed = work
    elapsed = yield from ask(Elapsed())
    if elapsed - started > settings.create_deadline:
        yield from release(claim, task.now)
        return task.outcome("due", Reason.OUT_OF_TIME)
    retry.observe(claim.sha, elapsed)
    retry.unsent = ""
    retry.posted_at = listed.clock
    retry.posted, retry.title = 0, post.title
    try:
        issue = yield from ask(post)
    except Unsure as failure:  # the claim stays at *creating*, so nobody creates before the takeover age
        yield from ask(SaveFact(task.bundle.key, Fact(IssueState.CLAIMED, task.bundle.since)))
        return task.outcome(
            "waiting", Reason.OUTCOME_UNKNOWN, again=settings.takeover_age, text=failure.text
        )
    except (NotSent, Rejected) as failure:
        retry.unsent, retry.posted_at, retry.title = claim.nonce, None, ""
        if isinstance(failure, LabelRejected) and post.labels != (OWN_LABEL,):
            return (yield from create(work, claim, started, replace(post, labels=(OWN_LABEL,))))
        yield from release(claim, task.now)
        raise
    retry.unrecorded = retry.posted = issue.number
    retry.posted_at = issue.created_at
    yield from begin_additions(work, issue)
    is_assigned = yield from assign_new_issue(listed.filed, task.group, issue)
    held_until = started + settings.create_deadline
    done = yield from record(work, issue.number, Reason.CREATED, claim, held_until)
    return done if is_assigned else done._replace(again=PAUSE)


def release(claim: Claim, now: float) -> Steps[None]:
    """Give the claim back: surely nothing was created under it.

    If that fails, the claim stays at *creating*. This process knows from `RetryState.unsent` that it may continue at
    once; all others wait for the takeover age.
    """
    try:
        yield from ask(AdvanceClaim(claim.released(now)))
    except Failure:
        return


# Recover


def recover(work: Work, head: Claim) -> Steps[Outcome]:
    """Continue with a claim that some process, perhaps this one, left at *creating*."""
    task, retry, settings, _ = work
    elapsed = yield from ask(Elapsed())
    retry.observe(head.sha, elapsed)
    wait = retry.since + settings.takeover_age - elapsed
    if wait > 0:
        reason = Reason.OUTCOME_UNKNOWN if head.node == settings.node else Reason.CLAIMED_BY_OTHER
        return task.outcome("waiting", reason, again=wait)
    found = yield from find_newer(task, settings, head)
    if found is not None:
        return (yield from record_found(work, found))
    return (yield from claim_and_create(work, head, head.floor))


def find_newer(task: FilingTask, settings: FilingSettings, head: Claim) -> Steps[OwnIssue | None]:
    """The issue that was created under a claim."""
    number, missing, hidden = head.floor, 0, 0
    newer = yield from ask(ListNewer(task.repository, number))
    shown = {issue.number: issue for issue in sorted(newer, key=lambda issue: issue.number)}
    # all of them first: a stranger can open 20 discussions, whose numbers are not issues
    for issue in shown.values():
        found = read_own_issue(settings, issue, head.login)
        if is_about(task, found):
            return found
    while missing < settings.missing_in_a_row and hidden < _MOST_HIDDEN_PULLS:
        number += 1
        missing += 1
        if number not in shown:
            try:
                issue = yield from ask(ReadIssue(task.repository, number))
            except Rejected as failure:
                if is_hidden_pull(failure):
                    hidden += 1
                elif failure.reason not in GONE:
                    raise  # refused for every number: reading on would never end
            else:
                if issue is None:
                    continue
                found = read_own_issue(settings, issue, head.login)
                if is_about(task, found):
                    return found
        missing = 0  # the number exists, or existed
    return None


# Record


def record(
    work: Work, number: int, reason: Reason, head: Claim | None = None, held_until: float = 0.0
) -> Steps[Outcome]:
    """Write `number` into the claim, then into the shared state, which so never says more than GitHub.

    If that fails, the error stays due, and the next run finds the issue in the list or by the claim. `head`: the claim
    as this process has just moved it, and `held_until` the end of its deadline.
    """
    task, retry, settings, _ = work
    filed = yield from put_into_claim(task, settings, number, head, held_until)
    if filed.generation > task.bundle.generation:  # refiled by a node that this one has not heard yet
        task, number = task.about(task.group, filed.generation), filed.number
    if filed.repository.lower() != task.repository.lower():  # a repository takes its claims along
        yield from save_decision(kinds.RENAMED, task.repository, value=filed.repository.lower())
    fact = Fact(IssueState.FILED, creation_time(work, filed.number), filed.number)
    yield from ask(SaveFact(task.bundle.key, fact))
    retry.on_recorded()
    if filed.number != number:
        yield from close_duplicate(task.repository, number, filed.number, settings, task.now)
        reason = Reason.FOUND
    return task.outcome("filed", reason, filed.number)


def creation_time(work: Work, number: int) -> float:
    """GitHub's own time if it is known, because that tells the issue from a later one with its number."""
    if work.retry.posted == number and work.retry.posted_at is not None:
        return work.retry.posted_at
    listed = work.listed.by_number.get(number)
    return listed.created_at if listed else work.task.now


def record_found(work: Work, found: OwnIssue) -> Steps[Outcome]:
    """Record an issue of ours for the group in its marker. If joined groups are split, each keeps its own."""
    marked = work._replace(task=work.task.about(found.group, found.generation))
    if found.issue.open and any(find_lacking(work, found.issue)):
        head = yield from ask(ReadClaim(work.task.repository, found.group))
        if head and head.state == "creating":  # else it is finished, and people may have changed it
            yield from begin_additions(work, found.issue)
    done = yield from record(marked, found.issue.number, Reason.FOUND)
    yield from retry_assignment(
        work.listed.filed, found.group, found.issue, work.settings, work.task.now
    )
    return done._replace(group=work.task.group)


def put_into_claim(
    task: FilingTask, settings: FilingSettings, number: int, head: Claim | None, held_until: float = 0.0
) -> Steps[Claim]:
    """Advance the claim to *filed*. Returns its head then, which may name another issue.

    Raises `NotSent` if no head that is read can be advanced, because others move it or the read lags.
    """
    for _ in range(TRIES):
        head = head or (yield from ask(ReadClaim(task.repository, task.group, task.kind)))
        if not is_filed(head, task):
            base = head or claim_for(task, settings, None, number - 1)
            filed = base.filed(number, task.now, task.bundle.generation)
            head = yield from ask(
                AdvanceClaim(filed, held_until) if filed.parent else CreateClaim(filed)
            )
            held_until = 0.0  # If this move has failed, another process is moving the claim.
        if is_filed(head, task):
            return head
    raise NotSent(Reason.CLAIMED_BY_OTHER, retry_after=LATER)


def is_filed(head: Claim | None, task: FilingTask) -> TypeGuard[Claim]:
    """Whether a claim names the issue of the task's generation, or of a later one."""
    return head is not None and head.state == "filed" and head.generation >= task.bundle.generation
