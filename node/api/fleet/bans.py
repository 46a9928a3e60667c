"""Finds the machine or the invitation that an operator wants to ban, among full and light members."""

import re

from aggregator.cluster.replica import Replica
from aggregator.state import kinds, machine_names, peers_named
from node.api.errors.index import UnknownNameError
from node.config.values import is_peer_id

# characters that may stand for a peer (its end; all begin alike) or an invitation (its beginning)
SHORTEST = 6
NAMED = 5  # A message lists this many nodes that share a name.
INVITATION_ID = re.compile("[0-9a-f]{64}")


def find_subject(replica: Replica, name: str, lift: bool) -> str:
    """The peer id or the invitation that `name` stands for. Raises `UnknownNameError`."""
    if replica.state.read(kinds.BAN, name) is not None:
        return name
    found = _find_hosts(replica, name)
    if len(found) > 1:  # The sidecars on one host share its name.
        ids = ", ".join(peer[-SHORTEST:] for peer in sorted(found)[:NAMED])
        raise UnknownNameError(
            f"{name} does not match exactly one machine: {len(found):,} nodes have this name, such as {ids}. "
            "Give the ID of one node, or the ID of their invitation"
        )
    if not found and len(name) >= SHORTEST:
        found = {
            *_search(replica, name),
            *(each for each in replica.roster.bans if _is_part(name, each)),
        }
    # A light machine leaves nothing behind, but it may return. So a whole id needs no match.
    if not found and not lift and (INVITATION_ID.fullmatch(name) or is_peer_id(name)):
        return name
    if len(found) != 1:
        raise UnknownNameError(
            f"{name} does not match exactly one machine or invitation: `aggregator machines --json` lists them "
            f"(light machines: add --light). Give {SHORTEST} characters from either end of an ID, or all of it"
        )
    return found.pop()


def find_affected(replica: Replica, subject: str) -> list[str]:
    """The known machines with this peer id or invitation."""
    named = [subject] if replica.state.read(kinds.MACHINE, subject) else []
    return sorted(_search(replica, subject).get(subject, named))


def _find_hosts(replica: Replica, name: str) -> set[str]:
    state = replica.state
    names = machine_names(state, peers_named(state, name))
    if name.startswith("machine "):  # stands for an unknown host name
        names |= machine_names(state, _search(replica, name.removeprefix("machine ")))
    found = {peer for peer, each in names.items() if each == name}
    members = {*filter(replica.roster.member, found), *(each.peer for each in state.light.find(found))}
    return members or found  # history also names machines that retired before this one joined


def _search(replica: Replica, text: str) -> dict[str, set[str]]:
    """Like `Roster.search`, with light machines."""
    found = replica.roster.search(text)
    for machine in replica.state.light.like(text):
        for subject in (machine.peer, machine.invitation.hex()):
            if _is_part(text, subject):
                found.setdefault(subject, set()).add(machine.peer)
    return found


def _is_part(text: str, subject: str) -> bool:
    return subject.startswith(text) or subject.endswith(text)
