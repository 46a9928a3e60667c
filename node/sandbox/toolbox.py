"""Build the archive of a `Toolbox` once, and keep it in a file for later sandboxes.

A sandbox without a repository builds the archive. Later sandboxes get a copy through their connection, so no
program of a project can reach the stored file, and both kinds of sandbox work alike. The node never unpacks it.

The file begins with a hash of the recipe, the node's Python and the archive. A file with another hash is outdated,
damaged or unfinished, and is replaced. No lock is needed, because each process keeps its own file open.
"""

import hashlib
import os
import shutil
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import ExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import BinaryIO

import structlog
import trio

from aggregator.pulls.fix import Toolbox
from node.sandbox.start import GIB, SandboxError

_HASH_BYTES = hashlib.sha256().digest_size
_FREE_BYTES = GIB  # The archive must not take the last free space from the node's database.

_Build = Callable[[Toolbox, BinaryIO], Awaitable[None]]

log = structlog.get_logger("pulls")


@asynccontextmanager
async def open_toolbox(toolbox: Toolbox | None, build: _Build) -> AsyncGenerator[BinaryIO | None]:
    """The stored file, positioned at the start of the archive. None means that the archive cannot be kept.

    `build` writes a new archive to the file, and raises `SandboxError`.
    """
    with ExitStack() as opened:
        file = None
        try:
            if toolbox:
                file = await trio.to_thread.run_sync(_find, toolbox, opened)
                file = file or await _store(toolbox, build, opened)
        except (OSError, SandboxError) as error:
            log.warning("cannot keep the coding agent's environment", reason=str(error))
        yield file


def _find(toolbox: Toolbox, opened: ExitStack) -> BinaryIO | None:
    with suppress(OSError):
        file = opened.enter_context(open(toolbox.path, "rb"))  # noqa: SIM115
        if file.read(_HASH_BYTES) == _hash_archive(toolbox, file):
            return file
    return None


async def _store(toolbox: Toolbox, build: _Build, opened: ExitStack) -> BinaryIO:
    with ExitStack() as unfinished:
        file = unfinished.enter_context(_create(toolbox))
        unfinished.callback(Path(toolbox.path).unlink, missing_ok=True)
        file.seek(_HASH_BYTES)
        await build(toolbox, file)
        os.pwrite(file.fileno(), await trio.to_thread.run_sync(_hash_archive, toolbox, file), 0)
        unfinished.pop_all()
    return opened.enter_context(file)


def _create(toolbox: Toolbox) -> BinaryIO:
    path = Path(toolbox.path)
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    if shutil.disk_usage(path.parent).free < _FREE_BYTES:
        raise OSError(f"{path.parent} has less than {_FREE_BYTES // GIB} GiB of free space")
    return path.open("x+b")


def _hash_archive(toolbox: Toolbox, file: BinaryIO) -> bytes:
    """Leaves the file at the start of the archive."""
    digest = hashlib.sha256(repr((toolbox.build, sys.version, sys.base_prefix)).encode())
    file.seek(_HASH_BYTES)
    while part := file.read(1024**2):
        digest.update(part)
    file.seek(_HASH_BYTES)
    return digest.digest()
