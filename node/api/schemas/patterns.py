"""The JSON about patterns."""

from typing import Annotated, Any

import msgspec

from aggregator.base import limits


class PatternRequest(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Merge all errors whose message has this text. A mistyped field would merge too much, so it is refused."""

    text: str
    service: Annotated[str, msgspec.Meta(max_length=limits.NAME_CHARS)] = ""  # empty: all
    dry_run: bool = False


class MatchRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Asks for the pattern of an error. The fields are those of its `Statement`."""

    group: str
    service: str  # empty: the node's default
    type: str
    frames: str
    message: str
    is_fixed: bool = False
    former_frames: str = ""
    title: str = ""


class PatternRow(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    text: str  # masked
    title: str
    service: str  # empty: all
    learned: bool
    split: bool
    muted: bool
    values: list[str]  # examples for `*`
    created: str
    machine: str  # on which a person made or split it
    part_of: str  # the pattern whose row it shares
    members: int  # errors that are merged with it
    total: int  # stored occurrences, including those of the members
    at_least: bool = False  # `total` is a lower bound
    own: int  # of these: counted under its own name
    affected: int = 0  # users, as in `ErrorRow`; only a `Detail` has it


class Match(msgspec.Struct, frozen=True):
    group: str
    title: str
    service: str
    total: int  # stored occurrences


class PatternMerge(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a `PatternRequest`, or what it would do."""

    pattern: PatternRow
    dry_run: bool
    changed: bool  # False: the pattern existed, with all these members
    matches: list[Match]  # the most frequent first
    left: int  # further matches, for which it has no room
    mute: dict[str, Any] | None  # of the whole
    issues: list[str]  # such as acme/shop#6: the oldest in each repository, which stays
    declined: list[str]  # of these: closed as not planned, or deleted
    duplicates: int  # further issues
