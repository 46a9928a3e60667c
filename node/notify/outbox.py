"""The events that wait for one target, and the file in which they survive a restart.

The file is not part of the database, so that no backup contains it. A restored backup would repeat notifications that
have long arrived. The file names the address of a chat only by its fingerprint.
"""

import os
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from aggregator.base.times import DAY
from aggregator.notify.batch import ROOM, Batch
from aggregator.notify.chat import EVENTS
from aggregator.notify.events import FIRST
from aggregator.notify.routing import COMMAND, WEBHOOK, Route
from aggregator.state.erasures import Erasures, milliseconds
from node.notify.courier import Letter

NAME = "notifications.msgpack"
BACKLOG = 500  # Beyond this many events, the least urgent ones are only counted.
NAMED = 100  # A chat gets a backlog up to this size in messages that name each event.
ERASED = "(erased)"


class Lane(NamedTuple):
    destination: str
    peer: str
    address: bytes = b""  # Each address of this machine's chats has its own lane, with its fingerprint.


class Queued(msgspec.Struct):
    letter: Letter
    since: float  # Unix seconds
    # Events never travel twice, so those of another machine have no route. A route is not stored.
    route: Route | None = None

    def erase_title(self, erasures: Erasures) -> None:
        """A title may have words from an erased sample. So may each line of a digest."""
        event, since = self.letter.event, milliseconds(self.since)
        if event.lines and max(erasures.cutoffs.values(), default=0) >= since:
            event = replace(event, lines=[])
        if event.title and any(
            erasures.find(each, event.group) >= since for each in ("", *event.services)
        ):
            event = replace(event, title=ERASED, text=event.text.replace(event.title, ERASED))
        self.letter = replace(self.letter, event=event)


class Outbox(msgspec.Struct):
    lane: Lane
    backlog: list[Queued] = []
    message: list[Queued] = []  # These events are being sent.
    parts: int = 0  # A chat has accepted this many parts of `message`, which must therefore not change.
    omitted: int = 0  # events that found no room
    trouble: str = ""  # why the last attempt failed

    def __len__(self) -> int:
        return len(self.message) + len(self.backlog)

    def fill_message(self, fresh: Batch[Queued]) -> int:
        """Choose the events of the next attempt. Returns how many found no room in the backlog."""
        is_short = 0 < len(self) <= NAMED and self.lane.destination not in (COMMAND, WEBHOOK)
        self.backlog += fresh.items
        if not self.parts:
            items, room = self.message + self.backlog, EVENTS if is_short else ROOM
            if len(items) > room:
                items.sort(key=_rank)
            self.message, self.backlog = items[:room], items[room:]
        surplus = max(0, len(self) - BACKLOG)
        del self.backlog[len(self.backlog) - surplus :]
        self.omitted += fresh.omitted + surplus
        return surplus

    def take_message(self) -> list[Queued]:
        taken, self.message, self.parts = self.message, [], 0
        return taken

    def expire(self, now: float) -> int:
        """Remove the events that have waited for a day, and return their number."""
        count = len(self)
        if not self.parts:
            self.backlog = self.take_message() + self.backlog
        elif any(now - each.since >= DAY for each in self.message):
            self.take_message()
        self.backlog = [each for each in self.backlog if now - each.since < DAY]
        return count - len(self)


def _rank(item: Queued) -> tuple[bool, bool, float]:
    event = item.letter.event
    return event.severity != "critical", event.kind == FIRST, item.since


class GivenUp(NamedTuple):
    events: int
    last: float  # Unix seconds
    reason: str


class Stored(msgspec.Struct):
    outboxes: list[Outbox] = []
    given_up: dict[str, GivenUp] = {}  # by target
    offer: dict[str, list[bytes]] = {}  # The settings may change while the node is stopped.

    def encode(self) -> bytes:
        is_needed = self.outboxes or self.given_up
        return msgspec.msgpack.encode(self, enc_hook=lambda _route: None) if is_needed else b""


def read_file(path: Path) -> Stored:
    """Raises `OSError` and `msgspec.DecodeError`."""
    try:
        return msgspec.msgpack.decode(path.read_bytes(), type=Stored)
    except FileNotFoundError:
        return Stored()


def write_file(path: Path, data: bytes) -> None:
    """Without `data`, delete the file. Blocks, and raises `OSError`."""
    draft = path.with_name(f"{path.name}.new")
    try:
        if not data:
            path.unlink(missing_ok=True)
            return
        with open(draft, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(path)
    finally:
        draft.unlink(missing_ok=True)
