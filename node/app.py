"""The whole node on one page: its services, who tells whom, and in which order they start and stop."""

import contextlib
import dataclasses
import gc
import os
import socket
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import structlog
import trio
from starlette.applications import Starlette

from aggregator.issues.due import Knowledge
from aggregator.pulls.fixers import search_fix
from node import sandbox
from node.api import filers, remote_runs
from node.api.commands import Commands
from node.api.fleet_health import find_fleet_problems, find_join_problems
from node.api.metrics import Metrics
from node.api.queries import Queries, find_losses
from node.api.schemas import Finding
from node.api.server import control_application, serve
from node.api.services import Services
from node.api.settings import find_setting_problems, offer_repository
from node.clock import Clock, LoopDelay, SystemClock
from node.cluster.fleet_file import load_fleet
from node.cluster.unattended import Joiner, find_sources
from node.config import Config, ConfigError, Loaded, Places, SetupError, places
from node.config.live import LiveSettings
from node.context import Context
from node.github.access import GitHubAccess
from node.http_server import HttpServer
from node.identity import (
    MARKER_KEY,
    load_or_make,
    load_or_make_marker_key,
    remember_machine,
)
from node.ingest.otlp import SdkReceiver
from node.ingest.sentry import SentryReceiver
from node.ingest.service import IngestService
from node.ingest.sockets import CONTROL_MODE, NOTHING, Bound, Passed, bind, bind_loopback
from node.jobs.ci import CiService
from node.jobs.comments import CommentService
from node.jobs.issues import IssueService, OtherNodes
from node.jobs.pulls import PullService, Workshop
from node.notify import Notifier
from node.ops import doctor
from node.ops.systemd import Manager
from node.store import StoreError, open_store
from node.store.counts import CountStore, open_counts
from node.store.state import StateStore, open_state
from node.upgrade.fleet import keep_port

if TYPE_CHECKING:
    from node.cluster.service import Cluster

log = structlog.get_logger("node")

