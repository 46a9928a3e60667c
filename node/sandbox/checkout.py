"""Read the repository from the archive that GitHub makes of one commit."""

import tarfile
import zlib
from pathlib import Path, PurePosixPath

from aggregator.pulls.fix import Checkout
from node.sandbox.start import SandboxError

MIB = 1024**2
MAX_TEXT = MIB  # of one file; a larger one has no text
MAX_TEXTS = 128 * MIB
MAX_UNPACKED = 2048 * MIB
MAX_ENTRIES = 100_000


def read_checkout(archive: Path) -> Checkout:
    """The files of the repository, without links. Raises `SandboxError`.

    This takes seconds for a large repository: call it in a thread.
    """
    files: dict[str, str] = {}
    executable: set[str] = set()
    entries = unpacked = texts = 0
    try:
        with tarfile.open(archive, "r|gz") as tar:
            for member in tar:
                entries += 1
                unpacked += member.size
                if entries > MAX_ENTRIES or unpacked > MAX_UNPACKED or texts > MAX_TEXTS:
                    raise SandboxError(
                        f"the repository is too large: the limits are {MAX_ENTRIES:,} files, "
                        f"{MAX_UNPACKED // MIB:,} MiB, and {MAX_TEXTS // MIB} MiB of text"
                    )
                # GitHub puts everything into one folder.
                path = member.name.partition("/")[2]
                if not member.isreg() or not is_safe(path):
                    continue
                files[path] = ""
                if member.mode & 0o100:
                    executable.add(path)
                if member.size <= MAX_TEXT and (file := tar.extractfile(member)):
                    files[path] = text_of(file.read())
                    texts += len(files[path])
    except (tarfile.TarError, zlib.error, EOFError, OSError) as error:
        raise SandboxError(f"cannot read the repository archive: {error}") from error
    return Checkout(files, frozenset(executable))


def is_safe(path: str) -> bool:
    """Whether `path` names a file below the repository's folder, and not one of git itself."""
    parts = PurePosixPath(path).parts
    return bool(parts) and not path.startswith("/") and ".." not in parts and parts[0].lower() != ".git"


def text_of(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return ""
