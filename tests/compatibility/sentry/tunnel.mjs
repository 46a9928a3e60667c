// Reports through a tunnel, which passes on only the envelope. So the key is nowhere but in its header.
import http from "node:http";
import { buffer } from "node:stream/consumers";
import * as Sentry from "@sentry/node";

const tunnel = http.createServer(async (request, response) => {
  const address = `${new URL(process.env.SENTRY_DSN).origin}/api/1/envelope/`;
  const answer = await fetch(address, { method: "POST", body: await buffer(request) });
  response.writeHead(answer.status).end();
});

function deliver() {
  Sentry.captureException(new Error("the road is closed"));
}

tunnel.listen(0, "127.0.0.1", async () => {
  Sentry.init({ tunnel: `http://127.0.0.1:${tunnel.address().port}/tunnel` });
  deliver();
  await Sentry.close();
  tunnel.close();
});
