"""The whole node on one page: its services, who tells whom, and in which order they start and stop."""

import contextlib
import dataclasses
import gc
import os
from collections.abc import AsyncGenerator, Mapping
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import structlog
import trio

from aggregator.issues.knowledge import Knowledge
from aggregator.pulls.fixers import search_fix
from node import sandbox
from node.api import filers, remote_runs
from node.api.commands import Commands
from node.api.metrics import Metrics
from node.api.queries import Queries
from node.api.server import control_application
from node.api.services import Services
from node.api.settings import offer_repository
from node.clock import Clock, LoopDelay, SystemClock
from node.cluster.fleet_file import load_fleet
from node.cluster.last_filer import keep_publishing, publish_filer
from node.cluster.unattended import Joiner, find_sources
from node.config import Config, ConfigError, Loaded, Places, places
from node.config.live import LiveSettings
from node.context import Context
from node.github.access import GitHubAccess
from node.identity import (
    MARKER_KEY,
    load_or_make,
    load_or_make_marker_key,
    remember_machine,
)
from node.ingest.otlp import SdkReceiver
from node.ingest.service import IngestService
from node.ingest.sockets import NOTHING, Passed
from node.jobs.ci import CiService
from node.jobs.comments import CommentService
from node.jobs.issues import IssueService, OtherNodes
from node.jobs.pulls import PullService, Workshop
from node.notify import Notifier
from node.ops.doctor.filing import TOKEN_TOPIC, answer_token_check
from node.ops.doctor.running import examine_node
from node.ops.systemd import Manager
from node.ports import open_port as open_port
from node.ports import serve_port, serve_sentry, serve_socket, use_passed_sockets
from node.store import Store, StoreError, open_store
from node.store.counts import CountStore, open_counts
from node.store.state import StateStore, open_state
from node.upgrade.fleet import keep_port

if TYPE_CHECKING:
    from node.cluster.service import Cluster

log = structlog.get_logger("node")

TICK_DELAY = 6.0  # seconds after a tick until all nodes know what was counted before it
EXPIRE_EVERY = 60.0  # seconds
LEAVING = 10.0  # seconds in which a node that stops reads the spool and hands its errors to a neighbour
NO_MANAGER = Manager()


class Parts(NamedTuple):
    """All that a node runs. The API sees only `services`."""

    services: Services
    paths: Places
    counts: CountStore
    pulls: PullService
    ci: CiService
    sentry: SdkReceiver
    queries: Queries
    requested_runs: remote_runs.RemoteRuns


