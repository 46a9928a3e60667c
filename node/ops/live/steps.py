"""The node's assumptions about GitHub. Each step tests one, with the calls that the node makes."""

import tempfile
from functools import partial
from pathlib import Path

import trio
from msgspec.structs import replace

from aggregator.ci.calls import AnalyzeLog, ListJobs, ListRuns, ReadRun
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.runs import RED, Run
from aggregator.github import (
    AddComment,
    AdvanceClaim,
    CreateClaim,
    CreateIssue,
    EditIssue,
    HighestNumber,
    ListComments,
    ListIssues,
    ListNewer,
    ReadClaim,
    ReadHead,
    ReadIssue,
    Rejected,
)
from aggregator.issues.triage.comments import ListNewComments
from aggregator.pulls.calls import CreatePull, ListPulls, PushCommit, ReadPull
from aggregator.pulls.fix import Change
from aggregator.reason import Reason
from aggregator.text import plural
from node.ops.live.scratch import ISSUE, LABEL, Mismatch, Scratch, Skip, Step, expect
from node.pulls.github.files import MODES, compare_archive, list_tree

TEXT = "`aggregator doctor --live` wrote this to test GitHub. You can ignore it."
RUN_PAGES = 5


async def log_in(scratch: Scratch) -> str:
    scratch.login = await scratch.github.login()
    return f"as {scratch.login}"


async def read_repository(scratch: Scratch) -> str:
    github = scratch.github
    name, facts = (await github.readable(scratch.name)).full_name, await github.facts(scratch.name)
    if name.lower() != scratch.name.lower():  # the user has not agreed to writes there
        raise Mismatch(f"it was renamed to {name}", "To write there, run the check with that name.")
    if facts.archived:
        raise Mismatch("it is archived", "Unarchive it, or use another repository.")
    if not facts.push:
        raise Mismatch("the account has read-only access", f"Give {scratch.login} the Write role.")
    if not facts.has_issues:
        raise Mismatch("it has issues disabled", "Enable issues in its settings.")
    try:
        scratch.head = await github.perform(ReadHead(scratch.name))
    except Rejected as failure:
        if failure.reason is Reason.CLAIM_REFUSED:
            raise Mismatch("it has no commits yet", "Push a first commit, such as a README.") from None
        raise
    return "private" if facts.private else "public"


async def win_claim(scratch: Scratch) -> str:
    with scratch.creating(scratch.claim_ref):
        won = await scratch.github.perform(CreateClaim(scratch.new_claim("winner")))
    if won is None:
        raise Mismatch("GitHub says that the new ref exists already")
    scratch.claim_sha = won.sha
    read = ReadClaim(scratch.name, scratch.group)
    return await scratch.wait_shown("the claim", read, lambda head: head == won)


async def lose_claim(scratch: Scratch) -> str:
    head = await scratch.github.perform(CreateClaim(scratch.new_claim("rival")))
    expect(head is None or head.sha == scratch.claim_sha, "a second process won the same claim")
    return ""


async def advance_claim(scratch: Scratch) -> str:
    perform = scratch.github.perform
    first, second = (
        AdvanceClaim(replace(scratch.new_claim(holder), attempt=2, parent=scratch.claim_sha))
        for holder in ("winner", "rival")
    )
    won = await perform(first)
    expect(won, "GitHub refused to fast-forward the ref")
    expect(await perform(first) == won, "repeating the request had another result")
    expect(await perform(second) is None, "a second process took over the same claim")
    return ""


async def create_issue(scratch: Scratch) -> str:
    scratch.floor = await scratch.github.perform(HighestNumber(scratch.name))
    body = f"{scratch.marker}\n{TEXT}"
    with scratch.creating(ISSUE):
        issue = await scratch.github.perform(CreateIssue(scratch.name, scratch.title, body, (LABEL,)))
    scratch.issue = issue.number
    expect(issue.body == body, "GitHub changed the text")
    expect(issue.author == scratch.login, f"its author is {issue.author}, not {scratch.login}")
    if LABEL not in issue.labels:
        raise Mismatch("GitHub dropped the label", "Give the token the permission Issues: write.")
    return f"#{issue.number}"


