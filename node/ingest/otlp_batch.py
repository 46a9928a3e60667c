"""The body of an OTLP request, in protobuf or JSON: resources, which have scopes, which have log records or spans.

A batch may have megabytes, and few of its items are errors. To decode it at once would block the node, and
could take a hundred times its size in memory. So it is only split, and just the items that may be one are decoded.
"""

import re
from collections.abc import Iterator
from typing import Any, Literal, NamedTuple

import msgspec

from aggregator.base.text import UNREADABLE, brief
from aggregator.records.fields import Map
from aggregator.records.otlp import BODY_FIELDS, read_attributes
from aggregator.records.typed import BOM
from node.http_server import BadRequest
from node.ingest.envelope import EVENT_BYTES
from node.ingest.sentry import decode_map, repair_characters

Signal = Literal["logs", "traces"]

PARTS = 100_000  # resources, scopes and items of a batch; SDKs send 512 items, and the Collector 8,192
COMMAS = 1_000_000  # of a batch in JSON
ATTRIBUTES = 5_000  # of an item and its events
PARTS_AT_ONCE = 256
MARK = b"exception."

# A severity from 17 on, or a word for it. In protobuf, they are the fields 2 and 3 of a log record.
_SEVERE_JSON = re.compile(
    rb'"severity(?:Number"\s*+:\s*+"?(?:1[7-9]|2\d|SEVERITY_NUMBER_[EF])|Text"\s*+:\s*+"(?i:[acefps]|dp))'
)
_SEVERE_PROTOBUF = re.compile(rb"\x10[\x11-\x18]|\x1a[\x01-\x09](?i:[acefps]|dp)")
_VARINT, _DELIMITED = 0, 2  # wire types of protobuf
_FIXED_BYTES = {1: 8, 5: 4}
_CHILDREN = 2  # the number of the field with the scopes of a resource, and with the items of a scope


class Item(NamedTuple):
    fields: Map  # of a log record or span
    resource: Map  # its attributes


def read_batch(body: bytes, signal: Signal, is_json: bool) -> Iterator[Item | BadRequest | None]:
    """The items that may have an error, or why one was refused. None ends a step. Raises `BadRequest`."""
    known, attributes = b"", dict[str, Any]()
    parts = _split_json(body) if is_json else _split_protobuf(body)
    severe = _SEVERE_JSON if is_json else _SEVERE_PROTOBUF
    for number, (resource, item) in enumerate(parts, 1):
        if number > PARTS:
            raise BadRequest(413, f"batch is too large: at most {PARTS} items")
        if number % PARTS_AT_ONCE == 0:
            yield None
        if MARK not in item and not (signal == "logs" and severe.search(item)):
            continue
        if resource is not known:
            known, attributes = resource, read_attributes(_decode(resource, "resource", is_json))
        try:
            yield Item(_decode(item, signal, is_json), attributes)
        except BadRequest as error:
            yield error


def _decode(data: bytes, kind: str, is_json: bool) -> Map:
    if len(data) > EVENT_BYTES:
        raise BadRequest(413, f"event is too large: at most {EVENT_BYTES} bytes")
    return decode_map(data or b"{}") if is_json else _decode_protobuf(data, kind)


# JSON


class _Scope(msgspec.Struct, rename="camel", gc=False):
    log_records: list[msgspec.Raw] | None = None
    spans: list[msgspec.Raw] | None = None


class _Resource(msgspec.Struct, rename="camel", gc=False):
    resource: msgspec.Raw = msgspec.Raw()
    scope_logs: list[_Scope] | None = None
    scope_spans: list[_Scope] | None = None


class _Batch(msgspec.Struct, rename="camel"):
    resource_logs: list[_Resource] | None = None
    resource_spans: list[_Resource] | None = None


