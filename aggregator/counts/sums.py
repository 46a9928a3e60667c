"""The tallies of one error in one window, added up over all machines.

Only tallies that are alike are added: they have the same service, user, severity, cause, releases and environments. So
a sum answers every filter as its tallies would, and most errors have one sum in a window.

`at_least` and `may_stall` do not keep sums apart: an earlier release may have added up the stored pages without them.
"""

from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b

from msgspec.structs import astuple, replace

from aggregator.base.steps import Slowly
from aggregator.counts import affected
from aggregator.counts.tally import SAMPLES, Tally, Total, total_in_steps

Shares = dict[int, int]  # occurrences by machine id


def machine_id(peer: str) -> int:
    """A number that stands for a peer id on all nodes, in a sixth of its bytes."""
    return int.from_bytes(blake2b(peer.encode(), digest_size=8).digest()) >> 1


class _SumFields(Tally, frozen=True, array_like=True, gc=False):
    count: int
    releases: dict[str, int] = {}  # noqa: RUF012  # msgspec copies it
    environments: dict[str, int] = {}  # noqa: RUF012  # msgspec copies it
    cause: str = ""
    window: int = 0
    is_single: bool = True  # only one tally was ever added


class Sum(_SumFields, frozen=True, array_like=True, gc=False, kw_only=True):
    """Its counts may exceed the limits of one tally.

    Sums are stored as arrays. Repeat each new field of `Tally` here, so that it moves behind the stored ones.
    """

    at_least: bool = False
    may_stall: bool = False


def as_sum(tally: Tally, window: int) -> Sum:
    *fields, at_least, may_stall = astuple(tally)
    return Sum(*fields, window=window, at_least=at_least, may_stall=may_stall)


def add_sums(sums: Sequence[Sum]) -> Slowly[Total | None]:
    total = yield from total_in_steps([("", each) for each in sums])
    return total and replace(total, windows=frozenset([each.window for each in sums]))


class WindowSums:
    """The sums of one error in one window, each with its shares.

    If a tally moves to another sum, for example with a further release, the first sum keeps its times and affected
    users. They were true, and the total of the window is the same.
    """

    __slots__ = ("_parts", "_window")

    def __init__(self, window: int, parts: Iterable[tuple[Sum, Shares]] = ()) -> None:
        self._window = window
        self._parts = {_kind_of(part[0]): part for part in parts}

    def parts(self) -> list[tuple[Sum, Shares]]:
        return list(self._parts.values())

    def add(self, tally: Tally, machine: int, before: Tally | None = None) -> None:
        """`before`: the earlier version of this tally, which it `continues`."""
        if before:
            self._subtract(before, machine)
        kind = _kind_of(tally)
        if kind not in self._parts:
            self._parts[kind] = as_sum(tally, self._window), {machine: tally.count}
            return
        old, shares = self._parts[kind]
        shares[machine] = shares.get(machine, 0) + tally.count
        first, title = min((old.first, old.title), (tally.first, tally.title))
        new = replace(
            old,
            count=old.count + tally.count,
            first=first,
            title=title,
            last=max(old.last, tally.last),
            releases=_add(old.releases, tally.releases, 1),
            environments=_add(old.environments, tally.environments, 1),
            samples=tuple(dict.fromkeys(tally.samples + old.samples))[:SAMPLES],
            affected=affected.merge(old.affected, tally.affected),
            is_single=False,
            at_least=old.at_least or tally.at_least,
            may_stall=old.may_stall or tally.may_stall,
        )
        self._parts[kind] = new, shares

    def add_repeats(self, tally: Tally, machine: int, before: Tally) -> bool:
        """Does the work of `add` in one step. Returns False, and changes nothing, unless the tally has only grown."""
        kind, repeats = _kind_of(tally), tally.count - before.count
        has_same_marks = tally.at_least == before.at_least and tally.may_stall == before.may_stall
        if repeats <= 0 or kind != _kind_of(before) or tally.first != before.first or not has_same_marks:
            return False
        old, shares = self._parts[kind]
        if old.count == before.count:  # The sum of a single tally must stay equal to it.
            return False
        shares[machine] += repeats
        others = (each for each in old.samples if each not in before.samples)
        new = replace(
            old,
            count=old.count + repeats,
            last=max(old.last, tally.last),
            releases=_add_difference(old.releases, tally.releases, before.releases),
            environments=_add_difference(old.environments, tally.environments, before.environments),
            samples=tuple(dict.fromkeys((*tally.samples, *others)))[:SAMPLES],
            affected=affected.merge(old.affected, tally.affected),
        )
        self._parts[kind] = new, shares
        return True

    def _subtract(self, tally: Tally, machine: int) -> None:
        kind = _kind_of(tally)
        old, shares = self._parts.pop(kind)
        if left := shares.pop(machine) - tally.count:
            shares[machine] = left
        if shares:
            new = replace(
                old,
                count=old.count - tally.count,
                releases=_add(old.releases, tally.releases, -1),
                environments=_add(old.environments, tally.environments, -1),
                samples=tuple(each for each in old.samples if each not in tally.samples),
            )
            self._parts[kind] = new, shares


def continues(tally: Tally | None, before: Tally) -> bool:
    """Whether a tally has grown from `before`. That of a cloned machine has not."""
    return (
        tally is not None
        and tally.first <= before.first
        and tally.last >= before.last
        and tally.title == before.title
        and affected.merge(before.affected, tally.affected) == tally.affected
    )


def _kind_of(tally: Tally) -> tuple[object, ...]:
    names = *tally.releases, None, *tally.environments
    return tally.service, tally.user, tally.severity, tally.ended, tally.cause, names


def _add(counts: Mapping[str, int], more: Mapping[str, int], times: int) -> dict[str, int]:
    return {name: count + times * more[name] for name, count in counts.items()}


def _add_difference(
    counts: Mapping[str, int], now: Mapping[str, int], before: Mapping[str, int]
) -> dict[str, int]:
    return {name: count + now[name] - before[name] for name, count in counts.items()}
