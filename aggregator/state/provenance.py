"""Where the code of an error is, which commits last changed it, and who owns it."""

from typing import Annotated

import msgspec

CommitId = Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f]{0,64}\Z")]


class LastChange(msgspec.Struct, frozen=True, omit_defaults=True):
    """The commit that last changed a line. Its subject and author are redacted, but they are untrusted text."""

    path: str
    line: int
    commit: CommitId
    subject: str
    author: str
    at: Annotated[int, msgspec.Meta(ge=0, lt=2**37)]  # Unix seconds
    pull: int = 0  # the pull request that merged the commit
    is_in_release: bool = False  # The previous release did not have the commit.


class ReleaseRange(msgspec.Struct, frozen=True):
    """The release that brought an error and the release before it, each with its commit."""

    previous: str
    release: str
    base: CommitId
    head: CommitId


class Provenance(msgspec.Struct, frozen=True, omit_defaults=True):
    """The filer records these facts when it writes them into an issue, so that every node can show them."""

    commit: CommitId = ""  # at which the paths and lines apply
    path: str = ""  # This file has the failing line. It is empty if the file was not found.
    line: int = 0  # It is 0 for the source of a compiled file.
    changes: tuple[LastChange, ...] = ()
    comparison: ReleaseRange | None = None
    owners: tuple[str, ...] = ()  # logins, and teams as `organization/team`
    owned_path: str = ""  # CODEOWNERS gives this file to `owners`. It may be a caller of `path`.
    is_owner_pending: bool = False  # The lookup of the owners, or their assignment, is still to be done.
    owner_retries: int = 0

    @property
    def place(self) -> str:
        return f"{self.path}:{self.line}" if self.line else self.path

    @property
    def teams(self) -> tuple[str, ...]:
        return tuple(owner for owner in self.owners if "/" in owner)
