"""Searches the raw bytes of files. Samples are stored uncompressed, so a test first checks that it finds its phrase."""

import subprocess
from pathlib import Path


def files_with(phrase: str, directory: Path) -> list[str]:
    """It runs in another process, because to close a database file here would release SQLite's locks on it."""
    command = ["grep", "-rlsaF", "--", phrase, str(directory)]
    return subprocess.run(command, capture_output=True, text=True).stdout.splitlines()
