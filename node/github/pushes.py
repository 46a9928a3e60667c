"""Put one commit on a branch of ours, without force."""

from typing import Any
from urllib.parse import quote

from github import Github, GithubException, UnknownObjectException
from github.Repository import Repository

from aggregator.github import Rejected, Unsure
from aggregator.pulls.calls import (
    PushCommit,
)
from aggregator.reason import Reason
from aggregator.text import rfc3339
from node.github.claims import AUTHOR, create_object
from node.github.client import get, send
from node.github.errors import says, text_of
from node.github.files import prepare_changes
from node.github.repository import Session
from node.github.token import TokenKind

EXECUTABLE, FILE = "100755", "100644"
RULES = ("reference update failed", "rule violation", "protected branch")  # in a 422


async def push_commit(session: Session, call: PushCommit) -> str:
    """Base, tree, commit, branch. Only the last request changes anything, and GitHub does it atomically."""
    repository = await session.writable(call.repository)
    base_tree, changes = await prepare_changes(session, call)
    files = [
        {
            "path": change.path,
            "mode": EXECUTABLE if change.executable else FILE,
            "type": "blob",
            **({"sha": None} if change.removed else {"content": change.content.decode()}),
        }
        for change in changes
    ]
    author = {**AUTHOR, "date": rfc3339(call.at)}
    commit: dict[str, Any] = {
        "message": call.message,
        "parents": list(dict.fromkeys(filter(None, (call.previous, call.base)))),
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
