"""Sends notifications to a command and a webhook.

The first event is sent at once, then at most one notification per `notify.interval`. The node stores what it reported
before it sends it, so a restart reports nothing twice. If a notification does not arrive, that is logged and counted,
and the notification is lost.
"""

import contextlib
import logging
import os
import signal
import subprocess
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

import httpx
import msgspec
import structlog
import trio

from aggregator.client.settings import trim
from aggregator.cluster.messages import Presence
from aggregator.issues.due import Knowledge, judge, known_total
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
from aggregator.steps import Slowly
from aggregator.text import rfc3339
from node.clock import run_in_slices
from node.config import Loaded
from node.config.live import issue_address
from node.config.load import find_credential
from node.config.typed import decode_file
from node.config.values import Secret, Webhook
from node.context import Context
from node.store import StoreError
from node.store.store import put_value, read_value

if TYPE_CHECKING:
    from node.cluster.service import Cluster

CREDENTIAL = "notify-webhook"
SECONDS = 10.0  # for the command, and for one attempt to post
KILLED = 1.0  # seconds in which a killed command ends
PAUSES = (1.0, 4.0, 15.0)  # seconds before the second, third and fourth attempt
VARIABLES = ("PATH", "HOME", "USER", "LOGNAME", "LANG", "LC_ALL", "LC_CTYPE", "TZ", "TMPDIR")

for _name in ("httpx", "httpcore"):  # they log addresses
    logging.getLogger(_name).setLevel(logging.WARNING)


@dataclass(frozen=True)
class Targets:
    """Both may be empty."""

    command: tuple[str, ...] = ()
    webhook: Secret = Secret("")  # noqa: RUF009  # immutable
    source: str = ""  # of the webhook's address
    trouble: str = ""  # why the webhook cannot be used

    def __bool__(self) -> bool:
        return bool(self.command or self.webhook)


def find_targets(loaded: Loaded, environment: Mapping[str, str]) -> Targets:
    """A systemd credential wins over the setting. Reads a small file."""
    notify = loaded.config.notify
    path = find_credential(environment, CREDENTIAL)
    if path is None:
        return Targets(
            notify.command, notify.webhook, loaded.sources["notify.webhook"] if notify.webhook else ""
        )
    source = f"systemd credential {CREDENTIAL}"
    try:
        return Targets(notify.command, Webhook(trim(decode_file(path.read_bytes(), "replace"))), source)
    except OSError as error:
        return Targets(
            notify.command, source=source, trouble=f"cannot read the credential ({error.strerror})"
        )
    except ValueError as error:
        return Targets(notify.command, source=source, trouble=str(error))


async def run_command(
    command: Sequence[str], body: bytes, environment: Mapping[str, str], seconds: float | None = None
) -> str:
    """Run `command` once, without a shell and without the node's tokens. Returns why it failed, or nothing.

    The program has a session of its own, so the node can also end what it started. Its output may hold
    secrets, so it is thrown away.
    """
    try:
        process = await trio.lowlevel.open_process(
            list(command),
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            cwd="/",
            env={name: environment[name] for name in VARIABLES if name in environment},
        )
    except (OSError, ValueError) as error:
        return f"cannot start {command[0]} ({getattr(error, 'strerror', None) or error})"
    seconds = seconds or SECONDS
    with trio.move_on_after(seconds) as scope:
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(_write, process, body)
                await process.wait()
                nursery.cancel_scope.cancel()
        finally:
            # `sudo` belongs to another user
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            with trio.move_on_after(KILLED, shield=True):
                await process.wait()
    if scope.cancelled_caught:
        return f"{command[0]} did not exit within {seconds:g} s and was killed"
    return f"{command[0]} exited with status {process.returncode}" if process.returncode else ""


async def _write(process: trio.Process, body: bytes) -> None:
    assert process.stdin
    with contextlib.suppress(trio.BrokenResourceError):  # the program need not read
        async with process.stdin:
            await process.stdin.send_all(body)