async def find_issue(scratch: Scratch) -> str:
    """In the three ways that a node tries after a lost answer."""
    by_number = await scratch.wait_shown("the issue", ReadIssue(scratch.name, scratch.issue), bool)
    by_label = await scratch.wait_shown(
        "the issue in the list of its label",
        ListIssues(scratch.name, LABEL),
        lambda listed: any(each.body == scratch.marker for each in listed.issues),
    )
    by_age = await scratch.wait_shown(
        "the issue among the newest ones",
        ListNewer(scratch.name, scratch.floor),
        lambda issues: any(each.body == scratch.marker for each in issues),
    )
    return by_label or by_age or by_number


async def edit_issue(scratch: Scratch) -> str:
    body = f"{scratch.marker}\n{TEXT}\n\nThese characters must survive an edit: é … ▁▄█ @\u200bx"
    await scratch.github.perform(EditIssue(scratch.name, scratch.issue, body=body))
    return await scratch.wait_shown(
        "the new text with the old label",
        ReadIssue(scratch.name, scratch.issue),
        lambda issue: issue and issue.body == body and LABEL in issue.labels,
    )


async def add_comment(scratch: Scratch) -> str:
    """A node finds commands by polling with an ETag, so a new comment must outdate that."""
    body = f"{scratch.marker}\n{TEXT}"
    before = await scratch.github.perform(ListNewComments(scratch.name, after=0, etag=""))
    await scratch.github.perform(AddComment(scratch.name, scratch.issue, body))
    in_issue = await scratch.wait_shown(
        "the comment",
        ListComments(scratch.name, scratch.issue),
        lambda comments: any((each.body, each.author) == (body, scratch.login) for each in comments),
    )
    in_repository = await scratch.wait_shown(
        "the comment among those of the repository",
        ListNewComments(scratch.name, after=0, etag=before.etag),
        lambda new: any(each.body == body for each in new.comments),
    )
    return in_issue or in_repository


async def close_issue(scratch: Scratch) -> str:
    close = EditIssue(scratch.name, scratch.issue, open=False, state_reason="not_planned")
    await scratch.github.perform(close)
    closed = (False, close.state_reason, scratch.login)
    return await scratch.wait_shown(
        f"the issue as closed by {scratch.login} and not planned",
        ReadIssue(scratch.name, scratch.issue),
        lambda issue: issue and (issue.open, issue.state_reason, issue.closed_by) == closed,
    )


async def reopen_issue(scratch: Scratch) -> str:
    await scratch.github.perform(EditIssue(scratch.name, scratch.issue, open=True))
    return await scratch.wait_shown(
        "the issue as reopened",
        ReadIssue(scratch.name, scratch.issue),
        lambda issue: issue and issue.open and issue.state_reason == "reopened",
    )


async def repeat_request(scratch: Scratch) -> str:
    etag = ""
    for pause in scratch.pauses:  # somebody may comment between two requests
        await trio.sleep(pause)
        etag = (await scratch.github.perform(ListNewComments(scratch.name, after=0, etag=etag))).etag
        if scratch.transcript.status == 304:
            return "304 Not Modified"
        expect(etag, "the answer has no ETag")
    raise Mismatch("GitHub never answered 304, so each poll counts against the rate limit")


async def read_archive(scratch: Scratch) -> str:
    _, entries = await list_tree(scratch.github, scratch.name, scratch.head.sha)
    files = {each.path: each for each in entries if each.mode in MODES}
    with tempfile.TemporaryDirectory(prefix="error-aggregator-") as folder:
        archive = Path(folder, "archive.tar.gz")
        await scratch.github.download_archive(scratch.name, scratch.head.sha, archive)
        right, _ = await trio.to_thread.run_sync(compare_archive, archive, files)
    found = f"{len(right)} of {plural(len(files), 'file')}"
    may_hide = any(path.endswith(".gitattributes") for path in files)
    expect(len(right) == len(files) or may_hide, f"the archive has only {found} of its commit")
    return found


