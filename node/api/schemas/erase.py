"""The request to erase samples, and its answer."""

import msgspec

from node.api.schemas.errors import IssueRef


class EraseRequest(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Give one of the first three. Unknown fields are refused, because a mistyped `dry_run` cannot be undone."""

    errors: list[str] = []
    service: str = ""
    all: bool = False
    dry_run: bool = False


class Erased(msgspec.Struct, frozen=True, kw_only=True):
    dry_run: bool
    until: str  # the cut-off
    errors: int
    titles: dict[str, str]  # of the first errors, by signature
    samples: int  # on this machine
    issues: list[IssueRef]  # that may quote the samples
    pulls: list[IssueRef]
    upgrade_copies: list[str]  # the files of this machine that are deleted
    other_files: list[str]  # of this machine, which stay and may have samples
    in_fleet: bool = False
    too_old: list[str] = []  # light nodes that keep their samples until they are upgraded
    absent: list[str] = []  # full nodes that obey when they return
    light: int = 0  # machines that obey with their next call
    unfinished: str = ""  # why this machine's files are not clean yet