def _split_json(body: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Each item with its resource. Other parts give an empty item, so that the caller can count them."""
    if body.count(b",") > COMMAS:
        raise BadRequest(413, f"batch is too large: at most {COMMAS} values")
    if rb"\ud" in body or rb"\uD" in body:
        body = repair_characters(body)
    try:
        batch = msgspec.json.decode(body.removeprefix(BOM) or b"{}", type=_Batch)
    except UNREADABLE as error:
        raise BadRequest(400, brief(f"batch cannot be read: {error}")) from None
    for each in batch.resource_logs or batch.resource_spans or ():
        resource = bytes(each.resource)
        yield resource, b""
        for scope in each.scope_logs or each.scope_spans or ():
            yield resource, b""
            for item in scope.log_records or scope.spans or ():
                yield resource, bytes(item)


# Protobuf


def _split_protobuf(body: bytes) -> Iterator[tuple[bytes, bytes]]:
    """As `_split_json`."""
    for number, group in _read_fields(memoryview(body)):
        resource, scopes = b"", list[memoryview]()
        yield resource, b""
        for field, value in _read_fields(group) if number == 1 else ():
            yield resource, b""
            if field == 1:
                resource = bytes(value)
            elif field == _CHILDREN:
                scopes.append(value)
        for scope in scopes:
            for field, value in _read_fields(scope):
                yield resource, bytes(value) if field == _CHILDREN else b""


def _read_fields(message: memoryview) -> Iterator[tuple[int, memoryview]]:
    """Number and bytes of each field. A field that cannot hold a message gets the number 0."""
    at = 0
    while at < len(message):
        tag, at = _read_varint(message, at)
        number, kind = divmod(tag, 8)
        size = _FIXED_BYTES.get(kind, -1)
        if kind in (_VARINT, _DELIMITED):
            value, at = _read_varint(message, at)
            size = value if kind == _DELIMITED else 0
        if not number or not 0 <= size <= len(message) - at:
            raise _not_protobuf()
        yield number if kind == _DELIMITED else 0, message[at : at + size]
        at += size


def _read_varint(message: memoryview, at: int) -> tuple[int, int]:
    value = 0
    for index, byte in enumerate(message[at : at + 10]):
        value |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return value, at + index + 1
    raise _not_protobuf()


def _not_protobuf() -> BadRequest:
    return BadRequest(400, "batch cannot be read: it is not OTLP in protobuf")


def _decode_protobuf(data: bytes, kind: str) -> Map:
    """The fields that a record needs, as JSON has them."""
    from google.protobuf.message import DecodeError
    from opentelemetry.proto.logs.v1.logs_pb2 import LogRecord
    from opentelemetry.proto.resource.v1.resource_pb2 import Resource
    from opentelemetry.proto.trace.v1.trace_pb2 import Span

    try:
        item: Any = {"resource": Resource, "logs": LogRecord, "traces": Span}[kind].FromString(data)
    except DecodeError, UnicodeDecodeError:
        raise _not_protobuf() from None
    events: Any = item.events if kind == "traces" else ()
    if len(events) > ATTRIBUTES or sum(len(each.attributes) for each in (item, *events)) > ATTRIBUTES:
        raise BadRequest(413, f"event is too large: at most {ATTRIBUTES} attributes")
    fields: dict[str, Any] = {"attributes": _list_attributes(item)}
    if kind == "resource":
        return fields
    fields |= {"traceId": item.trace_id.hex(), "spanId": item.span_id.hex()}
    if kind == "traces":
        listed = [
            {"timeUnixNano": each.time_unix_nano, "attributes": _list_attributes(each)}
            for each in events
        ]
        fields["startTimeUnixNano"] = item.start_time_unix_nano
        return {**fields, "name": item.name, "parentSpanId": item.parent_span_id.hex(), "events": listed}
    return {
        **fields,
        "timeUnixNano": item.time_unix_nano or item.observed_time_unix_nano,
        "severityNumber": item.severity_number,
        "severityText": item.severity_text,
        "body": _convert_body(item.body, depth=2),
        "eventName": getattr(item, "event_name", ""),  # older versions of the package lack it
    }


def _convert_body(value: Any, depth: int) -> Map:
    if not depth or not value.HasField("kvlist_value"):
        return {"stringValue": value.string_value}
    pairs = value.kvlist_value.values[:BODY_FIELDS]
    values = [{"key": each.key, "value": _convert_body(each.value, depth - 1)} for each in pairs]
    return {"kvlistValue": {"values": values}}


def _list_attributes(owner: Any) -> list[Map]:
    kinds = ((each, each.value.WhichOneof("value")) for each in owner.attributes)
    return [
        {"key": each.key, "value": {kind.replace("_v", "V"): getattr(each.value, kind)}}
        for each, kind in kinds
        if kind
    ]


def encode_success(signal: Signal, is_json: bool, rejected: int, reason: str) -> bytes:
    if not rejected:
        return b"{}" if is_json else b""
    from google.protobuf.json_format import MessageToJson, ParseDict
    from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceResponse
    from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceResponse

    answer = ExportLogsServiceResponse() if signal == "logs" else ExportTraceServiceResponse()
    name = "rejectedLogRecords" if signal == "logs" else "rejectedSpans"
    ParseDict({"partialSuccess": {name: rejected, "errorMessage": reason}}, answer)
    return MessageToJson(answer).encode() if is_json else answer.SerializeToString()


def encode_failure(is_json: bool, reason: str) -> bytes:
    if is_json:
        return msgspec.json.encode({"message": reason})
    # OTLP asks for `google.rpc.Status`, which needs another package. Both have their text in field 2.
    from opentelemetry.proto.trace.v1.trace_pb2 import Status

    return Status(message=reason).SerializeToString()
