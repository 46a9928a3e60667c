import { Invoice, check, send, settle } from "./invoice.js";

declare const process: { argv: string[] };

async function handle(bug: string) {
  if (bug === "total") new Invoice([{}]).total();
  if (bug === "check") check(7);
  if (bug === "send") await send(7);
  if (bug === "settle") settle({});
}

handle(process.argv[2]);
