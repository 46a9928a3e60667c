"""The answer of `GET /v1/digest`. Its names and titles are redacted as in notifications."""

from typing import Literal

import msgspec

Section = Literal["outage", "machine", "back", "new", "worse", "ongoing"]


class DigestError(msgspec.Struct, frozen=True, kw_only=True):
    section: Section
    name: str
    title: str
    services: list[str]  # the most frequent first
    # The most frequent environment is first. The list is empty unless the fleet has several.
    environments: list[str] = []
    count: int
    at_least: bool = False  # A sender has dropped repeats, so `count` is a lower bound.
    usual: int | None = None  # The earlier rate would have caused this count.
    issue: int = 0
    url: str = ""  # This links to the error's issue, or else to its page.
    original: int = 0  # A person has closed its issue as a duplicate of this number.
    original_url: str = ""


class Reminder(msgspec.Struct, frozen=True):
    """A pull request, a workflow or a job that waits for a person."""

    name: str
    url: str = ""
    errors: list[str] = []  # the names of its errors


class Digest(msgspec.Struct, frozen=True, kw_only=True):
    since: str  # RFC 3339
    errors: int  # An outage counts as one error, and so do merged errors.
    occurrences: int
    totals: dict[str, int]  # the errors of each section, and the errors that are `held` or `resolved`
    worst: list[DigestError]
    fixes: list[Reminder] = []
    workflows: list[Reminder] = []
    jobs: list[Reminder] = []
    running: list[str] = []  # These services have announced themselves, and still run.
    warning: str = ""  # It says why the digest may be incomplete.

    @property
    def is_quiet(self) -> bool:
        return not (self.worst or self.fixes or self.workflows or self.jobs or self.warning)
