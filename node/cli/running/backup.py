"""`aggregator backup`: write the keys, settings and database of this node into one file."""

import io
import os
import stat
import sys
import time
from collections.abc import Generator
from contextlib import ExitStack, closing, contextmanager, redirect_stdout, suppress
from pathlib import Path
from typing import IO

import msgspec

from aggregator import __version__
from aggregator.base.text import join_with_and
from aggregator.reporters.atomic_file import sync_directory, write_atomically
from node import identity
from node.backup.file import FILES, FORMAT, BadBackup, Manifest, peek_manifest, write_backup
from node.backup.settings import collect_settings
from node.cli.command import (
    Answer,
    Cli,
    Problem,
    Usage,
    acting_as_owner,
    become_owner,
    close_output,
    print_answer,
)
from node.cli.triage.erase import fill
from node.cluster import fleet_file
from node.store import NAME, StoreError
from node.store.snapshot import Snapshot, read_loss

PIPE = "-"


class BackedUp(msgspec.Struct, frozen=True):
    file: str
    node: str  # peer id
    name: str  # of the fleet; empty: the node runs alone
    files: list[str]
    omitted: list[str]  # keys of settings with secrets


def backup(cli: Cli, file: str) -> Answer | int:
    if file == PIPE and sys.stdout.isatty():
        raise Usage(
            "a backup is not for a terminal: name a file, or redirect the output. "
            "With kubectl, docker or ssh, omit -t"
        )
    manifest = describe_node(cli)
    done = BackedUp(file, manifest.node, manifest.fleet, manifest.files, manifest.omitted)
    if file != PIPE:
        write_to_file(cli.places.directory, manifest, Path(file))
        return Answer(done, backed_up_text)
    write_to_pipe(cli.places.directory, manifest)
    with redirect_stdout(sys.stderr):
        return print_answer(Answer(done, backed_up_text), cli.as_json)


def describe_node(cli: Cli) -> Manifest:
    """Refuses keys that `restore` would refuse."""
    directory = cli.places.directory
    settings, omitted = collect_settings(cli.loaded)
    with acting_as_owner(directory):
        try:
            node = identity.load(directory / fleet_file.NODE_KEY)
        except FileNotFoundError:
            raise Problem(
                f"{directory}: has no node to back up: "
                "use sudo for the service, or name the node's settings with --config"
            ) from None
        fleet = fleet_file.load_fleet(directory, node.peer)
        files = [name for name in FILES if (directory / name).exists()]
    if fleet and fleet.light:
        raise Problem("a light node needs no backup, because it can join again: run this on a full node")
    return Manifest(
        format=FORMAT,
        release=__version__,
        at=time.time(),
        machine=cli.loaded.config.node.machine_name,
        node=node.peer,
        fleet=fleet.name if fleet else "",
        files=files,
        settings=settings,
        omitted=omitted,
    )


@contextmanager
def open_files(directory: Path, names: list[str], scratch: Path) -> Generator[dict[str, IO[bytes]]]:
    """Copies of these files by name. That of the database takes room in the folder `scratch`."""
    with ExitStack() as stack:
        try:
            with acting_as_owner(directory):
                files: dict[str, IO[bytes]] = {
                    name: io.BytesIO((directory / name).read_bytes()) for name in names if name != NAME
                }
                snapshot = Snapshot(directory / NAME) if NAME in names else None
            if snapshot:
                with closing(snapshot):
                    files[NAME] = stack.enter_context(snapshot.copy(scratch))
        except StoreError as error:
            raise Problem(f"no backup was written: {error}") from None
        yield files


def write_to_file(directory: Path, manifest: Manifest, path: Path) -> None:
    """An earlier backup stays until the new one is whole."""
    if earlier := find_replaced(path, manifest.node):
        refuse_after_loss(directory, path, earlier)
    with open_files(directory, manifest.files, path.parent) as files, write_atomically(path) as output:
        write_backup(output, manifest, files)
    with suppress(OSError):  # The directory may allow new files, but no reading.
        sync_directory(path.parent)


def refuse_after_loss(directory: Path, path: Path, earlier: Manifest) -> None:
    """A daily backup must not replace the only copy of a database that was lost since."""
    with acting_as_owner(directory):
        lost_at = read_loss(directory / NAME)
    if NAME in earlier.files and earlier.at < lost_at:
        raise Problem(
            f"{path}: has a database that this node has lost since, so it was not replaced. "
            "Restore it, move it away, or choose another name"
        )


def find_replaced(path: Path, node: str) -> Manifest | None:
    """The backup that is at `path` now. On a new machine, `backup` in place of `restore` must not destroy it."""
    if not path.parent.is_dir() or not os.access(path.parent, os.W_OK):
        raise Problem(
            f"{path.parent}: is not a directory that you can write to: create it, or choose another"
        )
    if not os.path.lexists(path):
        return None
    if path.is_symlink() or not path.is_file():
        raise Problem(f"{path}: is not a regular file: name a file, or - for standard output")
    if not path.stat().st_size:
        return None
    with suppress(BadBackup):
        if (earlier := peek_manifest(path)).node == node:
            return earlier
    raise Problem(f"{path}: exists, and is not a backup of this node: choose another name, or remove it")


def write_to_pipe(directory: Path, manifest: Manifest) -> None:
    output = sys.stdout.buffer
    with suppress(OSError):  # the shell creates files that everybody can read
        if stat.S_ISREG(os.fstat(output.fileno()).st_mode):
            os.fchmod(output.fileno(), 0o600)
    become_owner(directory)
    with open_files(directory, manifest.files, directory) as files:
        try:
            write_backup(output, manifest, files)
        except OSError as error:  # for other commands, a closed pipe is no failure
            close_output()
            raise Problem(
                f"the backup is incomplete ({error.strerror}): check where the output goes"
            ) from None


def backed_up_text(done: BackedUp) -> str:
    omitted = join_with_and(["tokens", *(done.omitted or ["secret settings"]), "recent occurrences"])
    notes = [
        "It has this node's keys, so keep it private, and store it on another machine.",
        f"It omits {omitted}.",
    ]
    if NAME not in done.files:
        notes.append("It has no database, because this node has none.")
    if done.name and fleet_file.KEY_NAME not in done.files:
        notes.append("It lacks fleet.key, so also back up the machine that makes the invitations.")
    place = "standard output" if done.file == PIPE else done.file
    return "\n".join(map(fill, [f"Wrote the backup to {place}.", *notes]))
