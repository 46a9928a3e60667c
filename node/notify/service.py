"""Gathers events and sends them. A node without a target hands its events to a node that has one.

The first event is sent at once, then at most one notification per `notify.interval`. The node stores what it reported
before it sends it, so a restart reports nothing twice. If a notification does not arrive, that is logged and counted,
and the notification is lost.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

import msgspec
import structlog
import trio

from aggregator.cluster.messages import Presence
from aggregator.issues.due import judge
from aggregator.issues.election import ranked
from aggregator.issues.knowledge import Knowledge, known_total
from aggregator.issues.task import Outcome
from aggregator.notify import (
    FIRST,
    PULL,
    Dedup,
    Event,
    Key,
    NewErrors,
    News,
    filing_event,
    is_first,
    new_error,
    notification,
    reports_problem,
)
from aggregator.notify.events import with_cause
from aggregator.schedules.entries import is_job
from aggregator.state import machine_name
from aggregator.state.outages import is_outage
from aggregator.steps import Slowly
from aggregator.text import rfc3339
from node.clock import run_in_slices, until_beat
from node.config import Loaded
from node.config.live import issue_address
from node.context import Context
from node.notify.alerts import Alerts
from node.notify.targets import Targets, find_targets, post, run_command, send_to_chats
from node.store import StoreError
from node.store.store import put_value, read_value

if TYPE_CHECKING:
    from node.cluster.service import Cluster

LOOK = 2.0  # seconds between two searches for new errors
ROOM = 50  # events in one notification
# new errors that one user reported; less than half, because a user can also report as the unknown user
ROOM_OF_USER = 20
FEATURE = "events"
TOPIC = "events"  # of direct requests
HANDING_OVER = 10.0  # seconds
NAMING = 5.0  # seconds that a notification waits for the samples that name its outages
TEST = "test"  # a kind that no setting turns off
STORED = "notified"  # key in the store

log = structlog.get_logger("notify")


class HandedOver(msgspec.Struct, frozen=True):
    events: list[Event]
    omitted: int


class Notifier:
    """`window`: its length in seconds. `cluster`: None if this node belongs to no fleet.

    `name_cause` returns the words for an outage.
    """

    def __init__(
        self,
        context: Context,
        known: Knowledge,
        window: int,
        cluster: "Cluster | None",
        name_cause: Callable[[str], Awaitable[str]] | None = None,
    ) -> None:
        self.sent: Counter[tuple[str, str]] = Counter()  # notifications by target and outcome
        # by target: why the last notification did not arrive, or an empty text
        self.last: dict[str, str] = {}
        self.waiting: list[Event] = []
        self.events = Counter[str]()  # by kind
        self.dropped = 0  # events that found no room
        self._omitted = 0  # the same, since the last notification
        self._places = Counter[int]()  # new errors in `waiting`, by the user who reported them
        self._context = context
        self._known = known
        self._cluster = cluster
        self._name_cause = name_cause
        self._outcomes: list[Outcome] | None = None  # None: no run has ended since the last look
        self._pulls: list[News] = []
        self._dedup = Dedup()
        self._new = NewErrors(known, window)
        self._alerts = Alerts(context, known, window, cluster)
        self._found: tuple[Loaded, Targets] | None = None
        self._wake = trio.Event()
        self._sending = trio.Lock()

    @property
    def targets(self) -> Targets:
        """They are looked for again after a reload."""
        settings = self._context.settings
        if self._found is None or self._found[0] is not settings.loaded:
            targets = find_targets(settings.loaded, settings.environment)
            self._found = settings.loaded, targets
            if targets.trouble:
                log.error("cannot use the webhook", place=targets.source, reason=targets.trouble)
            if targets.chat_trouble:
                log.error("cannot use the chat", place=targets.chat_source, reason=targets.chat_trouble)
        return self._found[1]

    def find_relay(self) -> str:
        """The peer id of the node that sends for this one; empty if this one has a target, or none has."""
        relays = [] if self.targets else self._current_speakers()
        return ranked(TOPIC, relays)[0] if relays else ""

    async def on_handed_over(self, handed: HandedOver) -> bool:
        """Queue the events of another node. Returns False if the targets are gone: events never travel twice."""
        if not self.targets:
            return False
        for event in handed.events:
            self._put(event)
        self._omitted += handed.omitted
        self._wake.set()
        return True

    def on_outcomes(self, outcomes: Sequence[Outcome]) -> None:
        """A run of filing has ended."""
        self._outcomes = [*(self._outcomes or ()), *outcomes]
        self._wake.set()

    def on_pull(self, outcome: Outcome) -> None:
        """A pull request needs a person."""
        self._pulls.append(News(PULL, outcome))
        self._wake.set()

    def on_event(self, event: Event) -> None:
        """Queue an event that another service made. Its text must be harmless."""
        self._put(event)
        self._wake.set()

    async def run(self, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Gather and send until cancelled. It has started when it knows which errors are old."""
        await self._load()
        if self._cluster:
            self._cluster.direct.serve(TOPIC, HandedOver, self.on_handed_over)
        await self._gather()
        task_status.started()
        next_at = 0.0
        while True:
            try:
                await self._gather()
                if self.waiting and trio.current_time() >= next_at:
                    events, omitted = self.waiting, self._omitted
                    self.waiting, self._omitted = [], 0
                    self._places.clear()
                    await self._send(await self._name_outages(events), omitted)
                    next_at = trio.current_time() + self._context.settings.config.notify.interval
            except Exception as error:  # a bug in this optional part must not stop the node
                log.error(
                    "notifications failed", reason=f"{type(error).__name__}: {error}", exc_info=True
                )
            self._wake = trio.Event()
            with trio.move_on_after(until_beat(LOOK)):
                await self._wake.wait()

    async def test(self) -> None:
        """Send a test to all targets. Returns when it has arrived, or the node has given up."""
        text = "This is a test. Notifications from error-aggregator arrive here."
        now = self._context.clock.now()
        await self._send([Event(kind=TEST, at=rfc3339(now), text=text)])

    async def _name_outages(self, events: list[Event]) -> list[Event]:
        causes = dict[str, str]()
        with trio.move_on_after(NAMING):
            for event in events:
                if self._name_cause and is_outage(event.group):
                    causes[event.group] = await self._name_cause(event.group)
        return [with_cause(each, causes.get(each.group, "")) for each in events]

    async def _send(self, events: list[Event], omitted: int = 0) -> None:
        async with self._sending:
            fleet = self._cluster.name if self._cluster else ""
            note = notification(events, omitted, self._context.peer, fleet, self._context.clock.now())
            targets = self.targets
            body = msgspec.json.encode(note)
            troubles = dict[str, str]()
            seconds = self._context.settings.config.notify.timeout

            async def to_command() -> None:
                environment = self._context.settings.environment
                troubles["command"] = await run_command(
                    targets.command, body + b"\n", environment, seconds
                )

            async def to_webhook() -> None:
                troubles["webhook"] = await post(targets.webhook, body, seconds)

            async def to_chat() -> None:
                troubles["chat"] = await send_to_chats(targets.chat, note, seconds)

            if self._cluster and (relay := self.find_relay()):
                troubles["machine"] = await self._hand_over(
                    self._cluster, relay, HandedOver(events, omitted)
                )
            async with trio.open_nursery() as nursery:
                if targets.chat:
                    nursery.start_soon(to_chat)
                if targets.command:
                    nursery.start_soon(to_command)
                if targets.webhook:
                    nursery.start_soon(to_webhook)
            for target, trouble in troubles.items():
                self.sent[target, "failed" if trouble else "sent"] += 1
                if trouble:
                    log.warning(
                        "could not deliver a notification",
                        place=target,
                        reason=trouble,
                        events=len(events),
                    )
            self.last = troubles

    async def _hand_over(self, cluster: "Cluster", relay: str, handed: HandedOver) -> str:
        """Returns why it failed, or nothing."""
        name = machine_name(self._known.shared, relay)
        try:
            is_taken = await cluster.direct.ask(relay, TOPIC, handed, bool, HANDING_OVER)
        except OSError:
            return f"{name} did not answer"
        return "" if is_taken else f"{name} no longer has a target"

    async def _gather(self) -> None:
        """Find news in the outcomes of filing, new errors, and problems that last."""
        outcomes, self._outcomes = self._outcomes, None
        pulls, self._pulls = self._pulls, []
        filed = [] if outcomes is None else self._dedup.learn(outcomes, self._context.clock.now())
        for news in (*filed, *pulls):
            if not is_job(self._known.shared, news.outcome.group):  # a miss has its own event
                await self._put_news(news)
        if self.targets:
            await run_in_slices(self._find_new())
            for event in await self._alerts.take(self._current_speakers()):
                self._put(event)
        else:  # the nodes with a target find those by themselves
            self._new.reset()
            if not self.find_relay():
                return
        problems = self._dedup.due(self._context.clock.now())
        for news in problems:
            if self._reports_problem(news.outcome.repository, news.outcome.reason.name):
                await self._put_news(news)
        if problems:
            try:
                await self._context.store.commit([put_value(STORED, self._dedup.rows())])
            except StoreError as error:
                log.error(
                    "cannot record which notifications were sent; some may repeat", reason=str(error)
                )

    def _find_new(self) -> Slowly[None]:
        now = self._context.clock.now()
        settled = self._cluster is None or self._cluster.election.is_synced()
        for group in (yield from self._new.take(now, settled)):
            yield
            verdicts = yield from judge(group, self._known, self._context.settings.policy)
            repository = verdicts[0].repository
            if is_first(self._context.peer, repository or group, self._other_speakers().keys()):
                total = yield from known_total(group, self._known)
                user = min(total.users, default=0) if total else 0
                self._put((yield from new_error(group, self._known, repository, now)), user)

    async def _put_news(self, news: News) -> None:
        url_of = partial(issue_address, self._context.settings.config)
        now = self._context.clock.now()
        self._put(await run_in_slices(filing_event(news, self._known, now, url_of)))

    def _put(self, event: Event, user: int | None = None) -> None:
        """Queue an event. If the queue is full, new errors give way to all others. `user`: who reported a new error."""
        is_wanted = event.kind in (TEST, *self._context.settings.config.notify.events)
        if not is_wanted or not (self.targets or self.find_relay()):
            return
        self.events[event.kind] += 1
        if user is not None:
            self._places[user] += 1
            if self._places[user] > ROOM_OF_USER:
                self._omit()
                return
        if len(self.waiting) >= ROOM:
            self._omit()
            least = next((each for each in self.waiting if each.kind == FIRST), None)
            if event.kind == FIRST or least is None:
                return
            self.waiting.remove(least)
        self.waiting.append(event)

    def _omit(self) -> None:
        self.dropped += 1
        self._omitted += 1

    async def _load(self) -> None:
        try:
            rows = await self._context.store.read(lambda db: read_value(db, STORED))
            self._dedup.restore(msgspec.convert(rows or [], list[tuple[Key, float]]))
            await self._alerts.load()
        except (StoreError, msgspec.ValidationError) as error:
            log.error("cannot read which notifications were sent; some may repeat", reason=str(error))

    # One node of the fleet sends each notification. `aggregator/notify/events.py` has the rules.

    def _reports_problem(self, repository: str, reason: str) -> bool:
        if self._cluster is None:
            return True
        candidates = self._cluster.election.rank_candidates(repository).order
        here = self._cluster.replica.peers.here(self._context.clock.elapsed())
        able = {peer: each for peer, each in here.items() if each.notifies or FEATURE in each.features}
        return reports_problem(self._context.peer, repository, reason, candidates, able)

    def _current_speakers(self) -> list[str]:
        """The other nodes that send notifications, and whose version takes over events and looks for alerts."""
        return [peer for peer, each in self._other_speakers().items() if FEATURE in each.features]

    def _other_speakers(self) -> Mapping[str, Presence]:
        """The other nodes that send notifications."""
        if self._cluster is None:
            return {}
        presences = self._cluster.replica.peers.here(self._context.clock.elapsed())
        return {peer: presence for peer, presence in presences.items() if presence.notifies}
