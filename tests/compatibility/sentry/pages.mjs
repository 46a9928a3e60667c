// A shop whose pages fail in shared functions. `pages.py` is the same shop for Python.
import { once } from "node:events";
import net from "node:net";
import * as Sentry from "@sentry/node";
import { read_price } from "./prices.mjs";

// `Dedupe` would drop two of the three failed requests.
Sentry.init({ integrations: (all) => all.filter((each) => each.name !== "Dedupe") });
const server = net.createServer((socket) => socket.once("data", () => socket.destroy()));
await once(server.listen(0, "127.0.0.1"), "listening");

function read_name(customer) {
  return customer.name.first;
}

async function download() {
  await fetch(`http://127.0.0.1:${server.address().port}/`);
}

async function show_news() {
  await download();
}

async function show_rates() {
  await download();
}

async function show_stock() {
  await download();
}

function show_account() {
  read_name({});
}

function show_review() {
  read_name({});
}

function show_cart() {
  read_price({ lines: [{}] });
}

function show_invoice() {
  read_price({ lines: [{}] });
}

function show_offer() {
  read_price({ lines: [{}] });
}

const requests = [show_news, show_rates, show_stock];
for (const page of [...requests, show_account, show_review, show_cart, show_invoice, show_offer]) {
  try {
    await page();
  } catch (error) {
    Sentry.captureException(error);
  }
}
await Sentry.close();
server.close();
