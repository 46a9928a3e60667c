"""From a checked fix to its draft pull request: claim, commit, create, record.

The claim is won as for an issue (see `aggregator/issues/create.py`), so only one process proposes. All steps after it
may be repeated: the same fix makes the same commit, and GitHub refuses a second open pull request for a branch. So if
an answer is lost, the next run finds the pull request, or does all of it again.
"""

import re
from collections.abc import Iterable

import msgspec
from msgspec.structs import replace

from aggregator.github import (
    Claim,
    EditIssue,
    Elapsed,
    Failure,
    ReadClaim,
    Rejected,
    SaveDecision,
    Steps,
    ask,
)
from aggregator.issues.create import claim_for, is_filed, put_into_claim, win
from aggregator.issues.listing import comment_once, read_open
from aggregator.issues.task import OWN_LABEL, FilingSettings, FilingTask, RetryState
from aggregator.pulls.calls import (
    AddLabels,
    CreatePull,
    Head,
    ListFiles,
    ListOwnCommits,
    Pull,
    Pulls,
    PushCommit,
    ReadPull,
    branch_of,
)
from aggregator.pulls.fix import Checked, Command, Fix, show
from aggregator.pulls.fixers.engine import ENGINE
from aggregator.pulls.requests import name_for_people
from aggregator.pulls.restraint import find_conflict, records, why_ask
from aggregator.pulls.rounds import find_pulls_of_job
from aggregator.reason import Reason
from aggregator.redact import redact_public, redact_strictly
from aggregator.signature.s1 import digest
from aggregator.state import PullRecord, SharedState, issue_subject
from aggregator.text import (
    brief,
    code_span,
    fenced,
    join_with_and,
    one_line,
    own_block,
    own_span,
    plain,
    plural,
    prose,
    truncate,
    word,
)

MANUAL = "needs-manual-fix"  # label
NO_FIXER = "no fixer is certain of the cause"
UNFIT = "the fixer cannot repair it: "  # begins the reason of a fixer that knows this kind of error
CHECKING = "a fix is being checked in the sandbox"
WHY_BYTES = 500  # of a reason in a record
NO_SAMPLE = "no reachable machine has the details of the error"
FIXER = re.compile(r"\nFixer: ([\w-]{1,40})$")  # the last line of our commit messages
SKIP_CHECKS = re.compile(r"\[((?:skip|no)[ -](?:ci|actions)|(?:ci|actions)[ -]skip)\]", re.IGNORECASE)
RACES = 3  # pull requests of strangers that are closed for one fix
TITLE_CHARS = 100
OUTPUT_BYTES, OUTPUT_LINES, EXPLANATION_BYTES = 8_000, 25, 1_000
FILES, PATH_CHARS = 10, 200  # that a record names, because other nodes refuse a large decision
DIFF_BYTES = 30_000
LAST_CHARS = 300  # of the output of a failed check that are kept


class Proposal(msgspec.Struct, frozen=True):
    """A fix that passed its check."""

    task: FilingTask  # of kind `pull`, with the number of the issue
    fix: Fix
    checked: Checked
    head: Head  # that the fix changes
    extra: tuple[Command, ...] = ()  # commands of the operator that passed, too
    diff: str = (
        ""  # of the changed workflow files; GitHub runs them with secrets as soon as they are pushed
    )


def settle(
    proposal: Proposal,
    listed: Pulls,
    shared: SharedState,
    protected: Iterable[str],
    settings: FilingSettings,
    retry: RetryState,
) -> Steps[PullRecord | None]:
    """Propose a fix, or record why not. None: another process does it."""
    branch = branch_of(proposal.task.group, proposal.task.round)
    for pull in listed.pulls:
        # the answer of an earlier run was lost, or the shared state
        if pull.branch == branch and not pull.is_by_stranger(settings.login):
            return (yield from record(proposal, pull))
    held = hold_back(proposal, shared, protected)
    if held is None:
        try:
            return (yield from propose(proposal, settings, retry))
        except Rejected as failure:
            if failure.stops:
                raise
            held = refusal(proposal, brief(word(str(failure))))
    return (yield from explain(proposal.task, held, settings, proposal.diff))


