"""Sends the digest once in the fleet. It is due until the decision `warned` records it, so a late node catches up.

Both sides of a partition send it.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress

import structlog
from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.base.text import rfc3339
from aggregator.issues.creating.election import ranked
from aggregator.knowledge.totals import Knowledge, known_total
from aggregator.notify.digest import PERIODS, find_due_start
from aggregator.notify.events import DIGEST, Event, EventLine
from aggregator.notify.routing import GENERAL
from aggregator.notify.titles import write_public_title
from aggregator.state import kinds
from node.api.releases.readiness import why_not_ready
from node.api.schemas.digest import Digest, DigestError
from node.api.services import Services
from node.api.words.digest import write_digest
from node.clock import run_in_slices, wait_beat
from node.store import StoreError

LOOK = 10.0  # seconds
TURN = 30.0  # A node waits this many seconds for each node that ranks before it.
PATIENCE = 900.0  # A node that lacks counts of the fleet waits this many seconds, and then says so in the digest.

log = structlog.get_logger("notify")


class DigestSender:
    def __init__(self, services: Services, make_digest: Callable[[str], Awaitable[Digest]]) -> None:
        self._services, self._context, self._make_digest = services, services.context, make_digest
        self._due_since: float | None = None  # elapsed seconds
        self._sent = 0  # This node remembers the time too, because its disk may be full.

    async def run(self) -> None:
        while True:
            await wait_beat(LOOK)
            try:
                with suppress(StoreError):
                    await self.send_if_due()
            except Exception:  # A bug in this optional part must not stop the node.
                log.exception("could not send the digest because of a bug; please report it")

    async def send_if_due(self) -> None:
        """Raises `StoreError`."""
        services, clock = self._services, self._context.clock
        choice, now = self._context.settings.config.notify.digest, clock.now()
        start = self._find_start(choice, now)
        if start is None:
            self._due_since = None
            return
        self._due_since = clock.elapsed() if self._due_since is None else self._due_since
        if clock.elapsed() - self._due_since < self._choose_delay():
            return
        digest = await self._make_digest(f"{now - start:.0f}s")
        self._sent = int(now)
        if choice == "weekly" or not digest.is_quiet:
            digest = await run_in_slices(_without_values(digest, services.known))
            services.notifier.on_event(_make_event(digest, choice, now))
        await services.state.decide(*kinds.WARNED.change(DIGEST, value=self._sent))

    def _find_start(self, choice: str, now: float) -> float | None:
        services = self._services
        if choice not in PERIODS or services.notifier.offer.keys().isdisjoint(GENERAL):
            return None
        # Before the first sync, the fleet may already have sent it.
        if services.cluster and not services.cluster.election.is_synced():
            return None
        recorded = services.state.shared.read(kinds.WARNED, DIGEST) or 0
        if find_due_start(PERIODS[choice], self._sent, now) is None:
            return None
        return find_due_start(PERIODS[choice], recorded, now)

    def _choose_delay(self) -> float:
        directory = self._services.notifier.directory()
        senders = {peer for each in GENERAL for peer in directory.holders(each)}
        rank = ranked(DIGEST, senders).index(self._context.peer)
        return rank * TURN + (PATIENCE if why_not_ready(self._services) else 0.0)


def _without_values(digest: Digest, known: Knowledge) -> Slowly[Digest]:
    """`aggregator digest` shows whole titles, but this digest leaves the fleet."""
    worst: list[DigestError] = []
    for error in digest.worst:
        total = yield from known_total(error.name, known)
        title = write_public_title(total.title, error.name, total, known) if total else ""
        worst.append(replace(error, title=title))
    return replace(digest, worst=worst)


def _make_event(digest: Digest, choice: str, now: float) -> Event:
    head, *others = write_digest(digest)
    return Event(
        kind=DIGEST,
        at=rfc3339(now),
        text=f"{choice.capitalize()} digest. {head.text}{head.ending}",
        count=digest.occurrences,
        lines=[EventLine(each.text + each.ending, each.url) for each in others],
    )
