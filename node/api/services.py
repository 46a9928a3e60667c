"""The services of the running node that the API reads and commands."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from aggregator.knowledge.totals import Knowledge
from node.clock import LoopDelay
from node.context import Context

if TYPE_CHECKING:
    from node.api.errors.progress import ProgressIndex
    from node.api.issues.filers import Filers
    from node.ci.service import CiService
    from node.cluster.light.sender import LightSender
    from node.cluster.service import Cluster
    from node.cluster.unattended import Joiner
    from node.grouping.patterns.naming import Naming
    from node.grouping.patterns.service import PatternService
    from node.grouping.renames import RenameService
    from node.ingest.faults import FaultWatch
    from node.ingest.sentry import SentryReceiver
    from node.ingest.service import IngestService
    from node.notify import Notifier
    from node.notify.troubles import TroubleWatch
    from node.store.eraser import Eraser
    from node.store.occurrences import OccurrenceStore
    from node.store.state import StateStore
    from node.tasks.issues import IssueService
    from node.tasks.runs import RunService
    from node.tasks.schedules import ScheduleService


@dataclass(frozen=True)
class Services:
    """`cluster` is None if this node belongs to no fleet."""

    context: Context
    known: Knowledge
    state: StateStore
    issues: IssueService
    cluster: Cluster | None
    ingest: IngestService
    notifier: Notifier
    loop: LoopDelay
    sentry: SentryReceiver | None = None  # None in tests
    ci: CiService | None = None
    joiner: Joiner | None = None
    patterns: PatternService | None = None
    schedules: ScheduleService | None = None
    eraser: Eraser | None = None
    occurrences: OccurrenceStore | None = None
    salts: Sequence[bytes] = field(default=(), repr=False)  # with which the users of SDKs are hashed
    troubles: TroubleWatch | None = None
    faults: FaultWatch | None = None
    runs: RunService | None = None
    renames: RenameService | None = None

    @cached_property
    def filers(self) -> Filers:
        from node.api.issues.filers import Filers  # a light node does without

        return Filers(self.context, self.issues, self.cluster, self.ci)

    @cached_property
    def progress(self) -> ProgressIndex:
        from node.api.errors.progress import ProgressIndex

        return ProgressIndex(self)


@dataclass(frozen=True)
class LightServices:
    """`sender` is None while the node waits to join."""

    context: Context
    known: Knowledge
    sender: LightSender | None
    ingest: IngestService
    loop: LoopDelay
    sentry: SentryReceiver
    joiner: Joiner
    seeds: Sequence[str]  # addresses of full nodes
    eraser: Eraser | None = None
    occurrences: OccurrenceStore | None = None
    salts: Sequence[bytes] = field(default=(), repr=False)  # with which the users of SDKs are hashed
    started: float = field(default_factory=time.time)  # Unix seconds
    faults: FaultWatch | None = None

    @property
    def patterns(self) -> Naming | None:
        return self.ingest.naming


CommonServices = Services | LightServices
