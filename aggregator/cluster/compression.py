"""Compresses the answers between neighbours, with zlib."""

import zlib

LARGEST = 4 * 1024 * 1024  # bytes after decompression
LEVEL = 3


def compress(data: bytes) -> bytes:
    return zlib.compress(data, LEVEL)


def decompress(data: bytes) -> bytes:
    """Raises ValueError if the data is damaged, or grows beyond `LARGEST`."""
    stream = zlib.decompressobj()
    try:
        found = stream.decompress(data, LARGEST + 1)
    except zlib.error as error:
        raise ValueError(f"cannot decompress: {error}") from None
    if len(found) > LARGEST or not stream.eof or stream.unused_data:
        raise ValueError(f"expected one complete zlib stream of at most {LARGEST} bytes")
    return found
