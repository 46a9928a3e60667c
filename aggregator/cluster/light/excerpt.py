"""The part of the fleet's patterns that one light node gets.

An excerpt may name too few errors, because a full node merges the others into their pattern. It must not name a muted
one. So it has a limit on its size, and a Bloom filter stands for the errors that patterns leave alone.

A group sets eight bits of the filter: its BLAKE2b-256 hash as eight big-endian numbers, each modulo the number of
bits. Bit 0 is the lowest of the first byte.

A light node names its own services, so a stolen light node can request the patterns of any service whose name the thief
guesses. A pattern reveals a masked message, a type and a title, but no values. The filter also lets the thief test
whether a known error is muted, declined or split off.
"""

from collections.abc import Collection, Iterable
from functools import cached_property, lru_cache
from hashlib import blake2b
from typing import Annotated

import msgspec
from msgspec.msgpack import encode
from msgspec.structs import replace

from aggregator.cluster.compression import compress
from aggregator.state.patterns import Pattern

SERVICES = 256  # in one request
PATTERN_BYTES = 48 * 1024  # compressed
PATTERNS = 1_200
FILTER_BYTES = 32 * 1024
GROUP_BYTES = 4  # in the filter, while there is room
HASH_BYTES = 8
CACHED = 64  # excerpts, each for other services

Hash = Annotated[bytes, msgspec.Meta(max_length=HASH_BYTES)]


class ExcerptRequest(msgspec.Struct, frozen=True):
    services: Annotated[list[str], msgspec.Meta(max_length=SERVICES)]
    held: Hash = b""  # the tag of the excerpt that the caller has


class Excerpt(msgspec.Struct, frozen=True, omit_defaults=True):
    tag: Hash = b""
    patterns: Annotated[tuple[Pattern, ...], msgspec.Meta(max_length=PATTERNS)] = ()
    apart: Annotated[bytes, msgspec.Meta(max_length=FILTER_BYTES)] = b""

    def may_be_apart(self, group: str) -> bool:
        size = len(self.apart)
        return size > 0 and all(self.apart[at] >> bit & 1 for at, bit in _find_bits(group, size))


class Edition:
    """The patterns of a full node at one moment. Nodes that agree have the same `tag`; without patterns it is empty."""

    def __init__(self, patterns: Iterable[Pattern] = (), apart: Collection[str] = ()) -> None:
        self._patterns = sorted(
            (replace(each, values=()) for each in patterns if not each.split), key=_urgency
        )
        self._apart = apart
        self._excerpt_for = lru_cache(CACHED)(self._make_excerpt)
        self._services = frozenset(each.service for each in self._patterns)
        self.tag = _hash(self._patterns, sorted(apart)) if self._patterns else b""

    def answer(self, request: ExcerptRequest) -> Excerpt | None:
        """None if the caller's excerpt is current."""
        excerpt = self._excerpt_for(self._services.intersection(request.services))
        return None if excerpt.tag == request.held else excerpt

    def _make_excerpt(self, services: frozenset[str]) -> Excerpt:
        chosen = tuple(
            each
            for each in self._patterns
            if each.service in services or not (each.service or each.is_learned)
        )[:PATTERNS]
        while (size := len(compress(encode(chosen)))) > PATTERN_BYTES:
            chosen = chosen[: len(chosen) * PATTERN_BYTES // size]
        return Excerpt(_hash(chosen, self._filter), chosen, self._filter) if chosen else Excerpt()

    @cached_property
    def _filter(self) -> bytes:
        bits = bytearray(min(GROUP_BYTES * len(self._apart), FILTER_BYTES))
        for group in self._apart:
            for at, bit in _find_bits(group, len(bits)):
                bits[at] |= 1 << bit
        return bytes(bits)


def _urgency(pattern: Pattern) -> tuple[bool, int, str]:
    """Those of operators win over all others, the oldest first. The newest learned one belongs to today's storm."""
    return pattern.is_learned, -pattern.at if pattern.is_learned else pattern.at, pattern.name


def _find_bits(group: str, size: int) -> list[tuple[int, int]]:
    digest = blake2b(group.encode(), digest_size=32).digest()
    return [divmod(int.from_bytes(digest[at : at + 4]) % (8 * size), 8) for at in range(0, 32, 4)]


def _hash(*parts: object) -> bytes:
    return blake2b(encode(parts), digest_size=HASH_BYTES).digest()
