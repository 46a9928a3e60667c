"""The file in which waiting events survive a restart.

The file is not part of the database, so that no backup contains it. A restored backup would repeat notifications that
have long arrived. The file names the address of a chat only by its fingerprint.
"""

from pathlib import Path
from typing import NamedTuple

import msgspec
import structlog
import trio

from aggregator.notify.queue import EventQueue
from aggregator.notify.routing import Offer
from node.identity import IdentityError, write_key

NAME = "notifications.msgpack"
SAVING = 2.0  # A slow disk delays a notification by at most this many seconds.

log = structlog.get_logger("notify")


class GivenUp(NamedTuple):
    events: int
    last: float  # Unix seconds
    reason: str


class Stored(msgspec.Struct):
    queues: list[EventQueue] = []
    given_up: dict[str, GivenUp] = {}  # by target
    offer: Offer = {}  # The settings may change while the node is stopped.


class QueueFile:
    """Failures are only logged, because a full disk must stop no notification."""

    def __init__(self, directory: Path) -> None:
        self._path = directory / NAME
        self._saved = b""
        self._has_failed = False
        # A write may outlast its timeout, and the next write must not overtake it.
        self._saving, self._writer = trio.Lock(), trio.CapacityLimiter(1)

    async def load(self) -> Stored:
        try:
            self._saved = await trio.to_thread.run_sync(self._path.read_bytes)
            return msgspec.msgpack.decode(self._saved, type=Stored)
        except FileNotFoundError:
            pass
        except (OSError, msgspec.DecodeError) as error:
            log.error("cannot read the waiting notifications", place=str(self._path), reason=str(error))
        return Stored()

    async def save(self, stored: Stored) -> None:
        """Write the file if it has changed, or delete it if it would be empty. Works in a cancelled task."""
        is_needed = stored.queues or stored.given_up
        data = msgspec.msgpack.encode(stored, enc_hook=lambda _route: None) if is_needed else b""
        with trio.move_on_after(SAVING, shield=True):
            async with self._saving:
                if data != self._saved:
                    await trio.to_thread.run_sync(
                        self._write, data, abandon_on_cancel=True, limiter=self._writer
                    )

    def _write(self, data: bytes) -> None:
        try:
            if data:
                write_key(self._path, data, "queue")
            else:
                self._path.unlink(missing_ok=True)
            self._saved, self._has_failed = data, False
        except (OSError, IdentityError) as error:
            if not self._has_failed:
                log.error("cannot store the waiting notifications", reason=str(error))
            self._has_failed = True
