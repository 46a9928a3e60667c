"""A decision of an operator, and its answer."""

from typing import Annotated, Any

import msgspec

from aggregator.base import limits
from aggregator.grouping import Grouping
from node.api.schemas.errors import IssueRef
from node.api.schemas.patterns import PatternRow

USER_HEADER = "aggregator-user"  # who gives a command


class DecisionRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A decision about one error."""

    action: str
    subject: str
    other: str = ""  # merge, split
    # split: the node undoes only this kind of grouping, and refuses if it no longer connects the two errors
    grouping: Grouping | None = None
    further: list[str] = []  # mute, unmute, forget, merge, resolve, unresolve: more errors
    until: str = "forever"  # mute: forever, time, rate, release, environment
    seconds: Annotated[float, msgspec.Meta(ge=0, le=366 * 86_400)] = 0.0  # mute for this time
    # mute until more than this occur in one window
    count: Annotated[int, msgspec.Meta(ge=0, le=2**53)] = 0
    # mute until it is seen in this release
    release: Annotated[str, msgspec.Meta(max_length=limits.NAME_CHARS)] = ""
    environment: Annotated[str, msgspec.Meta(max_length=limits.NAME_CHARS)] = ""


class Ruled(msgspec.Struct, frozen=True):
    """A decision that was stored."""

    action: str
    subject: str
    value: Any
    decisions: list[str]  # "kind subject"
    pattern: PatternRow | None = None  # split: the one that has ended, or that the subject has left
    issues: list[IssueRef] = []  # resolve, unresolve: those that the filer will close or reopen
    notes: list[str] = []
    warnings: list[str] = []  # why the fleet does not follow it yet
    errors: list[
        str
    ] = []  # mute, unmute, forget, merge, resolve, unresolve: the errors that it has changed
