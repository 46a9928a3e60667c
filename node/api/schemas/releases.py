"""The JSON about releases: the list, and the verdict on one release."""

from typing import Annotated

import msgspec

from node.api.schemas.errors import IssueRef, LinkRow


class ReleaseFilter(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An empty value selects all."""

    service: str = ""
    environment: str = ""
    limit: Annotated[int, msgspec.Meta(ge=1)] = 10  # The list has this many releases of each service.
    min_count: Annotated[int, msgspec.Meta(ge=1)] = 1  # A rarer error does not count against a release.
    brief: bool = False  # The verdict is for a deploy: it omits known errors, and warns if the release has stopped.
    against: str = ""  # This release is the baseline of the verdict. The list always uses the default.
    expect_running: bool = False  # The release must run even if it replaces no server.
    waited: Annotated[float, msgspec.Meta(ge=0)] = 0.0  # The caller has watched for this many seconds.
    earlier_nodes: str = ""  # These were the `reachable_nodes` when the wait began, separated by spaces.


class ReleaseRow(msgspec.Struct, frozen=True, kw_only=True):
    """One release of one service. The numbers are those of the errors that count against it."""

    service: str
    name: str
    first_seen: str
    last_seen: str
    new: int
    returned: int
    rising: int = 0
    baseline: str = ""  # The release is compared with this release. A service's first release has none.
    doubts: list[
        str
    ] = []  # These are the reasons why the fleet cannot tell whether the release is worse.
    state: str = "unknown"  # An announced release is `running`, `intermittent` or `stopped`.
    running_in: list[str] = []  # It runs in these named environments.

    @property
    def has_failed(self) -> bool:
        return bool(self.new or self.returned or self.rising)


class ReleaseList(msgspec.Struct, frozen=True):
    releases: list[ReleaseRow]  # They are sorted by service, and then the newest comes first.
    warnings: list[str] = []
    is_ready: bool = True  # Otherwise the node knows too little for any verdict, and a warning says why.
    omitted: dict[str, int] = {}  # Each service has this many recent releases beyond the limit.


class ReleaseError(msgspec.Struct, frozen=True, kw_only=True):
    """One error of a release. Merged errors share a row. Rates are occurrences in an hour."""

    name: str
    title: str
    count: int
    rate: float
    previous_count: int = 0
    previous_rate: float = 0.0
    exact: bool = True  # Otherwise the counts are upper bounds.
    ignored: str = ""  # This is the reason why it does not count against the release, such as `muted`.
    issue: IssueRef | None = None
    baseline_count: int = 0
    baseline_rate: float = 0.0
    at_least: bool = False  # The SDK drops repeats, so `count` is a lower bound.
    began_in: str = ""  # A new or returned error began in this release, if that is another release.
    same_title: str = ""  # This known error has the title of a new error.
    peak: int = 0  # A rising error occurred this often in the release's busiest 15 minutes.
    usual_peak: int = 0  # It occurred this often in the busiest 15 minutes or day of older releases.
    # If the row counts only some callers of a joined bug, these are the main caller's function and the bug's name.
    caller: str = ""
    caller_of: str = ""
    further_callers: list[str] = []  # These are the functions of the other callers that the row counts.
    bug_muted: bool = False  # The bug was already muted or declined when the caller was added to it.


class ErrorGroup(msgspec.Struct, frozen=True):
    errors: list[ReleaseError] = []  # Those that count come first, and then the most frequent.
    total: int = 0  # It exceeds the length of `errors` if that list was cut.


class ServiceRelease(msgspec.Struct, frozen=True, kw_only=True):
    """The errors of one service in a release."""

    summary: ReleaseRow
    previous: str  # This is the name of the previous release, if the fleet knows one.
    new: ErrorGroup
    returned: ErrorGroup
    known: ErrorGroup = ErrorGroup()
    not_seen: ErrorGroup = ErrorGroup()
    rising: ErrorGroup = ErrorGroup()
    links: list[LinkRow] = []  # These errors would be new if they did not continue another error.
    further_links: int = 0  # The list omits this many.

    @property
    def has_failed(self) -> bool:
        return self.summary.has_failed


class ErrorElsewhere(msgspec.Struct, frozen=True, kw_only=True):
    """An error that first appeared during the wait, outside the checked release."""

    name: str
    title: str
    count: int
    services: list[str]
    first_release: str


class ReleaseVerdict(msgspec.Struct, frozen=True, kw_only=True):
    release: str  # This is the name that was asked for.
    passed: bool | None  # It is None if there is no verdict, and `reason` then says why.
    reason: str = ""
    services: list[ServiceRelease] = []  # It is empty if the release has neither started nor failed.
    known_releases: list[str] = []  # If `services` is empty, this list has the latest releases.
    warnings: list[str] = []
    against: str = ""  # This is the baseline that was asked for.
    baseline: str = ""  # This is the baseline that was used, if the verdict is about one service.
    doubts: list[
        str
    ] = []  # These are the reasons why the counts allow no verdict. A failure overrides them.
    expect_running: bool = False  # It repeats the request.
    awaits_start: bool = False  # There is no verdict until the release announces its start.
    reachable_nodes: list[str] = []  # These are the peer ids of other full nodes.
    elsewhere: list[ErrorElsewhere] = []  # These errors do not change the verdict.
