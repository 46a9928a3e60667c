"""Asks GitHub about the code of an error.

After the list of files, which the issues of one run share, this takes at most three requests:

1. The candidate files, CODEOWNERS and the commits of both releases.
2. The blame of the two innermost lines.
3. The commits between both releases.

An issue never waits for these facts. If a request fails or is slow, only the facts that depend on it are missing.
Only the owners are looked up again later (see `creating.assignment`).
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.text import truncate
from aggregator.github.calls import Call, Compute, Steps, ask
from aggregator.github.failures import Failure, Rejected
from aggregator.issues.code.calls import CompareCommits, GitObject, ReadBlame, ReadObjects
from aggregator.issues.code.files import (
    Candidate,
    FoundLine,
    choose_line,
    choose_uncompiled,
    find_candidates,
    find_directory,
    find_installed_frames,
    find_own_files,
    find_own_frames,
)
from aggregator.issues.code.owners import LOCATIONS, find_owners
from aggregator.issues.creating.consent import may_assign
from aggregator.issues.task import FilingSettings
from aggregator.issues.text.release_text import restore_release
from aggregator.issues.text.source import ReadTree, Tree, list_refs
from aggregator.records.record import ErrorRecord, Frame
from aggregator.redact import redact_public, redact_strictly
from aggregator.state.provenance import LastChange, Provenance, ReleaseRange

_COMPARED = 4  # files whose text is read for one frame
_SUBJECT_BYTES = 160
_AUTHOR_BYTES = 64
# The present owners count, rather than the owners at the time of the release.
_CODEOWNERS = tuple(f"HEAD:{path}" for path in LOCATIONS)


class _Frames(NamedTuple):
    """The frames whose files are sought. The installed ones assume that the program is in `site-packages`."""

    installed_lines: list[Frame]
    usual_lines: list[Frame]
    installed_files: list[Frame]
    usual_files: list[Frame]


class _Code(NamedTuple):
    tree: Tree
    objects: Mapping[str, GitObject]
    lines: Sequence[FoundLine | None]  # the two innermost lines of the program
    paths: list[str]  # its three innermost files, as far as the repository has them
    is_answered: bool


def find_provenance(
    repository: str,
    sample: ErrorRecord | None,
    settings: FilingSettings,
    releases: tuple[str, str] = ("", ""),
) -> Steps[Provenance]:
    """`releases` are the previous release and the release that brought the error. Raises no failure."""
    service = sample.service if sample else ""
    refs = [list_refs(restore_release(release, sample), service) for release in releases]
    code = yield from _read_code(repository, sample, settings, [*refs[0], *refs[1]] if all(refs) else [])
    found = yield from ask(Compute(partial(_describe_code, code, settings)))
    if settings.stack_trace and (
        changes := (yield from _read_changes(repository, code.tree, code.lines))
    ):
        found = replace(found, commit=code.tree.commit, changes=changes)
    return (yield from _add_comparison(repository, found, releases, refs, code.objects))


def look_up_owners(repository: str, sample: ErrorRecord, settings: FilingSettings) -> Steps[Provenance]:
    """Like `find_provenance`, without the requests for commits."""
    code = yield from _read_code(repository, sample, settings, [])
    return (yield from ask(Compute(partial(_describe_code, code, settings))))


def _read_code(
    repository: str, sample: ErrorRecord | None, settings: FilingSettings, refs: Sequence[str]
) -> Steps[_Code]:
    """`refs` are read in the same request as the files."""
    is_wanted = settings.stack_trace or settings.code_owners
    own = (yield from ask(Compute(partial(find_own_frames, sample)))) if sample and is_wanted else []
    tree, service, has_tree = Tree(), sample.service if sample else "", True
    frames = _Frames([], own, [], [])
    if sample and any(frame.file and frame.line > 0 for frame in own):
        tree, has_tree = yield from _ask_or(ReadTree(repository, sample.release, service), tree)
        frames = yield from ask(Compute(partial(_list_frames, sample, own, tree, settings)))
    distinct = list({(frame.file, frame.line): frame for some in frames for frame in some}.values())
    directory = yield from ask(Compute(partial(find_directory, service, tree.paths)))
    candidates = yield from ask(
        Compute(lambda: [(frame, find_candidates(frame, directory, tree.paths)) for frame in distinct])
    )
    sources = yield from ask(
        Compute(lambda: [choose_uncompiled(frame, directory, tree.paths) for frame in distinct])
    )

    expressions = _list_files(tree, candidates)
    has_files = any(sources) or any(found for _, found in candidates)
    expressions += _CODEOWNERS if settings.code_owners and has_files else ()
    call = ReadObjects(repository, tuple(dict.fromkeys([*expressions, *refs])))
    objects, has_objects = dict[str, GitObject](), True
    if call.expressions:
        objects, has_objects = yield from _ask_or(call, objects)

    chosen = yield from ask(Compute(partial(_choose_lines, tree, directory, candidates, objects)))
    by_frame = {
        (frame.file, frame.line): line if line and line.is_equal else source or line
        for frame, line, source in zip(distinct, chosen, sources, strict=True)
    }
    installed, usual, installed_files, usual_files = (
        [by_frame[frame.file, frame.line] for frame in some] for some in frames
    )
    lines, files = _prefer_installed(installed, usual), _prefer_installed(installed_files, usual_files)
    is_answered = has_tree and (has_objects or not has_files)
    return _Code(tree, objects, lines, [each.path for each in files if each], is_answered)


def _list_frames(sample: ErrorRecord, own: list[Frame], tree: Tree, settings: FilingSettings) -> _Frames:
    installed = find_installed_frames(sample, tree.paths)
    if not settings.code_owners:
        return _Frames(installed, own, [], [])
    return _Frames(installed, own, find_own_files(sample, tree.paths), find_own_files(sample) or own)


def _describe_code(code: _Code, settings: FilingSettings) -> Provenance:
    file = next((code.objects[each] for each in _CODEOWNERS if each in code.objects), None)
    owned_path, owners = find_owners(file.text, code.paths) if file and file.text else ("", ())
    is_pending = settings.code_owners and (not code.is_answered or any(map(may_assign, owners)))
    found = Provenance(owners=owners, is_owner_pending=is_pending)
    if not settings.stack_trace:
        return found
    if failing := code.lines[0] if code.lines else None:
        found = replace(found, commit=code.tree.commit, path=failing.path, line=failing.line)
    return replace(found, owned_path=owned_path)


def _ask_or[T, D](call: Call[T], default: D) -> Steps[tuple[T | D, bool]]:
    """The result or the default, and whether GitHub has answered. A refusal is an answer."""
    try:
        return (yield from ask(call)), True
    except Failure as failure:
        return default, isinstance(failure, Rejected)


def _list_files(tree: Tree, candidates: Sequence[tuple[Frame, list[Candidate]]]) -> list[str]:
    """The expressions of the files that are worth comparing with a source line."""
    return [
        f"{tree.commit}:{each.path}"
        for frame, found in candidates
        if frame.source
        for each in found[:_COMPARED]
    ]


def _choose_lines(
    tree: Tree,
    directory: str,
    candidates: Sequence[tuple[Frame, list[Candidate]]],
    objects: Mapping[str, GitObject],
) -> list[FoundLine | None]:
    # If the service has a directory, a similar path outside it probably belongs to another service.
    may_guess = not directory
    lines = list[FoundLine | None]()
    for frame, found in candidates:
        files = {each.path: objects.get(f"{tree.commit}:{each.path}") for each in found}
        texts = {path: file.text for path, file in files.items() if file and file.text is not None}
        lines.append(choose_line(frame, found, texts, may_guess=may_guess))
    return lines


def _prefer_installed(
    installed: Sequence[FoundLine | None], usual: Sequence[FoundLine | None]
) -> Sequence[FoundLine | None]:
    """A library may only resemble a file of the repository, so a differing line never replaces a confirmed line."""
    found = [line for line in installed if line]
    is_confirmed = any(line and line.is_equal for line in usual)
    if not found or (is_confirmed and found[0].is_equal is False):
        return usual
    return found


def _read_changes(
    repository: str, tree: Tree, lines: Sequence[FoundLine | None]
) -> Steps[tuple[LastChange, ...]]:
    # The default branch may have moved on since the release, so its line must equal the line in the stack trace.
    trusted = (True, None) if tree.is_release else (True,)
    places = dict.fromkeys((each.path, each.line) for each in lines if each and each.is_equal in trusted)
    if not places:
        return ()
    changes, _ = yield from _ask_or(ReadBlame(repository, tree.commit, tuple(places)), ())
    return (yield from ask(Compute(lambda: tuple(map(_redact, changes)))))


def _redact(change: LastChange) -> LastChange:
    subject = truncate(redact_strictly(change.subject), _SUBJECT_BYTES)
    return replace(change, subject=subject, author=truncate(redact_public(change.author), _AUTHOR_BYTES))


def _add_comparison(
    repository: str,
    found: Provenance,
    releases: tuple[str, str],
    refs: Sequence[Sequence[str]],
    objects: Mapping[str, GitObject],
) -> Steps[Provenance]:
    """If git knows both releases, add their comparison, and put the changes between them first."""
    base, head = (next((objects[ref].id for ref in names if ref in objects), "") for names in refs)
    if not base or not head or base == head:
        return found
    commits, _ = yield from _ask_or(CompareCommits(repository, base, head), None)
    if commits is not None and not commits:  # It was a rollback, so the comparison would be empty.
        return found
    changes = [replace(each, is_in_release=each.commit in (commits or ())) for each in found.changes]
    changes.sort(key=lambda each: not each.is_in_release)
    return replace(found, changes=tuple(changes), comparison=ReleaseRange(*releases, base, head))
