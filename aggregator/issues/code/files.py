"""Finds the file of a stack frame in the repository.

A frame names a file on some machine, such as `/app/tasks.py`, and a monorepo may have many files of that name. The
path alone often misleads, because an image contains only the directory of one service. So that directory goes first,
and the source line in the frame has the last word. In doubt there is no answer: a wrong link is worse than none.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import islice, takewhile
from typing import NamedTuple

from aggregator.issues.code.built import find_installed, find_uncompiled, read_package_path
from aggregator.issues.text.source import find_path
from aggregator.output.statement import is_unfinished
from aggregator.records.record import ErrorRecord, Frame
from aggregator.signature import raised_at
from aggregator.signature.frames import APP, place_of
from aggregator.signature.s1 import Chain, find_chain
from aggregator.signature.wrappers import with_worker_frames

_FRAMES = 2
_FILES = 3  # Files further out, such as a main loop, say little about an error.
_PATH_BYTES = 300  # The paths must fit into a decision.
_CUT_CHARS = 150  # A longer source line may have been cut.
# Builds drop these directories from the path of a file.
_SOURCE_ROOTS = frozenset({"src", "lib", "main", "java", "kotlin", "scala"})
_JVM_FILES = (".java", ".kt", ".scala", ".groovy", ".clj")
_INSTALLED = frozenset({"site-packages", "dist-packages", "node_modules"})
# The name of a service and the name of its directory often differ in one of these words.
_ROLES = frozenset({"api", "app", "backend", "consumer", "cron", "server", "service", "svc", "worker"})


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
    line: int  # It is 0 for the source of a compiled file, whose lines differ.
    is_equal: bool | None  # whether it equals the line in the stack trace; None if that is unknown


def find_own_frames(record: ErrorRecord) -> list[Frame]:
    """The two innermost lines of the program's own code, the innermost first.

    If the program is installed like a library, no frame is known to be its own. Then the frame that raised counts.
    """
    index, raised = raised_at(record)
    if raised is None:
        return []
    frames = record.exceptions[index].frames
    own = [each for each in reversed(frames) if place_of(each, record).rank == APP]
    lines = {(each.file, each.line): each for each in own or [raised]}  # A recursion repeats its lines.
    return list(lines.values())[:_FRAMES]


def find_installed_frames(record: ErrorRecord, paths: Collection[str]) -> list[Frame]:
    """The two innermost lines of the program, if frames in `site-packages` match files of the repository."""
    files = (read_package_path(frame.file) for each in record.exceptions for frame in each.frames)
    if not any(files):
        return []
    paths = _select_namesakes(record, paths)
    # The first cause may lie entirely inside a library, which has raised another exception for it.
    for index in reversed(find_chain(record.exceptions, 0).causes):
        lines = {(each.file, each.line): each for each in reversed(record.exceptions[index].frames)}
        own = (
            each
            for each in lines.values()
            if place_of(each, record).rank == APP or find_installed(each.file, paths)
        )
        if frames := list(islice(own, _FRAMES)):
            return frames if any(read_package_path(each.file) for each in frames) else []
    return []


def find_own_files(record: ErrorRecord, paths: Collection[str] = ()) -> list[Frame]:
    """The innermost line in each of the program's three innermost files, the innermost first.

    A file in `site-packages` belongs to the program if it matches one of the repository's `paths`.
    """
    record = with_worker_frames(record)
    paths, files = _select_namesakes(record, paths), dict[str, Frame]()
    for index in _list_inside_out(find_chain(record.exceptions)) if record.exceptions else ():
        for frame in reversed(record.exceptions[index].frames):
            if frame.file and (place_of(frame, record).rank == APP or find_installed(frame.file, paths)):
                files.setdefault(frame.file, frame)
    return list(files.values())[:_FILES]


def _list_inside_out(chain: Chain) -> list[int]:
    """The stack trace of a cause, or of a group's member, ends where it was caught. Its wrapper has the callers."""
    inner = _list_inside_out(chain.members[0]) if chain.members else []
    return [*inner, *reversed(chain.causes)]


def _select_namesakes(record: ErrorRecord, paths: Collection[str]) -> set[str]:
    """The paths that `find_installed` needs. A deep stack trace must not search a large repository for each frame."""
    files = (read_package_path(frame.file) for each in record.exceptions for frame in each.frames)
    names = {"__init__.py", *(file.rpartition("/")[2] for file in files)}
    return {path for path in paths if path.rpartition("/")[2] in names}


def choose_uncompiled(frame: Frame, directory: str, paths: Collection[str]) -> FoundLine | None:
    """The source of a compiled file, if exactly one file fits. See `find_directory` for `directory`."""
    file = "/" + frame.file.replace("\\", "/")

    def is_possible(path: str) -> bool:
        project = path.partition("src/")[0]
        return (
            not directory or f"/{project}" in file or directory in map(_simplify, path.split("/")[:-1])
        )

    found = list(filter(is_possible, find_uncompiled(frame.file, paths)))
    if len(found) != 1 or len(found[0].encode(errors="replace")) > _PATH_BYTES:
        return None
    return FoundLine(found[0], 0, False)


