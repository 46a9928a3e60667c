"""The HTTP endpoint for the SDKs of Sentry (`docs/reference/sdks.md`).

An SDK forgets an event as soon as it has an answer, whatever that is. So a request waits while the node is busy, and is
refused only if that takes too long. The answer comes when the event is counted on disk, except in a burst (`backlog`).

Each user of the machine has a queue of their own, so nobody can keep the SDKs of others out.
"""

import contextlib
import math
import os
import re
import secrets
from collections import OrderedDict, defaultdict
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, asynccontextmanager
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any, cast
from urllib.parse import unquote

import msgspec
import structlog
import trio

from aggregator.base.text import UNREADABLE, brief
from aggregator.counts.tally import Seen
from aggregator.output.wrapped import RECENT, RecentFailures
from aggregator.records.fields import as_map, as_text
from aggregator.records.personal import read_sentry_request
from aggregator.records.record import BadRecord
from aggregator.records.sentry import HeadReader, count_dropped, hash_causes, read_event
from aggregator.records.severity import severity_of
from node.http_server import BadRequest, Request, Response
from node.identity import KEY_BYTES, read_key, write_key
from node.ingest.backlog import BODY_BYTES, Backlog, Progress
from node.ingest.batcher import Batcher
from node.ingest.delivery import Delivery, Packed, deliver, pack, with_personal
from node.ingest.envelope import Body, read_dsn, read_items, read_pieces
from node.ingest.latest_records import Unread
from node.ingest.sentry_check_ins import FailedRuns, find_trace, read_sentry_check_in

log = structlog.get_logger("ingest")

SHARE_KEY = "To accept the key of another machine, copy its setting sentry.key_hash to this machine"
WRONG_SENTRY_KEY = f"key is wrong: `aggregator enable --sentry` prints this machine's DSN. {SHARE_KEY}"
KEY_FILE = "sentry.key"
KEY_CHARS = 32  # as in other DSNs
READ_AT_ONCE = 4  # requests of one user; each may need 16 MiB for Brotli
WAITING = 500  # further requests of that user, fewer than connections may be open
PATIENCE = 10.0  # seconds, for a place and then for the request; SDKs wait for 30
RETRY_AFTER = 5  # seconds
LARGE_BYTES = 64 * 1024  # of an event
READ_TWICE_BYTES = 128 * 1024  # of a smaller event, only the head is read unless it becomes a sample
LONGEST_BREAK = 0.05  # seconds that a step waits for breaks after the long steps of others
BRACKETS = 30_000  # of an event: to read so many takes 20 ms
STRINGS = 60_000  # of an event: to read so many takes 40 ms
NUMBERS = 30_000  # an event with more commas keeps its decimal numbers as text, which is faster
DIGITS = 500  # in a row, also in strings; converting a number takes quadratic time
REMEMBERED = 100_000  # ids of events
Map = dict[str, Any]
Salt = bytes | Callable[[], bytes]

KINDS = ("envelope", "store")
TOO_SLOW = "request took too long"
UNKNOWN = "address is unknown: this node accepts only envelopes, events and OTLP"
BUSY, NOT_STORED = 429, 503  # the SDK is not at fault

# The DSN names the service: `http://KEY@127.0.0.1:9465/SERVICE/1`, or with the name in place of the number.
_PATH = re.compile(r"(?:/(?P<service>[^/]+))?/api/(?P<project>[^/]+)/(?P<kind>[^/]+)/?")
_DSN = re.compile(r"https?://(?P<key>\w+)(?::\w*)?@[^/]+(?:/(?P<service>[^/]+))?/(?P<project>[^/]+)/?")
_KEY = re.compile(r"sentry_key ?= ?\"?([^,&\s\"]+)")
_HALF_CHARACTER = re.compile(
    rb"\\u[dD](?:[89abAB]..(?!\\u[dD][c-fC-F]..)|(?<!\\u[dD][89abAB]..\\u[dD])[c-fC-F]..)"
)
_LONG_NUMBER = re.compile(rb"(?<![0-9])([0-9]{%d})[0-9]+" % DIGITS)
_ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
_ID = re.compile(r"[0-9a-f]{32}")
_decoder = msgspec.json.Decoder(float_hook=float)  # msgspec needs ten times as long for some numbers
_text_decoder = msgspec.json.Decoder(float_hook=str)


