"""An error without its modules, and the rule by which two such errors are alike.

A signature includes the module and the name of each function, so it changes when a file is split or a caller is
renamed. The failing line survives that, but so does it when the program gets a further caller. The rule therefore also
asks that the two stacks line up, call by call. docs/internals/design.md says how well it does.

Two calls are alike if they have the same function name or the same source line. The outermost calls must be alike,
and so must the innermost calls. Each call of the shorter stack needs a like call in the longer stack, in the same
order. For a line that the library logged without an exception, the format string replaces the type, message and
source line.
"""

from collections import OrderedDict
from collections.abc import Container, Iterable, Sequence
from hashlib import blake2b

import msgspec

from aggregator.occurrences.terms import ROUTE, read_route, read_tags
from aggregator.records.fields import as_map, as_text
from aggregator.records.record import ErrorRecord, Frame, bare_name
from aggregator.signature import minified
from aggregator.signature.frames import APP, Place, place_of
from aggregator.signature.s1 import Description

PATHS = 20_000  # The index forgets the path that it was given longest ago.
DEEPEST = 64  # An error with more of the program's own calls is never linked.
HASH_BYTES = 7

# These lines of a signature name modules and functions.
_PLACES = ("frame", "raised in")
# These lines may name a package, which changes if a class is moved.
_TYPES = ("type", "context", "called")


class CallPath(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The program's own calls, the outermost first. It holds only hashes, which are the same in every process."""

    signature: str
    service: str
    # A sample from another release changes the path, so that an ambiguous match is compared again.
    release: int
    key: int  # Only paths with one key are compared. It covers everything that must be equal.
    code: int  # This is the key without the messages, which differ between the errors of a pattern.
    functions: tuple[int, ...]
    sources: tuple[int, ...]  # A call without its source line has 0, which is the hash of an empty text.


def read_call_path(
    record: ErrorRecord, described: Description, signature: str, service: str
) -> CallPath | None:
    """The result is None if the program's own frames do not name this error, or if their names are minified."""
    places, frames = described.path, described.frames
    if not places or places[-1].rank != APP or len(places) > DEEPEST:
        return None
    is_logged = _is_log_line(record, frames)
    if described.missing or (any(map(str.strip, record.fingerprint)) and not is_logged):
        return None
    if places[-1].function.endswith("?") or minified.find_bundles(frames):
        return None
    sources = tuple([_hash_text(each.source.strip()) for each in _select_frames(record, frames, places)])
    if is_logged:
        template, _place, *status = record.fingerprint
        failure, messages = (template, *status), ()
    else:
        failure = (sources[-1], *_list_lines(described))
        messages = tuple([text for label, text in described.lines if label == "message"])
    code = _hash_text(repr((service, *_name_entry(record, frames), *failure)))
    key = _hash_text(repr((code, messages)))
    functions = tuple([_hash_text(each.function) for each in places])
    return CallPath(signature, service, _hash_text(record.release), key, code, functions, sources)


def _hash_text(text: str) -> int:
    """Python's own `hash` would not do, because it changes at each start, and the node caches its paths."""
    if not text:
        return 0
    return int.from_bytes(blake2b(text.encode(errors="surrogatepass"), digest_size=HASH_BYTES).digest())


def _is_log_line(record: ErrorRecord, frames: Sequence[Frame]) -> bool:
    """The library gives a logged line one frame, and a fingerprint of its format string and its place."""
    if record.type != "Error" or len(frames) != 1 or len(record.fingerprint) not in (2, 3):
        return False
    return record.fingerprint[1].endswith(f".{frames[0].function}")


def _list_lines(described: Description) -> list[tuple[str, str]]:
    """The lines of the signature that a refactoring leaves as they are, without the texts of the messages."""
    return [
        (label, "" if label == "message" else bare_name(text) if label in _TYPES else text)
        for label, text in described.lines
        if label not in _PLACES
    ]


def _select_frames(
    record: ErrorRecord, frames: Sequence[Frame], places: Sequence[Place]
) -> Sequence[Frame]:
    """The innermost frame of each place."""
    if len(frames) == len(places):
        return frames
    by_place = {place_of(each, record): each for each in frames}
    return [by_place[each] for each in places]


def _name_entry(record: ErrorRecord, frames: Iterable[Frame]) -> tuple[str, ...]:
    """The route and the task. A view or task that is named after its function loses its module."""
    if "request" not in record.context and "task" not in record.context:
        return ()
    route = read_tags(record)[ROUTE] if read_route(record) else ""
    task = as_text(as_map(record.context.get("task")).get("name"))
    if not route and not task:
        return ()
    functions = {f"{each.module}.{each.function}": each.function for each in frames}
    return functions.get(route, route), functions.get(task, task)


def is_aligned(one: CallPath, other: CallPath) -> bool:
    """Whether both ends are alike, and each call of the shorter path has a like call in the longer one, in order."""
    short, long = (one, other) if len(one.functions) <= len(other.functions) else (other, one)
    if not _is_alike(short, 0, long, 0) or not _is_alike(short, -1, long, -1):
        return False
    if len(short.functions) == 1:
        return len(long.functions) == 1
    call, last = 1, len(short.functions) - 1
    for candidate in range(1, len(long.functions) - 1):
        if call < last and _is_alike(short, call, long, candidate):
            call += 1
    return call == last


def _is_alike(one: CallPath, in_one: int, other: CallPath, in_other: int) -> bool:
    has_same_name = one.functions[in_one] == other.functions[in_other]
    return has_same_name or one.sources[in_one] == other.sources[in_other] != 0


class CallPathIndex:
    """The path of the newest sample of each error and service, because source lines change over time."""

    def __init__(self) -> None:
        # A plain dictionary would have to skip all deleted entries to find its oldest entry.
        self._paths = OrderedDict[tuple[str, str], tuple[CallPath, float]]()
        self._by_key: dict[int, list[CallPath]] = {}

    def add(self, path: CallPath, at: float) -> bool:
        """`at` is the time of the sample. Returns whether the index has changed."""
        name = path.signature, path.service
        known, known_at = self._paths.get(name, (None, at))
        if at < known_at:
            return False
        if known == path:
            self._paths[name] = self._paths.pop(name)[0], at
            return False
        if known or len(self._paths) >= PATHS:
            self._remove(name if known else next(iter(self._paths)))
        self._paths[name] = path, at
        self._by_key.setdefault(path.key, []).append(path)
        return True

    def get(self, signature: str, service: str) -> CallPath | None:
        return self._paths.get((signature, service), (None,))[0]

    def find(self, key: int) -> list[CallPath]:
        return list(self._by_key.get(key, ()))

    def keep(self, signatures: Container[str]) -> None:
        """Forget all other errors."""
        for name in [each for each in self._paths if each[0] not in signatures]:
            self._remove(name)

    def _remove(self, name: tuple[str, str]) -> None:
        path, _ = self._paths.pop(name)
        self._by_key[path.key].remove(path)
        if not self._by_key[path.key]:
            del self._by_key[path.key]
