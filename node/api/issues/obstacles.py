"""Why the other machines create no issues in a repository. All commands and the web page take it from here."""

from collections.abc import Container, Iterable, Mapping
from typing import TYPE_CHECKING

from aggregator.base.reason import Reason
from aggregator.cluster.messages import Presence
from aggregator.state import kinds, machine_name
from node.api.schemas.issues import Obstacle
from node.api.schemas.status import Finding
from node.api.words.answers import name_machines, obstacle_text

if TYPE_CHECKING:
    from node.cluster.service import Cluster

ABSENT = ("left", "away")
STARTING = ("unknown", Reason.NOT_SYNCED.name)  # these end by themselves
TOO_OLD = Reason.OTHER_PROTOCOL.name


def find_obstacles(cluster: Cluster, configured: Container[str], elapsed: float) -> list[Obstacle]:
    """A repository has none if it gets its issues, or if no other machine was enabled for it.

    `configured`: the repositories of this machine, in lower case.
    """
    replica = cluster.replica
    causes: dict[str, dict[str, str]] = {}  # by repository and peer id
    for peer, presence in (
        replica.peers.here(elapsed) | {replica.peer: cluster.make_presence()}
    ).items():
        for repository, cause in _read_causes(presence).items():
            causes.setdefault(repository, {})[peer] = cause
    served = {repository for repository, some in causes.items() if "" in some.values()}
    for repository, peer, cause in _find_missing(cluster, elapsed):
        if repository in configured or not served:  # otherwise the fleet has moved on
            causes.setdefault(repository, {}).setdefault(peer, cause)
    found: list[Obstacle] = []
    for repository in sorted(causes.keys() - served):
        starting = {peer: cause for peer, cause in causes[repository].items() if cause in STARTING}
        found += [
            Obstacle(repository, peer, machine_name(replica.state, peer), cause)
            for peer, cause in (starting or causes[repository]).items()
            if peer != replica.peer and replica.is_member(peer)
        ]
    # A machine with a token comes first, because that one is worth a repair.
    return sorted(found, key=lambda each: (each.cause == Reason.NO_TOKEN.name, each.machine))


def _read_causes(presence: Presence) -> Mapping[str, str]:
    """By repository; empty if the machine can file there. One that tries again is a candidate with a trouble."""
    causes = dict.fromkeys(presence.candidate, "" if presence.synced else Reason.NOT_SYNCED.name)
    return {name.lower(): cause for name, cause in {**causes, **presence.refused}.items()}


def _find_missing(cluster: Cluster, elapsed: float) -> Iterable[tuple[str, str, str]]:
    """Repository, peer id and cause, for the machines that could file and are absent or paused now."""
    seen = cluster.replica.peers.seen
    filers = [filer["peer"] for _, filer in cluster.replica.state.items(kinds.FILER)]
    absences = cluster.attendance.absences_of(
        [*filers, *(peer for peer in seen if seen[peer].presence.candidate)]
    )

    too_old = cluster.replica.peers.find_too_old(elapsed)

    def why_absent(peer: str) -> str:
        if peer in too_old:
            return TOO_OLD
        if peer not in seen and not cluster.attendance.has_listened():
            return "unknown"  # it may have returned while this node was down
        return "left" if absences[peer].state == "left" else "away"

    for repository, filer in cluster.replica.state.items(kinds.FILER):
        if filer["paused"]:
            yield repository, filer["peer"], "paused"
        elif filer["peer"] in absences:
            yield repository, filer["peer"], why_absent(filer["peer"])
    for peer in sorted(absences.keys() & seen.keys()):  # standbys
        for name in () if absences[peer].former else seen[peer].presence.candidate:
            yield name.lower(), peer, why_absent(peer)


def name_absent(obstacles: Iterable[Obstacle]) -> list[str]:
    return sorted({each.peer: each.machine for each in obstacles if each.cause in ABSENT}.values())


def describe_obstacles(obstacles: Iterable[Obstacle]) -> list[Finding]:
    """One finding for each cause. A start and a pause are no problems."""
    by_cause: dict[str, list[Obstacle]] = {}
    for each in obstacles:
        if each.cause != TOO_OLD:  # Such a machine has its own finding, and may still create issues.
            by_cause.setdefault(each.cause, []).append(each)
    findings: list[Finding] = []
    for cause, some in by_cause.items():
        places = ", ".join(sorted({each.repository for each in some}))
        machines = name_machines({each.peer: each.machine for each in some}.values())
        if cause in STARTING:
            state, remedy = "unknown", "try again in a minute"
        elif cause == "paused":
            state, remedy = "unknown", f"run `aggregator resume` on {machines}"
        elif cause in ABSENT:
            state = "problem"
            remedy = (
                "start the node there, or give another machine a token and run `aggregator enable` on it"
            )
        else:
            state, remedy = "problem", f"run `aggregator doctor` on {machines}"
        found = obstacle_text(cause, machines)
        if cause not in STARTING:
            found = f"no machine creates the issues in {places}: {found}"
        findings.append(Finding("issues", "", state, found, remedy))
    return findings
