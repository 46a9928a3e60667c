"""Pull requests, their branches and checks, and the files of a commit.

Each function carries out the call that has its name.
"""

import os
import re
import time
from collections.abc import Callable
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import quote

import msgspec
import requests
import trio
from github import Github, GithubException, UnknownObjectException
from msgspec.structs import replace

from aggregator.github import NotSent, ReadRights, Rejected, Unsure
from aggregator.issues.listing import INSIDERS
from aggregator.pulls.calls import (
    BRANCHES,
    AddLabels,
    AssignCopilot,
    CreatePull,
    Head,
    ListFiles,
    ListOwnCommits,
    ListPulls,
    MarkReady,
    OwnCommit,
    Pull,
    Pulls,
    PushCommit,
    ReadChecks,
    ReadHead,
    ReadPull,
    RemoveLabel,
    UnassignCopilot,
)
from aggregator.reason import Reason
from aggregator.text import rfc3339
from node.github.claims import AUTHOR, create_object
from node.github.client import PER_PAGE, TIMEOUT, get, send
from node.github.errors import about_issue, says
from node.github.files import check_base, restore_archive
from node.github.issues import NEWEST_FIRST, WireUser, change_part, read_page
from node.github.repository import Session, read_rights

T = TypeVar("T")

ARCHIVE_BYTES = 512 * 2**20
DOWNLOAD_SECONDS = 300.0
EXECUTABLE, FILE = "100755", "100644"
# GitHub takes only the first name in requests, and mostly shows the second one.
COPILOT_BOT = "copilot-swe-agent[bot]"
COPILOT_LOGINS = (COPILOT_BOT, "Copilot")
CLOSES = re.compile(r"\b(?:fixes|closes|resolves) [\w./-]{0,140}#(\d{1,9})\b", re.IGNORECASE)


class WireRepository(msgspec.Struct, frozen=True):
    full_name: str


class WireBranch(msgspec.Struct, frozen=True):
    ref: str
    sha: str
    repo: WireRepository | None = None  # None: the fork was deleted


class WirePull(msgspec.Struct, frozen=True):
    number: int
    node_id: str
    state: str
    head: WireBranch
    base: WireBranch
    created_at: datetime
    body: str | None = None
    draft: bool = False
    user: WireUser | None = None
    author_association: str = "NONE"
    closed_at: datetime | None = None
    merged_at: datetime | None = None


def pull_of(wire: WirePull) -> Pull:
    here = wire.head.repo is not None and wire.head.repo == wire.base.repo
    author = wire.user.login if wire.user else "ghost"  # GitHub's name for a deleted account
    by_copilot = here and author in COPILOT_LOGINS
    by_member = wire.author_association in INSIDERS
    return Pull(
        number=wire.number,
        node_id=wire.node_id,
        branch=wire.head.ref if here else "",
        head=wire.head.sha,
        open=wire.state == "open",
        draft=wire.draft,
        merged=wire.merged_at is not None,
        created_at=wire.created_at.timestamp(),
        closed_at=wire.closed_at.timestamp() if wire.closed_at else 0.0,
        copilot_fixes=tuple(map(int, CLOSES.findall(wire.body or ""))) if by_copilot else (),
        outsider="" if by_member or by_copilot or author.endswith("[bot]") else author,
        member=author if by_member else "",
    )


async def check_member(session: Session, repository: str, pull: Pull) -> Pull:
    """A member without triage access counts as an outsider. This asks GitHub only about our own branches."""
    if not pull.member or not pull.branch.startswith(BRANCHES):
        return pull
    rights = await read_rights(session, ReadRights(repository, pull.member))
    return pull if rights.triage else replace(pull, outsider=pull.member)


async def read_head(session: Session, call: ReadHead) -> Head:
    repository = await session.readable(call.repository)

    def read(_: Github) -> Head:
        branch = repository.default_branch
        return Head(branch, repository.get_git_ref(f"heads/{branch}").object.sha)

    return await session.client.read(read)


async def list_pulls(session: Session, call: ListPulls) -> Pulls:
    repository = await session.readable(call.repository)
    query = {**NEWEST_FIRST, "per_page": str(PER_PAGE)}

    def convert(text: str) -> list[Pull]:
        return [pull_of(wire) for wire in msgspec.json.decode(text, type=list[WirePull])]

    page = await read_page(session.client, f"{repository.url}/pulls", query, convert)
    pulls = [await check_member(session, call.repository, pull) for pull in page.items]
    return Pulls(tuple(pulls), page.at)


