"""The checks of a light node. They call its full nodes, whether the node runs or not."""

import os
from collections.abc import Mapping
from typing import NamedTuple

import trio
from msgspec.structs import replace

from aggregator.cluster.light.trouble import JOIN_AGAIN, NO_ADDRESS, SWITCHED_OFF, explain_silence
from node.api.fleet.own_status import find_losses
from node.api.light_state import find_troubles
from node.api.schemas.status import Finding
from node.api.services import LightServices
from node.cluster import fleet_file
from node.cluster.fleet_file import NODE_KEY, FleetFile, load_fleet
from node.cluster.light.admission import call_full_nodes
from node.config import Loaded, Places
from node.config.chats import find_named_chats, key_of
from node.config.load import find_credential
from node.identity import Identity, IdentityError, load
from node.ops.doctor import machine
from node.ops.doctor.case import Case, NodeFacts, advice, ok, owner_of, problem, unknown
from node.ops.doctor.checks import COMMON_CHECKS, run_checks
from node.store import NAME
from node.store.delivery import read_addresses

CHECK = "machines"
NAMED = 3  # addresses that do not answer
NO_FLEET = "this machine is not in a fleet", "aggregator join"
ONLY_ONE = "only one full node is reachable, so errors wait here whenever it is down"
ADD_ONE = "run a second full node, and open its port for this machine"


async def examine_light_node(services: LightServices, paths: Places) -> list[Finding]:
    """The findings about a running node, which first delivers all that waits."""
    settings, store, clock, _ = services.context
    if services.sender:
        await services.sender.call_now()
    facts = NodeFacts(
        storage=store.trouble,
        faults=services.faults.describe_faults() if services.faults else [],
        losses=find_losses(services.ingest.losses, clock.now()),
        sentry=services.sentry.trouble,
        fleet=[problem(CHECK, *each) for each in find_troubles(services)],
    )
    return await examine_light_machine(settings.loaded, settings.environment, paths, facts)


async def examine_light_machine(
    loaded: Loaded, environment: Mapping[str, str], paths: Places, node: NodeFacts | None = None
) -> list[Finding]:
    """`node`: None if none runs here."""
    user = os.geteuid() or owner_of(paths.directory)
    case = Case(loaded=loaded, environment=environment, places=paths, user=user, node=node)
    own = {"key": machine.check_key, CHECK: check_full_nodes, "notify": check_unused_chats}
    return await run_checks(COMMON_CHECKS | own, case)


def check_unused_chats(case: Case) -> list[Finding]:
    """Only advice, because many fleets give all machines the same file."""
    names = sorted(find_named_chats(case.loaded, case.environment)[0])
    if case.config.notify.chat or find_credential(case.environment, "notify-chat"):
        names.insert(0, "")
    found = f"a light node sends no notifications, so it ignores {', '.join(map(key_of, names))}"
    return [advice("notify", found, "set each chat on a full node")] if names else []


async def check_full_nodes(case: Case) -> list[Finding]:
    if case.node and case.node.fleet:
        return list(case.node.fleet)
    if not case.config.network.enabled:
        return [problem(CHECK, *SWITCHED_OFF)]
    key = case.places.directory / NODE_KEY
    try:
        identity = load(key)
        fleet = load_fleet(case.places.directory, identity.peer)
    except FileNotFoundError:
        if not key.with_name(fleet_file.NAME).exists():
            return [unknown(CHECK, *NO_FLEET)]
        return [problem(CHECK, "is missing", "restore it, or join again", str(key))]
    except IdentityError as error:
        found, _, remedy = str(error).rpartition(": ")
        return [problem(CHECK, found, remedy)]
    if fleet is None:
        return [unknown(CHECK, *NO_FLEET)]
    learned = await trio.to_thread.run_sync(read_addresses, key.with_name(NAME), identity.peer)
    seeds = [*case.config.network.seeds, *fleet.seeds, *learned]
    return [describe_calls(await call_all(replace(fleet, seeds=seeds), identity))]


class Calls(NamedTuple):
    answered: list[str]  # addresses
    failures: list[str]
    refusals: list[IdentityError]


async def call_all(fleet: FleetFile, identity: Identity) -> Calls:
    """Call the seeds, and then the further addresses in their answers."""
    calls, called, named = Calls([], [], []), set[str](), set(fleet.seeds)

    async def call(address: str) -> None:
        try:
            news, (tested,) = await call_full_nodes(replace(fleet, seeds=[address]), identity)
        except IdentityError as error:
            calls.refusals.append(error)
            return
        named.update(news.seeds)
        if tested.answered:
            calls.answered.append(address)
        else:
            calls.failures.append(tested.why)

    for _ in range(2):
        async with trio.open_nursery() as nursery:
            for address in named - called:
                nursery.start_soon(call, address)
            called |= named
    return calls


def describe_calls(calls: Calls) -> Finding:
    if calls.refusals:
        return problem(CHECK, str(calls.refusals[0]).partition("; ")[0], JOIN_AGAIN)
    reasons = "; ".join(sorted(calls.failures)[:NAMED])
    if not calls.answered:
        return problem(CHECK, *(explain_silence(reasons) if reasons else NO_ADDRESS))
    # a node may have several addresses, and a name stands for any node
    peers = {each.partition("/p2p/")[2] for each in calls.answered} - {""}
    if len(peers) < 2:
        return problem(CHECK, f"{ONLY_ONE} ({reasons})" if reasons else ONLY_ONE, ADD_ONE)
    return ok(CHECK, f"{len(peers)} full nodes answer this light node")
