"""Chooses the bit of a user in the bitmap of affected users. The library imports this file, as the node does.

A user's bit is their BLAKE2b hash of 4 bytes, as a big-endian number modulo 512. Bit 0 is the lowest of the last byte.
"""

from hashlib import blake2b

BITS = 512


def bit_of(user: str) -> int:
    """Return the bitmap of one user, as a number."""
    digest = blake2b(user.encode(errors="replace"), digest_size=4).digest()
    return 1 << int.from_bytes(digest) % BITS
