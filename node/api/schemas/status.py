"""The JSON about one node: its status, the findings of `doctor`, and its notifications."""

from typing import Annotated

import msgspec

from node.api.schemas.errors import Listed
from node.api.schemas.faults import FaultRow
from node.api.schemas.fleet import LightSummary
from node.api.schemas.issues import Obstacle, Summary

NOT_JOINED = "this machine has not joined"  # begins a warning
UNREADABLE_SPOOL = "the node cannot read the spool"  # A warning begins with these words.


class Filing(msgspec.Struct, frozen=True, kw_only=True):
    """Whether errors become issues."""

    enabled: bool
    paused: bool
    pending: int  # errors that are due and have no issue
    waiting: dict[str, int] = {}  # the same by reason
    candidates: list[str] = []  # repositories for which this node may file
    trouble: dict[str, str] = {}  # by repository: the reason why it may not
    absent: list[str] = []  # machines that created the issues, are offline, and have no successor
    obstacles: list[Obstacle] = []


class TokenStatus(msgspec.Struct, frozen=True):
    """Whether there is a token, and where it came from. Never the token."""

    present: bool
    source: str


class Finding(msgspec.Struct, frozen=True):
    """The result of one check of `doctor`."""

    check: str
    about: str  # a repository, a path, a service; empty if the check has only one subject
    state: str  # ok, problem, unknown
    found: str
    mend: str = ""  # what to do; with the state ok, it is only advice


class DeliveryStatus(msgspec.Struct, frozen=True, kw_only=True):
    """How far a light node has handed its errors to the fleet."""

    last_call: str = ""  # that a full node answered; empty: there was none
    holder: str = ""  # the host name of that node
    waiting: int = 0  # occurrences that no full node has
    uncopied: int = 0  # occurrences that only one full node has
    lost: int = 0  # occurrences that expired before a full node had them
    full_nodes: int = 0  # that this node knows
    reachable: int = 0  # of these: they answered their last call, or were not called yet
    repeat_pause: int = 60  # Mere repeats wait up to this many seconds. A large fleet raises it.


class RunningProgram(msgspec.Struct, frozen=True):
    service: str
    environment: str
    release: str
    since: str  # The program has run on this machine without a gap since this time.


class Undelivered(msgspec.Struct, frozen=True):
    """The notifications that one target has not got."""

    target: str  # command, webhook, chat, `chat NAME`, or machine
    waiting: int  # These events have failed or wait behind a failed one. The node tries again.
    given_up: int  # The count ends a day after the last event was given up.
    trouble: str


class Status(msgspec.Struct, frozen=True, kw_only=True):
    node: str
    machines: dict[str, str]  # host names by peer id, of all nodes that are named here
    version: str
    deliveries: DeliveryStatus | None = None  # None: this is a full node
    started: str
    errors: int  # different errors within the lookback
    peers: list[str]  # nodes that this one is linked with
    settled: bool  # this node knows the fleet well enough to create issues
    leader: dict[str, str]  # by repository: the node that files
    received: int  # records, without those that could not be stored and come again
    acknowledged: int  # records that are stored
    refused: dict[str, int]  # records by reason
    dropped: int  # errors that programs dropped, because they reported too many different ones at once
    losses: list[Finding]  # the same refused and dropped errors of the last 24 hours, by program
    # Connections that the node ended, by reason. A reason appears for an hour after its last occurrence.
    told_to_wait: dict[str, int]
    storage: str  # why no error can be counted now; empty: the store works
    warnings: list[str]  # problems that need an operator, with the remedy
    gossip: dict[str, int]
    filing: Filing
    bundle: Summary | None  # the last run of filing
    enabled: bool
    configured: bool
    repository: str
    github_token: TokenStatus
    auto_create_issues: bool
    max_log_lines: int
    issue_labels: list[str]
    config_files: list[str] = []  # the node reads the first one that exists
    online: int = 1  # machines, including this one
    offline: int = 0  # machines that fell silent within a day, without a goodbye
    stopped: int = 0  # machines that said goodbye within a day
    light_machines: LightSummary = LightSummary()  # they are neither online, offline nor stopped
    listed: Listed | None = None  # the number of errors that people see
    programs: list[RunningProgram] = []  # These run on this machine. The latest start comes first.
    faults: list[FaultRow] = []  # A light node does not know the faults of the fleet.
    held: int = 0  # errors that these or earlier faults hold
    notifications: list[Undelivered] = []


class Delivery(msgspec.Struct, frozen=True):
    """Whether one notification arrived."""

    target: str  # command, webhook, chat, `chat NAME`, or machine
    trouble: str  # why it did not arrive; empty: it did


class ChatTest(msgspec.Struct, frozen=True):
    name: Annotated[str, msgspec.Meta(min_length=1)]


class Notified(msgspec.Struct, frozen=True, kw_only=True):
    """The notifications of this node since its start."""

    targets: dict[str, str]  # the command, and where the address of the webhook came from
    events: list[str]  # kinds that are sent
    sent: int = 0
    failed: int = 0
    waiting: int = 0  # events that wait to be sent
    dropped: int = 0  # events that found no room
    last: list[Delivery] = []  # the last notification of each target
    trouble: str = ""  # why the webhook cannot be used
    digest: str = "off"  # the setting `notify.digest`


class RepositoryCheck(msgspec.Struct, frozen=True):
    repository: str  # owner/name
    ci: bool = False  # The token must also be able to watch the workflows.


class Reloaded(msgspec.Struct, frozen=True):
    """The settings that changed."""

    changed: list[str]
    restart: list[str]  # of these: settings that take effect when the node restarts
    token: str = ""  # where the token came from; empty: there is none
    exchanged: bool = False  # whether it is another token than before