async def push_branch(scratch: Scratch) -> str:
    if not (await scratch.github.facts(scratch.name)).has_pulls:
        raise Skip("the repository has pull requests disabled")
    push = PushCommit(
        scratch.name,
        scratch.branch,
        base=scratch.head.sha,
        previous="",
        changes=(Change(f"{scratch.group}.md", f"{TEXT}\n".encode()),),
        message=f"{scratch.title} [skip ci]",
        at=int(scratch.github.clock.now()),
    )
    with scratch.creating(scratch.branch_ref):
        await scratch.github.perform(push)
    return ""


async def open_draft(scratch: Scratch) -> str:
    create = CreatePull(scratch.name, scratch.title, TEXT, scratch.branch, scratch.head.branch)
    try:
        pull = await scratch.github.perform(create)
    except Rejected as failure:
        if "draft pull requests are not supported" in failure.text.lower():
            raise Skip("the repository's plan has no drafts, so it cannot get fixes") from None
        raise
    scratch.pull = pull.number
    expect(pull.draft, f"#{pull.number} is not a draft")
    return f"#{pull.number}"


async def find_draft(scratch: Scratch) -> str:
    return await scratch.wait_shown(
        "the draft in the list of pull requests",
        ListPulls(scratch.name),
        lambda listed: any(each.branch == scratch.branch for each in listed.pulls),
    )


async def close_draft(scratch: Scratch) -> str:
    await scratch.github.perform(EditIssue(scratch.name, scratch.pull, open=False))
    read = ReadPull(scratch.name, scratch.pull)
    return await scratch.wait_shown("the draft as closed", read, lambda pull: not pull.open)


async def read_failed_run(scratch: Scratch) -> str:
    perform, run = scratch.github.perform, await find_failed_run(scratch)
    expect(await perform(ReadRun(scratch.name, run.id, run.attempt)), f"run {run.id} is missing")
    jobs = await perform(ListJobs(run))
    if jobs is None:
        raise Mismatch(f"the jobs of run {run.id} are missing")
    job = next((each for each in jobs if each.conclusion in RED and each.has_run), None)
    if job is None:
        raise Skip(f"run {run.id} failed before a job ran, so it has no log")
    log = await perform(AnalyzeLog(scratch.name, job, partial(Analyzer, ())))
    if not isinstance(log, str):
        return f"run {run.id} and its log"
    text = f"cannot read the log of run {run.id}: {log}"
    if scratch.transcript.status in (404, 410):
        raise Skip(text)
    raise Mismatch(text, "Logs come from another host than the API. Check your proxy and firewall.")


async def find_failed_run(scratch: Scratch) -> Run:
    seen = 0
    for number in range(1, RUN_PAGES + 1):
        page = await scratch.github.perform(ListRuns(scratch.name, number))
        if run := next((each for each in page.runs if each.is_red), None):
            return run
        if not page.has_more:
            raise Skip("no run has failed")
        seen += len(page.runs)
    raise Skip(f"none of the newest {seen} runs has failed")


METADATA, CONTENTS, ISSUES = "Metadata: read", "Contents: write", "Issues: write"
PULLS, ACTIONS = "Pull requests: write", "Actions: read"
STEPS = (
    Step("log in", log_in, METADATA),
    Step("read the repository", read_repository, CONTENTS, log_in),
    Step("win a claim", win_claim, CONTENTS, read_repository),
    Step("lose a claim", lose_claim, CONTENTS, win_claim),
    Step("take over a claim", advance_claim, CONTENTS, win_claim),
    Step("create an issue", create_issue, ISSUES, read_repository),
    Step("find the issue", find_issue, ISSUES, create_issue),
    Step("edit the issue", edit_issue, ISSUES, create_issue),
    Step("comment on the issue", add_comment, ISSUES, create_issue),
    Step("close the issue", close_issue, ISSUES, create_issue),
    Step("reopen the issue", reopen_issue, ISSUES, close_issue),
    Step("repeat a conditional request", repeat_request, ISSUES, read_repository),
    Step("read the archive", read_archive, CONTENTS, read_repository),
    Step("push a branch", push_branch, CONTENTS, read_repository),
    Step("open a draft", open_draft, PULLS, push_branch, only_for="fixes"),
    Step("find the draft", find_draft, PULLS, open_draft),
    Step("close the draft", close_draft, PULLS, open_draft),
    Step(
        "read the newest failed run", read_failed_run, ACTIONS, read_repository, only_for="CI and fixes"
    ),
)
