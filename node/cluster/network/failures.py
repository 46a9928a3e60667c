"""Why a node cannot be reached, in words that say what to do."""

from typing import cast

import trio

FOREIGN = "something answers there, but not as a node of this fleet"
CROWDED = "is busy with other light nodes"
ITSELF = "is this node itself"
_MAYBE = "a different network key, or another program on that port"


def explain_other_peer(address: str) -> str:
    return f"another node answers at {address}: its peer id is not the one in the address"


def explain_failure(error: BaseException, address: str, *, listens: bool = False) -> str:
    """The reason of a failed dial. `listens`: something is known to listen there."""
    causes = _causes(error)

    def find(*kinds: type[BaseException]) -> BaseException | None:
        return next((cause for cause in causes if isinstance(cause, kinds)), None)

    # The library's errors are compared by name, because a light node does not load the library.
    names = {type(cause).__name__ for cause in causes}
    if "PeerIDMismatchesPubkey" in names:
        return explain_other_peer(address)
    if find(ConnectionRefusedError):
        return f"connection refused: nothing is listening at {address}"
    if find(trio.TooSlowError):  # A node with a different network key hangs up at once.
        obstacle = "another program on that port" if listens else "a firewall"
        return (
            f"no answer from {address}: the connection timed out; "
            f"the cause may be {obstacle}, a slow network, or a machine that is down or overloaded"
        )
    if "MuxerUpgradeFailure" in names:  # This is the last step, after both sides have shown their keys.
        return f"{address} accepted the network key, but ended the handshake, which may have timed out there"
    is_connected = listens or find(ConnectionResetError, BrokenPipeError)
    if not is_connected and (failure := find(OSError)):
        return f"{address} cannot be reached: {failure}"
    return f"{address}: {FOREIGN}: the cause may be {_MAYBE}"


def _causes(error: BaseException) -> list[BaseException]:
    """The error, what caused it, and what is inside groups."""
    found = [error]
    for each in found:
        if isinstance(each, BaseExceptionGroup):
            found += cast("BaseExceptionGroup[BaseException]", each).exceptions
        cause = each.__cause__ or each.__context__
        if cause is not None and cause not in found:
            found.append(cause)
    return found
