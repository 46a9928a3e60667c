"""The filer of each repository writes its name into the shared state.

Presences are lost with a restart. This decision stays, so every machine can tell a fleet whose filer is down from one
that wants no issues, and knows whether the absent filer has other thresholds. The election does not read it.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from aggregator.state import SharedState, kinds
from aggregator.state.kinds import LastFiler
from node.context import Context
from node.rest import LONG_REST, wait_or_rest
from node.store import StoreError
from node.store.state import StateStore

if TYPE_CHECKING:
    from node.cluster.service import Election

LOOK = 2.0  # seconds between two looks at settings and election


async def keep_publishing(context: Context, election: Election, state: StateStore) -> None:
    while True:
        await publish_filer(context, election, state)
        await wait_or_rest(LOOK, LONG_REST)


async def publish_filer(context: Context, election: Election, state: StateStore) -> None:
    """Call this at a stop, too: the fleet must not miss a node whose issues were just turned off."""
    with suppress(StoreError):  # `status` shows it, and the next look tries again
        for repository, value in dict(_find_values(context, election, state.shared)).items():
            if value != state.shared.read(kinds.FILER, repository):
                await state.decide(*kinds.FILER.change(repository, value=value))


def _find_values(
    context: Context, election: Election, shared: SharedState
) -> Iterator[tuple[str, LastFiler | None]]:
    if not election.is_synced():  # this node may have a successor
        return
    filing = context.settings.config.filing
    own = LastFiler(peer=context.peer, paused=filing.paused, settings=context.settings.own)
    for repository, filer in shared.items(kinds.FILER):
        if filer["peer"] == context.peer:
            is_wanted = filing.issues and repository in context.settings.repositories
            yield repository, own if is_wanted else None
    for repository in election.candidates():
        if election.why_not(repository) is None:
            yield repository, own
