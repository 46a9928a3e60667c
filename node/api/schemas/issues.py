"""The JSON about issues, runs of filing and the audit log."""

import msgspec

from node.api.schemas.errors import Listed


class BundleRow(msgspec.Struct, frozen=True, kw_only=True):
    """One error that is due and has no issue."""

    group: str
    repository: str
    title: str
    severity: str
    count: int
    due_since: str
    state: str  # due, waiting, refused
    reason: str
    at_least: bool = False  # `count` is a lower bound


class IssueRow(msgspec.Struct, frozen=True):
    repository: str
    number: int
    url: str
    group: str
    title: str
    count: int  # within the lookback
    last_seen: str
    at_least: bool = False  # `count` is a lower bound
    # It is open, closed or deleted. After a merge or a `refile`, another issue has replaced it.
    state: str = "open"


class Action(msgspec.Struct, frozen=True):
    """An entry of the audit log."""

    at: str
    machine: str
    action: str
    subject: str
    detail: str  # JSON


class Panic(msgspec.Struct, frozen=True):
    """Stop everything that the fleet does on GitHub. `close`: and close its pull requests. `end`: continue."""

    close: bool = False
    end: bool = False


class Planned(msgspec.Struct, frozen=True):
    """The text of an issue."""

    group: str
    repository: str
    action: str  # create, update; empty: nothing is written now, see `reason`
    title: str
    labels: list[str]
    body: str
    state: str = ""  # as in `ErrorRow`
    reason: str = ""
    assignees: list[str] = []


class Held(msgspec.Struct, frozen=True):
    """An error that is below its threshold."""

    group: str
    repository: str
    title: str
    count: int
    threshold: int
    setting: str  # that has this threshold
    at_least: bool = False


class Summary(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one run of filing, or what it would do."""

    at: str
    dry_run: bool = False
    unique: int = 0  # groups that occurred within the lookback
    meeting_threshold: int = 0
    created: int = 0
    updated: int = 0
    waiting: int = 0
    refused: int = 0
    existing_checked: int = 0  # issues that GitHub listed
    calls: int = 0  # to GitHub
    reason: str = ""  # why nothing was filed, if all errors have the same reason
    issues: list[str] = []  # the addresses of the created issues
    planned: list[Planned] = []
    asked: list[str] = []  # other machines whose runs are included
    problems: list[str] = []  # why other machines did not run
    # Only a run of the whole fleet and a dry run have these.
    listed: Listed | None = None
    below_threshold: int = 0  # errors
    held: list[Held] = []  # the most frequent of them
    pauses: list[str] = []  # of other machines that would create the issues


class Obstacle(msgspec.Struct, frozen=True):
    """Why another machine creates no issues in a repository, while none takes its place."""

    repository: str
    peer: str
    machine: str
    cause: str  # a reason, its state in `PeerRow`, or paused
