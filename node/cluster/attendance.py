"""Remembers across restarts when each machine was last heard, and records this node's goodbye.

The goodbye is a decision, so it also reaches machines that are down now or join later.
"""

from contextlib import suppress

import msgspec
import trio

from aggregator.cluster.absence import Absence, LastHeard, find_absences, find_last_heard
from aggregator.cluster.replica import Replica
from aggregator.counts.history import DAY
from node.clock import wait_beat
from node.cluster.network import Network
from node.context import Context
from node.store import StoreError
from node.store.state import StateStore
from node.store.store import put_value, read_value

NAME = "last_heard"  # in the store
LOOK = 2.0  # seconds between two looks at who is online
SAVE_EVERY = 600.0  # seconds, if no machine comes or goes
CONNECTING = 15.0  # seconds after the start in which a node finds its neighbours


class Attendance:
    def __init__(self, context: Context, replica: Replica, network: Network, state: StateStore) -> None:
        self._store, self._clock = context.store, context.clock
        self._replica, self._network, self._state = replica, network, state
        self._earlier: dict[str, LastHeard] = {}
        self._started = self._clock.elapsed()

    def absences(self) -> dict[str, Absence]:
        """The members that are not online, by peer id."""
        now, elapsed = self._clock.now(), self._clock.elapsed()
        return find_absences(self._replica, self._earlier, now, elapsed, self.has_listened())

    def offline(self) -> dict[str, float]:
        """The members that fell silent within a day without a goodbye, and when (Unix seconds)."""
        return {
            peer: absence.since
            for peer, absence in self.absences().items()
            if absence.state == "away" and not absence.former and self._replica.is_member(peer)
        }

    def has_listened(self) -> bool:
        """Whether this node has run for long enough to hear every other one."""
        return self._clock.elapsed() - self._started > CONNECTING + self._replica.peers.longest_silence()

    async def run(self, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Until cancelled. Raises `StoreError` before it has started."""
        stored = await self._store.read(lambda db: read_value(db, NAME))
        self._earlier = msgspec.convert(stored or {}, dict[str, LastHeard])
        task_status.started()
        saved = None
        while True:
            peers, elapsed = self._replica.peers, self._clock.elapsed()
            current = (
                set(peers.here(elapsed)),
                len(peers.seen),
                self.has_listened(),
                elapsed // SAVE_EVERY,
            )
            with suppress(StoreError):  # `status` shows it, and the next look tries again
                if self._state.shared.value("goodbye", self._replica.peer):
                    await self._state.decide("goodbye", self._replica.peer, None)
                if current != saved:
                    self._network.set_absent(self._find_gone())
                    await self._save()
                    saved = current
            await wait_beat(LOOK)

    async def say_goodbye(self) -> None:
        """Call this after `run` has ended, while gossip still runs."""
        with suppress(StoreError):  # the last presence says goodbye, too
            await self._state.decide("goodbye", self._replica.peer, int(self._clock.now()))
            await self._save()

    def _find_gone(self) -> set[str]:
        """After a long stop of this node all others seem to be former, so it first looks for them."""
        return {
            peer
            for peer, absence in self.absences().items()
            if absence.state == "left" or (absence.former and self.has_listened())
        }

    async def _save(self) -> None:
        now = self._clock.now()
        heard = self._earlier | find_last_heard(self._replica, now, self._clock.elapsed())
        if recent := {peer: last for peer, last in heard.items() if now - last.at <= 30 * DAY}:
            await self._store.commit([put_value(NAME, recent)])
