"""Raises one exception, and reports it in the way that the argument names. In any other way it only crashes."""

import contextlib
import sys

from shop.depots import deliver

way = sys.argv[1]
with contextlib.ExitStack() as stack:
    if way == "library":
        import aggregator

        aggregator.install("shop")
    elif way == "sentry":
        import sentry_sdk

        sentry_sdk.init()
    elif way == "spans":
        from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
        from opentelemetry.sdk.trace import TracerProvider
        from opentelemetry.sdk.trace.export import BatchSpanProcessor

        traces = TracerProvider()
        traces.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
        for name in ("order", "delivery"):  # both record the exception
            stack.enter_context(traces.get_tracer("shop").start_as_current_span(name))
    elif way == "logs":
        from opentelemetry.exporter.otlp.proto.http._log_exporter import OTLPLogExporter
        from opentelemetry.sdk._logs import LoggerProvider
        from opentelemetry.sdk._logs.export import BatchLogRecordProcessor

        logs = LoggerProvider()
        logs.add_log_record_processor(BatchLogRecordProcessor(OTLPLogExporter()))
        logger = logs.get_logger("shop")
        logger.emit(body="the shop opens")
        sys.excepthook = lambda _type, error, _traceback: logger.emit(
            body="no delivery", exception=error
        )
    deliver(way)
