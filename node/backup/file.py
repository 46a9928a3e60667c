"""The backup file: a `.tar.gz` with `backup.json` first, and then files of the state directory.

It is written and read in one pass, so it fits through a pipe. The checksum at the end of gzip covers all content.
"""

import gzip
import io
import os
import shutil
import tarfile
import zlib
from collections.abc import Generator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

import msgspec

from aggregator import __version__
from aggregator.base.text import UNREADABLE, brief
from aggregator.counts.tally import Moment
from node import identity, store
from node.cluster import fleet_file
from node.config import SetupError, given

FORMAT = (
    1  # raise it only if an earlier release must refuse the file; unknown fields and files are skipped
)
MANIFEST = "backup.json"
MANIFEST_BYTES = 16 * 1024**2
FILES = (
    fleet_file.NODE_KEY,
    fleet_file.NAME,
    fleet_file.KEY_NAME,
    identity.MARKER_KEY,
    given.NOTE,
    "sentry.key",
    "web.key",
    "addresses.json",
    "classifier.json",
    store.NAME,
)
FOREIGN = "is not a backup: name a file that `aggregator backup` wrote"


class BadBackup(SetupError):
    """The text follows the name of the file."""


class Header(msgspec.Struct, frozen=True):
    """The fields that every format has."""

    format: int
    release: str


class Manifest(Header, frozen=True):
    at: Moment
    machine: str  # host name
    node: str  # peer id
    fleet: str  # its name; empty: the node runs alone
    files: list[str]
    settings: dict[str, Any]  # by key
    omitted: list[str]  # keys of settings with secrets


def write_backup(output: IO[bytes], manifest: Manifest, files: Mapping[str, IO[bytes]]) -> None:
    first = {MANIFEST: io.BytesIO(msgspec.json.format(msgspec.json.encode(manifest)))}
    with (
        gzip.GzipFile("", "wb", compresslevel=1, fileobj=output) as stream,
        tarfile.open(fileobj=stream, mode="w|") as archive,
    ):
        for name, file in {**first, **files}.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = file.seek(0, os.SEEK_END), 0o600, int(manifest.at)
            file.seek(0)
            archive.addfile(entry, file)
    output.flush()


def peek_manifest(path: Path) -> Manifest:
    """Reads only the beginning of the file. Raises `BadBackup`."""
    with gzip.GzipFile(path) as stream, _open_archive(stream) as (manifest, _):
        return manifest


def unpack_backup(source: IO[bytes], folder: Path) -> Manifest:
    """Write the files into the empty `folder`, and check that a node can use them. Raises `BadBackup`."""
    with (
        gzip.GzipFile(mode="rb", fileobj=source) as stream,
        _open_archive(stream) as (manifest, archive),
    ):
        for entry in archive:
            if entry.name in FILES and entry.isfile() and (content := archive.extractfile(entry)):
                _write_private(folder / entry.name, content)
        while stream.read(io.DEFAULT_BUFFER_SIZE):  # up to the checksum
            pass
    _check_files(folder, manifest)
    return manifest


@contextmanager
def _open_archive(stream: gzip.GzipFile) -> Generator[tuple[Manifest, tarfile.TarFile]]:
    manifest = None
    try:
        if not stream.peek(1):
            raise BadBackup("is empty: use another backup")
        with tarfile.open(fileobj=stream, mode="r|") as archive:
            manifest = _read_manifest(archive)
            yield manifest, archive
    except EOFError:
        raise BadBackup("is cut short: copy it again, or use another backup") from None
    except (gzip.BadGzipFile, tarfile.TarError, zlib.error, *UNREADABLE) as error:
        raise (_damaged(error) if manifest else BadBackup(FOREIGN)) from None


def _read_manifest(archive: tarfile.TarFile) -> Manifest:
    entry = archive.next()
    content = entry and entry.name == MANIFEST and entry.isfile() and archive.extractfile(entry)
    if not content:
        raise BadBackup(FOREIGN)
    data = content.read(MANIFEST_BYTES)
    header = msgspec.json.decode(data, type=Header)
    if header.format != FORMAT:
        raise _other_release(header)
    return msgspec.json.decode(data, type=Manifest)


def _write_private(path: Path, content: IO[bytes]) -> None:
    path.touch(0o600)
    with path.open("wb") as file:
        shutil.copyfileobj(content, file)
        file.flush()
        os.fsync(file.fileno())


def _check_files(folder: Path, manifest: Manifest) -> None:
    for name in (fleet_file.NODE_KEY, *manifest.files):
        if name in FILES and not (folder / name).exists():
            raise _damaged(f"it lacks {name}")
    if error := store.why_not(folder / store.NAME):
        is_other = error.trouble is store.Trouble.OTHER_VERSION
        raise _other_release(manifest) if is_other else _damaged(f"{store.NAME}: {error.detail}")
    try:
        fleet_file.load_fleet(folder, identity.load(folder / fleet_file.NODE_KEY).peer)
    except identity.IdentityError:
        raise _damaged("its keys or its fleet file cannot be used") from None


def _damaged(reason: object) -> BadBackup:
    return BadBackup(f"is damaged ({reason}): copy it again, or use another backup")


def _other_release(header: Header) -> BadBackup:
    return BadBackup(
        f"comes from release {brief(header.release)}, and this one ({__version__}) cannot read it: "
        "upgrade this machine first"
    )
