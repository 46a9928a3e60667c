"""Orders to erase samples. Each names a *scope*, which is an error, a service or everything, and a *cut-off*.

A cut-off is in Unix milliseconds. It is also the version of its decision, so the later one wins if two orders race.

Clocks differ, so a cut-off is more than a reading of one clock. It is no earlier than any occurrence that its node
knows. And a node that knows an order dates its new samples after the cut-off, whatever its own clock says.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from hashlib import blake2b
from heapq import nlargest
from typing import Annotated

import msgspec

from aggregator.counts.page import FUTURE
from aggregator.state.entries import Decision

ERASE = "erase"  # the kind of decision
EVERYTHING = "all"
OFFERED = 2_000  # orders that a light node gets
HASH_BYTES = 8

Cutoff = Annotated[int, msgspec.Meta(ge=0, lt=2**47)]
ScopeName = Annotated[str, msgspec.Meta(max_length=2 * HASH_BYTES)]


class ErasureOffer(msgspec.Struct, frozen=True):
    """The orders for light nodes. Without orders, the tag is empty."""

    tag: Annotated[bytes, msgspec.Meta(max_length=HASH_BYTES)]
    cutoffs: Annotated[dict[ScopeName, Cutoff], msgspec.Meta(max_length=OFFERED)]


class Erasures:
    """The orders that are in force. One for everything replaces all earlier ones."""

    def __init__(self, cutoffs: Mapping[str, int] | None = None) -> None:
        cutoffs = cutoffs or {}
        floor = cutoffs.get(EVERYTHING, 0)
        self.cutoffs = {scope: at for scope, at in cutoffs.items() if at > floor or scope == EVERYTHING}

    def find(self, service: str, *names: str) -> int:
        """The cut-off for the samples of an error with these names; 0 if there is none."""
        if not self.cutoffs:
            return 0
        return max(self.cutoffs.get(each, 0) for each in scopes_of(service, *names))

    def select_news(self, cutoffs: Mapping[str, int]) -> dict[str, int]:
        floor = self.cutoffs.get(EVERYTHING, 0)
        return {scope: at for scope, at in cutoffs.items() if at > self.cutoffs.get(scope, floor)}

    def choose_cutoff(self, now: float, dates: Iterable[int] = ()) -> int:
        """The cut-off of a new order. `dates`: of the occurrences and samples that it must cover."""
        limit = milliseconds(now + FUTURE)  # other nodes refuse a higher version
        latest = max((each for each in dates if each <= limit), default=0)
        return max(milliseconds(now), latest, max(self.cutoffs.values(), default=0) + 1)

    @cached_property
    def offer(self) -> ErasureOffer:
        """If there are too many orders, the oldest ones become one for everything. So none is lost."""
        latest = nlargest(OFFERED, ((at, scope) for scope, at in self.cutoffs.items()))
        if len(self.cutoffs) > OFFERED:
            latest[-1] = latest[-1][0], EVERYTHING
        cutoffs = Erasures({scope: at for at, scope in latest}).cutoffs
        return ErasureOffer(_hash(msgspec.msgpack.encode(cutoffs)) if cutoffs else b"", cutoffs)


def index_erasures(decisions: Iterator[Decision]) -> Erasures:
    return Erasures(
        {
            each.subject: each.value
            for each in decisions
            if each.value and len(each.subject) <= 2 * HASH_BYTES
        }
    )


def scope_of_error(name: str) -> str:
    """`name`: a signature or a group."""
    return _hash(f"error {name}".encode()).hex()


def scope_of_service(service: str) -> str:
    """It is a hash, because light nodes must not learn the names of other services."""
    return _hash(f"service {service}".encode()).hex()


def scopes_of(service: str, *names: str) -> list[str]:
    return [EVERYTHING, scope_of_service(service), *map(scope_of_error, names)]


def milliseconds(seconds: float) -> int:
    return int(seconds * 1000)


def _hash(data: bytes) -> bytes:
    return blake2b(data, digest_size=HASH_BYTES).digest()
