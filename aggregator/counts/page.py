"""Pages: up to 64 tallies of one incarnation and one window. They are what nodes store, gossip and sync.

Only its own incarnation writes a page, and signs it. Other nodes may pass it on, but not change it. The version
with the higher sequence number wins. So pages that come late, twice or in another order change nothing.

The body is kept as the bytes that were signed, even if a later version of this program put more fields into it.
"""

import hashlib
from collections.abc import Callable
from typing import NamedTuple

import msgspec
from msgspec.structs import astuple

from aggregator.base.old_formats import upgrade_tallies
from aggregator.base.text import UNREADABLE, brief
from aggregator.counts.tally import Tally

TALLIES = 64  # in one page
BODY_BYTES = 128 * 1024
PAGES = 128  # of one incarnation and window
INCARNATION_CHARS = 16
CONTEXT = b"error-aggregator page 1\0"

FUTURE = 60 * 60  # seconds that a window may be ahead of our clock before its pages are deferred
CLOCK_ERROR = 2 * 60 * 60  # seconds by which a clock may be wrong for a while without losing counts


class Origin(NamedTuple):
    """One run of the node process on one machine. Every start draws a new incarnation, so no counter is continued."""

    peer: str
    incarnation: str


class PageKey(NamedTuple):
    origin: Origin
    window: int  # its start, Unix seconds
    number: int  # 0 to PAGES - 1


class Page(msgspec.Struct, frozen=True, array_like=True):
    """One version of one page. `signature` is empty only on the node that wrote it, until the page is sent.

    `body` encodes a list of `Tally`, with each (signature, service, user) once. Keep it below 12 KiB, or gossip
    cannot carry it. The sig covers `CONTEXT`, the canonical [fleet id, length of a window, key, sequence], and
    the body. The rank is (sequence, SHA-256 of body and sig).
    """

    key: PageKey
    sequence: int
    body: bytes
    signature: bytes = b""

    def rank(self) -> tuple[int, bytes]:
        """The version with the higher rank wins."""
        return self.sequence, hashlib.sha256(self.body + self.signature).digest()


Content = tuple[Page, list[Tally]]  # a page with the tallies in its body


class BadPage(ValueError):
    """A page that is refused. The text says why."""


VerifyPeer = Callable[[str, bytes, bytes], bool]  # (peer id, message, signature)


def newer(theirs: Page, ours: Page | None) -> bool:
    """Whether `theirs` replaces `ours`. Only different pages with the same sequence are hashed."""
    if ours is None or theirs.sequence != ours.sequence:
        return ours is None or theirs.sequence > ours.sequence
    return theirs != ours and theirs.rank() > ours.rank()


def message_to_sign(page: Page, fleet: bytes, length: int) -> bytes:
    """The bytes that an origin signs. `length`: seconds of a window."""
    head = msgspec.msgpack.encode((fleet, length, page.key, page.sequence))
    return CONTEXT + head + page.body


def write_body(tallies: list[Tally]) -> bytes:
    """A tally without `at_least` omits its last two fields, so it keeps the bytes that earlier releases write."""
    return msgspec.msgpack.encode([each if each.at_least else astuple(each)[:-2] for each in tallies])


_bodies = msgspec.msgpack.Decoder(list[Tally])


def read_body(body: bytes) -> list[Tally]:
    """The tallies in `body`. Raises `BadPage`."""
    if len(body) > BODY_BYTES:
        raise BadPage(f"body has {len(body)} bytes: at most {BODY_BYTES}")
    try:
        tallies = _bodies.decode(body)
    except UNREADABLE as error:
        try:
            tallies = msgspec.convert(upgrade_tallies(body), list[Tally])
        except UNREADABLE:
            raise BadPage(brief(f"body: {error}")) from None
    else:
        if len(tallies) > TALLIES:
            raise BadPage(f"{len(tallies)} tallies: at most {TALLIES}")
    if len({tally.key for tally in tallies}) < len(tallies):
        raise BadPage("two tallies for the same signature, service and account")
    return tallies


def check(page: Page, fleet: bytes, length: int, verify: VerifyPeer) -> list[Tally]:
    """The tallies of a page from another node. Raises `BadPage`."""
    origin, window, number = page.key
    if not 0 <= number < PAGES:
        raise BadPage(f"page number {number}: expected 0 to {PAGES - 1}")
    if window % length or window < 0:
        raise BadPage(f"no window of {length} s starts at {window}")
    if not 1 <= page.sequence < 2**53:
        raise BadPage(f"sequence {page.sequence} is out of range")
    if len(origin.incarnation) != INCARNATION_CHARS or not 0 < len(origin.peer) <= 128:
        raise BadPage("origin is malformed")
    tallies = read_body(page.body)
    if not verify(origin.peer, message_to_sign(page, fleet, length), page.signature):
        raise BadPage(f"its origin did not sign it for windows of {length} s")
    return tallies


def window_at(now: float, length: int) -> int:
    """The start second of the window at `now` (Unix seconds). A window has `length` seconds."""
    return int(now // length) * length


def horizon_at(now: float, lookback: float, length: int) -> int:
    """The oldest window of the last `lookback` seconds."""
    return window_at(now - lookback, length)


def keep_seconds(lookback: float) -> float:
    """Seconds for which pages are kept. They are longer than the lookback, so that a wrong clock loses no counts."""
    return lookback + min(CLOCK_ERROR, lookback)
