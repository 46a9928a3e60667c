"""Digests of the shared state.

An entry has the name ["fact", fact key] or ["decision", kind, subject]. Its bucket is the first byte of SHA-256
of the canonical name, modulo 64. It adds the first 16 bytes of SHA-256 of the canonical [name, entry] to that
bucket, as a big-endian number modulo 2^128. The total is the first 16 bytes of SHA-256 of all sums in order.
"""

import hashlib
from typing import Any

from msgspec.msgpack import encode

BUCKETS = 64
MODULUS = 2**128


class Sums:
    """Sums over the entries by bucket. Two nodes compare them to find entries that one of them lacks."""

    def __init__(self) -> None:
        self._totals = [0] * BUCKETS

    def replace(self, name: tuple[Any, ...], old: Any, new: Any) -> None:
        """The entry with this name changed from `old` to `new`. None: there was or is none."""
        bucket = bucket_of(name)
        total = self._totals[bucket]
        if new:
            total += _mark(name, new)
        if old:
            total -= _mark(name, old)
        self._totals[bucket] = total % MODULUS

    def all(self) -> list[bytes]:
        """The sum of each bucket, 16 bytes."""
        return [total.to_bytes(16) for total in self._totals]

    def total(self) -> bytes:
        """One hash over all buckets, 16 bytes."""
        return hashlib.sha256(b"".join(self.all())).digest()[:16]


def bucket_of(name: tuple[Any, ...]) -> int:
    data = encode(name)
    return hashlib.sha256(data).digest()[0] % BUCKETS


def _mark(name: tuple[Any, ...], value: Any) -> int:
    data = encode((name, value), order="deterministic")
    return int.from_bytes(hashlib.sha256(data).digest()[:16])
