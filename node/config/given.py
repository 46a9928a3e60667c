"""`enable --github-repo` writes the repository into the file, and also gives it to the fleet.

That line of the file is no wish to differ from the fleet, so a later change of the fleet replaces it. The node may not
edit the file. It keeps a note in its state directory instead, which `config set github.repository` removes.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from node.config.fleet import REPOSITORY, without_file_value
from node.config.load import Loaded, places

if TYPE_CHECKING:
    from aggregator.state.settings import FleetValue

NOTE = "given-repository"


def note_given(directory: Path, repository: str, now: float) -> None:
    with suppress(OSError):  # the file keeps overriding the fleet, and `status` says so
        (directory / NOTE).touch(0o600)
        (directory / NOTE).write_bytes(msgspec.json.encode((repository.lower(), now)))


def forget_given(directory: Path) -> None:
    with suppress(OSError):
        (directory / NOTE).unlink()


def drop_replaced(local: Loaded, environment: Mapping[str, str], fleet: Iterable[FleetValue]) -> Loaded:
    """`local` without the repository that `enable` wrote, if somebody has changed the fleet's since."""
    changed = max((each.changed for each in fleet if each.key == REPOSITORY), default=0)
    if changed:
        with suppress(OSError, msgspec.DecodeError):
            note = (places(local.config, environment).directory / NOTE).read_bytes()
            repository, at = msgspec.json.decode(note, type=tuple[str, float])
            if changed > at and repository == local.config.github.repository.lower():
                return without_file_value(local, REPOSITORY)
    return local
