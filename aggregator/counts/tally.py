"""The count of one error, reported by one user for one service, by one incarnation in one window.

Services and users are counted apart, so a record never changes the counts of another service or user. The service
decides which repository gets the error. The user id comes from the kernel and decides how room is shared.

Two versions of one tally are never added: the page with the higher sequence number replaces the other. So nothing is
counted twice. Every node stores every tally, so a tally is small.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import reduce
from hashlib import blake2b
from itertools import chain
from typing import Annotated

import msgspec

from aggregator.base import limits
from aggregator.base.steps import Slowly
from aggregator.counts import affected
from aggregator.redact import redact_text

NAMES = 4  # releases that a tally tells apart; as many environments
NAME_BYTES = 48  # of a service, release or environment
TITLE_BYTES = 120
SAMPLES = 2
USER_RELEASES = 5_000  # a total needs no more, because a merged fix excuses far fewer
STEP = 200  # tallies that are added in one step
OTHER = "…"
OTHERS = -1  # stands for several users
MAX_USER = 2**32
MAX_COUNT = 2**53  # what JSON readers keep exactly
LATE = 900  # An occurrence is late if it is counted in a window that began more than this many seconds after it.
MAX_TIME = 2.0**37  # seconds: the year 6325, so every moment has a date

Count = Annotated[int, msgspec.Meta(ge=1, le=MAX_COUNT)]
Moment = Annotated[float, msgspec.Meta(ge=0, lt=MAX_TIME)]  # Unix seconds; no NaN, which has no order
Name = Annotated[str, msgspec.Meta(max_length=NAME_BYTES)]  # of a service, release or environment
Names = Annotated[dict[Name, Count], msgspec.Meta(max_length=NAMES + 1)]
Bitmap = Annotated[bytes, msgspec.Meta(max_length=affected.BYTES)]  # see `affected`
SampleId = Annotated[str, msgspec.Meta(max_length=64)]

Key = tuple[str, str, int]  # signature, service, user: what tells the tallies of a page apart
ServiceFilter = Callable[[str], bool]  # whether to count a service


class Seen(msgspec.Struct, frozen=True):
    """Occurrences of one error that the node has just received. They are added to a tally."""

    signature: str
    group: str
    title: str  # redacted: it travels and is shown
    related_key: str  # what related signatures share
    count: int
    first: float  # Unix seconds, clamped by the node
    last: float
    severity: int  # index into limits.SEVERITIES
    service: str = ""  # at most NAME_BYTES
    user: int = 0  # uid of the sender, from the kernel
    release: str = ""
    environment: str = ""
    affected: bytes = b""  # users of the program, who have nothing to do with `user`
    samples: tuple[str, ...] = ()  # ids of the samples that this origin keeps of it today
    cause: str = ""  # see `aggregator.signature.cause`
    ended: bool = False  # the error ended its program
    at_least: bool = False  # the sender drops repeats without counting them
    may_stall: bool = False  # See `Tally.may_stall`.


class Tally(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An array on the wire: a later version may append fields, which older ones ignore.

    `count` is the whole count of its window, not an increment. If tallies give a signature several groups, the
    one with the signature's own name wins, or else the smallest. `OTHER` stands for further services, releases or
    environments. A long name becomes its first 39 bytes, `~`, and its BLAKE2b hash of 4 bytes in hex.
    """

    signature: Annotated[str, msgspec.Meta(min_length=1, max_length=64)]
    count: Count
    first: Moment
    last: Moment
    severity: Annotated[int, msgspec.Meta(ge=0, lt=len(limits.SEVERITIES))]
    # empty: the same as the signature; see `group_of`
    group: Annotated[str, msgspec.Meta(max_length=64)]
    title: Annotated[str, msgspec.Meta(max_length=TITLE_BYTES)]
    related_key: Annotated[str, msgspec.Meta(max_length=32)]
    service: Name = ""
    user: Annotated[int, msgspec.Meta(ge=OTHERS, lt=MAX_USER)] = 0
    releases: Names = {}
    samples: Annotated[tuple[SampleId, ...], msgspec.Meta(max_length=SAMPLES)] = ()
    environments: Names = {}
    affected: Bitmap = b""
    cause: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{0,32}\Z")] = ""  # the latest one
    ended: bool = False  # an occurrence ended its program
    at_least: bool = False  # a sender drops repeats, so `count` is a lower bound
    # A long-running server drops the repeats, so `count` may stay at 1 however often the error occurs.
    may_stall: bool = False

    @property
    def key(self) -> Key:
        return self.signature, self.service, self.user