async def run(
    loaded: Loaded,
    stop: trio.Event,
    environment: Mapping[str, str] = os.environ,
    clock: Clock | None = None,
    reloads: trio.MemoryReceiveChannel[None] | None = None,
    passed: Passed = NOTHING,
    manager: Manager = NO_MANAGER,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Run a node until `stop` is set. For each message of `reloads` it reads its settings again.

    `passed`: sockets that systemd keeps open. `manager`: systemd, which wants to know the state of the node. Raises
    `StoreError`, `SetupError` or `NetworkError`.
    """
    clock = clock or SystemClock()
    while not stop.is_set():  # a node that joins a fleet starts its services again
        settings = LiveSettings(loaded, environment)
        with contextlib.ExitStack() as stack:  # services close their sockets, so they get copies
            copies = {
                role: dataclasses.replace(bound, socket=stack.enter_context(bound.socket.dup()))
                for role, bound in passed.items()
            }
            await run_services(settings, stop, clock, reloads, copies, manager, task_status)
        loaded, task_status = settings.local, trio.TASK_STATUS_IGNORED
    for bound in passed.values():
        bound.close()
    log.info("node stopped")


async def run_services(
    settings: LiveSettings,
    stop: trio.Event,
    clock: Clock,
    reloads: trio.MemoryReceiveChannel[None] | None,
    passed: Passed,
    manager: Manager,
    task_status: trio.TaskStatus[None],
) -> None:
    """Run until `stop` is set, or until the node has joined a fleet."""
    loaded, environment = settings.local, settings.environment
    paths = use_passed_sockets(places(loaded.config, environment), passed)
    async with contextlib.AsyncExitStack() as stack:
        with manager.starting():
            store = await stack.enter_async_context(open_store(paths.directory))
            joiner = Joiner(paths.directory, find_sources(loaded, environment), clock)
            await joiner.join_at_start()
            parts = await build(settings, store, clock, paths, joiner)
        await connect(parts)
        async with keep_running(parts) as nursery:
            await start_jobs(nursery, parts)
            await start_listening(nursery, parts, passed)
            if reloads:
                nursery.start_soon(reload, reloads, parts.services.issues.github, manager)
            nursery.start_soon(manager.run, parts.queries.summary_line)

            # else each full collection looks at all modules again, for a tenth of a second
            gc.freeze()
            log.info(
                "node started",
                peer=parts.services.context.peer,
                directory=str(paths.directory),
                config=str(loaded.path),
            )
            manager.ready()
            task_status.started()
            if await joiner.wait_joined(stop):
                gc.unfreeze()  # these services become garbage
            else:
                log.info("node stopping")
                manager.stopping()


async def build(
    settings: LiveSettings, store: Store, clock: Clock, paths: Places, joiner: Joiner
) -> Parts:
    loaded, config = settings.local, settings.local.config
    identity = load_or_make(paths.directory / "key")
    remember_machine(paths.directory)
    issue_key = load_or_make_marker_key(paths.directory / MARKER_KEY)
    fleet = load_fleet(paths.directory, identity.peer)
    window = fleet.length if fleet else joiner.window or int(config.bundle.window)
    context = Context(settings, store, clock, identity.peer)

    counts = await open_counts(store, identity.peer, window, config.bundle.lookback, clock)
    state = await open_state(store, identity.peer, clock)
    await state.publish_machine_name()
    settings.follow_fleet(state.shared)
    known = Knowledge(counts.ledger, counts.history, state.shared)
    github = GitHubAccess(settings, clock)
    await github.find_token()

    cluster = None
    others = OtherNodes(joiner.why_not_file, may_mark_due=joiner.may_mark_due, window=window)
    if fleet:
        # libp2p takes half of the time of a start, and a single machine does not need it
        from node.cluster.service import Cluster, Membership, make_network

        membership = Membership(paths.directory, identity, fleet)
        network = make_network(membership, keep_port(loaded, fleet.port), clock.now())
        cluster = Cluster(context, membership, network, counts, state, github)
        others = OtherNodes(
            cluster.election.why_not,
            cluster.samples.read,
            TICK_DELAY,
            cluster.election.may_mark_due,
            window,
        )

    issues = IssueService(context, known, state, others, github, issue_key)
    ingest = IngestService(config, paths, store, counts, clock, issues.url_of)
    notifier = Notifier(context, known, window, cluster, issues.outages.name_cause)
    workshop = Workshop(sandbox.read_checkout, search_fix, sandbox.check, sandbox.SandboxError)
    pulls = PullService(context, known, issues, paths.directory, workshop, notifier.on_pull)
    ci = CiService(context, state, issues, ingest, notifier.on_event)
    loop = LoopDelay()
    sentry = SdkReceiver(ingest.batcher, paths.directory, issue_key)
    services = Services(
        context, known, state, issues, cluster, ingest, notifier, loop, sentry, ci, joiner
    )
    return Parts(
        services, paths, counts, pulls, ci, sentry, Queries(services), remote_runs.RemoteRuns(services)
    )


async def connect(parts: Parts) -> None:
    """Subscribe the services to each other."""
    services, counts, pulls = parts.services, parts.counts, parts.pulls
    state, issues, notifier = services.state, services.issues, services.notifier
    state.on_commit(lambda _facts, _decisions: services.context.settings.follow_fleet(state.shared))
    issues.on_outcomes(notifier.on_outcomes)
    issues.on_outcomes(pulls.on_outcomes)
    state.on_commit(pulls.on_commit)
    if cluster := services.cluster:
        counts.on_pages(cluster.gossip.add_pages)
        counts.on_pages(cluster.handover.add_pages)
        counts.on_samples(cluster.samples.add)
        state.on_commit(cluster.gossip.add_state)
        cluster.set_notifier(lambda: bool(notifier.targets))
        cluster.direct.serve(filers.TOPIC, bytes, services.filers.answer)
        cluster.direct.serve(remote_runs.TOPIC, str, parts.requested_runs.answer)
        cluster.direct.serve(TOKEN_TOPIC, type(None), partial(answer_token_check, services, parts.paths))
        await offer_repository(services)


@contextlib.asynccontextmanager
async def keep_running(parts: Parts) -> AsyncGenerator[trio.Nursery]:
    """Run the network, and yield the nursery for all other services.

    That nursery stops first. So all accepted records are stored, and the other nodes hear of them.
    """
    services, cluster = parts.services, parts.services.cluster
    config, clock = services.context.settings.local.config, services.context.clock
    async with trio.open_nursery() as outer:
        outer.start_soon(expire, parts.counts, services.state, cluster, config, clock)
        if cluster and config.network.enabled:
            await outer.start(cluster.run)
        async with trio.open_nursery() as inner:
            if cluster and cluster.is_running:
                await inner.start(cluster.attendance.run)
                await inner.start(cluster.handover.run)
                inner.start_soon(keep_publishing, services.context, cluster.election, services.state)
            yield inner
            deadline = trio.current_time() + LEAVING
            await services.ingest.spool.drain(LEAVING / 2)
            inner.cancel_scope.cancel()
        if cluster and cluster.is_running:
            await publish_filer(services.context, cluster.election, services.state)
            await cluster.leave(deadline)
        outer.cancel_scope.cancel()


async def start_jobs(nursery: trio.Nursery, parts: Parts) -> None:
    services = parts.services
    nursery.start_soon(services.loop.run)
    nursery.start_soon(services.issues.run)
    nursery.start_soon(parts.requested_runs.run)
    nursery.start_soon(CommentService(services.context, services.known.shared, services.issues).run)
    nursery.start_soon(parts.pulls.run)
    await nursery.start(services.notifier.run)


async def start_listening(nursery: trio.Nursery, parts: Parts, passed: Passed) -> None:
    """Answer questions, and take in errors from programs, SDKs and CI."""
    services, settings = parts.services, parts.services.context.settings
    config, metrics = settings.local.config, Metrics(services)
    commands = Commands(services, partial(examine_node, services, parts.paths))
    control = control_application(parts.queries, commands, metrics)
    await nursery.start(serve_socket, passed.get("control"), parts.paths.control, control)
    if config.control.metrics:
        await nursery.start(serve_port, config.control.metrics, metrics)
    await nursery.start(services.ingest.run, passed, parts.pulls.may_fix)
    await nursery.start(serve_sentry, settings, parts.sentry, passed.get("sentry"))
    nursery.start_soon(parts.ci.run)


async def expire(
    counts: CountStore, state: StateStore, cluster: "Cluster | None", config: Config, clock: Clock
) -> None:
    while True:
        await trio.sleep(EXPIRE_EVERY)
        try:
            await counts.expire(clock.now(), config.retention, state.shared.active(clock.now()))
        except StoreError as error:
            log.error("could not delete old data", reason=str(error))
        if cluster:
            cluster.replica.expire()


async def reload(
    reloads: trio.MemoryReceiveChannel[None], github: GitHubAccess, manager: Manager
) -> None:
    async for _ in reloads:
        manager.reloading()
        with contextlib.suppress(ConfigError):  # it is in the log, and the old settings stay
            await github.reload()
        manager.ready()
