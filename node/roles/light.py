"""A light node on one page. It counts the errors of its machine, and hands them to any full node."""

import contextlib
import socket
from collections.abc import AsyncGenerator
from functools import partial
from typing import NamedTuple

import structlog
import trio

from aggregator.knowledge.totals import Knowledge
from aggregator.state import Decision, SharedState, kinds
from aggregator.state.runs import LOOK_SECONDS, ListPrograms
from node.api.light_state import LightState
from node.api.on_demand import Serve
from node.api.services import LightServices
from node.clock import Clock, LoopDelay, wait_beat
from node.cluster.light.carry import carry_over
from node.cluster.light.sender import LightSender
from node.cluster.light.waiting_check_ins import WaitingCheckIns
from node.cluster.unattended import Joiner
from node.config import Config, Places
from node.config.live import LiveSettings
from node.config.schema import Node
from node.context import Context
from node.ingest.occurrences import OccurrenceKeeper
from node.ingest.otlp import SdkReceiver
from node.ingest.service import IngestService
from node.ingest.sockets import Passed
from node.ports import serve_port, serve_sentry, serve_socket_on_demand
from node.roles.common import (
    LEAVING,
    Running,
    keep_occurrences,
    open_machine,
    start_backlog,
    stop_listening,
)
from node.store import Store, StoreError
from node.store.counts import CountStore
from node.store.delivery import read_sender_state
from node.store.eraser import Eraser

log = structlog.get_logger("node")

# To wake up is all that an idle node does, so it does that less often than a full node.
EXPIRE_EVERY = 300.0  # seconds


class _Parts(NamedTuple):
    services: LightServices
    counts: CountStore
    sentry: SdkReceiver
    eraser: Eraser
    keeper: OccurrenceKeeper


@contextlib.asynccontextmanager
async def run_role(
    settings: LiveSettings,
    store: Store,
    clock: Clock,
    paths: Places,
    joiner: Joiner,
    passed: Passed,
    leaving: float = LEAVING,
) -> AsyncGenerator[Running]:
    """At the end, the node has `leaving` seconds to deliver its errors."""
    config = settings.local.config
    services, counts, sentry, eraser, keeper = await _build(settings, store, clock, paths, joiner)
    sender, ingest = services.sender, services.ingest
    state = LightState(services)

    async with trio.open_nursery() as nursery:
        if sender:
            await nursery.start(sender.run)
            nursery.start_soon(_report_programs, ingest.run_files.list_programs, sender)
        nursery.start_soon(expire, store, counts, sender, config, clock)
        nursery.start_soon(services.loop.run)
        nursery.start_soon(eraser.run)
        nursery.start_soon(keeper.run)
        load = partial(_load_control_server, services, paths)
        await nursery.start(serve_socket_on_demand, passed.get("control"), paths, load)
        if config.control.metrics:
            await nursery.start(_serve_metrics, services, config.control.metrics)
        await start_backlog(nursery, sentry.backlog, paths, services.context.peer)
        await nursery.start(ingest.run, passed)
        await nursery.start(serve_sentry, settings, sentry, passed.get("sentry"))
        yield Running(
            nursery,
            services.context.peer,
            state,
            state.summary_line,
            sender.explain_undelivered if sender else str,
            ingest.batcher.count_unstored,
            ingest.batcher.latest.find,
        )
        await sentry.backlog.drain()
        deadline = await stop_listening(nursery, ingest, leaving)
    await keeper.finish()
    if sender:  # all accepted records are stored by now
        sender.on_programs(await ingest.run_files.list_programs())
        await sender.finish(deadline)


async def _build(
    settings: LiveSettings, store: Store, clock: Clock, paths: Places, joiner: Joiner
) -> _Parts:
    config = settings.local.config
    identity, fleet, _, counts = await open_machine(settings, store, clock, paths, joiner)
    context = Context(settings, store, clock, identity.peer)
    own_state = make_own_state(identity.peer, config.node.machine_name)
    known = Knowledge(counts.ledger, counts.history, own_state)
    sender = LightSender(context, paths.directory, identity, fleet, counts) if fleet else None
    naming = sender.patterns if sender else None
    ingest = IngestService(
        config, paths, store, counts, clock, lambda _group, _service: None, naming=naming
    )
    check_ins = sender.check_ins if sender else WaitingCheckIns(store)  # they also wait for a join
    ingest.batcher.on_check_ins(check_ins.record)
    salt = fleet.id if fleet else joiner.fleet_id
    sentry = SdkReceiver(ingest.batcher, paths.directory, salt, ingest.failed_runs)
    eraser = Eraser(store, clock, paths.spools)
    ingest.batcher.obey(eraser)
    keeper = keep_occurrences(context, ingest, eraser, is_light=True)
    if sender:
        sender.obey(eraser)
        sender.hand_over(keeper.store)
    seeds = fleet.seeds if fleet else ()
    services = LightServices(
        context,
        known,
        sender,
        ingest,
        LoopDelay(),
        sentry,
        joiner,
        seeds,
        eraser,
        keeper.store,
        [salt],
        clock.now(),
        faults=ingest.batcher.faults,
    )
    return _Parts(services, counts, sentry, eraser, keeper)


async def _report_programs(list_programs: ListPrograms, sender: LightSender) -> None:
    while True:
        sender.on_programs(await list_programs())
        await wait_beat(LOOK_SECONDS)


def _load_control_server(services: LightServices, paths: Places) -> Serve:
    """This runs in a thread, so it only imports. The returned function runs in the event loop."""
    from node.api.light import LightAnswers, LightMetrics
    from node.api.server import light_application, serve
    from node.ops.doctor.light import examine_light_node

    async def serve_answers(listening: socket.socket) -> None:
        answers = LightAnswers(services, partial(examine_light_node, services, paths))
        await serve(listening, light_application(answers, LightMetrics(services)))

    return serve_answers


async def _serve_metrics(
    services: LightServices, address: str, task_status: trio.TaskStatus[None]
) -> None:
    from node.api.light import LightMetrics

    await serve_port(address, LightMetrics(services), task_status)


def make_own_state(peer: str, name: str = "") -> SharedState:
    """A light node has no shared state besides the name of its machine."""
    shared, name = SharedState(), name or Node().machine_name
    shared.put_decision(Decision(*kinds.MACHINE.change(peer, value=name), 1, peer))
    return shared


async def expire(
    store: Store, counts: CountStore, sender: LightSender | None, config: Config, clock: Clock
) -> None:
    while True:
        await trio.sleep(EXPIRE_EVERY)
        try:
            if sender:
                await sender.expire()  # it counts the loss before the pages go
            else:  # The node still waits to join a fleet.
                state = await store.read(partial(read_sender_state, peer=counts.origin.peer))
                await carry_over(counts, state.deliveries, clock.now())
            await counts.expire(clock.now(), config.retention)
        except StoreError as error:
            log.error("could not delete old data", reason=str(error))