def group_of(tally: Tally) -> str:
    """The name of the bug that an error belongs to."""
    return tally.group or tally.signature


def is_late(counted: Seen | Tally, window: int) -> bool:
    """Whether occurrences have waited, in a spool or on a light node, so that their window does not tell their time."""
    return counted.last < window - LATE


def add(tally: Tally | None, seen: Seen) -> Tally:
    """`tally` with the occurrences of `seen`. Only its own incarnation may add to a tally. None: a new tally."""
    if tally is None:
        return _start(seen)
    return msgspec.structs.replace(
        tally,
        count=tally.count + seen.count,
        first=min(tally.first, seen.first),
        last=max(tally.last, seen.last),
        severity=max(tally.severity, seen.severity),
        releases=_add_name(tally.releases, seen.release, seen.count),
        samples=seen.samples or tally.samples,
        environments=_add_name(tally.environments, seen.environment, seen.count),
        affected=affected.merge(tally.affected, seen.affected),
        cause=seen.cause or tally.cause,
        ended=tally.ended or seen.ended,
        at_least=tally.at_least or seen.at_least,
        may_stall=tally.may_stall or seen.may_stall,
    )


def _start(seen: Seen) -> Tally:
    return Tally(
        signature=seen.signature,
        count=seen.count,
        first=seen.first,
        last=seen.last,
        severity=seen.severity,
        group="" if seen.group == seen.signature else seen.group,
        title=clip(seen.title, TITLE_BYTES),
        related_key=seen.related_key,
        service=seen.service,
        user=seen.user,
        releases=_add_name({}, seen.release, seen.count),
        samples=seen.samples,
        environments=_add_name({}, seen.environment, seen.count),
        affected=seen.affected,
        cause=seen.cause,
        ended=seen.ended,
        at_least=seen.at_least,
        may_stall=seen.may_stall,
    )


def _add_name(counts: dict[str, int], name: str, count: int) -> dict[str, int]:
    """`counts` of releases or environments with `count` more for `name`."""
    if not name:
        return counts
    name = clip(name, NAME_BYTES)
    if name not in counts and len(counts.keys() - {OTHER}) >= NAMES:
        name = OTHER
    return {**counts, name: counts.get(name, 0) + count}


def counted_name(given: str) -> str:
    """The name under which a service, release or environment is counted.

    It has no secrets, and if it is long, it ends with a hash. Compare names from the configuration in this form.
    """
    name = redact_text(given)
    data = name.encode(errors="replace")
    if len(data) <= NAME_BYTES:
        return data.decode()
    end = "~" + blake2b(data, digest_size=4).hexdigest()
    return clip(name, NAME_BYTES - len(end)) + end


def clip(text: str, size: int) -> str:
    """`text` cut to at most `size` bytes of UTF-8, on a character's boundary. Lone surrogates become `?`."""
    data = text.encode(errors="replace")
    return data[:size].decode(errors="ignore")


# A release with the id of the user who reported it, because nobody may name the releases of another user.
UserRelease = tuple[int, str]


class Total(msgspec.Struct, frozen=True, omit_defaults=True):
    """The sum of several tallies of one error."""

    count: int
    first: float
    last: float
    severity: int
    title: str
    related_key: str
    nodes: frozenset[str]  # peer ids; a total of sums has none, see `History.machines`
    services: Mapping[str, int]
    releases: Mapping[str, int]
    samples: tuple[str, ...]
    users: frozenset[int] = frozenset()  # who reported it
    environments: Mapping[str, int] = {}
    affected: bytes = b""
    user_releases: frozenset[UserRelease] = frozenset()
    preferred: tuple[str, ...] = ()  # the samples of the lowest user id, if there are several users
    ended: bool = False  # an occurrence ended its program
    # The stored counts that it adds up.
    sources: frozenset[Key] = frozenset()
    windows: frozenset[int] = frozenset()
    days: frozenset[int] = frozenset()
    at_least: bool = False  # `count` is a lower bound


def total(parts: Iterable[tuple[str, Tally]]) -> Total | None:
    """The sum of (peer id, tally) pairs, the same whatever their order. None if there are none.

    The title and the first samples are those of the user with the lowest id. The id is the only thing about a record
    that its sender cannot choose, and the services of a system have lower ids than people.
    """
    pairs = sorted(parts, key=_order)
    return _add_tallies(pairs) if pairs else None