def explain(
    task: FilingTask, held: PullRecord, settings: FilingSettings, diff: str = ""
) -> Steps[PullRecord]:
    """Record that a fix waits or is refused, and say why in the issue, once."""
    issue = yield from read_open(task.repository, task.number)
    if issue is not None:
        text = f"A fix for this error {held.why}."
        if held.state == "none":
            text = f"There is no pull request yet: {prose(redact_public(held.why))}."
        if held.state == "waiting" and not held.after:
            text += " People with write access can also comment `/approve`."
        if held.state == "refused":
            name = name_for_people(task.group, task.repository)
            again = f"To try again, comment `/fix`, or run `aggregator pulls reset {name}`."
            text = f"This error gets no pull request, because {held.why}.\n\n{again}"
            yield from ask(AddLabels(task.repository, task.number, (MANUAL,)))
        # A fix may wait for many pull requests in turn. One comment about that is enough.
        event = f"pull-{'queued' if held.after else held.state}-{task.number}"
        if task.request:  # each request gets its answer
            event += f"-{task.request}"
        if diff and held.state == "waiting" and not held.after:
            event += f"-{digest([diff], 8)}"
            text += f" The approval holds only for this diff:\n\n{_show_diff(diff, held.fixer)}"
        yield from comment_once(settings, issue, event, text, set())
    return (yield from save(task.group, task.repository, held))


def leave_to_people(
    task: FilingTask, why: str, before: PullRecord | None, settings: FilingSettings
) -> Steps[None]:
    """Record that there is no fix. Most errors have none, so only a known cause is worth a comment."""
    none = PullRecord("none", at=int(task.now), why=why)
    if task.request and why == NO_FIXER:
        none = replace(none, why=f"{why}, and `pulls.model` names no coding agent")
    if why.startswith(UNFIT) or none.why != why:
        yield from postpone(task, none, before, settings)
    elif why not in (NO_FIXER, NO_SAMPLE):
        yield from explain(task, replace(none, state="refused"), settings)
    elif before is None or before.why != why:
        if why == NO_FIXER:
            yield from ask(AddLabels(task.repository, task.number, (MANUAL,)))
        yield from save(task.group, task.repository, none)


def postpone(
    task: FilingTask, none: PullRecord, before: PullRecord | None, settings: FilingSettings
) -> Steps[None]:
    """Record an obstacle that may go away, and name it in the issue, once."""
    none = replace(none, why=truncate(none.why, WHY_BYTES))
    if before is not None and before.why == none.why:
        return
    if issue := (yield from read_open(task.repository, task.number)):
        text = (
            f"This error has no pull request, because {prose(redact_public(none.why))}.\n\nThe node looks again "
            f"every day. To try now, run `aggregator pulls reset {name_for_people(task.group, task.repository)}`."
        )
        if MANUAL not in issue.labels:
            yield from ask(AddLabels(task.repository, task.number, (MANUAL,)))
        event = f"pull-none-{task.number}" + (f"-{task.request}" if task.request else "")
        yield from comment_once(settings, issue, event, text, set())
    yield from save(task.group, task.repository, none)


def hold_back(proposal: Proposal, shared: SharedState, protected: Iterable[str]) -> PullRecord | None:
    """The record of a fix that is not proposed now; None if it is."""
    checked, bundle = proposal.checked, proposal.task.bundle
    record = refusal(proposal, why_wrong(checked))
    if record.why:
        return record
    if len(proposal.diff.encode()) > DIFF_BYTES:
        return replace(
            record, why="the change of the workflow files is too long to show for an approval"
        )
    others = records(shared, bundle.repository).values()
    if number := find_conflict(checked.changes, others):
        why = f"waits for #{number}, which changes the same file"
        return replace(record, state="waiting", why=why, after=number)
    of_job = find_pulls_of_job(shared, bundle.group, bundle.repository)
    reason = why_ask(checked.changes, protected) or why_unwanted(proposal, others, of_job)
    if proposal.diff:
        reason += f" (diff {digest([proposal.diff], 8)})"
    name = name_for_people(bundle.group, bundle.repository)
    why = f"waits for `aggregator pulls approve {name}`, because {reason}"
    # The fix may be made again after the approval, and an engine may then change other files.
    if reason and why != shared.value("approve", issue_subject(bundle.group, bundle.repository)):
        return replace(record, state="waiting", why=why)
    return None


