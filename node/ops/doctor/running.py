"""Gathers the facts that only a running node knows, and examines that node."""

import dataclasses

from node.api.fleet.health import (
    describe_undelivered,
    find_alarms,
    find_fleet_problems,
    find_join_problems,
    list_undelivered,
)
from node.api.fleet.own_status import find_losses
from node.api.fleet.settings import find_setting_problems
from node.api.schemas.status import Finding, RepositoryCheck
from node.api.services import Services
from node.config import Places
from node.ops import doctor
from node.ops.doctor.chats import check_chats, check_digest
from node.ops.doctor.filing import check_filing
from node.ops.doctor.github import check_for_issues
from node.ops.doctor.roles import advise_light, check_second_node


async def examine_node(
    services: Services, paths: Places, service_names: list[str], offline: bool
) -> list[Finding]:
    """The findings of `aggregator doctor` about this node."""
    facts = doctor.NodeFacts(
        storage=services.context.store.trouble,
        services=service_names,
        faults=services.faults.describe_faults() if services.faults else [],
        losses=find_losses(services.ingest.losses, services.context.clock.now()),
        sentry=services.sentry.trouble if services.sentry else "",
    )
    if cluster := services.cluster:
        gone = {
            peer for peer, absence in cluster.attendance.absences().items() if not absence.is_expected
        }
        members = cluster.replica.roster.latest(cluster.replica.peers.seen)
        facts = dataclasses.replace(
            facts,
            neighbours=cluster.neighbours(),
            others=len(members.keys() - gone - {cluster.replica.peer}),
            gone=len(gone),
            light_machines=cluster.replica.state.light.totals().machines,
            fleet=find_fleet_problems(cluster, services.context.clock),
            network=cluster.network.trouble,
            surplus=cluster.replica.roster.find_surplus(),
            crowded=cluster.handshake.is_crowded(),
            # a presence may name 0.0.0.0, which nobody can dial
            addresses=[each for each in cluster.network.others if each.rpartition("/")[2] not in gone],
            clocks=cluster.clocks(),
        )
    found = await doctor.examine(doctor.make_case(services.issues.github, paths, offline, facts))
    if cluster and cluster.is_running:
        current, everyone = facts.others + 1, cluster.replica.roster.count_members()
        found += advise_light(current, everyone - current, facts.light_machines)
        if facts.light_machines:
            found += await check_second_node(cluster, services.context.clock)
    found += find_alarms(services)
    found += map(describe_undelivered, list_undelivered(services))
    found += check_chats(services.notifier.directory(), services.known.shared)
    found += check_digest(services.notifier.directory(), services.context.settings.config.notify.digest)
    found += await check_filing(services, offline)
    return found + find_join_problems(services.joiner) + find_setting_problems(services)


async def examine_repository(services: Services, paths: Places, asked: RepositoryCheck) -> list[Finding]:
    """The findings of `aggregator enable --github-repo`, with this node's token."""
    case = doctor.make_case(services.issues.github, paths, offline=False)
    return await check_for_issues(case, asked.repository, asked.ci)
