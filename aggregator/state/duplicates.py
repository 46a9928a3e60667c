"""The decision that records whether a person has closed an issue as a duplicate.

A duplicate of another issue of the fleet is also a merge, which every release understands. This decision adds which of
the two issues stays open, because an ordinary merge keeps the lower number.
"""

from typing import Any

import msgspec

FOLLOWERS = 300  # A mark has room for this many numbers, and keeps the lowest ones.


class DuplicateMark(msgspec.Struct, frozen=True, omit_defaults=True):
    """The filer writes it for each closing by a person, under the group for which the issue was created."""

    number: int
    # GitHub showed these four values when the filer looked. While they stay the same, it does not look again.
    closed_at: int  # Unix seconds
    reason: str
    updated_at: int  # Unix seconds
    comments: int
    original: int = 0  # The issue is a duplicate of this number. It is 0 for any other closing.
    group: str = ""  # This is the original's error, if the two errors became or already were one bug.
    has_merged: bool = False  # This closing has merged the two errors, so a reopening separates them.
    # The duplicate had this mute before the merge, and regains it afterwards.
    mute: dict[str, Any] | None = None
    # These issues had been merged into the duplicate, so they are closed and cannot stand for the bug either.
    followers: tuple[int, ...] = ()
    # A mute with a higher version was decided after the merge. Releases up to 0.34.0 did not store the version.
    mute_version: int | None = None
