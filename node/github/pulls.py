"""Pull requests, their branches, and the files of a commit.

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
from github.Repository import Repository
from msgspec.structs import replace

from aggregator.github import NotSent, ReadRights, Rejected, Unsure
from aggregator.issues.listing import INSIDERS
from aggregator.pulls.calls import (
    BRANCHES,
    PULLS_OFF,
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
    ReadHead,
    ReadPull,
    RemoveLabel,
    RequestReview,
    UnassignCopilot,
)
from aggregator.pulls.propose import FIXER
from aggregator.reason import Reason
from aggregator.text import rfc3339
from node.github.claims import AUTHOR, create_object
from node.github.client import PER_PAGE, TIMEOUT, get, send
from node.github.errors import about_issue, says, text_of
from node.github.files import check_base, restore_archive
from node.github.issues import NEWEST_FIRST, WireUser, change_part, read_page
from node.github.repository import RepositoryFacts, Session, read_rights
from node.github.token import TokenKind

T = TypeVar("T")

ARCHIVE_BYTES = 512 * 2**20
DOWNLOAD_SECONDS = 300.0
EXECUTABLE, FILE = "100755", "100644"
# GitHub takes only the first name in requests, and mostly shows the second one.
COPILOT_BOT = "copilot-swe-agent[bot]"
COPILOT_LOGINS = (COPILOT_BOT, "Copilot")
REVIEWER = "copilot-pull-request-reviewer[bot]"
SIGNER = "noreply@github.com"  # the committer of the commits that GitHub signs
RULES = ("reference update failed", "rule violation", "protected branch")  # in a 422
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
    title: str = ""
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
        by_copilot=by_copilot,
        unfinished=by_copilot and wire.title.startswith("[WIP]"),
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

    try:
        page = await read_page(session.client, f"{repository.url}/pulls", query, convert)
    except Rejected:  # a bare 404 if they are off
        if RepositoryFacts.read(await session.readable(call.repository, 0.0)).has_pulls:
            raise
        raise Rejected(Reason.REJECTED, PULLS_OFF) from None
    pulls = [await check_member(session, call.repository, pull) for pull in page.items]
    return Pulls(tuple(pulls), page.at)


async def read_pull(session: Session, call: ReadPull) -> Pull:
    pull = await _read_part(session, call, "", lambda data: pull_of(msgspec.convert(data, WirePull)))
    return await check_member(session, call.repository, pull)


async def list_own_commits(session: Session, call: ListOwnCommits) -> tuple[OwnCommit, ...]:
    def convert(data: Any) -> tuple[OwnCommit, ...]:
        own = (each for each in data if _is_own(each["commit"]))
        return tuple(OwnCommit(each["sha"], each["commit"]["message"]) for each in own)

    return await _read_part(session, call, "/commits", convert)


def _is_own(commit: dict[str, Any]) -> bool:
    """A person who amends our commit becomes its committer, but not its author."""
    committer = commit["committer"]["email"]
    by_app = committer == SIGNER and commit["author"]["name"].endswith("[bot]")
    return bool(FIXER.search(commit["message"])) if by_app else committer == AUTHOR["email"]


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
    }
    # GitHub signs the commit of an app, unless it names an author or a committer.
    if session.client.token.kind not in (TokenKind.APP, TokenKind.INSTALLATION):
        commit |= {"author": author, "committer": author}

    def create(g: Github) -> str:
        tree = create_object(g, repository, "trees", {"base_tree": base_tree, "tree": files})
        if call.previous and repository.get_git_commit(call.previous).tree.sha == tree:
            return call.previous
        return create_object(g, repository, "commits", {**commit, "tree": tree})

    try:
        sha = await session.client.read(create)
        if sha == call.previous:
            return sha
        return await session.client.write(call.action, lambda g: _move_branch(g, repository, call, sha))
    except Rejected as failure:
        is_denied = failure.reason in (Reason.FORBIDDEN, Reason.REPOSITORY_MISSING)
        if is_denied and any(each.path.startswith(".github/workflows/") for each in call.changes):
            text = "the token may not change workflow files; run aggregator doctor"
            raise Rejected(Reason.REJECTED, text) from None
        raise


def _move_branch(g: Github, repository: Repository, call: PushCommit, sha: str) -> str:
    """Returns our commit at its head. An earlier try may have put it there, with a date that GitHub chose."""
    try:
        if call.previous:
            url = f"{repository.url}/git/refs/heads/{quote(call.branch)}"
            send(g, "PATCH", url, {"sha": sha, "force": False})
        else:
            repository.create_git_ref(f"refs/heads/{call.branch}", sha)
    except GithubException as error:
        if any(says(error, 422, words) for words in RULES):
            folder = call.branch.rpartition("/")[0]
            text = f"a branch rule forbids the push; allow branches in {folder}/ ({text_of(error)})"
            raise Rejected(Reason.REJECTED, text) from None
        if not says(error, 422, "already exists") and not says(error, 422, "not a fast forward"):
            raise
        try:
            head = repository.get_git_ref(f"heads/{call.branch}").object.sha
        except UnknownObjectException:  # a read may lag
            raise Unsure(Reason.GITHUB_AWAY, f"cannot read the branch {call.branch}") from None
        if head != sha and _content(g, repository, head) != _content(g, repository, sha):
            raise Rejected(Reason.BRANCH_TAKEN, call.branch) from None
        return head
    return sha


def _content(g: Github, repository: Repository, sha: str) -> tuple[object, ...]:
    commit = get(g, f"{repository.url}/git/commits/{sha}")
    return commit["tree"], commit["parents"], commit["message"], commit["committer"]["email"]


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


async def request_review(session: Session, call: RequestReview) -> None:
    repository = await session.writable(call.repository)
    url = f"{repository.url}/pulls/{call.number}/requested_reviewers"
    try:
        await session.client.write(
            call.action, lambda g: send(g, "POST", url, {"reviewers": [REVIEWER]})
        )
    except Rejected as failure:
        text = f"Copilot cannot review #{call.number}; the token's account needs a Copilot plan ({failure.text})"
        raise Rejected(Reason.REJECTED, text) from None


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
    await trio.to_thread.run_sync(
        _download, location, path, abandon_on_cancel=True, limiter=session.downloads
    )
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
