"""Asks GitHub about the code of an error.

After the list of files, which the issues of one run share, this takes at most three requests:

1. The candidate files, CODEOWNERS and the commits of both releases.
2. The blame of the two innermost lines.
3. The commits between both releases.

An issue never waits for these facts. If a request fails or is slow, only the facts that depend on it are missing.
"""

from collections.abc import Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from aggregator.base.text import truncate
from aggregator.github.calls import Call, Compute, Steps, ask
from aggregator.github.failures import Failure
from aggregator.issues.code.calls import CompareCommits, GitObject, ReadBlame, ReadObjects
from aggregator.issues.code.files import (
    Candidate,
    FoundLine,
    choose_line,
    choose_uncompiled,
    find_candidates,
    find_directory,
    find_installed_frames,
    find_own_frames,
)
from aggregator.issues.code.owners import LOCATIONS, find_owners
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


def find_provenance(
    repository: str,
    sample: ErrorRecord | None,
    settings: FilingSettings,
    releases: tuple[str, str] = ("", ""),
) -> Steps[Provenance]:
    """`releases` are the previous release and the release that brought the error. Raises no failure."""
    is_wanted = settings.stack_trace or settings.code_owners
    frames = (yield from ask(Compute(partial(find_own_frames, sample)))) if sample and is_wanted else []
    tree, service = Tree(), sample.service if sample else ""
    installed = list[Frame]()
    if sample and any(frame.file and frame.line > 0 for frame in frames):
        tree = (yield from _ask_or_none(ReadTree(repository, sample.release, service))) or tree
        installed = yield from ask(Compute(partial(find_installed_frames, sample, tree.paths)))
    directory = yield from ask(Compute(partial(find_directory, service, tree.paths)))
    candidates = yield from ask(
        Compute(
            lambda: [
                (frame, find_candidates(frame, directory, tree.paths)) for frame in installed + frames
            ]
        )
    )
    sources = yield from ask(
        Compute(lambda: [choose_uncompiled(frame, directory, tree.paths) for frame, _ in candidates])
    )

    expressions = _list_files(tree, candidates)
    has_files = any(sources) or any(found for _, found in candidates)
    expressions += _CODEOWNERS if settings.code_owners and has_files else ()
    refs = [list_refs(restore_release(release, sample), service) for release in releases]
    if all(refs):
        expressions += [*refs[0], *refs[1]]
    call = ReadObjects(repository, tuple(dict.fromkeys(expressions)))
    objects: Mapping[str, GitObject] = ((yield from _ask_or_none(call)) if expressions else None) or {}

    lines = yield from ask(Compute(partial(_choose_lines, tree, directory, candidates, objects)))
    lines = [
        line if line and line.is_equal else source or line
        for line, source in zip(lines, sources, strict=True)
    ]
    lines = _prefer_installed(lines[: len(installed)], lines[len(installed) :])
    found = Provenance()
    if failing := lines[0] if lines else None:
        owners = yield from ask(Compute(partial(_read_owners, objects, failing.path)))
        found = Provenance(tree.commit, failing.path, failing.line, owners=owners)
    if settings.stack_trace:
        changes = yield from _read_changes(repository, tree, lines)
        found = replace(found, commit=tree.commit, changes=changes) if changes else found
    else:
        found = Provenance(owners=found.owners)
    return (yield from _add_comparison(repository, found, releases, refs, objects))


def _ask_or_none[T](call: Call[T]) -> Steps[T | None]:
    try:
        return (yield from ask(call))
    except Failure:
        return None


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


def _read_owners(objects: Mapping[str, GitObject], path: str) -> tuple[str, ...]:
    file = next((objects[each] for each in _CODEOWNERS if each in objects), None)
    return find_owners(file.text, path) if file and file.text else ()


def _read_changes(
    repository: str, tree: Tree, lines: Sequence[FoundLine | None]
) -> Steps[tuple[LastChange, ...]]:
    # The default branch may have moved on since the release, so its line must equal the line in the stack trace.
    trusted = (True, None) if tree.is_release else (True,)
    places = dict.fromkeys((each.path, each.line) for each in lines if each and each.is_equal in trusted)
    if not places:
        return ()
    changes = (yield from _ask_or_none(ReadBlame(repository, tree.commit, tuple(places)))) or ()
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
    commits = yield from _ask_or_none(CompareCommits(repository, base, head))
    if commits is not None and not commits:  # It was a rollback, so the comparison would be empty.
        return found
    changes = [replace(each, is_in_release=each.commit in (commits or ())) for each in found.changes]
    changes.sort(key=lambda each: not each.is_in_release)
    return replace(found, changes=tuple(changes), comparison=ReleaseRange(*releases, base, head))
