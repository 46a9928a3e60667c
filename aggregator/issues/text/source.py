"""Links the innermost line of the program's own code to its file in the repository."""

import re
from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import quote

from aggregator.github import Call, Compute, Failure, Steps, ask
from aggregator.records.record import ErrorRecord, Frame
from aggregator.signature import raised_at
from aggregator.signature.frames import APP, place_of
from aggregator.text import code_span

LINK_CHARS = 1_000

_REF = re.compile(r"[0-9A-Za-z][0-9A-Za-z_.+/\-]{0,100}")
_COMMIT = re.compile(r"[0-9a-f]{7,40}")


class Tree(NamedTuple):
    """The files of one commit."""

    url: str = ""  # with a slash and a path, it is the web page of a file
    paths: tuple[str, ...] = ()


class ReadTree(Call[Tree], frozen=True):
    """The files of the default branch, some minutes ago. Of a huge repository, GitHub lists only a part."""

    repository: str
    release: str = ""  # if it is a commit or a tag, the files of that


def link_source(repository: str, record: ErrorRecord) -> Steps[str]:
    """A link as Markdown; empty if the file is not in the repository. Raises nothing."""
    frame = yield from ask(Compute(lambda: find_own_frame(record)))
    if frame is None or not frame.file or frame.line <= 0:
        return ""
    try:
        tree = yield from ask(ReadTree(repository, record.release))
    except Failure:
        return ""
    path = yield from ask(Compute(lambda: find_path(frame.file, tree.paths)))
    link = f"[{code_span(f'{path}:{frame.line}')}]({tree.url}/{quote(path)}#L{frame.line})"
    return link if path and len(link) <= LINK_CHARS else ""


def list_refs(release: str) -> list[str]:
    """What a release may be called in git. A branch is none of them, because it moves."""
    version = release.rpartition("@")[2]
    if not _REF.fullmatch(version) or ".." in version:
        return []
    if _COMMIT.fullmatch(version):
        return [version]
    return [f"tags/{version}", *([f"tags/v{version}"] if version[0].isdigit() else [])]


def find_own_frame(record: ErrorRecord) -> Frame | None:
    """If the program is installed like a library, no frame is known to be its own. Then the one that raised."""
    index, raised = raised_at(record)
    frames = record.exceptions[index].frames if raised else []
    return next((frame for frame in reversed(frames) if place_of(frame).rank == APP), raised)


def find_path(file: str, paths: Iterable[str]) -> str:
    """The one path that shares the longest end with `file`, a name on some machine; empty if there is none.

    An equal file name alone is not enough if the two are in different folders.
    """
    parts = [part for part in file.replace("\\", "/").split("/") if part not in ("", ".")]
    is_installed = not {"site-packages", "dist-packages", "node_modules"}.isdisjoint(parts)
    found = [path.split("/") for path in paths if [path.rpartition("/")[2]] == parts[-1:]]
    for size in range(min(len(parts), max(map(len, found), default=0)), 0, -1):
        fitting = [each for each in found if each[-size:] == parts[-size:]]
        whole = [each for each in fitting if len(each) == size]
        if size == 1 and len(parts) > 1 and (is_installed or not whole):
            break
        if best := whole or fitting:
            return "/".join(best[0]) if len(best) == 1 else ""
    return ""
