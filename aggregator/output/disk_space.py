"""The words with which programs say that a disk is full."""

_PLAIN_WORDS = (
    "no space left on device",
    "enospc",
    "disk full",
    "disk is full",  # SQLite
    "not enough space on the disk",  # Windows
)
# `torch.save` names no reason for a failed write, and its words depend on its version.
_ALL_WORDS = (
    *_PLAIN_WORDS,
    "pytorchstreamwriter failed writing",
    "] . unexpected pos ",
    "iostream error",
)


def says_disk_is_full(text: str) -> bool:
    return any(map(text.lower().__contains__, _PLAIN_WORDS))


def suggests_full_disk(text: str) -> bool:
    """Whether a full disk may have caused this text. The caller must measure the disk to be certain."""
    return any(map(text.lower().__contains__, _ALL_WORDS))
