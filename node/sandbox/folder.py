"""A folder on this machine as a repository: its archive and its history. Nothing in it is changed."""

import io
import os
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from aggregator.base.reason import Reason
from aggregator.github.calls import Call, OldFile
from aggregator.github.failures import NotSent
from aggregator.issues.code.calls import ReadBlame
from aggregator.pulls.calls import ListPatches, Patch
from aggregator.pulls.files.attributes import Attributes, is_attributes
from aggregator.pulls.files.tags import write_tag_header
from aggregator.pulls.fix import COMMITS
from aggregator.state.provenance import LastChange
from node.sandbox.check import MAX_ENTRIES, MAX_UNPACKED, TOO_LARGE
from node.sandbox.inside.files import IGNORED
from node.sandbox.start import SandboxError

_PATCHES = 300  # files of one commit, as GitHub lists them


def pack_folder(folder: Path, archive: Path) -> None:
    """Pack the files that git would commit, with the line ends of a clone. Raises `SandboxError` and `OSError`."""
    listed = _ask_git(folder, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    paths, size = list[str](), 0
    for path in sorted({*listed.split("\0")} - {""}) or _walk(folder):
        if (folder / path).is_symlink() or (folder / path).is_file():
            paths.append(path)
            size += (folder / path).lstat().st_size
        if len(paths) > MAX_ENTRIES or size > MAX_UNPACKED:
            raise SandboxError(TOO_LARGE)
    headers = write_tag_header(_ask_git(folder, "tag", "--no-column", "--merged", "HEAD").split())
    rules = [path for path in filter(is_attributes, paths) if not (folder / path).is_symlink()]
    attributes = Attributes({path: (folder / path).read_text("utf-8", "replace") for path in rules})
    with tarfile.open(archive, "w:gz", compresslevel=1, pax_headers=headers) as tar:
        for path in paths:
            file, name = folder / path, f"repository/{path}"
            tar.dereference = not file.is_symlink()  # a hard link becomes a file
            if tar.dereference and attributes.read(path).get("eol") == "crlf":
                member, content = (
                    tar.gettarinfo(file, name),
                    attributes.check_out(path, file.read_bytes()),
                )
                member.size = len(content)
                tar.addfile(_as_in_git(member), io.BytesIO(content))
            else:
                tar.add(file, name, recursive=False, filter=_as_in_git)


def read_history(folder: Path, path: str) -> tuple[OldFile, ...]:
    """Earlier texts of a file, the newest first."""
    commits = _ask_git(folder, "rev-list", f"--max-count={COMMITS}", "HEAD", "--", path).split()
    return tuple(
        OldFile(each, path, _ask_git(folder, "cat-file", "blob", f"{each}:./{path}")) for each in commits
    )


def read_date(folder: Path, path: str) -> float:
    """Unix seconds of the last commit that changed a file; 0 if there is none."""
    line = _ask_git(folder, "rev-list", "--timestamp", "--max-count=1", "HEAD", "--", path)
    return float(line.partition(" ")[0] or 0)


def answer_from_git(folder: Path, call: Call[Any]) -> object:
    """Answer a request about commits from the folder's own history. Raises `NotSent` for any other request."""
    if isinstance(call, ReadBlame):
        return tuple(filter(None, (_blame(folder, path, line) for path, line in call.lines)))
    if isinstance(call, ListPatches) and call.commit and not call.base:
        show = (
            "show",
            "--format=",
            "--no-color",
            "--no-ext-diff",
            "--no-textconv",
            "--first-parent",
            "--relative",
        )
        paths = _ask_git(folder, *show, "--name-only", "-z", call.commit, "--").split("\0")[:_PATCHES]
        diffs = {
            path: _ask_git(folder, *show, call.commit, "--", f":(literal){path}")
            for path in paths
            if path
        }
        return tuple(Patch(path, "".join(diff.partition("@@")[1:])) for path, diff in diffs.items())
    raise NotSent(Reason.NO_TOKEN)


def _blame(folder: Path, path: str, line: int) -> LastChange | None:
    """None if the line is not committed yet."""
    text = _ask_git(folder, "blame", "--porcelain", "--no-textconv", f"-L{line},{line}", "--", path)
    commit, subject = text.partition(" ")[0], text.partition("\nsummary ")[2].partition("\n")[0]
    return LastChange(path, line, commit, subject, author="", at=0) if commit.strip("0") else None


def _as_in_git(member: tarfile.TarInfo) -> tarfile.TarInfo:
    """Git knows no read-only files."""
    member.mode = 0o755 if member.mode & 0o100 else 0o644
    return member


def _walk(folder: Path) -> Iterator[str]:
    for place, folders, names in os.walk(folder):
        folders[:] = [
            each
            for each in folders
            if each not in IGNORED and not Path(place, each, "pyvenv.cfg").exists()
        ]
        yield from (os.path.relpath(Path(place, name), folder) for name in names)


def _ask_git(folder: Path, *arguments: str) -> str:
    """Empty without git, or outside of a repository."""
    command = ["git", "-c", "core.fsmonitor=false", "-C", str(folder), *arguments]
    try:
        return os.fsdecode(subprocess.run(command, capture_output=True, check=True).stdout)  # noqa: S603
    except OSError, subprocess.CalledProcessError:
        return ""
