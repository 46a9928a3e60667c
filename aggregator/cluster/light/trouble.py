"""Why a light node cannot deliver, in words for its operator."""

from collections.abc import Iterable
from typing import NamedTuple

from aggregator.base.reason import Reason

JOIN_AGAIN = (
    "run `aggregator invite --light` on the fleet's first machine, and join again with that invitation"
)
SET_CLOCK = "check the clocks of this machine and of the full nodes: timedatectl"
UPGRADE = "run the same version on this machine and on the full nodes"
NAMED_ADDRESSES = 8


class CallTrouble(NamedTuple):
    cause: str
    remedy: str


NO_ADDRESS = CallTrouble("no address of a full node is known", "add one to network.seeds")
SWITCHED_OFF = CallTrouble("network.enabled is false", "set it to true, and restart the node")
BUSY = CallTrouble("the full nodes are busy", "wait; if this lasts, add a full node")
CLOCK_BEHIND = CallTrouble(
    "this machine's clock is so far behind a full node's that new errors are too old to be counted",
    SET_CLOCK,
)

_REJECTIONS = {
    Reason.BANNED.name: CallTrouble(
        "an operator banned this machine or its invitation",
        "replace a banned invitation (`aggregator invite --light`), or undo the ban (`aggregator ban --lift ID`)",
    ),
    Reason.INVITATION_EXPIRED.name: CallTrouble(
        "the invitation expired before this machine joined", JOIN_AGAIN
    ),
    Reason.NOT_LET_IN.name: CallTrouble(
        "no full node can admit this machine now",
        "wait; if this lasts, run `aggregator doctor` on a full node",
    ),
}


def name_addresses(addresses: Iterable[str]) -> str:
    """List addresses for a message, without their peer ids."""
    places = list(dict.fromkeys(each.partition("/p2p/")[0] for each in addresses))
    more = f" and {len(places) - NAMED_ADDRESSES} more" if len(places) > NAMED_ADDRESSES else ""
    return ", ".join(places[:NAMED_ADDRESSES]) + more


def add_other_addresses(reason: str, addresses: Iterable[str]) -> str:
    """`reason` says why one address has failed. Append the other addresses that were tried."""
    named = {word.rstrip(":,;").partition("/p2p/")[0] for word in reason.split()}
    others = name_addresses(each for each in addresses if each.partition("/p2p/")[0] not in named)
    return f"{reason}; also tried {others}" if others else reason


def explain_silence(detail: str) -> CallTrouble:
    return CallTrouble(
        f"no full node answers ({detail})",
        "check that a full node runs and that its port is open; "
        "if its address or the network key has changed, join again with a new invitation",
    )


def explain_rejection(reason: str) -> CallTrouble:
    """`reason`: the name of a `Reason`, perhaps of a later release."""
    cause = f"a full node rejected this machine: {_describe(reason)}"
    return _REJECTIONS.get(reason) or CallTrouble(
        cause, JOIN_AGAIN if reason in Reason.__members__ else UPGRADE
    )


def explain_refusal(reason: str) -> CallTrouble:
    """`reason`: why a page waits."""
    if reason == Reason.IN_THE_FUTURE.name:
        return CallTrouble(
            "this machine's clock is or was more than an hour ahead of a full node's", SET_CLOCK
        )
    if reason == Reason.BELOW_HORIZON.name:
        return CLOCK_BEHIND
    return _REJECTIONS.get(reason) or CallTrouble(
        f"a full node refused a count: {_describe(reason)}", UPGRADE
    )


def _describe(reason: str) -> str:
    return f"it {Reason[reason].value}" if reason in Reason.__members__ else repr(reason[:64])
