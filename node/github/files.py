"""The real files of a commit, and their earlier texts.

GitHub's archive is not the repository: `export-ignore` hides files, and `export-subst` and `eol` change them. So the
node compares the archive with the commit's tree, and fetches what differs. That takes one request for each file, so
some may stay hidden. `check_base` keeps a fix from overwriting those.
"""

import base64
import io
import tarfile
import zlib
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from urllib.parse import quote

import msgspec
import trio
from github import Github, UnknownObjectException

from aggregator.github import NotSent, Rejected
from aggregator.pulls.fix import COMMITS, OldFile, hash_blob, is_about_packages, is_for_development
from aggregator.reason import Reason
from node.github.client import get
from node.github.repository import Session

FETCHED_FILES, FETCHED_BYTES = 100, 32 * 2**20  # of one archive
FILE_BYTES = 8 * 2**20  # a fix changes no larger file
MODES = {"100644": 0o644, "100755": 0o755}


class TreeEntry(msgspec.Struct, frozen=True):
    path: str
    mode: str
    sha: str
    size: int = 0


async def list_tree(session: Session, name: str, commit: str) -> tuple[str, list[TreeEntry]]:
    """The hash of a commit's tree, and all its entries. Two requests."""
    url = (await session.readable(name)).url

    def read(g: Github) -> tuple[str, list[TreeEntry], bool]:
        tree = get(g, f"{url}/git/commits/{commit}")["tree"]["sha"]
        answer = get(g, f"{url}/git/trees/{tree}", {"recursive": "1"})
        return tree, msgspec.convert(answer["tree"], list[TreeEntry]), answer["truncated"]

    tree, entries, is_truncated = await session.client.read(read)
    if is_truncated:
        raise Rejected(
            Reason.REJECTED, "the repository is too large: GitHub does not list all its files"
        )
    return tree, entries


async def check_base(session: Session, name: str, commit: str, originals: Mapping[str, str]) -> str:
    """The hash of the commit's tree. Raises `Rejected` unless it has the files from which a fix started."""
    tree, entries = await list_tree(session, name, commit)
    hashes = {each.path: each.sha for each in entries}
    for path, original in originals.items():
        if hashes.get(path, "") != original:
            text = f"the fix would overwrite {path}, which GitHub's archive hides or changes: see .gitattributes"
            raise Rejected(Reason.REJECTED, text)
    return tree


async def restore_archive(session: Session, name: str, commit: str, archive: Path) -> None:
    """Put hidden and changed files back, lists of packages and lock files first. Raises NotSent and Rejected."""
    url = (await session.readable(name)).url
    _, entries = await list_tree(session, name, commit)
    if not any(each.path.endswith(".gitattributes") for each in entries):
        return
    files = {each.path: each for each in entries if each.mode in MODES}
    right, converted = await trio.to_thread.run_sync(compare_archive, archive, files)
    wrong = sorted(
        files.keys() - right - converted,
        key=lambda path: (is_for_development(path), not is_about_packages(path), path.count("/"), path),
    )
    fetched, room = dict[TreeEntry, bytes](), FETCHED_BYTES
    for entry in map(files.__getitem__, wrong):
        if len(fetched) < FETCHED_FILES and entry.size <= room:
            fetched[entry] = await session.client.read(
                partial(_read_content, f"{url}/git/blobs/{entry.sha}", {})
            )
            room -= entry.size
        elif is_about_packages(entry.path) and not is_for_development(entry.path):
            raise Rejected(
                Reason.REJECTED, f"GitHub's archive hides too many files, such as {entry.path}"
            )
    if fetched or converted:
        await trio.to_thread.run_sync(_rewrite, archive, fetched, converted)


def _read_content(url: str, query: dict[str, str], g: Github) -> bytes:
    return base64.b64decode(get(g, url, query)["content"])


def compare_archive(archive: Path, files: Mapping[str, TreeEntry]) -> tuple[set[str], set[str]]:
    """The paths that need no repair, and those that differ only in their line ends."""
    right, converted = set[str](), set[str]()
    try:
        with tarfile.open(archive, "r|gz") as tar:
            for member in tar:
                path = member.name.partition("/")[2]
                if path not in files or not member.isreg() or not (file := tar.extractfile(member)):
                    continue
                content = file.read(FILE_BYTES)
                if member.size > FILE_BYTES or hash_blob(content) == files[path].sha:
                    right.add(path)
                elif hash_blob(content.replace(b"\r\n", b"\n")) == files[path].sha:
                    converted.add(path)
    except (tarfile.TarError, zlib.error, EOFError) as error:
        raise NotSent(Reason.GITHUB_AWAY, f"cannot read the repository archive: {error}") from None
    return right, converted


def _rewrite(archive: Path, fetched: Mapping[TreeEntry, bytes], converted: set[str]) -> None:
    replaced, top = {each.path for each in fetched}, "repository"
    with tarfile.open(archive, "r|gz") as old:
        archive.unlink()
        archive.touch(0o600, exist_ok=False)
        with tarfile.open(archive, "w:gz", compresslevel=1) as new:
            for member in old:
                top, _, path = member.name.partition("/")
                file = old.extractfile(member) if member.isreg() else None
                if file and path in converted:
                    content = file.read().replace(b"\r\n", b"\n")
                    member.size, file = len(content), io.BytesIO(content)
                if path not in replaced:
                    new.addfile(member, file)
            for entry, content in fetched.items():
                member = tarfile.TarInfo(f"{top}/{entry.path}")
                member.size, member.mode, member.mtime = (
                    len(content),
                    MODES[entry.mode],
                    archive.stat().st_mtime,
                )
                new.addfile(member, io.BytesIO(content))


async def read_history(session: Session, name: str, commit: str, path: str) -> tuple[OldFile, ...]:
    """Earlier texts of a file, the newest first. One request for each."""
    url = (await session.readable(name)).url

    def list_commits(g: Github) -> list[str]:
        return [
            each["sha"]
            for each in get(g, f"{url}/commits", {"sha": commit, "path": path, "per_page": COMMITS})
        ]

    def read(sha: str, g: Github) -> OldFile:
        content = b""
        with suppress(UnknownObjectException):  # this commit deleted it
            content = _read_content(f"{url}/contents/{quote(path)}", {"ref": sha}, g)
        return OldFile(sha, path, content.decode(errors="replace"))

    earlier = (await session.client.read(list_commits))[1:]
    return tuple([await session.client.read(partial(read, sha)) for sha in earlier])