def why_unwanted(
    proposal: Proposal, others: Iterable[PullRecord], of_job: Iterable[PullRecord] = ()
) -> str:
    """Several errors can have the same fix. Empty: nobody has rejected it. `of_job`: those for the same CI job."""
    files = set(limit_paths(change.path for change in proposal.checked.changes))
    for other in others:
        if other.state == "rejected" and other.title == title(proposal) and set(other.files) == files:
            return f"somebody closed the same fix in #{other.number}"
    for other in of_job:  # the title of an engine's fix names the error, not the change
        is_alike = other.title == title(proposal) or other.fixer == proposal.fix.fixer == ENGINE
        if other.state in ("rejected", "ignored") and is_alike and set(other.files) == files:
            return f"#{other.number} changed the same files for this job, and was closed"
    return ""


def refusal(proposal: Proposal, why: str) -> PullRecord:
    """The record of a fix that is not proposed."""
    return PullRecord("refused", fixer=proposal.fix.fixer, at=int(proposal.task.now), why=why)


def why_wrong(checked: Checked) -> str:
    """Why a fix may not be proposed at all; empty: it may."""
    if not checked.failed_before:
        return "the check passes even without the fix"
    output = plain(redact_strictly(checked.output)[-LAST_CHARS:])
    if not checked.passed_after or not checked.changes:
        problem = "the check fails even with the fix" if checked.changes else "the fixer changed nothing"
        return f"{problem}: `{output}`" if output else problem
    for change in checked.changes:
        try:
            change.content.decode()
        except UnicodeDecodeError:
            return f"the fix changes {brief(word(change.path))}, which is not UTF-8 text"
    return ""


def take_claim(task: FilingTask, settings: FilingSettings, retry: RetryState) -> Steps[Claim | None]:
    """The claim that this process has won, or one that names a pull request. None: another process has it."""
    head = yield from ask(ReadClaim(task.repository, task.group, "pull"))
    if is_filed(head, task):
        return head
    if head is not None and head.nonce != retry.unsent:
        elapsed = yield from ask(Elapsed())
        retry.observe(head.sha, elapsed)
        if elapsed - retry.since < settings.takeover_age:
            return None
    won = yield from win(claim_for(task, settings, head, task.number), retry)
    return won if won is not None and won.nonce == task.nonce else None


def propose(proposal: Proposal, settings: FilingSettings, retry: RetryState) -> Steps[PullRecord | None]:
    """Create the draft of a proposal, and record it. None: another process does, or may have done it."""
    task = proposal.task
    started = yield from ask(Elapsed())
    won = yield from take_claim(task, settings, retry)
    if won is None:
        return None
    if won.number:
        pull = yield from ask(ReadPull(task.repository, won.number))
        return (yield from record(proposal, pull))
    sha = yield from ask(commit_of(proposal))
    if (yield from ask(Elapsed())) - started > settings.create_deadline:
        return None
    pull = yield from create_draft(proposal, settings.login)
    saved = yield from record(proposal, pull, sha)
    try:
        yield from put_into_claim(task, settings, pull.number, won)
        yield from ask(AddLabels(task.repository, pull.number, (OWN_LABEL,)))
    except Failure:  # the list of pull requests shows what the claim does not
        return saved
    return saved


def create_draft(proposal: Proposal, login: str) -> Steps[Pull]:
    """GitHub allows one open pull request for a branch. If a stranger has opened it first, close that one."""
    repository, branch = proposal.task.repository, branch_of(proposal.task.group, proposal.task.round)
    post = CreatePull(repository, title(proposal), body(proposal), branch, proposal.head.branch)
    for _ in range(RACES):
        pull = yield from ask(post)
        if not pull.is_by_stranger(login):
            return pull
        yield from ask(EditIssue(repository, pull.number, open=False))
    raise Rejected(Reason.REJECTED, "a stranger keeps opening pull requests from the branch of the fix")


def commit_of(proposal: Proposal, previous: str = "") -> PushCommit:
    """`previous`: our commit on the branch, whose checks on GitHub failed."""
    task = proposal.task
    reason = plain(redact_public(proposal.fix.reason.replace("`", "")))
    return PushCommit(
        repository=task.repository,
        branch=branch_of(task.group, task.round),
        base=proposal.head.sha,
        previous=previous,
        changes=proposal.checked.changes,
        message=f"{title(proposal)}\n\n{_keep_checks(reason)}\n\nFixer: {proposal.fix.fixer}\n",
        # all nodes know this moment, so all of them would make the same commit
        at=int(task.bundle.since),
        originals=tuple(proposal.checked.originals.items()),
    )


