"""Temporary directories whose paths leave room for a Unix socket.

The path of a node's socket may have 95 characters, and `TMPDIR` alone can be longer than that.
"""

import os
import tempfile
from pathlib import Path

LONGEST_PARENT = 12  # bytes
FALLBACK = "/tmp"


def find_short_parent(longest: int = LONGEST_PARENT) -> str:
    """Returns the usual directory for temporary files if its path is short, and otherwise /tmp."""
    usual = os.path.realpath(tempfile.gettempdir())
    return usual if len(os.fsencode(usual)) <= longest else FALLBACK


def make_short_directory(prefix: str) -> Path:
    """Creates a private directory, which the caller removes. Its path has at most 21 bytes plus the prefix."""
    return Path(tempfile.mkdtemp(prefix=prefix, dir=find_short_parent()))


def shorten_tmpdir(longest: int = LONGEST_PARENT) -> None:
    """Makes `tempfile` create short paths, in this process and in those that inherit its environment."""
    os.environ["TMPDIR"] = tempfile.tempdir = find_short_parent(longest)
