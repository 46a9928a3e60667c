"""The endpoint for OpenTelemetry (`docs/reference/sdks.md`). It shares its port, key and limits with Sentry's."""

from collections.abc import Iterator
from contextlib import aclosing
from hashlib import blake2b
from pathlib import Path
from secrets import token_hex
from typing import NamedTuple

import trio
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.records.fields import Map
from aggregator.records.otlp import find_events, read_attributes, read_exception
from aggregator.records.personal import read_otlp_request
from aggregator.records.record import BadRecord, ErrorRecord
from aggregator.records.severity import severity_of
from node.http_server import BadRequest, Request, Response
from node.ingest.batcher import Batcher
from node.ingest.delivery import pack, with_personal
from node.ingest.envelope import BODY_BYTES, read_pieces
from node.ingest.otlp_batch import Item, Signal, encode_failure, encode_success, read_batch
from node.ingest.otlp_echoes import Echoes, hash_exception
from node.ingest.python_modules import ModuleNames
from node.ingest.sentry import (
    BUSY,
    NOT_STORED,
    PATIENCE,
    RETRY_AFTER,
    SHARE_KEY,
    Salt,
    SentryReceiver,
    find_key,
)
from node.ingest.sentry_check_ins import FailedRuns

JSON, PROTOBUF = "application/json", "application/x-protobuf"
# None: accepted and ignored
SIGNALS: dict[str, Signal | None] = {
    "/v1/logs": "logs",
    "/v1/traces": "traces",
    "/v1/metrics": None,
    "/v1development/profiles": None,
}
WRONG_KEY = f"key is wrong: `aggregator enable --otlp` prints this machine's header. {SHARE_KEY}"


class _Found(NamedTuple):
    record: ErrorRecord
    personal: Map
    key: int  # see `hash_exception`


class SdkReceiver(SentryReceiver):
    """Answers the SDKs of both OpenTelemetry and Sentry."""

    def __init__(
        self, batcher: Batcher, directory: Path, salt: Salt, runs: FailedRuns | None = None
    ) -> None:
        super().__init__(batcher, directory, salt, runs)
        self._echoes = Echoes()
        self._modules = ModuleNames()

    async def answer(self, request: Request) -> Response:
        path = "/" + request.path.strip("/")
        if path not in SIGNALS or request.method != "POST":
            return await super().answer(request)
        kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
        is_json = kind not in (PROTOBUF, "application/protobuf")
        headers = {"Content-Type": JSON if is_json else PROTOBUF}
        self._batcher.begin_round()
        try:
            bearer = request.headers.get("authorization", "").replace("%20", " ").rpartition(" ")[2]
            self._check_key(find_key(request) or bearer, WRONG_KEY)
            request.trust()
            if is_json and kind != JSON:
                raise BadRequest(415, f"content type is not supported: use {PROTOBUF} or {JSON}")
            return Response(200, await self._export(request, SIGNALS[path], is_json), headers)
        except BadRequest as error:
            await request.wait_turn()
            if error.status in (BUSY, NOT_STORED):  # the SDK sends the batch again
                headers["Retry-After"] = str(RETRY_AFTER)
            else:
                self._batcher.count_refused(str(error))
            return Response(error.status, encode_failure(is_json, str(error)), headers)

    async def _export(self, request: Request, signal: Signal | None, is_json: bool) -> bytes:
        """Count the errors of a batch. Returns the answer when they are on disk."""
        async with self._take_place(request.user):
            body, batch_id = await _read_body(request)
            if signal is None:
                return encode_success("logs", is_json, 0, "")
            names: list[str] = []
            rejected, reason = 0, ""
            steps = self._read_records(body, signal, is_json, request.user)
            while True:
                async with self._compute(request, 0):
                    number, found = next(steps, (-1, None))
                if number < 0:
                    break
                if isinstance(found, _Found):
                    # A batch that is sent again has the same bytes. Without times, a new one may have them, too.
                    names.append(f"{batch_id}-{number}" if found.record.time else token_hex(16))
                    found = await self._count(found, names[-1], request)
                if found:
                    rejected, reason = rejected + 1, str(found)
                    self._batcher.count_refused(reason)
        for name in names:
            await self._wait_stored((request.user, name))
        return encode_success(signal, is_json, rejected, reason)

    def _read_records(
        self, body: bytes, signal: Signal, is_json: bool, user: int
    ) -> Iterator[tuple[int, _Found | BadRequest | None]]:
        """The results of small steps, each with the number of errors so far."""
        number = 0
        for item in read_batch(body, signal, is_json):
            if not isinstance(item, Item):
                yield number, item
                continue
            yield number, None
            for event in find_events(item.fields):
                number += 1
                record = read_exception(event, item.fields, item.resource, self._salt())
                personal: Map = (
                    read_otlp_request(read_attributes(item.fields))
                    if self._batcher.keeps_requests
                    else {}
                )
                key = hash_exception(record, item.fields, user)
                if is_echo := self._echoes.is_echo(record, item.fields, signal, user):
                    self._escalate(key, record)
                yield number, None if is_echo else _Found(record, personal, key)

    def _escalate(self, key: int, echo: ErrorRecord) -> None:
        """An HTTP client logs a failure as a warning. Only the server's report shows that nobody handled it."""
        if counted := self._counted.get(key):
            severity = echo.severity or severity_of(echo)
            if limits.SEVERITIES.index(severity) > counted.severity:
                self._batcher.escalate(counted, severity, echo.ended)

    async def _count(self, found: _Found, name: str, request: Request) -> BadRecord | None:
        record, personal, key = found
        stack_trace = await self._modules.complete(record.stack_trace, request.user)
        try:
            packed = pack(replace(record, stack_trace=stack_trace))
            if seen := await self._count_once(name, with_personal(packed, personal), request):
                self._remember_counted(key, seen)
        except BadRecord as error:
            return error
        return None


async def _read_body(request: Request) -> tuple[bytes, str]:
    """The decompressed body and its hash."""
    body, hashed = bytearray(), blake2b(digest_size=12)
    with trio.move_on_after(PATIENCE):
        async with aclosing(read_pieces(request)) as pieces:
            async for piece in pieces:
                body += piece
                hashed.update(piece)
                if len(body) > BODY_BYTES:
                    raise BadRequest(413, f"batch is too large: at most {BODY_BYTES} bytes unpacked")
        return bytes(body), hashed.hexdigest()
    raise BadRequest(408, "request took too long")
