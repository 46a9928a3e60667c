"""Reads the state of the nodes and waits for it, over the control socket and the GitHub stand-in."""

from collections.abc import Iterable

from node.api.schemas.errors import ErrorRow
from tests.demo.actor import Actor
from tests.demo.cast import BUGS, Bug
from tests.demo.process import wait_until
from tests.demo.stage import Stage


def program_errors(actor: Actor) -> list[ErrorRow]:
    """Without the failures of CI, which their own scene checks."""
    return [
        row for row in actor.node.errors() if not any(name.startswith("ci/") for name in row.services)
    ]


def counted(actor: Actor) -> int:
    return sum(row.count for row in program_errors(actor))


def happened(stage: Stage) -> int:
    return sum(sum(by_node.values()) for by_node in stage.did().values())


def wait_counted(stage: Stage) -> None:
    """Wait until every running node counts at least what has happened on all nodes. The verdict checks exact counts."""
    least = happened(stage)
    wait_until(
        lambda: all(counted(each) >= least for each in stage.running),
        f"{least:,} occurrences are counted",
    )


def wait_linked(stage: Stage) -> None:
    """Wait until all running nodes are linked and synced."""
    wait_until(
        lambda: all(is_linked(each, len(stage.running)) for each in stage.running),
        "all nodes are linked",
    )


def is_linked(actor: Actor, nodes: int) -> bool:
    status = actor.node.status()
    return status.settled and len(status.peers) == nodes - 1


def wait_equal(stage: Stage) -> None:
    """Wait until all running nodes have the same shared state and the same counts."""
    wait_until(
        lambda: len({frozenset(each.shared_state()) for each in stage.running}) == 1, "all nodes agree"
    )
    wait_until(
        lambda: len({counts(each) for each in stage.running}) == 1, "all nodes have the same counts"
    )


def counts(actor: Actor) -> frozenset[tuple[str, int, tuple[str, ...]]]:
    return frozenset((row.signature, row.count, tuple(sorted(row.nodes))) for row in actor.node.errors())


def wait_elected(stage: Stage) -> list[str]:
    """Wait until all running nodes agree on the ranks. Return the names by rank."""
    orders: list[list[str]] = []

    def agreed() -> bool:
        orders[:] = [order(each) for each in stage.running]
        return all(each == orders[0] for each in orders) and len(orders[0]) == len(stage.actors)

    wait_until(agreed, "all nodes agree on the filer")
    return names(stage, orders[0])


def order(actor: Actor) -> list[str]:
    """Peer ids of the nodes that can file for the repository, by rank, as this node sees them."""
    return [
        runner.peer for each in actor.node.leader() for runner in each.runners if runner.rank is not None
    ]


def names(stage: Stage, peers: Iterable[str]) -> list[str]:
    known = {actor.peer: name for name, actor in stage.actors.items()}
    return [known.get(peer, peer) for peer in peers]


def due(stage: Stage) -> list[Bug]:
    did = stage.did()
    return [bug for bug in BUGS if bug.is_due(sum(did.get(bug.name, {}).values()))]


def wait_filed(stage: Stage, *bugs: str) -> None:
    """Wait until every running node shows these bugs, or all due ones, as filed."""
    wanted = set(bugs) or {bug.name for bug in due(stage)}
    wait_until(
        lambda: all(filed(each) >= wanted for each in stage.running),
        f"issues exist for {', '.join(sorted(wanted))}",
    )


def filed(actor: Actor) -> set[str]:
    """The services whose bug is filed; each service has one bug."""
    return {service for row in actor.node.errors() if row.state == "filed" for service in row.services}


def asking(stage: Stage) -> str:
    """The nodes that have claimed an issue and not filed it yet."""
    return ", ".join(
        names(stage, (claim.node for claim in stage.hub.claims() if claim.state == "creating"))
    )


def filers(stage: Stage) -> dict[int, str]:
    """The names of the filers, by number of the issue."""
    claims = [claim for claim in stage.hub.claims() if claim.number]
    return dict(
        zip(
            [claim.number for claim in claims],
            names(stage, (claim.node for claim in claims)),
            strict=True,
        )
    )


def filed_by(stage: Stage, bug: str) -> str:
    """A text such as `carol created #11`."""
    kind = next(each.type for each in BUGS if each.name == bug)
    issue = next(each for each in stage.hub.issues() if each.title.startswith(f"{kind}: "))
    return f"{filers(stage).get(issue.number, 'no node')} created #{issue.number}"
