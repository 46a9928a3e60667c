// Reports one error twice: in a span as protobuf, and in a log record as JSON.
import { OTLPLogExporter } from "@opentelemetry/exporter-logs-otlp-http";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import { detectResources, envDetector } from "@opentelemetry/resources";
import { BatchLogRecordProcessor, LoggerProvider } from "@opentelemetry/sdk-logs";
import { BatchSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";

const resource = detectResources({ detectors: [envDetector] });
const traces = new TracerProvider({ resource, spanProcessors: [new BatchSpanProcessor({ exporter: new OTLPTraceExporter() })] });
const logs = new LoggerProvider({ resource, processors: [new BatchLogRecordProcessor({ exporter: new OTLPLogExporter() })] });

function weigh(order) {
  throw new RangeError(`order ${order} is too heavy`);
}

try {
  weigh(17);
} catch (exception) {
  const span = traces.getTracer("shop").startSpan("order");
  span.recordException(exception);
  span.end();
  logs.getLogger("shop").emit({ severityNumber: 17, body: "no delivery", exception });
}
await Promise.all([traces.shutdown(), logs.shutdown()]);
