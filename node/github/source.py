"""The names of a repository's files, for links to the source."""

from functools import partial
from urllib.parse import quote

import msgspec
from github import Github, GithubException

from aggregator.github.calls import Head, ReadHead
from aggregator.issues.text.source import ReadTree, Tree, list_refs
from node.github.client import get
from node.github.repository import Session

NO_COMMIT = (404, 422)
TREES = 16  # that are remembered
TREE_AGE = 300.0  # seconds: the issues of one run share an answer


class WireEntry(msgspec.Struct, frozen=True):
    path: str
    type: str


async def read_tree(session: Session, call: ReadTree) -> Tree:
    """Two requests, and one more for each name that a release may have in git."""
    repository = await session.readable(call.repository)
    now, key = session.clock.elapsed(), (repository.id, call.release, call.service)
    if (known := session.trees.get(key)) and now - known[1] < TREE_AGE:
        return known[0]

    def find_commit(ref: str, g: Github) -> str:
        try:
            return get(g, f"{repository.url}/commits/{quote(ref)}", {"per_page": "1"})["sha"]
        except GithubException as error:
            if error.status not in NO_COMMIT:
                raise
            return ""

    def read(g: Github) -> Tree:
        answer = get(g, f"{repository.url}/git/trees/{sha}", {"recursive": "1"})
        entries = msgspec.convert(answer["tree"], list[WireEntry])
        paths = tuple(each.path for each in entries if each.type == "blob")
        return Tree(f"{repository.html_url}/blob/{sha}", paths, sha, is_release=bool(call.release))

    sha = "" if call.release else (await read_head(session, ReadHead(call.repository))).sha
    for ref in list_refs(call.release, call.service):
        sha = sha or await session.client.read(partial(find_commit, ref))
    tree = await (session.client.read(read) if sha else read_tree(session, ReadTree(call.repository)))
    session.trees.pop(key, None)
    session.trees[key] = tree, now
    if len(session.trees) > TREES:
        del session.trees[next(iter(session.trees))]
    return tree


async def read_head(session: Session, call: ReadHead) -> Head:
    repository = await session.readable(call.repository)

    def read(_: Github) -> Head:
        branch = repository.default_branch
        return Head(branch, repository.get_git_ref(f"heads/{branch}").object.sha)

    return await session.client.read(read)
