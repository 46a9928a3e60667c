"""The facts that a further round on a branch needs: its files, and the words of people."""

import base64
from collections.abc import Awaitable, Callable, Iterable
from pathlib import PurePosixPath
from typing import Any

import msgspec
from github import Github

from aggregator.base.reason import Reason
from aggregator.github.calls import Call
from aggregator.github.failures import Rejected
from aggregator.pulls.fix import Change
from aggregator.pulls.rounds.revision import Branch, ReadBranch
from aggregator.pulls.rounds.words import ReadEditors, ReadRemark, Remark
from node.github.client import get
from node.github.comments import WireNewComment
from node.github.errors import about_issue
from node.github.repository import Session
from node.pulls.github.files import FETCHED_BYTES, FILE_BYTES, MODES
from node.pulls.github.pushes import EXECUTABLE
from node.pulls.github.trees import Tree, find_changed, find_fork, read_tree

MOST_FILES = 50  # each takes two requests
EDITORS_QUERY = """query($ids: [ID!]!) {
  nodes(ids: $ids) { id ... on Comment { userContentEdits(first: 100) { nodes { editor { login } } } } }
}"""


async def read_branch(session: Session, call: ReadBranch) -> Branch:
    url = (await session.readable(call.repository)).url
    fork = await find_fork(session, call.repository, call.base, call.head)
    old, new = [await read_tree(session, call.repository, each) for each in (fork, call.head)]
    paths = find_changed(old, new)
    sizes = [tree[path].size for tree in (old, new) for path in paths if path in tree]
    if len(paths) > MOST_FILES or sum(size for size in sizes if size <= FILE_BYTES) > FETCHED_BYTES:
        limit = f"{MOST_FILES} files or {FETCHED_BYTES // 2**20} MiB"
        raise Rejected(Reason.REJECTED, f"the branch changes more than {limit}")
    changes, undo, others = list[Change](), list[Change](), list[str]()
    for path in sorted(paths):
        after = await _read_file(session, url, path, new)
        if after and (before := await _read_file(session, url, path, old)):
            changes.append(after)
            undo.append(before)
        else:
            others.append(path)
    start = fork
    if fork != call.base and not others:
        moved = find_changed(old, await read_tree(session, call.repository, call.base))
        # A token may lack the right to push workflows, also as part of a merge.
        has_workflows = any(path.startswith(".github/workflows/") for path in moved)
        if not (has_workflows or moved & paths or moved & _folders(paths) or paths & _folders(moved)):
            start = call.base
    return Branch(call.head, start, start != fork, tuple(changes), tuple(undo), tuple(others))


def _folders(paths: Iterable[str]) -> set[str]:
    return {str(folder) for path in paths for folder in PurePosixPath(path).parents}


async def _read_file(session: Session, url: str, path: str, tree: Tree) -> Change | None:
    """None: it is a link, a submodule, too large, or not UTF-8."""
    entry = tree.get(path)
    if entry is None:
        return Change(path, b"", removed=True)
    if entry.mode not in MODES or entry.size > FILE_BYTES:
        return None
    blob = f"{url}/git/blobs/{entry.sha}"
    content = await session.client.read(lambda g: base64.b64decode(get(g, blob)["content"]))
    try:
        content.decode()
    except UnicodeDecodeError:
        return None
    return Change(path, content, entry.mode == EXECUTABLE)


async def read_remark(session: Session, call: ReadRemark) -> Remark:
    url = f"{(await session.readable(call.repository)).url}/issues/comments/{call.id}"

    def read(g: Github) -> WireNewComment:
        with about_issue(call.number):
            return msgspec.convert(get(g, url), WireNewComment)

    wire = await session.client.read(read)
    is_edited, by_app = (
        wire.updated_at not in (None, wire.created_at),
        bool(wire.performed_via_github_app),
    )
    return Remark(wire.node_id, wire.body or "", is_edited=is_edited, by_app=by_app)


async def read_editors(session: Session, call: ReadEditors) -> dict[str, set[str]] | None:
    """Only GraphQL says who has edited a text."""

    def read(g: Github) -> dict[str, set[str]]:
        _, answer = g.requester.graphql_query(EDITORS_QUERY, {"ids": list(call.node_ids)})
        return {
            text["id"]: {edit["editor"]["login"] if edit["editor"] else "" for edit in edits["nodes"]}
            for text in answer["data"]["nodes"]
            if text and (edits := text.get("userContentEdits"))
        }

    try:
        return await session.client.read(read, resource="graphql")
    except Rejected:
        return None


HANDLERS: dict[type[Call[Any]], Callable[[Session, Any], Awaitable[Any]]] = {
    ReadBranch: read_branch,
    ReadEditors: read_editors,
    ReadRemark: read_remark,
}