def load_key(directory: Path) -> str:
    """The key in the DSN, which is made if there is none. Raises `IdentityError`."""
    path, name = directory / KEY_FILE, "key for Sentry SDKs"
    if not path.exists():
        new = directory / f".{KEY_FILE}.{os.getpid()}"
        write_key(new, secrets.token_bytes(KEY_BYTES), name)
        with contextlib.suppress(FileExistsError):  # the node and the command line may do this at once
            os.link(new, path)
        new.unlink()
    return read_key(path, name, "remove it to get a new one").hex()[:KEY_CHARS]


def hash_key(key: str) -> str:
    return sha256(key.encode(errors="replace")).hexdigest()


class SentryReceiver:
    """Call `load_key`, then `answer` each request. `salt`: hides the users of programs."""

    def __init__(
        self, batcher: Batcher, directory: Path, salt: Salt, runs: FailedRuns | None = None
    ) -> None:
        self.trouble = ""  # why SDKs cannot connect now
        self.backlog = Backlog(batcher, self._count_later)
        # This has an entry for each request that the backlog is counting.
        self._progress: dict[Request, Progress] = {}
        self._batcher = batcher
        self._runs = runs or FailedRuns(batcher)
        self._directory = directory
        self._key_hash = self._other_hash = ""
        self._salt = salt if callable(salt) else lambda: salt
        self._places = defaultdict[int, trio.Semaphore](lambda: trio.Semaphore(READ_AT_ONCE))  # by user
        self._events = OrderedDict[tuple[int, str], Delivery | None]()  # by user and id; None: counted
        self._heads = HeadReader()
        self._recent = RecentFailures()
        self._counted = OrderedDict[int, Seen]()  # the latest events, by their innermost cause

    def load_key(self) -> None:
        """Raises `IdentityError`."""
        self._key_hash = hash_key(load_key(self._directory))

    def accept_key(self, key_hash: str) -> None:
        """Accept one more key, in place of the last such one. Empty: none."""
        self._other_hash = key_hash

    async def answer(self, request: Request) -> Response:
        path = _PATH.fullmatch(unquote(request.path))
        if not path or request.method != "POST":
            return _refuse(BadRequest(404, UNKNOWN))
        service, kind = "", path["kind"]  # a program without the key cannot blame a service
        self._batcher.begin_round()
        unanswered = contextlib.ExitStack()
        try:
            key = find_key(request)
            if key or kind != "envelope":
                service = self._admit(key, path)
                request.trust()
                unanswered.enter_context(self.backlog.answering(request.user))
            async with self._take_place(request.user), aclosing(read_pieces(request)) as pieces:
                body, deadline = Body(pieces), trio.current_time() + PATIENCE
                if not key:  # a tunnel passes on only the envelope
                    dsn = _DSN.fullmatch(await read_dsn(body, deadline))
                    service = self._admit(dsn["key"] if dsn else "", path, dsn)
                    request.trust()
                elif kind in KINDS and await self._put_off(request, kind, service, deadline):
                    return Response(200, {})
                names, deliveries = await self._take_all(request, body, kind, service, deadline)
            for delivery in deliveries:
                await _wait_committed(delivery)
        except (BadRecord, BadRequest) as error:
            return _refuse(await self._count_refusal(request, error, service))
        finally:
            unanswered.close()
        return Response(200, {"id": names[0]} if names else {})

    async def _put_off(self, request: Request, kind: str, service: str, deadline: float) -> bool:
        """If the node is behind, leave the request to the backlog. Returns whether that has taken it."""
        if not self.backlog.is_behind(request.user):
            return False
        with trio.move_on_at(deadline):
            body = await request.keep_body(BODY_BYTES)
            return body is not None and self.backlog.add(request, body, kind, service)
        raise BadRequest(408, TOO_SLOW)

    async def _count_later(
        self, request: Request, kind: str, service: str, progress: Progress
    ) -> list[Delivery]:
        self._progress[request] = progress
        with request.charging():
            try:
                async with aclosing(read_pieces(request)) as pieces:
                    return (await self._take_all(request, Body(pieces), kind, service, math.inf))[1]
            except (BadRecord, BadRequest) as error:
                await self._count_refusal(request, error, service)
            except Exception as error:  # a bug in one request must not end the others
                log.error("request failed", reason=type(error).__name__, exc_info=True)
            finally:
                del self._progress[request]
        return []

    async def _take_all(
        self, request: Request, body: Body, kind: str, service: str, deadline: float
    ) -> tuple[list[str], list[Delivery]]:
        """Count a request in the growing batch. Returns the ids of its events, and what is not on disk yet."""
        items = await self._read_events(request, body, kind, service, deadline)
        taken = [await self._take(each, service, request) for type, each in items if type == "event"]
        runs = [
            await self._take_check_in(each, service, request)
            for type, each in items
            if type == "check_in"
        ]
        names = [name for name in taken if name]
        return names, [*runs, *filter(None, (self._events.get((request.user, name)) for name in names))]

    async def _count_refusal(self, request: Request, error: Exception, service: str) -> BadRequest:
        status = error.status if isinstance(error, BadRequest) else 400
        await request.wait_turn()  # many requests may fail at once, and counting redacts the name
        if status == BUSY:
            self._batcher.count_dropped(service, 1)  # SDKs do not report these losses
        elif status != NOT_STORED:
            self._batcher.count_refused(str(error), service)
        return BadRequest(status, str(error))

    def _admit(self, key: str, *addresses: re.Match[str] | None) -> str:
        """Check the key. Returns the service that the first of the addresses names."""
        self._check_key(key, WRONG_SENTRY_KEY)
        self._batcher.load.on_request()
        for address in filter(None, addresses):
            if service := address["service"] or (
                "" if address["project"].isdecimal() else address["project"]
            ):
                return service
        return ""

    def _check_key(self, key: str, reason: str) -> None:
        # The time that a comparison of hashes takes tells nothing about the key.
        if not key or hash_key(key) not in (self._key_hash, self._other_hash):
            raise BadRequest(403, reason)

    @asynccontextmanager
    async def _take_place(self, user: int) -> AsyncGenerator[None]:
        places = self._places[user]
        if places.statistics().tasks_waiting >= WAITING:
            raise BadRequest(BUSY, "too many requests are waiting")
        if places.value:
            places.acquire_nowait()
        else:
            with trio.move_on_after(PATIENCE) as waiting:
                await places.acquire()
            if waiting.cancelled_caught:
                raise BadRequest(BUSY, "too many requests are waiting")
        try:
            yield
        finally:
            places.release()

    @asynccontextmanager
    async def _compute(self, request: Request, size: int) -> AsyncGenerator[None]:
        """Take a step that may be long. It first waits for the break after another long step."""
        load = self._batcher.load
        async with request.take_turn():
            if load.break_left and (size > LARGE_BYTES or load.is_heavy(request.user)):
                with trio.move_on_after(LONGEST_BREAK):
                    while load.break_left:  # noqa: ASYNC110 - another break may begin
                        await trio.sleep(load.break_left)
            with load.step(request.user):
                yield

    async def _read_events(
        self, request: Request, body: Body, kind: str, service: str, deadline: float
    ) -> list[tuple[str, bytes]]:
        """Type and JSON of the events and check-ins in a request. Reports of lost events are counted here."""
        items: list[tuple[str, bytes]] = []
        with trio.move_on_at(deadline) as reading:
            match kind:
                case "envelope":
                    items = await read_items(body)
                case "store":
                    items = [("event", await body.read_all())]
                case _:
                    raise BadRequest(404, UNKNOWN)
        if reading.cancelled_caught:
            raise BadRequest(408, TOO_SLOW)
        events: list[tuple[str, bytes]] = []
        for type, payload in items:
            if type != "client_report":
                events.append((type, payload))
                continue
            async with self._compute(request, len(payload)):
                self._batcher.count_dropped(service, count_dropped(decode_map(payload)))
        return events

    async def _take(self, payload: bytes, service: str, request: Request) -> str:
        """Count an event in the growing batch, unless it was sent before. Returns its id; empty for a transaction."""
        async with self._compute(request, len(payload)):
            name, record, root = self._read(payload, service, request.user)
        if record and (seen := await self._count_once(name, record, request)):
            self._remember_counted(root, seen)
        return name

    def _remember_counted(self, root: int, seen: Seen) -> None:
        self._counted[root] = seen
        self._counted.move_to_end(root)
        if len(self._counted) > RECENT:
            self._counted.popitem(last=False)

    async def _take_check_in(self, payload: bytes, service: str, request: Request) -> Delivery:
        """Add a check-in to the growing batch, after the error of a failed one."""
        batcher, user = self._batcher, request.user
        async with self._compute(request, len(payload)):
            item = decode_map(payload)
            sent, error = read_sentry_check_in(item, service)
        trace, run = find_trace(item, user), as_text(item.get("check_in_id")).replace("-", "").lower()
        # An id of zeros stands for whichever run is in progress.
        name = f"run {run if _ID.fullmatch(run) and run.strip('0') else secrets.token_hex(16)}"
        is_new = (user, name) not in self._events
        if sent.result == "started" and trace:
            self._runs.on_start(trace)
        elif sent.result == "failed":
            if is_new and trace and self._runs.take(trace, sent.seconds, pack(error)):
                self._remember((user, name), None)
            else:
                await self._count_once(name, pack(error), request)
        await batcher.wait_room()
        async with self._compute(request, len(payload)):
            batcher.begin_round()
            batcher.take_check_in(sent)
            batcher.reply_to(delivery := Delivery(user))
        return delivery

    async def _count_once(self, name: str, record: Packed, request: Request) -> Seen | None:
        """Count a record in the growing batch, unless its user has sent one with this name before."""
        key = request.user, name
        known, progress = self._events.get(key), self._progress.get(request)
        if progress and not progress.begin_event():
            self._remember(key, None)
            return None
        if key in self._events and not (known and known.failure):
            return None
        delivery = Delivery(request.user, partial(self._mark_stored, key))
        delivery.may_wait, delivery.is_from_sdk = request.is_answered, True
        self._remember(key, delivery)
        try:
            seen = await deliver(
                self._batcher, record, delivery, partial(self._compute, request, len(record.whole))
            )
        except BaseException:
            self._events.pop(key, None)
            delivery.on_failure("not counted")
            raise
        if progress:
            progress.mark_counted()
        return seen

    def _read(self, payload: bytes, service: str, user: int) -> tuple[str, Packed | None, int]:
        """Id, record and a hash of the innermost cause. The decoded event needs 30 times as much memory."""
        event = decode_map(payload)
        if event.get("type") == "transaction":
            return "", None, 0
        salt, is_small = self._salt(), len(payload) <= READ_TWICE_BYTES
        record = (self._heads.read if is_small else read_event)(event, service, salt)
        self.backlog.note_lag(user, self._batcher.now - record.seconds(0))
        name = record.id.replace("-", "").lower()
        if not _ID.fullmatch(name):
            name = secrets.token_hex(16)
        key, chain = (user, name), hash_causes(record)
        root = hash((user, record.service, *chain[-1:]))
        if key not in self._events and event.get("exception") and (trace := find_trace(event, user)):
            self._runs.on_exception(trace)
        if key not in self._events and not self._recent.add(chain, (user, record.service)):
            self._remember(key, None)  # its cause was counted
            if cause := self._counted.get(root):
                self._batcher.escalate(cause, record.severity or severity_of(record), record.ended)
        personal = read_sentry_request(event) if self._batcher.keeps_requests else Map()
        if not is_small:
            return name, with_personal(pack(record), personal), root
        head = msgspec.json.encode(record)
        unread = Unread(len(payload), partial(_read_whole, payload, service, salt, head))
        return name, with_personal(Packed(head, head, unread), personal), root

    def _remember(self, key: tuple[int, str], delivery: Delivery | None) -> None:
        self._events[key] = delivery
        if len(self._events) > REMEMBERED:
            self._events.popitem(last=False)

    async def _wait_stored(self, key: tuple[int, str]) -> None:
        if delivery := self._events.get(key):
            await _wait_committed(delivery)

    def _mark_stored(self, key: tuple[int, str]) -> None:
        """Keep only the id, even if the request has failed. Many deliveries would slow down the garbage collector."""
        if key in self._events:
            self._events[key] = None


