"""Fuzzes the body of an OTLP request, up to the signature and the sample."""

from aggregator.base.steps import finish
from aggregator.records.otlp import find_events, read_exception
from aggregator.records.record import BadRecord, decode, encode
from aggregator.records.sample import redact_in_steps
from aggregator.signature import sign
from node.http_server import BadRequest
from node.ingest.delivery import pack
from node.ingest.messages import decode_json
from node.ingest.otlp_batch import Item, encode_failure, read_batch
from tests import otlp
from tests.fuzz.laws import short

FORMS = [(signal, is_json) for signal in ("logs", "traces") for is_json in (True, False)]
ITEMS = {"logs": otlp.exception(severityNumber=17), "traces": otlp.span(1, otlp.exception())}
BATCHES = tuple(
    bytes([number]) + otlp.encode(signal, [ITEMS[signal]], is_json)
    for number, (signal, is_json) in enumerate(FORMS)
)


def batch(data: bytes) -> None:
    """The first byte selects the signal and the encoding."""
    signal, is_json = FORMS[sum(data[:1]) % len(FORMS)]
    try:
        for item in read_batch(data[1:], signal, is_json):
            for event in find_events(item.fields) if isinstance(item, Item) else ():
                packed = pack(read_exception(event, item.fields, item.resource))
                decode_json(packed.head)
                record = decode(packed.whole, json=True)
                sign(record)
                redacted = finish(redact_in_steps(record, {"uid": 1}))
                assert decode(encode(redacted)) == redacted
    except (BadRequest, BadRecord) as error:
        short(str(error))
        encode_failure(is_json, str(error))
