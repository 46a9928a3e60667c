"""Finds the file of a stack frame in the repository.

A frame names a file on some machine, such as `/app/tasks.py`, and a monorepo may have many files of that name. The
path alone often misleads, because an image contains only the directory of one service. So that directory goes first,
and the source line in the frame has the last word. In doubt there is no answer: a wrong link is worse than none.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from aggregator.issues.text.source import find_path
from aggregator.output.statement import is_unfinished
from aggregator.records.record import ErrorRecord, Frame
from aggregator.signature import raised_at
from aggregator.signature.frames import APP, place_of

_FRAMES = 2
_PATH_BYTES = 300  # The paths must fit into a decision.
_CUT_CHARS = 150  # A longer source line may have been cut.
# Builds drop these directories from the path of a file.
_SOURCE_ROOTS = frozenset({"src", "lib", "main", "java", "kotlin", "scala"})
_INSTALLED = frozenset({"site-packages", "dist-packages", "node_modules"})


class Rank(NamedTuple):
    """How well a path in the repository fits a frame. A higher rank is better."""

    fitting: int  # `shared`, if the service's directory or a source root explains the rest of the path; else 0
    is_in_service: bool
    shared: int  # the number of names with which both paths end


class Candidate(NamedTuple):
    path: str
    rank: Rank


class FoundLine(NamedTuple):
    path: str
    line: int
    is_equal: bool | None  # whether it equals the line in the stack trace; None if that is unknown


def find_own_frames(record: ErrorRecord) -> list[Frame]:
    """The two innermost lines of the program's own code, the innermost first.

    If the program is installed like a library, no frame is known to be its own. Then the frame that raised counts.
    """
    index, raised = raised_at(record)
    if raised is None:
        return []
    own = [each for each in reversed(record.exceptions[index].frames) if place_of(each).rank == APP]
    lines = {(each.file, each.line): each for each in own or [raised]}  # A recursion repeats its lines.
    return list(lines.values())[:_FRAMES]


def find_candidates(frame: Frame, service: str, paths: Iterable[str]) -> list[Candidate]:
    """The files with the name of the frame's file, the most likely first."""
    parts = [part for part in frame.file.replace("\\", "/").split("/") if part not in ("", ".")]
    if not parts or frame.line <= 0:
        return []
    namesakes = [path for path in paths if path.rpartition("/")[2] == parts[-1]]
    found = [
        Candidate(path, _rank(path.split("/"), parts, _simplify(service)))
        for path in namesakes
        if len(path.encode(errors="replace")) <= _PATH_BYTES
    ]
    return sorted(found, key=lambda each: each.rank, reverse=True)


def _rank(path: list[str], file: list[str], service: str) -> Rank:
    shared = 1
    while shared < min(len(path), len(file)) and path[-shared - 1] == file[-shared - 1]:
        shared += 1
    root = max(
        (at + 1 for at, name in enumerate(path[:-1]) if service and _simplify(name) == service),
        default=0,
    )
    # An equal file name alone counts only in the service's directory, and never for an installed package.
    is_enough = shared > 1 or (root > 0 and _INSTALLED.isdisjoint(file))
    fits = is_enough and _SOURCE_ROOTS.issuperset(path[root:-shared])
    return Rank(shared if fits else 0, root > 0, shared)


def _simplify(name: str) -> str:
    """`Billing-API` and `billing_api` are the same name."""
    return re.sub(r"[\W_]", "", name.casefold())


def has_directory(service: str, paths: Iterable[str]) -> bool:
    """Whether a directory is named like the service."""
    names = {name for path in paths for name in path.split("/")[:-1]}
    return bool(_simplify(service)) and _simplify(service) in map(_simplify, names)


def choose_line(
    frame: Frame, candidates: Sequence[Candidate], texts: Mapping[str, str], *, may_guess: bool
) -> FoundLine | None:
    """`texts` has the files that were read, by path. `may_guess` allows a path that only resembles the frame's."""
    places = {path: _find_source(frame.source, text) for path, text in texts.items() if frame.source}
    # The file has the line. In a file whose path fits, the line may have moved since the release.
    confirmed = [
        each
        for each in candidates
        if frame.line in places.get(each.path, ()) or (each.rank.fitting and places.get(each.path))
    ]
    # Otherwise the line has changed, or the frame has none. Then only the path can tell.
    likely = confirmed or [each for each in candidates if each.rank.fitting]
    if likely:
        best = [each.path for each in likely if each.rank == likely[0].rank]
        best = [path for path in best if frame.line in places.get(path, ())] or best
        path = best[0] if len(best) == 1 else ""
    else:
        path = find_path(frame.file, (each.path for each in candidates)) if may_guess else ""
        path = "" if path in places else path  # Its text has contradicted the guess.
    if not path:
        return None
    if path not in places:
        return FoundLine(path, frame.line, None)
    numbers = places[path]
    return FoundLine(path, numbers[0] if len(numbers) == 1 else frame.line, frame.line in numbers)


def _find_source(source: str, text: str) -> list[int]:
    """The numbers of the lines that equal `source`. A record may have joined, redacted or cut that line."""
    shown, redaction, _ = "".join(source.split()).partition("[redacted")
    beginning = shown[:_CUT_CHARS] if redaction or len(source) > _CUT_CHARS else ""

    def is_equal(line: str) -> bool:
        code = "".join(line.split())
        if beginning and code.startswith(beginning.removesuffix("…")):
            return True
        return bool(code) and (code == shown or (is_unfinished(line.strip()) and shown.startswith(code)))

    return [number for number, line in enumerate(text.split("\n"), 1) if is_equal(line)]