async def read_pull(session: Session, call: ReadPull) -> Pull:
    pull = await _read_part(session, call, "", lambda data: pull_of(msgspec.convert(data, WirePull)))
    return await check_member(session, call.repository, pull)


async def list_own_commits(session: Session, call: ListOwnCommits) -> tuple[OwnCommit, ...]:
    def convert(data: Any) -> tuple[OwnCommit, ...]:
        # A person who amends our commit becomes its committer, but not its author.
        own = (each for each in data if each["commit"]["committer"]["email"] == AUTHOR["email"])
        return tuple(OwnCommit(each["sha"], each["commit"]["message"]) for each in own)

    return await _read_part(session, call, "/commits", convert)


async def list_files(session: Session, call: ListFiles) -> tuple[str, ...]:
    return await _read_part(session, call, "/files", lambda data: tuple(f["filename"] for f in data))


async def _read_part(
    session: Session, call: ReadPull | ListOwnCommits | ListFiles, part: str, convert: Callable[[Any], T]
) -> T:
    repository = await session.readable(call.repository)
    url = f"{repository.url}/pulls/{call.number}{part}"

    def read(g: Github) -> T:
        with about_issue(call.number):
            data = get(g, url)
        return convert(data)

    return await session.client.read(read)


async def read_checks(session: Session, call: ReadChecks) -> tuple[str, ...]:
    """Two requests. GitHub has two kinds of checks: check suites, and the older statuses.

    A fine-grained token cannot read check suites, so the workflow runs of GitHub Actions must do.
    """
    repository = await session.readable(call.repository)
    commit = f"{repository.url}/commits/{call.sha}"
    page = {"per_page": PER_PAGE}

    def read(g: Github) -> tuple[str, ...]:
        try:
            data = get(g, f"{commit}/check-suites", page)
            # Apps that never check anything have an empty suite, which stays queued for ever.
            suites = [each for each in data["check_suites"] if _reports(each)]
        except GithubException as error:
            if not says(error, 403, "not accessible"):
                raise
            query = {"head_sha": call.sha, **page}
            url = f"{repository.url}/actions/runs"
            data = get(g, url, query)
            suites = data["workflow_runs"]
        status = get(g, f"{commit}/status", page)
        return (
            *(str(each["conclusion"] or "pending") for each in suites),
            *(str(each["state"]) for each in status["statuses"]),
        )

    return await session.client.read(read)


def _reports(suite: dict[str, Any]) -> bool:
    app: dict[str, Any] = suite.get("app") or {}
    waits = suite["conclusion"] is None and not suite.get("latest_check_runs_count")
    return not waits or app.get("slug") == "github-actions"


async def push_commit(session: Session, call: PushCommit) -> str:
    """Base, tree, commit, branch. Only the last request changes anything, and GitHub does it atomically."""
    repository = await session.writable(call.repository)
    base_tree = await check_base(session, call.repository, call.base, dict(call.originals))
    files = [
        {
            "path": change.path,
            "mode": EXECUTABLE if change.executable else FILE,
            "type": "blob",
            "content": change.content.decode(),
        }
        for change in call.changes
    ]
    author = {**AUTHOR, "date": rfc3339(call.at)}
    commit: dict[str, Any] = {
        "message": call.message,
        "parents": [call.previous, call.base] if call.previous else [call.base],
        "author": author,
        "committer": author,
    }

    def create(g: Github) -> str:
        tree = create_object(g, repository, "trees", {"base_tree": base_tree, "tree": files})
        if call.previous and repository.get_git_commit(call.previous).tree.sha == tree:
            return call.previous
        return create_object(g, repository, "commits", {**commit, "tree": tree})

    sha = await session.client.read(create)
    if sha == call.previous:
        return sha

    def move(g: Github) -> None:
        try:
            if call.previous:
                url = f"{repository.url}/git/refs/heads/{quote(call.branch)}"
                send(g, "PATCH", url, {"sha": sha, "force": False})
            else:
                repository.create_git_ref(f"refs/heads/{call.branch}", sha)
        except GithubException as error:
            if not says(error, 422, "reference") and not says(error, 422, "not a fast forward"):
                raise
            try:
                head = repository.get_git_ref(f"heads/{call.branch}").object.sha
            except UnknownObjectException:  # a read may lag
                raise Unsure(Reason.GITHUB_AWAY, f"cannot read the branch {call.branch}") from None
            # an earlier try may have done it, and its answer was lost
            if head != sha:
                raise Rejected(Reason.BRANCH_TAKEN, call.branch) from None

    await session.client.write("push commit", move)
    return sha