def find_candidates(frame: Frame, directory: str, paths: Iterable[str]) -> list[Candidate]:
    """The files with the name of the frame's file, the most likely first. See `find_directory` for `directory`."""
    parts = [part for part in frame.file.replace("\\", "/").split("/") if part not in ("", ".")]
    if not parts or frame.line <= 0:
        return []
    paths = tuple(paths)
    installed = find_installed(frame.file, paths)
    namesakes = [
        path
        for path in installed or paths
        if path.rpartition("/")[2] == parts[-1] and len(path.encode(errors="replace")) <= _PATH_BYTES
    ]
    if read_package_path(frame.file) and not installed:
        # The file probably belongs to a library, so only an equal source line can make a namesake count.
        ranks = {path: _rank(path.split("/"), parts, directory) for path in namesakes if frame.source}
        found = [Candidate(path, rank._replace(fitting=0)) for path, rank in ranks.items()]
        return sorted(found, key=lambda each: each.rank, reverse=True)
    package = _read_package(frame.module, parts[-1])
    found = _find_in_package(package, directory, namesakes) if package else []
    if not found:
        # Kotlin and Scala may keep a file in any directory. In Java's standard layout, it would be another class.
        if package and parts[-1].endswith(".java"):
            namesakes = [path for path in namesakes if "src/main/java/" not in path]
        found = [Candidate(path, _rank(path.split("/"), parts, directory)) for path in namesakes]
    return sorted(found, key=lambda each: each.rank, reverse=True)


def _read_package(module: str, file_name: str) -> list[str]:
    """The package of a class on the JVM, such as `com`, `acme` for `com.acme.Cart$Item`. Other frames have none."""
    if not file_name.endswith(_JVM_FILES):
        return []
    names, stem = module.partition("$")[0].split("."), file_name.rpartition(".")[0]
    if stem[:1].isupper() and stem in names:
        return names[: names.index(stem)]
    return list(takewhile(lambda name: not name[:1].isupper(), names[:-1]))


def _find_in_package(package: list[str], directory: str, namesakes: Iterable[str]) -> list[Candidate]:
    """A package and a file name identify a class in any module, so the service's directory only breaks a tie."""
    found = list[Candidate]()
    for path in namesakes:
        folders = path.split("/")[:-1]
        root = folders[: -len(package)]
        # A package of one word could be the end of a longer package.
        is_whole = len(package) > 1 or _SOURCE_ROOTS.issuperset(root[-1:])
        if folders[-len(package) :] == package and is_whole:
            is_in_service = bool(directory) and directory in map(_simplify, root)
            found.append(Candidate(path, Rank(len(package) + 1, is_in_service, len(package) + 1)))
    return found


def _rank(path: list[str], file: list[str], directory: str) -> Rank:
    shared = 1
    while shared < min(len(path), len(file)) and path[-shared - 1] == file[-shared - 1]:
        shared += 1
    root = max(
        (at + 1 for at, name in enumerate(path[:-1]) if directory and _simplify(name) == directory),
        default=0,
    )
    # An equal file name alone counts only in the service's directory, and never for an installed package.
    is_enough = shared > 1 or (root > 0 and _INSTALLED.isdisjoint(file))
    fits = is_enough and _SOURCE_ROOTS.issuperset(path[root:-shared])
    return Rank(shared if fits else 0, root > 0, shared)


def _simplify(name: str) -> str:
    """`Billing-API` and `billing_api` are the same name."""
    return re.sub(r"[\W_]", "", name.casefold())


def find_directory(service: str, paths: Iterable[str]) -> str:
    """The simplified name of the service's directory, such as `orders` for `orders-api`. It is empty in doubt."""
    names = {name for path in paths for name in path.split("/")[:-1]}
    simple, stem = set(map(_simplify, names)), _drop_roles(service)
    if exact := next((each for each in (_simplify(service), stem) if each and each in simple), ""):
        return exact
    # The directory `orders-api` may belong to the service `orders`, but not to `orders-worker`.
    is_bare = stem and stem == _simplify(service)
    similar = {_simplify(name) for name in names if is_bare and _drop_roles(name) == stem}
    return similar.pop() if len(similar) == 1 else ""


def _drop_roles(name: str) -> str:
    return "".join(word for word in re.split(r"[\W_]", name.casefold()) if word not in _ROLES)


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
    if confirmed:
        path = _choose_best(
            {each.path: _weigh(each, frame.line in places[each.path]) for each in confirmed}
        )
    # Otherwise the line has changed, or the frame has none. Then only the path can tell.
    elif fitting := [each for each in candidates if each.rank.fitting]:
        path = _choose_best({each.path: each.rank for each in fitting})
        own = [each.path for each in fitting if each.rank.is_in_service]
        path = "" if own and path not in own else path  # The path and the service disagree.
    else:
        path = find_path(frame.file, (each.path for each in candidates)) if may_guess else ""
        path = "" if path in places else path  # Its text has contradicted the guess.
    if not path:
        return None
    if path not in places:
        return FoundLine(path, frame.line, None)
    numbers = places[path]
    line = numbers[0] if len(numbers) == 1 else frame.line
    is_in_file = line <= len(texts[path].splitlines())
    return FoundLine(path, line, frame.line in numbers) if is_in_file else None


def _weigh(candidate: Candidate, has_number: bool) -> tuple[int, ...]:
    """The evidence for a file that has the source line. `has_number` is false if the line has moved there."""
    rank = candidate.rank
    return (has_number + rank.is_in_service, rank.shared, rank.is_in_service, rank.fitting)


def _choose_best(weights: Mapping[str, tuple[int, ...]]) -> str:
    """The path with the highest weight. It is empty if several paths have that weight."""
    highest = max(weights.values())
    best = [path for path, weight in weights.items() if weight == highest]
    return best[0] if len(best) == 1 else ""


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
