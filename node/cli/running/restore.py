"""`aggregator restore`: check a backup, ask, put it in place, and say what is left to do."""

import os
import sys
import textwrap
import time
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

import msgspec

from aggregator.base.text import join_with_and
from node.api.words.answers import safe
from node.backup import swap
from node.backup.file import BadBackup, Manifest, unpack_backup
from node.backup.settings import adopt_settings, find_differences
from node.cli.command import Answer, Cli, Problem, Usage, acting_as_owner, format_json
from node.cli.running.backup import PIPE
from node.cli.settings.config import target
from node.cli.tables import fields
from node.cli.triage.erase import fill
from node.config import ConfigError
from node.config.load import SYSTEM_FILE
from node.store import NAME, StoreError, Trouble
from node.store.database import lock_directory

ADDRESSES = ("network.listen", "network.announce", "sentry.remote_listen", "web.url")
NAMED_FILES = ("ci.patterns", "github.app_key_file")
LOST_IN_FLEET = (
    "Another full node brings back what happened after the backup. Without one, later counts, bans, erasures, "
    "mutes and rules are lost. Make those decisions again. If the network key was replaced since, and this machine "
    "has lost it, the others cannot connect: see docs/reference/backup.md."
)
LOST_ALONE = (
    "Counts, erasures, mutes and rules from after the backup are lost. Make those decisions again."
)


class Restored(msgspec.Struct, frozen=True):
    node: str  # peer id
    name: str  # of the fleet; empty: the node runs alone
    at: float  # Unix seconds of the backup
    directory: str
    config: str
    set_aside: str  # the folder with the earlier state; empty: there was none
    not_applied: dict[str, Any]  # settings of the backup
    steps: list[str]  # that are left to do


def restore(cli: Cli, file: str, yes: bool = False) -> Answer:
    cli = cli.for_writing()
    directory = cli.places.directory
    with open_source(file) as source, holding(directory):
        with acting_as_owner(directory):
            manifest = unpack(source, file, directory)
            print(plan_text(manifest, directory), end="\n\n", file=sys.stderr)
            if not yes:
                confirm()
            swap.keep_network_keys(directory)
            swap.swap_files(directory)
        adopted = write_settings(cli, manifest)  # the service's user may not write them
        with acting_as_owner(directory):
            aside = swap.finish_swap(directory, time.time())
    others = {key: value for key, value in manifest.settings.items() if key not in adopted}
    done = Restored(
        node=manifest.node,
        name=manifest.fleet,
        at=manifest.at,
        directory=str(directory),
        config=str(target(cli)),
        set_aside=str(aside or ""),
        not_applied=find_differences(cli.loaded, others),
        steps=list_steps(manifest, adopted),
    )
    return Answer(done, restored_text)


def open_source(file: str) -> IO[bytes]:
    if file == PIPE:
        if not sys.stdin or sys.stdin.isatty():
            raise Usage("expected a backup on standard input: redirect it, or name a file")
        return sys.stdin.buffer
    try:
        return Path(file).open("rb")
    except OSError as error:
        raise Problem(f"{file}: cannot be read ({error.strerror}): check its name and owner") from None


@contextmanager
def holding(directory: Path) -> Generator[None]:
    """Keep nodes out of the directory, and leave no unpacked files in it."""
    try:
        with acting_as_owner(directory):
            lock = lock_directory(directory)
    except StoreError as error:
        if error.trouble is not Trouble.IN_USE:
            raise Problem(str(error)) from None
        raise Problem(
            f"nothing was restored, because the node is running ({error.detail}).\n"
            "Stop it first. With systemd:\n"
            "  systemctl stop 'error-aggregator*.socket' error-aggregator"
        ) from None
    try:
        yield
    finally:
        with acting_as_owner(directory):
            swap.remove_unpacked(directory)
        os.close(lock)


def unpack(source: IO[bytes], file: str, directory: Path) -> Manifest:
    swap.remove_unpacked(directory)  # of an attempt that was killed
    try:
        (directory / swap.UNPACKED).mkdir(mode=0o700)
        return unpack_backup(source, directory / swap.UNPACKED)
    except BadBackup as error:
        reason = f"{'standard input' if file == PIPE else file} {error}"
    except OSError as error:
        reason = (
            f"cannot unpack the backup in {directory} ({error.strerror}): check its free space and owner"
        )
    raise Problem(f"{reason}. Nothing was changed")


def confirm() -> None:
    if not sys.stdin or not sys.stdin.isatty():
        raise Usage("nothing was restored, because there is no terminal to ask: add --yes")
    print("Restore it? [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Problem("nothing was restored")


def write_settings(cli: Cli, manifest: Manifest) -> list[str]:
    """Returns the keys that it has written. A read-only file does not stop the restore."""
    path = target(cli)
    is_new = not path.exists()
    try:
        adopted = adopt_settings(path, manifest.settings)
    except ConfigError as error:
        print(error, end="\n\n", file=sys.stderr)
        return []
    is_for_service = path == SYSTEM_FILE or cli.places.directory.stat().st_uid != os.geteuid()
    if adopted and is_new and is_for_service:
        path.chmod(0o644)  # as the package installs it
    return adopted


def plan_text(manifest: Manifest, directory: Path) -> str:
    when = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(manifest.at))
    fleet = f" in the fleet {manifest.fleet}" if manifest.fleet else ""
    lines = [
        f"This is a backup of {manifest.machine}{fleet}, from {when}.",
        "This machine takes that node's identity, so the old machine must stay off.",
    ]
    if NAME not in manifest.files:
        lines.append("The backup has no database.")
    if swap.find_state(directory):
        lines.append(f"The present keys and data in {directory} will be set aside.")
    return "\n".join(map(fill, lines))


def list_steps(manifest: Manifest, adopted: list[str]) -> list[str]:
    secrets = join_with_and(["the GitHub token", *manifest.omitted, "other credentials"])
    steps = [f"If this machine lacks them, add {secrets}."]
    for key in adopted:
        if key in NAMED_FILES and manifest.settings[key]:
            steps.append(f"Copy the file that {key} names: {manifest.settings[key]}")
    if addresses := [key for key in adopted if key in ADDRESSES]:
        steps.append(f"Check the addresses in {join_with_and(addresses)}.")
    steps.append("Start the node, and run `aggregator doctor`. Keep the old machine off.")
    if manifest.fleet:
        steps.append(
            "If the address has changed, update your DNS name, or give the workers a new invitation. "
            "If this node then finds no other full node, put the address of one into network.seeds, and restart it."
        )
    return steps


def restored_text(done: Restored) -> str:
    places = [("Settings", done.config), ("Data", done.directory)]
    if done.set_aside:
        places.append(("Set aside", done.set_aside))
    parts = ["The backup is restored.", fields(places)]
    if done.not_applied:
        values = [f"{key} = {format_json(value, 0)}" for key, value in done.not_applied.items()]
        parts.append(
            fill(
                "These settings of the backup were not applied. To use one: aggregator config set",
                values,
            )
        )
    steps = [
        textwrap.fill(
            f"{number}. {safe(step)}",
            80,
            subsequent_indent="   ",
            break_long_words=False,
            break_on_hyphens=False,
        )
        for number, step in enumerate(done.steps, 1)
    ]
    parts.append("\n".join(["Left to do:", *steps]))
    return "\n\n".join([*parts, fill(LOST_IN_FLEET if done.name else LOST_ALONE)])