async def create_pull(session: Session, call: CreatePull) -> Pull:
    repository = await session.writable(call.repository)
    url = f"{repository.url}/pulls"

    def create(g: Github) -> Pull:
        content = {"title": call.title, "body": call.body, "head": call.branch, "base": call.base}
        try:
            data = send(g, "POST", url, {**content, "draft": True})
        except GithubException as error:
            if not says(error, 422, "already exists"):
                raise
            # GitHub ignores a branch without its owner, and lists everything
            query = {"head": f"{repository.owner.login}:{call.branch}", "base": call.base}
            data, *_ = get(g, url, query)
        return pull_of(msgspec.convert(data, WirePull))

    pull = await session.client.write("create pull request", create)
    return await check_member(session, call.repository, pull)


async def add_labels(session: Session, call: AddLabels) -> None:
    await change_part(session, call, "POST", "labels", {"labels": list(call.labels)})


async def remove_label(session: Session, call: RemoveLabel) -> None:
    repository = await session.writable(call.repository)
    url = f"{repository.url}/issues/{call.number}/labels/{quote(call.label)}"

    def remove(g: Github) -> None:
        with about_issue(call.number):
            try:
                send(g, "DELETE", url)
            except GithubException as error:
                if error.status != 404:
                    raise

    await session.client.write(call.action, remove)


async def mark_ready(session: Session, call: MarkReady) -> None:
    await session.writable(call.repository)

    def mark(g: Github) -> None:
        g.requester.graphql_named_mutation(
            "markPullRequestReadyForReview",
            {"pullRequestId": call.node_id},
            "pullRequest { isDraft }",
        )

    await session.client.write("mark ready for review", mark)


async def assign_copilot(session: Session, call: AssignCopilot) -> bool:
    repository = await session.writable(call.repository)
    url = f"{repository.url}/issues/{call.number}/assignees"
    options = {"target_repo": repository.full_name, "custom_instructions": call.instructions}
    content = {"assignees": [COPILOT_BOT], "agent_assignment": options}

    def assign(g: Github) -> bool:
        with about_issue(call.number):
            issue = send(g, "POST", url, content)
        return any(user["login"] in COPILOT_LOGINS for user in issue["assignees"])

    return await session.client.write(call.action, assign)


async def unassign_copilot(session: Session, call: UnassignCopilot) -> None:
    await change_part(session, call, "DELETE", "assignees", {"assignees": [COPILOT_BOT]})


async def download_archive(session: Session, name: str, sha: str, path: Path) -> None:
    """Write the files of one commit to `path`, as GitHub packs them: a compressed tar file with mode 0600.

    GitHub redirects to another host, which must not get the token. Raises NotSent, and Rejected if it is too large.
    """
    repository = await session.readable(name)

    def ask(g: Github) -> str:
        url = f"{repository.url}/tarball/{sha}"
        status, headers, _ = g.requester.requestJson("GET", url)
        if status != 302:
            raise g.requester.createException(status, headers, {"message": "no archive"})
        return str(headers["location"])

    location = await session.client.read(ask)
    # The other calls to GitHub need not wait for it. If this is cancelled, the thread ends by itself.
    await trio.to_thread.run_sync(_download, location, path, abandon_on_cancel=True)
    await restore_archive(session, name, sha, path)


def _download(location: str, path: Path) -> None:
    """Raises NotSent and Rejected."""
    size, end = 0, time.monotonic() + DOWNLOAD_SECONDS
    private = partial(os.open, mode=0o600)
    get = partial(requests.get, stream=True, timeout=TIMEOUT, auth=_no_login)
    try:
        with open(path, "xb", opener=private) as file, get(location) as answer:
            answer.raise_for_status()
            for part in answer.iter_content(2**20):
                size += len(part)
                if size > ARCHIVE_BYTES:
                    text = f"the repository is larger than {ARCHIVE_BYTES:,} bytes"
                    raise Rejected(Reason.REJECTED, text)
                if time.monotonic() > end:
                    raise NotSent(Reason.GITHUB_AWAY, "downloading the repository took too long")
                file.write(part)
    except requests.RequestException as error:
        text = f"could not download the repository ({type(error).__name__})"
        raise NotSent(Reason.GITHUB_AWAY, text) from None


def _no_login(request: requests.PreparedRequest) -> requests.PreparedRequest:
    """Else `requests` would look for a login in ~/.netrc."""
    return request
