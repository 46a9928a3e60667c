"""Compares the files of commits."""

from node.github.client import get
from node.github.repository import Session
from node.pulls.github.files import TreeEntry, list_tree

FOLDER = "040000"

Tree = dict[str, TreeEntry]  # by path, without folders


async def read_tree(session: Session, repository: str, commit: str) -> Tree:
    _, entries = await list_tree(session, repository, commit)
    return {each.path: each for each in entries if each.mode != FOLDER}


async def find_fork(session: Session, repository: str, base: str, head: str) -> str:
    """The newest commit that both have in their history."""
    url = f"{(await session.readable(repository)).url}/compare/{base}...{head}"
    return await session.client.read(lambda g: get(g, url, {"per_page": 1})["merge_base_commit"]["sha"])


def find_changed(old: Tree, new: Tree) -> set[str]:
    return {path for path in old.keys() | new.keys() if old.get(path) != new.get(path)}


async def find_parent_of_change(session: Session, repository: str, commit: str, path: str = "") -> str:
    """Returns the commit before the last change of `path`, or of any file. It is empty if there is none."""
    url = f"{(await session.readable(repository)).url}/commits"
    query = {"sha": commit, "per_page": 1} | ({"path": path} if path else {})
    listed = await session.client.read(lambda g: get(g, url, query))
    return listed[0]["parents"][0]["sha"] if listed and listed[0]["parents"] else ""
