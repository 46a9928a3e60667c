"""Trees: built in a throw-away index file, which gives git's own rules for paths, modes and nesting.

Files with plain names are added without git, because that would take three processes for each commit."""

from __future__ import annotations

import re
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.github.git.commits import read_commit
from tests.github.git.store import GitError, Store

FILE = "100644"
DIRECTORY = "040000"
MODES = {FILE: "blob", "100755": "blob", "120000": "blob", DIRECTORY: "tree", "160000": "commit"}
PLAIN_PATH = re.compile(r"(?:(?:\.github|[A-Za-z0-9_][A-Za-z0-9_.-]*)/)*[A-Za-z0-9_][A-Za-z0-9_.-]*")
_TREE_LINE = re.compile(rb"(\d+) ([^\0]+)\0(.{20})", re.DOTALL)


@dataclass(frozen=True)
class Entry:
    """One line of a tree; `path` is relative to the root of the listing. A sha of None deletes the path."""

    path: str
    mode: str
    sha: str | None
    size: int | None = None

    @property
    def kind(self) -> str:
        return MODES.get(self.mode, "blob")


class NoSuchPath(Exception):
    """A deletion names a path that the base tree does not have."""


async def build_tree(store: Store, base: str | None, entries: Sequence[Entry]) -> str:
    """The sha of `base` with `entries` put over it. Raises NoSuchPath, or GitError for paths that git refuses."""
    if base and (commit := await read_commit(store, base)):
        base = commit.tree
    if await _are_plain_files(store, base, entries):
        for entry in entries:
            base = await _add_file(store, base, entry.path.encode(), entry)
        return str(base)
    return await build_with_git(store, base, entries)


async def _are_plain_files(store: Store, base: str | None, entries: Sequence[Entry]) -> bool:
    for entry in entries:
        is_plain = entry.mode in (FILE, "100755") and PLAIN_PATH.fullmatch(entry.path)
        if not (is_plain and await _is_sha_of(store, entry.sha, "blob")):
            return False
    return bool(entries) and (base is None or await _is_sha_of(store, base, "tree"))


async def _is_sha_of(store: Store, sha: str | None, kind: str) -> bool:
    return sha is not None and len(sha) == 40 and await store.kind(sha) == kind


async def _add_file(store: Store, tree: str | None, path: bytes, file: Entry) -> str:
    """Returns the new tree. A file replaces a directory of the same name, and a directory replaces a file."""
    found = await store.read(tree) if tree else None
    lines = {name: (mode, sha) for mode, name, sha in _TREE_LINE.findall(found[1] if found else b"")}
    name, _, rest = path.partition(b"/")
    if rest:
        mode, sha = lines.get(name, (b"", b""))
        inner = await _add_file(store, sha.hex() if mode == b"40000" else None, rest, file)
        lines[name] = b"40000", bytes.fromhex(inner)
    else:
        lines[name] = file.mode.encode(), bytes.fromhex(str(file.sha))
    # Git sorts a directory as if its name ended with a slash.
    names = sorted(lines, key=lambda each: each + b"/" * (lines[each][0] == b"40000"))
    text = b"".join(b"%s %s\0%s" % (lines[each][0], each, lines[each][1]) for each in names)
    return await store.write("tree", text)


async def build_with_git(store: Store, base: str | None, entries: Sequence[Entry]) -> str:
    with tempfile.TemporaryDirectory(prefix="index-", dir=store.path) as directory:
        index = str(Path(directory) / "index")
        await store.run("read-tree", base if base else "--empty", index=index)
        files = [entry for entry in entries if entry.sha and entry.kind != "tree"]
        # Deletions first: a path may be deleted where a file of the same set makes it a folder.
        for entry in entries:
            if entry.sha is None:
                await _delete(store, index, entry.path)
            elif entry.kind == "tree":
                await _clear(store, index, entry.path)
                await store.run("read-tree", f"--prefix={entry.path}/", entry.sha, index=index)
        lines = "".join(f"{entry.mode} {entry.sha} 0\t{entry.path}\0" for entry in files)
        await store.run(
            "update-index", "--add", "--replace", "-z", "--index-info", data=lines.encode(), index=index
        )
        return await store.line("write-tree", index=index)


async def _paths(store: Store, index: str, path: str) -> list[str]:
    """Files of the index at `path` or below it."""
    listed = (await store.run("ls-files", "-z", index=index)).decode(errors="replace").split("\0")
    return [name for name in listed if name == path or name.startswith(f"{path}/")]


async def _delete(store: Store, index: str, path: str) -> None:
    if not await _clear(store, index, path):
        raise NoSuchPath(path)


async def _clear(store: Store, index: str, path: str) -> bool:
    paths = await _paths(store, index, path)
    lines = "".join(f"0 {'0' * 40}\t{name}\0" for name in paths)
    await store.run("update-index", "-z", "--index-info", data=lines.encode(), index=index)
    return bool(paths)


async def list_tree(store: Store, treeish: str, recursive: bool = False) -> list[Entry]:
    """The entries of a tree; with `recursive` also those of the trees below it."""
    command = "ls-tree -z -l -r -t" if recursive else "ls-tree -z -l"
    output = (await store.examine_trees(command, treeish)).decode(errors="replace")
    return [_parse(line) for line in output.split("\0") if line]


def _parse(line: str) -> Entry:
    head, _, path = line.partition("\t")
    mode, _kind, sha, size = head.split()
    return Entry(path, mode, sha, None if size == "-" else int(size))


async def find_path(store: Store, treeish: str, path: str) -> Entry | None:
    """The entry at `path` below a commit or tree. The root itself is a directory."""
    clean = path.strip("/")
    if not clean:
        return Entry("", DIRECTORY, await store.line("rev-parse", "--verify", f"{treeish}^{{tree}}"))
    try:
        output = await store.examine_trees("ls-tree -z -l", treeish, path=clean)
    except GitError:  # The path leads out of the repository.
        return None
    lines = output.decode(errors="replace").split("\0")
    return next((_parse(line) for line in lines if line), None)
