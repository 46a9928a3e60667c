"""The history of the commands that people gave about an error."""

from collections.abc import Iterable, Iterator
from typing import Any

import msgspec

from aggregator.state import kinds
from aggregator.state.entries import Decision
from aggregator.state.shared import SharedState
from aggregator.state.triage import KEPT, Deed


def log_command(shared: SharedState, groups: Iterable[str], deed: Deed, peer: str) -> list[Decision]:
    """Each node has a list of its own for an error, so two nodes that write at once lose nothing."""
    made = list[Decision]()
    for group in dict.fromkeys(groups):
        deeds = [*(shared.read(kinds.COMMANDS, group, peer) or ()), deed][-KEPT:]
        made.append(shared.decide(*kinds.COMMANDS.change(group, peer, value=deeds), peer))
    return made


def find_commands(shared: SharedState, group: str) -> set[Deed]:
    """The commands of all nodes about this very group."""
    return msgspec.convert(shared.derived(kinds.COMMANDS.name, _by_group).get(group, []), set[Deed])


def _by_group(decisions: Iterator[Decision]) -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {}
    for each in decisions:
        found.setdefault(each.names[0], []).extend(each.value or ())
    return found
