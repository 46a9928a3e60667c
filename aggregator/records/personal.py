"""The request and the user of an error, for `occurrences.requests`. Headers and cookies are never read.

They are no part of the record, so only an occurrence can have them.
"""

import msgspec

from aggregator.base.steps import Slowly
from aggregator.base.text import UNREADABLE
from aggregator.records.fields import Map, as_long_text, as_map, as_text, drop_empty
from aggregator.redact import redact_context_in_steps
from aggregator.redact.text import hide_random_values

USER_HASH = "user hash"
BODY_BYTES = 4 * 1024
READ_BYTES = 4 * BODY_BYTES  # so that redaction sees a whole secret at the cut


class _Request(msgspec.Struct, gc=False):
    path: str = ""
    query: str = ""


class _Record(msgspec.Struct, gc=False):
    """`ErrorRecord` lacks this field, so no sample can have it."""

    personal: _Request = msgspec.field(default_factory=_Request)


_decoders = (msgspec.msgpack.Decoder(_Record), msgspec.json.Decoder(_Record))


def read_own_request(frame: bytes, json: bool) -> Map:
    """Read the request that our library has added to a record."""
    try:
        request = _decoders[json].decode(frame).personal
    except UNREADABLE:
        return {}
    return drop_empty({"path": _limit(request.path), "query": _limit(request.query)})


def read_sentry_request(event: Map) -> Map:
    request, user = as_map(event.get("request")), as_map(event.get("user"))
    address, _, query = as_long_text(request.get("url")).partition("#")[0].partition("?")
    found = {
        "user": as_text(user.get("id")) or as_text(user.get("username")),
        "e-mail": as_text(user.get("email")),
        "path": "/" + address.partition("://")[2].partition("/")[2] if "://" in address else address,
        "query": _limit(request.get("query_string") or query),
        "body": _limit(request.get("data")),
    }
    return drop_empty(found)


def read_otlp_request(attributes: Map) -> Map:
    path, _, query = as_long_text(attributes.get("http.target")).partition("?")
    found = {
        "user": as_text(attributes.get("user.id") or attributes.get("enduser.id")),
        "e-mail": as_text(attributes.get("user.email")),
        "path": as_long_text(attributes.get("url.path")) or path,
        "query": as_long_text(attributes.get("url.query")) or query,
    }
    return drop_empty(found)


def redact_personal(personal: Map) -> Slowly[dict[str, str]]:
    """Each part as text, without secrets."""
    redacted = yield from redact_context_in_steps(personal)
    if "query" in redacted:  # An SDK may send it as a map, or as a list of pairs.
        redacted["query"] = hide_random_values(_encode(redacted["query"]).decode())
    return {name: _encode(each)[:BODY_BYTES].decode(errors="ignore") for name, each in redacted.items()}


def _limit(value: object) -> object:
    """A small map stays one, because redaction then knows its names for certain."""
    encoded = _encode(value)
    return value if len(encoded) <= READ_BYTES else encoded[:READ_BYTES].decode(errors="ignore")


def _encode(value: object) -> bytes:
    if isinstance(value, str):
        return value.encode(errors="replace")
    return msgspec.json.format(msgspec.json.encode(value), indent=0)