def record(proposal: Proposal, pull: Pull, pushed: str = "") -> Steps[PullRecord]:
    """Record a pull request as open. `follow` finds out how it ends. `pushed`: the commit of this proposal."""
    task = proposal.task
    state = "assigned" if pull.copilot_fixes or pull.by_copilot else "draft"
    made = PullRecord(state, proposal.fix.fixer, int(pull.created_at), pull.number)
    if pushed:
        files = limit_paths(change.path for change in proposal.checked.changes)
        made = replace(made, attempt=1, head=pushed, title=title(proposal), files=files)
    else:
        made = yield from recover_pushes(task.repository, made)
    return (yield from save(task.group, task.repository, made))


def recover_pushes(repository: str, record: PullRecord) -> Steps[PullRecord]:
    """Complete a record with the commits of ours that it lacks, for example because an answer was lost."""
    commits = yield from ask(ListOwnCommits(repository, record.number))
    if len(commits) <= record.attempt:
        return record
    files = limit_paths((yield from ask(ListFiles(repository, record.number))))
    named = FIXER.search(commits[0].message)
    fixer = named[1] if named else record.fixer
    subject = truncate(commits[0].message.partition("\n")[0], TITLE_CHARS)
    record = replace(record, fixer=fixer, title=subject, files=files)
    return replace(record, attempt=len(commits), head=commits[-1].sha)


def limit_paths(paths: Iterable[str]) -> tuple[str, ...]:
    """The changed files that a record names."""
    return tuple(path for path in paths if len(path) < PATH_CHARS)[:FILES]


def save(group: str, repository: str, record: PullRecord) -> Steps[PullRecord]:
    """Commit a record to the shared state."""
    value = msgspec.to_builtins(record)
    yield from ask(SaveDecision("pull", issue_subject(group, repository), value))
    return record


# The texts. Titles, reasons and outputs may come from an error or from a language model.


def title(proposal: Proposal) -> str:
    return truncate(_keep_checks(one_line(redact_public(proposal.fix.title))), TITLE_CHARS)


def _keep_checks(text: str) -> str:
    """GitHub runs no checks for a commit whose message says `[skip ci]`."""
    return SKIP_CHECKS.sub(r"(\1)", text)


def body(proposal: Proposal) -> str:
    """The description of a pull request: the change, its reason, its checks, and how to reject it."""
    fix, checked = proposal.fix, proposal.checked
    span = code_span if fix.fixer == ENGINE else own_span  # error text can steer an engine
    files = [span(change.path) for change in checked.changes]
    where = join_with_and(files) if len(files) <= FILES else plural(len(files), "file")
    explanation = truncate(redact_strictly(checked.explanation), EXPLANATION_BYTES)
    extra = [command for command in proposal.extra if command not in fix.check]
    parts = [
        f"{'Fixes' if fix.closes else 'Related to'} #{proposal.task.number}",
        f"{prose(redact_public(fix.reason), span)} This changes {where}, and nothing else.",
        *(prose(redact_public(note)) for note in checked.notes),
        explanation and f"The tool that wrote this change explains it:\n\n> {prose(explanation)}",
        *(_describe_check(fix, checked) if fix.check else ()),
        proposal.diff
        and "The schema of workflows finds no fault in the change. **Only its own run proves this fix.** "
        "If this pull request does not start that workflow, start it on this branch before you merge.",
        *(f"{own_span(redact_public(show(command)))} also passes with the change." for command in extra),
        "---\nerror-aggregator proposes this change. It stays a draft until all checks are green, and only a person "
        "merges it. To reject the fix for good, close this pull request. To edit the fix, push to this branch.",
    ]
    return "\n\n".join(filter(None, parts))


def _show_diff(diff: str, fixer: str) -> str:
    """`actions/checkout@v4` stays exact. But a workflow may also contain the mention that starts it."""
    return fenced(diff) if fixer == ENGINE or re.search(r"(?<!\w)@\w", diff) else own_block(diff)


def _describe_check(fix: Fix, checked: Checked) -> list[str]:
    without = "With this branch's tests and the old code" if fix.tests else "Without the change"
    return [
        "This check ran in a fresh copy of the repository:",
        own_block(truncate(redact_public("\n".join(map(show, fix.check))), OUTPUT_BYTES)),
        _with_output(f"{without}, it **fails**", checked.output_before),
        _with_output("With the change, it **passes**", checked.output),
    ]


def _with_output(sentence: str, output: str) -> str:
    end = "\n".join(redact_strictly(output).strip().splitlines()[-OUTPUT_LINES:])
    return f"{sentence}:\n\n{fenced(truncate(end, OUTPUT_BYTES))}" if end else f"{sentence}."
