// Reports JavaScript errors to error-aggregator. `import "./report.mjs"` reports uncaught errors.
import { connect } from "node:net";

const socket = process.env.AGGREGATOR_SOCKET ?? "/run/error-aggregator/ingest.sock";

export function report(error, service = "shop") {
  const message = String(error?.message ?? error).slice(0, 8000);
  const line = JSON.stringify({ message, service, stack_trace: String(error?.stack ?? "") });
  return new Promise((done) => {
    const node = connect(socket, () => node.write(line + "\n"));
    node.setTimeout(1000, () => node.destroy());
    node.on("data", () => node.destroy()); // the node has counted the error
    node.on("error", done).on("close", done);
  });
}

process.on("uncaughtException", async (error) => {
  console.error(error);
  await report(error);
  process.exit(1);
});
