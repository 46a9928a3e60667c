"""The JSON about single occurrences."""

from typing import Annotated

import msgspec

from aggregator.base import limits

ROWS = 100


class OccurrenceFilter(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Which occurrences of an error to list."""

    text: Annotated[str, msgspec.Meta(max_length=limits.SEARCH_CHARS)] = ""  # ids, tags and filters
    before: str = ""  # the name of an occurrence
    after: str = ""
    limit: Annotated[int, msgspec.Meta(ge=1, le=ROWS)] = ROWS
    nearby: bool = False  # ask only the neighbours
    samples: bool = False  # also list the newest samples, which outlive the occurrences
    job: bool = False  # With a whole error, also return `newest`, which may have personal data.


class OccurrenceRow(msgspec.Struct, frozen=True, kw_only=True):
    name: str  # `show` takes it
    signature: str
    at: str
    machine: str
    service: str
    release: str
    environment: str
    count: int  # above 1 if its sender has folded repeats into it
    message: str  # its beginning
    logged: str  # the sentence with which it was logged
    fields: dict[str, str] = {}  # the fields that differ between rows with the same message
    is_message_public: bool = False  # `message` is known to have no values that a dependency has logged
    is_logged_public: bool = False  # `logged` is known to have no such values


class Reach(msgspec.Struct, frozen=True):
    """The full nodes whose occurrences are missing in an answer."""

    silent: list[str] = []  # host names; they are stopped, or did not answer in time
    outdated: list[str] = []  # always empty
    unnamed: int = 0  # further ones of both kinds
    unasked: int = 0  # only neighbours were asked, and so many other nodes are online


class NewestOccurrence(msgspec.Struct, frozen=True):
    row: OccurrenceRow | None = None
    # These are the names and values of its task or route, tags, fields and request.
    job: list[tuple[str, str]] = []
    absence: str = ""  # If there is no `row`, this sentence says why.


class OccurrenceList(msgspec.Struct, frozen=True, kw_only=True):
    rows: list[OccurrenceRow] = []  # the newest first
    matching: int = 0  # on all pages
    kept: int = 0  # of this error, whatever the filter
    has_older: bool = False
    has_newer: bool = False
    common: dict[str, dict[str, int]] = {}  # by tag: its commonest values among the `compared` ones
    compared: int = 0  # the newest of the matching ones
    common_fields: dict[str, dict[str, int]] = {}  # the same for the fields and the name of the task
    compared_fields: int = 0  # It is below `compared` if an earlier release has stored some occurrences.
    distinct: dict[str, int] = {}  # the number of values of each tag and field; 30 stands for more, too
    newest: NewestOccurrence | None = None  # only if the filter asks for the `job`
    reach: Reach = Reach()
    # For each machine that has counted errors of other hosts, this has its newest occurrences by host, whatever the
    # filter. An unknown host has an empty name.
    hosts: dict[str, dict[str, int]] = {}

    def has_other_host(self, name: str) -> bool:
        return any(name in hosts and name != machine for machine, hosts in self.hosts.items())
