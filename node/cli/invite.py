"""`aggregator invite`: a line of text that lets other machines join the fleet."""

import sys
import time

import msgspec

from aggregator.cluster.invitation import ADDRESSES
from aggregator.text import plural, rfc3339
from node.cli.command import Answer, Cli, Problem, Usage, become_owner
from node.cli.init import own_identity
from node.cli.reachable import addresses_to_offer
from node.cluster.fleet_file import FleetError
from node.cluster.join import make_invitation, own_fleet
from node.config.values import Duration


class Invited(msgspec.Struct, frozen=True):
    """The invitation. The token is shown once and stored nowhere."""

    token: str
    fleet: str  # name
    expires: str
    uses: int
    addresses: list[str]


def invite(
    cli: Cli,
    expires: str = "24h",
    uses: int = 1,
    address: list[str] | None = None,
    allow_loopback: bool = False,
) -> Answer:
    directory, network = cli.places.directory, cli.loaded.config.network
    become_owner(directory)
    try:
        end = time.time() + Duration(expires)
    except ValueError as error:
        raise Usage(f"--expires {expires}: {error}") from None
    if not directory.is_dir():
        raise Problem(f"{directory}: does not exist: `aggregator init` creates it")
    node = own_identity(directory)
    try:
        fleet = own_fleet(directory, node)
        own = addresses_to_offer(network, address or [], node.peer, allow_loopback)
        others = [each for each in (*network.seeds, *fleet.seeds) if each not in own]
        offered = [*own[: ADDRESSES - min(len(others), 2)], *others][:ADDRESSES]
        token = make_invitation(directory, fleet, end, uses, offered)
    except FleetError as error:
        raise Problem(str(error)) from None
    invited = Invited(token, fleet.name, rfc3339(end), uses, offered)
    return Answer(invited, lambda: invited_text(invited))


def invited_text(invited: Invited) -> str:
    """Only the token goes to standard output, so that it can be piped: aggregator invite | ssh b aggregator join"""
    addresses = "\n".join(f"  {each}" for each in invited.addresses)
    print(
        f"This invitation is a secret. It gives access to the fleet {invited.fleet} and all its data.\n"
        f"It is valid for {plural(invited.uses, 'machine')} until {invited.expires}, and is not shown again.\n"
        "On the other machine, run `aggregator join`, and paste it there. Do not pass it as an argument.\n"
        f"The other machine must be able to reach one of these addresses:\n{addresses}\n",
        file=sys.stderr,
    )
    return invited.token
