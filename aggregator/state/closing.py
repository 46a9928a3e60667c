"""What the fleet remembers about the closing of an issue."""

from typing import Annotated, Literal

import msgspec

Meaning = Literal["fixed", "declined", "automatic"]


class Closing(msgspec.Struct, frozen=True, omit_defaults=True):
    """The filer records a closing once, because counts expire and people lose their rights."""

    number: int  # under which the issue was filed
    issue: str  # `acme/shop#6`: where it is now. For a duplicate, this may be its original
    at: int  # Unix seconds
    reason: str  # as GitHub names it
    meaning: Meaning
    releases: tuple[tuple[int, str], ...] = ()  # that failed before, each with its user id
    # occurrences before the closing in its own window, by release; None: they cannot be told from later ones
    counted: dict[str, int] | None = None
    by: str = ""  # login
    stale: bool = False  # it had the label of a stale bot
    order: int = 0  # the `at` of the `Resolution` that it carries out
    # It was closed only for a merge that has ended, and nobody has resolved the merged error. So it reopens at once.
    is_undone: bool = False

    @property
    def is_by_merge(self) -> bool:
        """Whether the fleet closed it only for a merge that has ended. Its return is no news."""
        return (self.meaning, self.reason) == ("automatic", "duplicate")


class Predecessor(msgspec.Struct, frozen=True):
    """An issue that was moved to a repository in which this fleet cannot reopen it."""

    generation: int  # of the issue that follows it
    issue: Annotated[str, msgspec.Meta(pattern=r"^[\w.-]+/[\w.-]+#\d+$")]
