"""Put one change on a branch of ours, without force.

`git rebase` drops merge commits with all that they change. So if the branch lacks its base, a merge of the base comes
first, and the change is an ordinary commit on top of it.
"""

from typing import Any
from urllib.parse import quote, urlsplit

from github import Github, GithubException, UnknownObjectException
from github.Repository import Repository

from aggregator.base.reason import Reason
from aggregator.base.text import rfc3339
from aggregator.github.failures import Rejected, Unsure
from aggregator.pulls.calls import PushCommit
from node.github.claims import AUTHOR, create_object
from node.github.client import get, send
from node.github.errors import says, text_of
from node.github.repository import PUBLISHING_AGE, Session
from node.github.token import TokenKind
from node.pulls.github.files import prepare_changes
from node.pulls.github.trees import find_changed, find_fork, read_tree

EXECUTABLE, FILE = "100755", "100644"
MERGE_MESSAGE = "Merge the base branch"
RULES = ("reference update failed", "rule violation", "protected branch")  # in a 422


async def push_commit(session: Session, call: PushCommit) -> str:
    """Base, trees, commits, branch. Only the last request changes anything, and GitHub does it atomically."""
    repository = await session.writable(call.repository, PUBLISHING_AGE)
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
    earlier = await _list_earlier_changes(session, call)
    people = await _name_people(session, rfc3339(call.at))

    def create_tree(g: Github, entries: list[dict[str, Any]]) -> str:
        return create_object(g, repository, "trees", {"base_tree": base_tree, "tree": entries})

    def create_commit(g: Github, message: str, tree: str, *parents: str) -> str:
        commit = {"message": message, "tree": tree, "parents": list(parents), **people}
        return create_object(g, repository, "commits", commit)

    def create(g: Github) -> str:
        tree, parent = create_tree(g, files), call.previous or call.base
        if call.previous and repository.get_git_commit(call.previous).tree.sha == tree:
            return call.previous
        if earlier is not None:
            merged = create_tree(g, earlier) if earlier else base_tree
            parent = create_commit(g, MERGE_MESSAGE, merged, call.previous, call.base)
        # It is empty if a fixer tries the same change on a newer base. It then only records that attempt.
        return create_commit(g, call.message, tree, parent)

    try:
        sha = await session.client.read(create)
        if sha == call.previous:
            return sha
        return await session.publish(
            call.repository, call.action, lambda g: _move_branch(g, repository, call, sha)
        )
    except Rejected as failure:
        is_denied = failure.reason in (Reason.FORBIDDEN, Reason.REPOSITORY_MISSING)
        if is_denied and any(each.path.startswith(".github/workflows/") for each in call.changes):
            text = "the token may not change workflow files; run aggregator doctor"
            raise Rejected(Reason.REJECTED, text) from None
        raise


async def _name_people(session: Session, date: str) -> dict[str, dict[str, str]]:
    """CLA and preview services look up the account of the author. We know our commits by their committer."""
    if session.client.token.kind in (TokenKind.APP, TokenKind.INSTALLATION):
        return {}  # GitHub then makes the app the author, and signs the commit
    committer = {**AUTHOR, "date": date}
    try:
        author = await session.client.read(_read_author)
    except Rejected as failure:
        if failure.reason is not Reason.FORBIDDEN:
            raise
        return {
            "committer": committer
        }  # an app's token without the usual prefix; GitHub adds the author
    return {"author": {**author, "date": date}, "committer": committer}


def _read_author(g: Github) -> dict[str, str]:
    user = get(g, "/user")
    domain = find_noreply_domain(g.requester.base_url)
    return {"name": user["login"], "email": f"{user['id']}+{user['login']}@{domain}"}


def find_noreply_domain(api_url: str) -> str:
    host = urlsplit(api_url).hostname or ""
    if host.endswith(".ghe.com"):
        return f"users.noreply.{host.removeprefix('api.')}"
    is_own_server = api_url.rstrip("/").endswith("/api/v3")
    return f"users.noreply.{host if is_own_server else 'github.com'}"


async def _list_earlier_changes(session: Session, call: PushCommit) -> list[dict[str, Any]] | None:
    """The entries that turn the tree of the base into that of the merge. None: the branch needs no merge.

    If both sides have changed a file, the merge takes that of the branch. The commit on top starts from the base,
    so it brings the other side back.
    """
    if call.previous in ("", call.base):
        return None
    fork = await find_fork(session, call.repository, call.base, call.previous)
    if fork == call.base:
        return None
    old, ours, base = [
        await read_tree(session, call.repository, each) for each in (fork, call.previous, call.base)
    ]
    return [
        {"path": path, "type": "blob", "mode": ours[path].mode, "sha": ours[path].sha}
        if path in ours
        else {"path": path, "type": "blob", "mode": FILE, "sha": None}
        for path in sorted(find_changed(old, ours) & find_changed(base, ours))
    ]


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
        if not _is_same(g, repository, head, sha):
            raise Rejected(Reason.BRANCH_TAKEN, call.branch) from None
        return head
    return sha


def _is_same(g: Github, repository: Repository, one: str, other: str, depth: int = 2) -> bool:
    """Whether two commits differ only in their dates, and in those of the merges below them."""
    if one == other or not depth:
        return one == other
    first, second = (get(g, f"{repository.url}/git/commits/{sha}") for sha in (one, other))
    return _content(first) == _content(second) and all(
        _is_same(g, repository, left["sha"], right["sha"], depth - 1)
        for left, right in zip(first["parents"], second["parents"], strict=True)
    )


def _content(commit: dict[str, Any]) -> tuple[object, ...]:
    return commit["tree"], len(commit["parents"]), commit["message"], commit["committer"]["email"]
