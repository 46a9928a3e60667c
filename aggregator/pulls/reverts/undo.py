"""The change that undoes a merge. It compares whole files by git's hashes, so it never overwrites later work."""

from collections.abc import Iterable, Mapping
from functools import partial
from typing import NamedTuple

from aggregator.base.text import brief, code_span, join_with_and
from aggregator.github.calls import Compute, Steps, ask
from aggregator.pulls.fix import Change, Checked, Checkout, NoFix, folders_above, is_for_development
from aggregator.pulls.following.merges import ListTreeFiles, ReadBlob, TreeFile

FILE, EXECUTABLE = "100644", "100755"
MOST_FILES, MOST_BYTES = 50, 16 * 2**20  # each file takes two requests
NAMED = 3  # files in a reason
CHANGED, SPECIAL, BINARY = "changed since the merge", "a link or a submodule", "not UTF-8 text"

Files = Mapping[str, TreeFile]


class Undo(NamedTuple):
    checked: Checked
    present: Checkout  # the files that it changes
    kept: Mapping[str, str]  # the other files of the merge, each with the reason


def sort_files(before: Files, merged: Files, now: Files) -> dict[str, str]:
    """The files of a merge that are not as before it, each with the reason why it must stay; empty: it need not."""
    touched = [
        path for path in {*before, *merged} if before.get(path) not in (merged.get(path), now.get(path))
    ]
    folders = {folder for path in now for folder in folders_above(path)}

    def why_kept(path: str) -> str:
        is_in_the_way = f"{path}/" in folders or any(each[:-1] in now for each in folders_above(path))
        if now.get(path) != merged.get(path) or is_in_the_way:
            return CHANGED
        modes = {files[path].mode for files in (before, now) if path in files}
        return "" if modes <= {FILE, EXECUTABLE} else SPECIAL

    return {path: why_kept(path) for path in sorted(touched)}


def read_undo(repository: str, parent: str, merge: str, head: str) -> Steps[Undo]:
    """Takes three commits. Raises `NoFix`."""
    before = yield from ask(ListTreeFiles(repository, parent))
    merged = yield from ask(ListTreeFiles(repository, merge))
    now = merged if head == merge else (yield from ask(ListTreeFiles(repository, head)))
    reasons = yield from ask(Compute(partial(sort_files, before, merged, now)))
    kept = {path: why for path, why in reasons.items() if why}
    paths = [path for path in reasons if path not in kept]
    size = sum(files[path].size for files in (before, now) for path in paths if path in files)
    if len(reasons) > MOST_FILES or size > MOST_BYTES:
        raise NoFix(f"it changed more than {MOST_FILES} files or {MOST_BYTES >> 20} MiB")
    changes, texts = list[Change](), dict[str, str]()
    for path in paths:
        old = before.get(path)
        content = (yield from ask(ReadBlob(repository, old.sha))) if old else b""
        if content.decode(errors="replace").encode() != content:
            kept[path] = BINARY
            continue
        changes.append(Change(path, content, (old or now[path]).mode == EXECUTABLE, removed=not old))
        if path in now:
            texts[path] = (yield from ask(ReadBlob(repository, now[path].sha))).decode(errors="replace")
    if why := why_useless([each.path for each in changes], kept):
        raise NoFix(why)
    originals = {each.path: now[each.path].sha if each.path in now else "" for each in changes}
    present = Checkout(texts, frozenset(path for path in texts if now[path].mode == EXECUTABLE))
    return Undo(Checked(True, True, tuple(changes), "", originals=originals), present, kept)


def why_useless(paths: list[str], kept: Mapping[str, str]) -> str:
    """Why a revert of these paths takes nothing back; empty: it does. Removing only the test is no revert."""
    if not kept:
        return "" if paths else "the branch no longer has its changes"
    if paths and (_has_code(paths) or not _has_code(kept)):
        return ""
    names = [f"{code_span(brief(path))} ({why})" for path, why in kept.items()]
    rest = [f"{len(names) - NAMED} more"] if len(names) > NAMED else []
    return f"a revert must leave out {join_with_and([*names[:NAMED], *rest])}, so the fix would stay"


def _has_code(paths: Iterable[str]) -> bool:
    return not all(map(is_for_development, paths))