TICK_DELAY = 6.0  # seconds after a tick until all nodes know what was counted before it
LOOK = 2.0  # seconds between two looks at the port for Sentry SDKs
EXPIRE_EVERY = 60.0  # seconds
LEAVING = 10.0  # seconds in which a node that stops reads the spool and hands its errors to a neighbour
NO_MANAGER = Manager()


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
    loaded, config, environment = settings.local, settings.local.config, settings.environment
    paths = use_passed_sockets(places(config, environment), passed)
    async with open_store(paths.directory) as store:
        joiner = Joiner(paths.directory, find_sources(loaded, environment), clock)
        await joiner.join_at_start()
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
        notifier = Notifier(context, known, window, cluster)
        workshop = Workshop(sandbox.read_checkout, search_fix, sandbox.check, sandbox.SandboxError)
        pulls = PullService(context, known, issues, paths.directory, workshop, notifier.on_pull)
        ci = CiService(context, state, issues, ingest, notifier.on_event)
        loop = LoopDelay()
        sentry = SdkReceiver(ingest.batcher, paths.directory, issue_key)
        services = Services(
            context, known, state, issues, cluster, ingest, notifier, loop, sentry, ci, joiner
        )
        queries, metrics = Queries(services), Metrics(services)
        control = control_application(
            queries, Commands(services, partial(examine, services, paths)), metrics
        )

        requested_runs = remote_runs.RemoteRuns(services)

        state.on_commit(lambda _facts, _decisions: settings.follow_fleet(state.shared))
        issues.on_outcomes(notifier.on_outcomes)
        issues.on_outcomes(pulls.on_outcomes)
        state.on_commit(pulls.on_commit)
        if cluster:
            counts.on_pages(cluster.gossip.add_pages)
            counts.on_pages(cluster.handover.add_pages)
            counts.on_samples(cluster.samples.add)
            state.on_commit(cluster.gossip.add_state)
            cluster.set_notifier(lambda: bool(notifier.targets))
            cluster.direct.serve(filers.TOPIC, bytes, services.filers.answer)
            cluster.direct.serve(remote_runs.TOPIC, str, requested_runs.answer)
            await offer_repository(services)

        # The inner nursery stops first. So all accepted records are stored, and the other nodes hear of them.
        async with trio.open_nursery() as outer:
            outer.start_soon(expire, counts, state, cluster, config, clock)
            if cluster and config.network.enabled:
                await outer.start(cluster.run)
            async with trio.open_nursery() as inner:
                if cluster and cluster.is_running:
                    await inner.start(cluster.attendance.run)
                    await inner.start(cluster.handover.run)
                inner.start_soon(loop.run)
                inner.start_soon(issues.run)
                inner.start_soon(requested_runs.run)
                inner.start_soon(CommentService(context, known.shared, issues).run)
                inner.start_soon(pulls.run)
                await inner.start(notifier.run)
                await inner.start(serve_socket, passed.get("control"), paths.control, control)
                if config.control.metrics:
                    await inner.start(serve_port, config.control.metrics, metrics)
                await inner.start(ingest.run, passed, pulls.may_fix)
                await inner.start(serve_sentry, settings, sentry, passed.get("sentry"))
                inner.start_soon(ci.run)
                if reloads:
                    inner.start_soon(reload, reloads, github, manager)
                inner.start_soon(manager.run, queries.summary_line)

                # else each full collection looks at all modules again, for a tenth of a second
                gc.freeze()
                log.info(
                    "node started",
                    peer=identity.peer,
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
                deadline = trio.current_time() + LEAVING
                await ingest.spool.drain(LEAVING / 2)
                inner.cancel_scope.cancel()
            if cluster and cluster.is_running:
                await cluster.leave(deadline)
            outer.cancel_scope.cancel()


def use_passed_sockets(paths: Places, passed: Passed) -> Places:
    """The paths of the sockets as they are. The settings do not move a socket that systemd keeps open."""
    passed = {role: bound for role, bound in passed.items() if role != "sentry"}
    moved = {role: bound.path for role, bound in passed.items() if getattr(paths, role) != bound.path}
    for role, path in moved.items():
        log.warning(
            "the socket path from systemd overrides the settings",
            place=str(path),
            settings=str(getattr(paths, role)),
        )
    return dataclasses.replace(paths, **moved, passed=frozenset(passed))


async def serve_socket(
    passed: Bound | None,
    path: Path,
    control: Starlette,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Answer on the control socket. Raises `SocketError` before it has started."""
    with contextlib.closing(passed or bind(path, socket.SOCK_STREAM, CONTROL_MODE)) as bound:
        await serve(bound.socket, control, task_status)


async def serve_port(
    address: str, metrics: Metrics, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
) -> None:
    """Serve the metrics on a loopback port. Any user can take that port first, so the node also runs without it."""
    try:
        bound = bind_loopback(address)
    except SetupError as error:
        log.error("the metrics port stays closed until the node restarts", reason=str(error))
        task_status.started()
        return
    await metrics.serve(bound, task_status)


async def serve_sentry(
    settings: LiveSettings,
    sentry: SentryReceiver,
    passed: Bound | None,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve Sentry SDKs on the port that the settings name now. If it cannot be opened, try again and again."""
    while True:
        address = settings.config.sentry.listen
        async with trio.open_nursery() as nursery:
            trouble = ""
            try:
                if address:
                    sentry.load_key()
                    await nursery.start(HttpServer(sentry.answer).run, open_port(address, passed))
            except SetupError as error:
                trouble = str(error)
                if trouble != sentry.trouble:
                    log.error("Sentry SDKs cannot report", reason=trouble)
            sentry.trouble = trouble
            task_status.started()
            task_status = trio.TASK_STATUS_IGNORED
            await trio.sleep(LOOK)
            while not trouble and settings.config.sentry.listen == address:  # noqa: ASYNC110  # no event tells it
                await trio.sleep(LOOK)
            nursery.cancel_scope.cancel()


def open_port(address: str, passed: Bound | None) -> socket.socket:
    """The port for Sentry SDKs, which systemd may have opened already. Raises `SocketError`."""
    if passed and address == "{}:{}".format(*passed.socket.getsockname()):
        return passed.socket.dup()
    return bind_loopback(address, "sentry.listen")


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


async def examine(
    services: Services, paths: Places, service_names: list[str], offline: bool
) -> list[Finding]:
    """The findings of `aggregator doctor` about this node."""
    facts = doctor.NodeFacts(
        storage=services.context.store.trouble,
        services=service_names,
        losses=find_losses(services.ingest.losses, services.context.clock.now()),
        sentry=services.sentry.trouble if services.sentry else "",
    )
    if cluster := services.cluster:
        gone = {
            peer for peer, absence in cluster.attendance.absences().items() if not absence.is_expected
        }
        facts = dataclasses.replace(
            facts,
            neighbours=cluster.neighbours(),
            others=len(cluster.replica.roster.members()) - 1 - len(gone),
            gone=len(gone),
            fleet=find_fleet_problems(cluster, services.context.clock),
            network=cluster.network.trouble,
            surplus=cluster.replica.roster.find_surplus(),
            crowded=cluster.handshake.is_crowded(),
            # a presence may name 0.0.0.0, which nobody can dial
            addresses=[each for each in cluster.network.others if each.rpartition("/")[2] not in gone],
            clocks=cluster.clocks(),
        )
    found = await doctor.examine(doctor.make_case(services.issues.github, paths, offline, facts))
    return found + find_join_problems(services.joiner) + find_setting_problems(services)