def total_in_steps(parts: list[tuple[str, Tally]]) -> Slowly[Total | None]:
    """Like `total`. An error in many services has thousands of sums."""
    if len(parts) <= STEP:
        return total(parts)
    yield
    pairs = sorted(parts, key=_order)
    chunks = (pairs[start : start + STEP] for start in range(0, len(pairs), STEP))
    return (yield from _add_totals(map(_add_tallies, chunks)))


def combine(totals: Iterable[Total]) -> Slowly[Total]:
    """The sum of totals over different tallies; at least one."""
    ordered = sorted(totals, key=lambda part: (_lowest_user(part), part.first, part.title))
    return _add_totals(iter(ordered))


def _order(pair: tuple[str, Tally]) -> tuple[int, float, str, str]:
    peer, tally = pair
    return tally.user, tally.first, peer, tally.signature


def _lowest_user(part: Total) -> int:
    return min(part.users, default=0)


def _add_tallies(pairs: list[tuple[str, Tally]]) -> Total:
    """The first tally has the lowest user."""
    tallies = [tally for _, tally in pairs]
    head, users = tallies[0], frozenset(tally.user for tally in tallies)
    preferred = [each for tally in tallies if tally.user == head.user for each in tally.samples]
    return Total(
        count=sum(tally.count for tally in tallies),
        first=min(tally.first for tally in tallies),
        last=max(tally.last for tally in tallies),
        severity=max(tally.severity for tally in tallies),
        title=head.title,
        related_key=head.related_key,
        nodes=frozenset(peer for peer, _ in pairs if peer),
        services=_add_names({}, ({tally.service: tally.count} for tally in tallies if tally.service)),
        releases=_add_names({}, (tally.releases for tally in tallies)),
        samples=tuple(dict.fromkeys(each for tally in tallies for each in tally.samples)),
        users=users,
        environments=_add_names({}, (tally.environments for tally in tallies)),
        affected=reduce(affected.merge, (tally.affected for tally in tallies)),
        user_releases=frozenset((tally.user, name) for tally in tallies for name in tally.releases),
        preferred=tuple(dict.fromkeys(preferred)) if len(users) > 1 else (),
        ended=any(tally.ended for tally in tallies),
        at_least=any(tally.at_least for tally in tallies),
        sources=frozenset(tally.key for tally in tallies),
    )


def _add_totals(parts: Iterator[Total]) -> Slowly[Total]:
    """The first part has the lowest user."""
    head = next(parts)
    count, first, last, severity, bitmap = 0, head.first, head.last, head.severity, b""
    nodes, users, user_releases = set[str](), set[int](), set[UserRelease]()
    services, releases, environments = dict[str, int](), dict[str, int](), dict[str, int]()
    samples, preferred = dict[str, None](), dict[str, None]()
    ended = at_least = False
    sources, windows, days = set[Key](), set[int](), set[int]()
    for part in chain([head], parts):
        yield
        count += part.count
        first, last = min(first, part.first), max(last, part.last)
        severity = max(severity, part.severity)
        bitmap = affected.merge(bitmap, part.affected)
        nodes |= part.nodes
        users |= part.users
        ended |= part.ended
        at_least |= part.at_least
        sources |= part.sources
        windows |= part.windows
        days |= part.days
        if len(user_releases) < USER_RELEASES:
            user_releases |= part.user_releases
        _add_names(services, [part.services])
        _add_names(releases, [part.releases])
        _add_names(environments, [part.environments])
        samples |= dict.fromkeys(part.samples)
        if _lowest_user(part) == _lowest_user(head):
            preferred |= dict.fromkeys(part.preferred if len(part.users) > 1 else part.samples)
    return Total(
        count=count,
        first=first,
        last=last,
        severity=severity,
        title=head.title,
        related_key=head.related_key,
        nodes=frozenset(nodes),
        services=services,
        releases=releases,
        samples=tuple(samples),
        users=frozenset(users),
        environments=environments,
        affected=bitmap,
        user_releases=frozenset(user_releases),
        preferred=tuple(preferred) if len(users) > 1 else (),
        ended=ended,
        at_least=at_least,
        sources=frozenset(sources),
        windows=frozenset(windows),
        days=frozenset(days),
    )


def _add_names(sums: dict[str, int], counts: Iterable[Mapping[str, int]]) -> dict[str, int]:
    """Add `counts` to `sums`, and return it."""
    for each in counts:
        for name, count in each.items():
            sums[name] = sums.get(name, 0) + count
    return sums
