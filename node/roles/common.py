"""The parts that full and light nodes share."""

from collections.abc import Callable, Container
from typing import NamedTuple, Protocol

import trio

from aggregator.counts.tally import Key
from aggregator.records.record import ErrorRecord
from node.clock import Clock
from node.cluster import fleet_file
from node.cluster.fleet_file import FleetFile, load_fleet
from node.cluster.role import adopt_role
from node.cluster.unattended import Joiner
from node.config import Places
from node.config.live import LiveSettings
from node.context import Context
from node.identity import Identity, load_or_make, remember_machine
from node.ingest.backlog import Backlog
from node.ingest.occurrences import OccurrenceKeeper
from node.ingest.request_journal import Journal, find_directories
from node.ingest.service import IngestService
from node.rest import wake_loops
from node.store import Store
from node.store.counts import CountStore, open_counts
from node.store.eraser import Eraser
from node.store.occurrences import OccurrenceStore

LEAVING = 10.0  # seconds in which a node that stops reads the spool and hands its errors to a neighbour


class Reloader(Protocol):
    async def reload(self) -> object:
        """Raises `ConfigError`."""


class Running(NamedTuple):
    """A node whose services have started."""

    nursery: trio.Nursery
    peer: str
    reloader: Reloader
    summary_line: Callable[[], str]
    explain_undelivered: Callable[[], str] = str  # A light node says why errors have stayed behind.
    count_unstored: Callable[[Container[bytes]], int] = lambda _: 0  # See `Batcher.count_unstored`.
    find_latest: Callable[[Key], ErrorRecord | None] = lambda _: None  # See `LatestRecords.find`.


async def open_machine(
    settings: LiveSettings, store: Store, clock: Clock, paths: Places, joiner: Joiner
) -> tuple[Identity, FleetFile | None, int, CountStore]:
    """The identity of this machine, its fleet, the seconds of a window, and its counts."""
    settings.on_reload(wake_loops)
    bundle = settings.local.config.bundle
    identity = load_or_make(paths.directory / fleet_file.NODE_KEY)
    remember_machine(paths.directory)
    fleet = load_fleet(paths.directory, identity.peer)
    await adopt_role(store, fleet)
    window = fleet.length if fleet else joiner.window or int(bundle.window)
    return (
        identity,
        fleet,
        window,
        await open_counts(store, identity.peer, window, bundle.lookback, clock),
    )


def keep_occurrences(
    context: Context, ingest: IngestService, eraser: Eraser, *, is_light: bool = False
) -> OccurrenceKeeper:
    settings, directory = context.settings, context.store.path.parent
    store = OccurrenceStore(directory, lambda: settings.config, context.clock, eraser, is_light=is_light)
    keeper = OccurrenceKeeper(store, settings)
    ingest.batcher.offer_to(keeper)
    return keeper


async def start_backlog(nursery: trio.Nursery, backlog: Backlog, paths: Places, peer: str) -> None:
    """Call it before the ingest starts, so that a crash in the spool waits for its event in the journal."""
    await nursery.start(backlog.run, Journal(find_directories(paths), peer, paths.directory))


async def stop_listening(
    nursery: trio.Nursery, ingest: IngestService, seconds: float = LEAVING
) -> float:
    """Read the spool, and cancel the services. Returns the deadline for handing over their errors."""
    deadline = trio.current_time() + seconds
    await ingest.spool.drain(seconds / 2)
    nursery.cancel_scope.cancel()
    return deadline