async def post(address: Secret, body: bytes, seconds: float | None = None) -> str:
    """Post to a webhook, if need be several times. Returns why it failed, or nothing.

    Redirections are not followed. No error text holds the address, which is a secret.
    """
    reason = ""
    seconds = seconds or SECONDS
    headers = {"content-type": "application/json"}
    async with httpx.AsyncClient(headers=headers, follow_redirects=False, timeout=seconds) as http:
        for pause in (0.0, *PAUSES):
            await trio.sleep(pause)
            try:
                with trio.fail_after(seconds):  # httpx counts each read anew
                    async with http.stream("POST", address.reveal(), content=body) as answer:
                        status = answer.status_code
            except trio.TooSlowError:
                reason = f"no answer within {seconds:g} s"
            # UnicodeError: an address such as `https://a..b`
            except (httpx.HTTPError, httpx.InvalidURL, OSError, UnicodeError) as error:
                reason = f"connection failed ({type(error).__name__})"
            else:
                if status < 300:
                    return ""
                reason = f"status {status}"
                if status < 500 and status not in (408, 429):
                    return reason
    return reason


# Gathering and sending

LOOK = 2.0  # seconds between two searches for new errors
ROOM = 50  # events in one notification
# new errors that one user reported; less than half, because a user can also report as the unknown user
ROOM_OF_USER = 20
STORED = "notified"  # key in the store

log = structlog.get_logger("notify")


class Notifier:
    """`window`: its length in seconds. `cluster`: None if this node belongs to no fleet."""

    def __init__(
        self, context: Context, known: Knowledge, window: int, cluster: "Cluster | None"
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
        self._outcomes: list[Outcome] | None = None  # None: no run has ended since the last look
        self._pulls: list[News] = []
        self._dedup = Dedup()
        self._new = NewErrors(known, window)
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
        return self._found[1]

    def on_outcomes(self, outcomes: Sequence[Outcome]) -> None:
        """A run of filing has ended."""
        self._outcomes = [*(self._outcomes or ()), *outcomes]
        self._wake.set()

    def on_pull(self, outcome: Outcome) -> None:
        """A pull request needs a person."""
        self._pulls.append(News(PULL, outcome))
        self._wake.set()

    async def run(self, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Gather and send until cancelled. It has started when it knows which errors are old."""
        await self._load()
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
                    await self._send(events, omitted)
                    next_at = trio.current_time() + self._context.settings.config.notify.interval
            except Exception as error:  # a bug in this optional part must not stop the node
                log.error(
                    "notifications failed", reason=f"{type(error).__name__}: {error}", exc_info=True
                )
            self._wake = trio.Event()
            with trio.move_on_after(LOOK):
                await self._wake.wait()

    async def test(self) -> None:
        """Send a test to all targets. Returns when it has arrived, or the node has given up."""
        text = "This is a test. Notifications from error-aggregator arrive here."
        now = self._context.clock.now()
        await self._send([Event(kind="test", at=rfc3339(now), text=text)])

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

            async with trio.open_nursery() as nursery:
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

    async def _gather(self) -> None:
        """Find news in the outcomes of filing, new errors, and problems that last."""
        outcomes, self._outcomes = self._outcomes, None
        pulls, self._pulls = self._pulls, []
        filed = [] if outcomes is None else self._dedup.learn(outcomes, self._context.clock.now())
        for news in (*filed, *pulls):
            await self._put_news(news)
        if not self.targets:
            self._new.reset()
            return
        await run_in_slices(self._find_new())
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
        if not self.targets or event.kind not in self._context.settings.config.notify.events:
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
        except (StoreError, msgspec.ValidationError) as error:
            log.error("cannot read which notifications were sent; some may repeat", reason=str(error))

    # One node of the fleet sends each notification. `aggregator/notify.py` has the rules.

    def _reports_problem(self, repository: str, reason: str) -> bool:
        if self._cluster is None:
            return True
        candidates = self._cluster.election.rank_candidates(repository).order
        return reports_problem(
            self._context.peer, repository, reason, candidates, self._other_speakers()
        )

    def _other_speakers(self) -> Mapping[str, Presence]:
        """The other nodes that send notifications."""
        if self._cluster is None:
            return {}
        presences = self._cluster.replica.peers.here(self._context.clock.elapsed())
        return {peer: presence for peer, presence in presences.items() if presence.notifies}