def _read_whole(payload: bytes, service: str, salt: bytes, head: bytes) -> bytes:
    try:
        return pack(read_event(decode_map(payload), service, salt)).whole
    except (BadRequest, *UNREADABLE):  # it is nested too deeply, but counted already
        return head


async def _wait_committed(delivery: Delivery) -> None:
    await delivery.done.wait()
    if delivery.failure:
        raise BadRequest(
            NOT_STORED, f"event was not stored ({delivery.failure}): see `aggregator status`"
        )


def find_key(request: Request) -> str:
    """The key in the headers or the query, or an empty text."""
    places = (
        request.headers.get("x-sentry-auth", ""),
        request.headers.get("authorization", ""),
        request.query,
    )
    found = _KEY.search("\n".join(places))
    return found[1] if found else ""


def repair_characters(data: bytes) -> bytes:
    """JSON of an SDK may contain half an emoji, or bytes of a file name."""
    data = _HALF_CHARACTER.sub(b"?", data.replace(rb"\\", b"\0"))
    return data.replace(b"\0", rb"\\").decode(errors="replace").encode()


def decode_map(data: bytes) -> Map:
    """The JSON map in `data`. Raises `BadRequest`."""
    if b"0" * DIGITS in data.translate(_ZEROS):  # much faster than the expression
        data = _LONG_NUMBER.sub(rb"\1", data)
    if len(data) <= 2 * BRACKETS:  # too small to pass a limit, and most events need no repair
        with contextlib.suppress(*UNREADABLE):
            return cast("Map", as_map(_decoder.decode(data)))
    if data.count(b"{") + data.count(b"[") > BRACKETS:
        raise BadRequest(413, f"event is too large: at most {BRACKETS} lists and maps")
    decoder = _text_decoder if data.count(b",") > NUMBERS else _decoder
    # a backslash that stands for itself escapes nothing; JSON never contains a zero byte
    data = data.replace(rb"\\", b"\0")
    if (quotes := data.count(b'"')) > 2 * STRINGS and quotes - data.count(rb"\"") > 2 * STRINGS:
        raise BadRequest(413, f"event is too large: at most {STRINGS} strings")
    try:
        found = decoder.decode(repair_characters(data))
    except UNREADABLE as error:
        raise BadRequest(400, f"event cannot be read: {error}") from None
    return cast("Map", found) if isinstance(found, dict) else {}


def _refuse(error: BadRequest) -> Response:
    headers = {"X-Sentry-Error": brief(ascii(str(error))[1:-1])}
    if error.status == BUSY:
        headers |= {
            "Retry-After": str(RETRY_AFTER),
            "X-Sentry-Rate-Limits": f"{RETRY_AFTER}:error;default:key",
        }
    return Response(error.status, {"detail": str(error)}, headers)
