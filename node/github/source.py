"""The names of a repository's files, for links to the source."""

import msgspec
from github import Github

from aggregator.github import Head, ReadHead
from aggregator.issues.text.source import ReadTree, Tree
from node.github.client import get
from node.github.repository import Session

TREE_AGE = 300.0  # seconds: the issues of one run share an answer


class WireEntry(msgspec.Struct, frozen=True):
    path: str
    type: str


async def read_tree(session: Session, call: ReadTree) -> Tree:
    """Two requests."""
    repository = await session.readable(call.repository)
    now, known = session.clock.elapsed(), session.trees.get(repository.id)
    if known and now - known[1] < TREE_AGE:
        return known[0]
    head = await read_head(session, ReadHead(call.repository))

    def read(g: Github) -> Tree:
        answer = get(g, f"{repository.url}/git/trees/{head.sha}", {"recursive": "1"})
        entries = msgspec.convert(answer["tree"], list[WireEntry])
        paths = tuple(each.path for each in entries if each.type == "blob")
        return Tree(f"{repository.html_url}/blob/{head.sha}", paths)

    tree = await session.client.read(read)
    session.trees[repository.id] = tree, now
    return tree


async def read_head(session: Session, call: ReadHead) -> Head:
    repository = await session.readable(call.repository)

    def read(_: Github) -> Head:
        branch = repository.default_branch
        return Head(branch, repository.get_git_ref(f"heads/{branch}").object.sha)

    return await session.client.read(read)
