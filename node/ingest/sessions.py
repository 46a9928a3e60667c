"""How far each session is: what was taken from it, and what of that is on disk.

`next` runs ahead of `settled` by what is in the batches under way. If a batch fails, `next` goes back. Then everything
that the session's clients had added since is refused, because a later number must never be settled before an earlier
one.

A session is in memory only while a client uses it or a batch contains some of it. Otherwise the store has it.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import trio

from node.store import Store, StoreError
from node.store.store import find_sessions

MOST_UNSTORED = 1_024  # The unstored records of further sessions are not counted.


@dataclass(slots=True, eq=False)
class Session:
    id: bytes
    user: int
    next: int = 0  # the only number that is accepted; 0: not read from the store yet
    settled: int = 0  # everything lower is on disk
    clients: int = 0


class Sessions:
    """All sessions that are in use."""

    def __init__(self, store: Store) -> None:
        # By session: the numbers of the records whose commit has failed, and that are still not on disk.
        self.unstored: dict[bytes, range] = {}
        self._store = store
        self._open: dict[bytes, Session] = {}
        self._lock = trio.Lock()  # else one call could read a session while another one continues it

    def __len__(self) -> int:
        return len(self._open)

    async def open(self, wanted: Sequence[tuple[bytes, int]]) -> list[Session]:
        """The sessions of `wanted`, pairs of session and user id. Each must be left later. Raises `StoreError`."""
        async with self._lock:
            found = [self._open.setdefault(session, Session(session, user)) for session, user in wanted]
            for session in found:
                session.clients += 1
            new = [session for session in found if not session.next]
            if not new:
                return found
            try:
                stored = await self._store.read(lambda db: find_sessions(db, [each.id for each in new]))
            except StoreError:
                for session in found:
                    self.leave(session)
                raise
            for session in new:
                session.next = session.settled = stored.get(session.id, 1)
            return found

    def leave(self, session: Session) -> None:
        """A client does not use it any more."""
        session.clients -= 1
        self._forget_unused(session)

    def settle(self, session: Session, following: int) -> None:
        """Everything lower than `following` is on disk."""
        session.settled = max(following, session.settled)
        if session.id in self.unstored:
            self._note_unstored(session, session.settled)
        self._forget_unused(session)

    def take_back(self, session: Session) -> None:
        """Forget the records that were taken and are not on disk, because their commit failed."""
        self._note_unstored(session, session.next)
        session.next = session.settled
        self._forget_unused(session)

    def _note_unstored(self, session: Session, following: int) -> None:
        earlier = self.unstored.pop(session.id, range(0))
        numbers = range(session.settled, max(following, earlier.stop))
        if numbers and len(self.unstored) < MOST_UNSTORED:
            self.unstored[session.id] = numbers

    def _forget_unused(self, session: Session) -> None:
        is_unused = not session.clients and session.next == session.settled
        if is_unused and self._open.get(session.id) is session:  # its client may have opened it again
            del self._open[session.id]
