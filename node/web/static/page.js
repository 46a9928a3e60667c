// Local times, keys, the copy button, and the parts that refresh themselves. The page works without all of this.
"use strict";

const one = (selector) => document.querySelector(selector);
const all = (selector) => [...document.querySelectorAll(selector)];
const on = (name, listener) => document.addEventListener(name, listener);

// The server writes times in UTC. These are the forms of times.py.
const format = (options) => new Intl.DateTimeFormat("en-US", { hourCycle: "h23", ...options });
const month = format({ month: "short" }).format;
const clock = format({ hour: "2-digit", minute: "2-digit" }).format;
const seconds = format({ timeStyle: "medium" }).format;
const zones = new Intl.DateTimeFormat(undefined, { timeZoneName: "short" });
const zone = (at) => zones.formatToParts(at).find((part) => part.type === "timeZoneName").value;
const year = (at) => (at.getFullYear() === new Date().getFullYear() ? "" : ` ${at.getFullYear()}`);
const day = (at) => `${at.getDate()} ${month(at)}${year(at)}`;
const FORMS = {
  clock,
  zoned: (at) => `${clock(at)} ${zone(at)}`,
  date: (at) => `${day(at)}, ${clock(at)}`,
  exact: (at) => `${day(at)}, ${seconds(at)} ${zone(at)}`,
};

function showLocalTimes() {
  for (const time of all("time")) {
    const at = new Date(time.dateTime);
    time.title = `${FORMS.exact(at)} (${at.toISOString().slice(11, 19)} UTC)`;
    if (time.dataset.form) time.textContent = FORMS[time.dataset.form](at);
  }
  for (const bar of all("title[data-at]")) {
    bar.textContent = bar.textContent.replace(/^\d+:\d+/, clock(new Date(bar.dataset.at)));
  }
}

function enhance() {
  all("[data-scripted]").forEach((each) => (each.hidden = false));
  showLocalTimes();
}
enhance();

// A reload or a shared link must not repeat the notice of an action.
const address = new URL(location);
for (const [key, value] of [...address.searchParams]) {
  if (key === "done" || !value) address.searchParams.delete(key);
}
if (address.href !== location.href) history.replaceState(null, "", address);

// Nothing moves while somebody works with it.
function isInUse() {
  const search = one("#search");
  if (search && search.value !== search.defaultValue) return true;
  return one("#live :is(input:checked, details[open], :focus-visible, li:hover)") || String(getSelection());
}

// Returns the page at an address, or null if the node does not answer or refuses this browser's secret.
async function load(url) {
  const answer = await fetch(url).catch(() => null);
  const text = answer?.status === 200 ? await answer.text().catch(() => null) : null;
  const isSignedOut = answer?.status === 403;
  one("#stale").hidden = text !== null || isSignedOut;
  one("#signed-out").hidden = !isSignedOut;
  return text && new DOMParser().parseFromString(text, "text/html");
}

async function refreshHealth() {
  const page = await load("/health");
  if (page) one("#health").replaceChildren(...page.body.childNodes);
  setTimeout(refreshHealth, 30_000);
}
if (one("#health")) refreshHealth();

// Judging the releases can take the node many seconds, so the tile pauses ten times as long as its last answer took.
const RELEASES_PAUSE_FACTOR = 10;
const LONGEST_RELEASES_PAUSE = 300_000;
let releasesDue = 0;

async function refreshReleases() {
  const tile = one("#latest");
  const began = Date.now();
  if (!tile || began < releasesDue) return;
  releasesDue = Infinity;
  const page = await load(tile.dataset.source);
  releasesDue = Date.now() + Math.min(RELEASES_PAUSE_FACTOR * (Date.now() - began), LONGEST_RELEASES_PAUSE);
  if (!page) return;
  const hadFocus = tile.contains(document.activeElement);
  tile.replaceChildren(...page.body.childNodes);
  if (hadFocus) tile.querySelector("a")?.focus();
}
refreshReleases();

async function refreshLive() {
  const page = !document.hidden && !isInUse() && (await load(one("#live").dataset.source));
  const fresh = page && page.querySelector("#live");
  if (fresh && !isInUse()) {
    // The tile keeps its releases until the new ones arrive, so that it does not flicker.
    if (one("#latest")) fresh.querySelector("#latest")?.replaceWith(one("#latest"));
    one("#live").replaceWith(fresh);
    document.title = page.title;
    enhance();
    refreshReleases();
  }
  scheduleLive();
}
const scheduleLive = () => setTimeout(refreshLive, 1000 * one("#live").dataset.seconds);
if (one("#live[data-source]")) scheduleLive();

function move(step) {
  const rows = all("#critical li, li.row");
  const now = rows.indexOf(document.activeElement.closest("li"));
  rows[Math.max(now + step, 0)]?.querySelector(".title").focus();
}

const KEYS = {
  "/": () => one("#search")?.focus(),
  j: () => move(1),
  k: () => move(-1),
  x: () => one("li.row:focus-within input")?.click(),
  a: () => one("#selected :is(summary, button:not([hidden]))")?.focus(),
};

on("keydown", (event) => {
  if (event.key === "Escape") {
    const summary = one(".menu[open] summary");
    summary?.click();
    summary?.focus();
  }
  const isTyping = event.target.matches("input:not([type=checkbox]), textarea, select");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey || !one("#search") || !KEYS[event.key]) return;
  event.preventDefault();
  KEYS[event.key]();
});

on("click", (event) => all(".menu[open]").forEach((menu) => (menu.open = menu.contains(event.target))));

// A double click sends a form only once, so the page shows the answer to the first click.
const DOUBLE_CLICK = 1_000; // milliseconds
let submitted = -Infinity;
on("submit", (event) => {
  if (event.target.method !== "post" || event.submitter?.formMethod === "dialog") return;
  if (event.timeStamp - submitted < DOUBLE_CLICK) event.preventDefault();
  else submitted = event.timeStamp;
});

const copyLabel = one("#copy > span");
one("#copy")?.addEventListener("click", async ({ currentTarget: button }) => {
  const text = one("#markdown");
  try {
    await navigator.clipboard.writeText(text.value);
    button.textContent = "Copied";
    button.addEventListener("blur", () => button.replaceChildren(copyLabel), { once: true });
  } catch {
    text.closest("details").open = true;
    text.focus();
    text.select();
  }
});
