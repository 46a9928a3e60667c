"""The commit that merged a fix, and its files. Each function carries out the call that has its name."""

import base64
from collections.abc import Awaitable, Callable
from typing import Any

from github import Github

from aggregator.base.reason import Reason
from aggregator.github.calls import Call
from aggregator.github.failures import Rejected
from aggregator.pulls.following.merges import (
    GitCommit,
    ListPullCommits,
    ListTreeFiles,
    ReadBlob,
    ReadCommit,
    TreeFile,
)
from node.github.client import PER_PAGE, get
from node.github.errors import about_issue
from node.github.repository import Session
from node.pulls.github.files import list_tree

FOLDER = "040000"  # mode


def commit_of(data: dict[str, Any]) -> GitCommit:
    inner = data.get("commit", data)
    identity = (inner["author"]["email"], inner["author"]["date"], inner["message"].strip())
    return GitCommit(data["sha"], tuple(each["sha"] for each in data["parents"]), identity)


async def read_commit(session: Session, call: ReadCommit) -> GitCommit:
    url = f"{(await session.readable(call.repository)).url}/git/commits/{call.sha}"
    try:
        return await session.client.read(lambda g: commit_of(get(g, url)))
    except Rejected as failure:
        if failure.reason is not Reason.REPOSITORY_MISSING:
            raise
        raise Rejected(Reason.REJECTED, f"GitHub does not have the commit {call.sha}") from None


async def list_pull_commits(session: Session, call: ListPullCommits) -> tuple[GitCommit, ...]:
    url = f"{(await session.readable(call.repository)).url}/pulls/{call.number}/commits"

    def read(g: Github) -> tuple[GitCommit, ...]:
        with about_issue(call.number):
            return tuple(map(commit_of, get(g, url, {"per_page": PER_PAGE})))

    commits = await session.client.read(read)
    if len(commits) >= PER_PAGE:
        raise Rejected(Reason.REJECTED, f"the pull request has {PER_PAGE} commits or more")
    return commits


async def list_tree_files(session: Session, call: ListTreeFiles) -> dict[str, TreeFile]:
    _, entries = await list_tree(session, call.repository, call.commit)
    return {
        each.path: TreeFile(each.mode, each.sha, each.size) for each in entries if each.mode != FOLDER
    }


async def read_blob(session: Session, call: ReadBlob) -> bytes:
    url = f"{(await session.readable(call.repository)).url}/git/blobs/{call.sha}"
    return await session.client.read(lambda g: base64.b64decode(get(g, url)["content"]))


HANDLERS: dict[type[Call[Any]], Callable[[Session, Any], Awaitable[Any]]] = {
    ReadCommit: read_commit,
    ListPullCommits: list_pull_commits,
    ListTreeFiles: list_tree_files,
    ReadBlob: read_blob,
}
