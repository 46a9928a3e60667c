"""Why the node refuses a request on its control socket."""

from collections.abc import Sequence

from node.api.schemas.decisions import DecisionRequest

RESOLVING = ("resolve", "unresolve")
FOR_MANY = ("mute", "unmute", "forget", "merge", *RESOLVING)


class BadRequestError(ValueError):
    """A request that makes no sense. The text says why."""


class NoFleetError(ValueError):
    """The request is about a fleet, but this node is alone."""

    def __init__(self) -> None:
        super().__init__(
            "this machine is not in a fleet. To start one: `aggregator init`, then `aggregator invite`. "
            "To join one: `aggregator join`"
        )


class LightNodeError(Exception):
    """The request is about the fleet, but this is a light node. Without a name, the text has the first host."""

    def __init__(self, full_node: str, addresses: Sequence[str]) -> None:
        full_node = full_node or next((host for each in addresses for host in each.split("/")[2:3]), "")
        example = f", such as {full_node}" if full_node else ""
        super().__init__(f"this is a light node: run this on a full node{example}")


def check_further(request: DecisionRequest) -> None:
    if request.further and request.action not in FOR_MANY:
        raise BadRequestError(f"only {', '.join(FOR_MANY)} take further errors")
