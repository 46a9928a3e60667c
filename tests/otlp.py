"""Batches of OpenTelemetry, in JSON and in protobuf."""

import base64
import json
import re

from google.protobuf.json_format import Parse
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

TRACEBACK = """Traceback (most recent call last):
  File "/srv/shop/cart.py", line 3, in total
    raise ValueError("the cart is empty")
ValueError: the cart is empty
"""
TITLE = "ValueError: the cart is empty in cart.total"
TIME = "1800000000000000000"


def attributes(values):
    return [{"key": key, "value": {"stringValue": value}} for key, value in values.items()]


def exception(stacktrace=TRACEBACK, message="the cart is empty", **more):
    values = {
        "exception.type": "ValueError",
        "exception.message": message,
        "exception.stacktrace": stacktrace,
    }
    return {"timeUnixNano": TIME, "attributes": attributes(values), **more}


def ids(number):
    return {"traceId": "ab" * 16, "spanId": f"{number:016x}"}


def span(number, *events, parent=99):
    listed = [{"name": "exception", **event} for event in events]
    return {"name": "GET /cart", **ids(number), "parentSpanId": f"{parent:016x}", "events": listed}


def encode(signal, items, is_json):
    values = {"service.name": "shop", "service.version": "1.4", "deployment.environment.name": "staging"}
    kind, name = ("Logs", "logRecords") if signal == "logs" else ("Spans", "spans")
    group = {"resource": {"attributes": attributes(values)}, f"scope{kind}": [{name: items}]}
    text = json.dumps({f"resource{kind}": [group]})
    if is_json:
        return text.encode()
    text = re.sub(r'(?<=Id": ")\w+', lambda id: base64.b64encode(bytes.fromhex(id[0])).decode(), text)
    request = ExportLogsServiceRequest() if signal == "logs" else ExportTraceServiceRequest()
    return Parse(text, request).SerializeToString()
