// A web server fails 200 requests in the same way. With the argument `exact`, it turns `Dedupe` off.
import http from "node:http";
import * as Sentry from "@sentry/node";

const exact = { integrations: (all) => all.filter((each) => each.name !== "Dedupe") };
Sentry.init(process.argv[2] === "exact" ? exact : {});

function total(invoice) {
  return invoice.price.net;
}

const server = http.createServer((request, response) => {
  try {
    total({});
  } catch (error) {
    Sentry.captureException(error);
    response.statusCode = 500;
  }
  response.end();
});

server.listen(0, "127.0.0.1", async () => {
  for (let sent = 0; sent < 200; sent++) {
    await fetch(`http://127.0.0.1:${server.address().port}/invoice`);
    await Sentry.flush();
  }
  server.close();
});
