"""The API of a node without the node: real services with a database in memory, and no network."""

import sqlite3
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock

from starlette.applications import Starlette

import node.store
from aggregator.counts.affected import pack
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Origin, Page, PageKey, write_body
from aggregator.counts.tally import Tally
from aggregator.issues.task import Outcome
from aggregator.knowledge.totals import Knowledge
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, encode
from aggregator.state import Fact, FactKey, IssueState
from node.api.commands import Commands
from node.api.metrics import Metrics
from node.api.queries import Queries
from node.api.schemas.status import Finding
from node.api.server import control_application
from node.api.services import Services
from node.clock import LoopDelay
from node.config import Loaded, load
from node.config.live import LiveSettings
from node.config.values import Secret
from node.context import Context
from node.github.access import GitHubAccess
from node.github.token import GitHubToken, TokenKind
from node.ingest.batcher import Losses
from node.ingest.faults import FaultWatch
from node.notify import Notifier
from node.store import Operation, StoreError
from node.store.state import StateStore
from node.store.store import Sample, put_samples
from node.tasks.issues import BundleResult, IssueService, OtherNodes
from node.tasks.runs import RunService
from tests.memory_database import MemoryDatabase
from tests.unit.factories import ALICE, name, tally

NOW = 1_800_000_900.0
WINDOW = 1_800_000_000
REPOSITORY = "acme/shop"
ON = f'[filing]\nissues = true\n[github]\nrepository = "{REPOSITORY}"\n'
RECORD = ErrorRecord(
    message="order 77 of <b>bob</b> has no owner",
    type="ValueError",
    exceptions=[
        ExceptionInfo("ValueError", frames=[Frame("load", "shop.orders", "shop/orders.py", 20, True)])
    ],
    logs=["order 77 begins"],
    context={
        "command": "shop run",
        "api_key": "sk-0123456789abcdef",
        "request": {"method": "GET", "route": "/orders/<id>", "status": 500},
    },
)


class MemoryStore:
    """A store that keeps nothing."""

    trouble: StoreError | None = None
    commits = 0

    def __init__(self, directory: Path) -> None:
        self.path = directory / "state.db"
        self.database = MemoryDatabase(isolation_level=None)
        self.database.executescript((Path(node.store.__file__).parent / "schema.sql").read_text())

    async def commit(self, change: Sequence[Operation]) -> None:
        for operation in change:
            operation(self.database)

    def read_nowait(self, query):
        return query(self.database)

    async def read[T](self, query: Callable[[sqlite3.Connection], T]) -> T:
        return query(self.database)

    async def size(self) -> int:
        return 4096


class FixedClock:
    def __init__(self) -> None:
        self.time = NOW

    def now(self) -> float:
        return self.time

    def elapsed(self) -> float:
        return self.time


class CountingAccess(GitHubAccess):
    reloads = 0

    async def reload(self) -> tuple[list[str], bool]:
        self.reloads += 1
        return await super().reload()


class FakeView:
    """`settings`: the text of the configuration file. `node`: a `Counted`, whose counts are in real tables."""

    def __init__(self, directory: Path, settings: str = ON, node=None) -> None:
        (directory / "config.toml").write_text(settings)
        self.clock, self.store = (
            (node.clock, node.store) if node else (FixedClock(), MemoryStore(directory))
        )
        self.counters = Counter(records=5, acknowledged=5, refused_count=2)
        self.losses = Losses()
        live = LiveSettings(load(directory / "config.toml", {}), {})
        context = Context(live, cast("Any", self.store), self.clock, "alice")
        state = node.state if node else StateStore(context.store, "alice", self.clock)
        ledger = Ledger()
        self.known = node.known if node else Knowledge(ledger, History(ledger), state.shared)
        self.github = github = CountingAccess(live, self.clock)
        github.token = GitHubToken("GITHUB_TOKEN", TokenKind.CLASSIC, Secret("x"))
        self.issues = IssueService(context, self.known, state, OtherNodes(), github, b"k" * 32)
        faults = FaultWatch("alice", context.store, cast("Any", None), self.clock)
        self.programs = []  # These have announced themselves on this machine.
        self.services = Services(
            context=context,
            known=self.known,
            state=state,
            issues=self.issues,
            cluster=None,
            ingest=cast(
                "Any",
                SimpleNamespace(
                    statistics=lambda: self.counters,
                    losses=self.losses.found,
                    ended_at={},
                    spool=SimpleNamespace(
                        unreadable={}, denied_at={}, catch_up=AsyncMock(return_value=True)
                    ),
                    batcher=SimpleNamespace(faults=faults),
                    run_files=SimpleNamespace(list_programs=self.list_programs),
                ),
            ),
            notifier=Notifier(context, self.known, 900, None),
            loop=LoopDelay(),
            runs=RunService(context, state, self.list_programs),
        )

    async def list_programs(self):
        return list(self.programs)

    @property
    def application(self) -> Starlette:
        return control_application(
            Queries(self.services), Commands(self.services, examine), Metrics(self.services)
        )

    @property
    def reloads(self) -> int:
        return self.github.reloads

    @property
    def loaded(self) -> Loaded:
        return self.github.settings.loaded

    @property
    def last(self) -> BundleResult | None:
        return self.issues.last

    @property
    def audit(self) -> list[str]:
        """The recorded actions of operators."""
        return [
            action for (action,) in self.store.database.execute("SELECT action FROM audit ORDER BY id")
        ]

    def count(
        self, *tallies: Tally, origin: Origin = ALICE, window: int = WINDOW, number: int = 0
    ) -> None:
        """Count these tallies."""
        page = Page(PageKey(origin, window, number), 1, write_body(list(tallies)))
        self.known.ledger.put(page, list(tallies))

    def file(self, number: int, issue: int) -> None:
        """Record this issue for signature `number`."""
        self.known.shared.put_fact(
            FactKey(REPOSITORY, name(number)), Fact(IssueState.FILED, NOW - 600, issue)
        )

    def keep(self, number: int, record: bytes, slot: int = 0) -> None:
        """Keep a sample of signature `number`."""
        sample = Sample(
            ALICE, name(number), "", 0, int(NOW // 86_400), slot, f"a-{number}-{slot}", record
        )
        put_samples([sample])(self.store.database)

    def came(self, outcome: Outcome) -> None:
        """Set the last outcome of filing for its error."""
        self.issues.outcomes[outcome.repository, outcome.group] = outcome


async def examine(services: list[str], offline: bool) -> list[Finding]:
    return [Finding("token", "", "unknown" if offline else "ok", "as told")]


def some_view(directory: Path, settings: str = ON) -> FakeView:
    """An API with four errors: new, due, filed and muted."""
    view = FakeView(directory, settings)
    view.count(
        tally(1, 1, service="shop"),
        tally(
            2,
            5,
            severity=2,
            first=NOW - 300,
            last=NOW - 10,
            releases={"1.2": 5},
            samples=("a-2-0",),
            environments={"staging": 5},
            affected=pack(0b11),
        ),
        tally(3, 1000),
        tally(4, 50),
    )
    view.file(3, 12)
    view.keep(2, encode(RECORD))
    state = view.known.shared
    state.put_decision(state.decide("mute", name(4), {"until": "forever"}, "alice"))
    return view
