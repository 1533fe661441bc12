// The cluster as one agent sees it, updated by polling and by the agent's event stream.

import { Refused, ask, follow, hasToken, useToken } from "./api.js";
import { Cluster } from "./cluster.js";
import { html } from "./draw.js";
import { EventList } from "./events.js";
import { Faults } from "./faults.js";
import { History } from "./history.js";
import { facts, memberPage, strangerPage } from "./member.js";
import { Listing, clientsTable, membersTable, pathOf, put, ring, tick } from "./members.js";
import { visible } from "./record.js";
import { Watch } from "./watch.js";

const POLL = 5000; // ms between polls when idle
const HURRY = 1000; // ms between polls during a suspicion, which other members may confirm
const SETTLE = 150; // ms to batch events before the next poll
const RETRY = 1000; // ms between attempts to reconnect
const SILENCE = 5000; // ms without a heartbeat after which the agent is considered unreachable
const TICK = 100; // ms between countdown updates

const $ = (id) => document.getElementById(id);

const history = new History();
const watch = new Watch(history);
const cluster = new Cluster(history, show);
const events = new EventList($("events"));
const faults = new Faults($("faults"), refreshSoon);
const membersList = new Listing($("members"), membersTable);
const clientsList = new Listing($("nodes"), clientsTable);

// --- rendering -----------------------------------------------------------------------------------

function notice(words, isBad = false) {
  $("notice").textContent = visible(words);
  $("notice").className = isBad ? "bad" : "";
}

/** Return the name of the member in the URL, or "" on the overview page. */
function chosen() {
  const place = pathOf("");
  if (!location.pathname.startsWith(place)) return "";
  try {
    return decodeURIComponent(location.pathname.slice(place.length));
  } catch {
    return ""; // A malformed URL, typed by hand.
  }
}

function tellTrouble(error) {
  if (error instanceof Refused) notice(`The agent returned an error: ${error.message}`, true);
  else notice("The agent is unreachable. Showing the last known state.", true);
}

/** Render the available data, with placeholders for pending and failed requests. */
function show() {
  const { pool } = cluster;
  if (pool.error) tellTrouble(pool.error);
  if (pool.error || !pool.value) return;
  const { self, isServer, members, gossip } = pool.value;
  const own = gossip?.Name ?? self.config.NodeName;
  const name = chosen();
  const member = members.find((one) => one.name === name) ?? null;
  document.title = `${visible(name || own)} · swimnomad`;
  $("agent").textContent = visible(own);
  notice(`Region ${self.config.Region}, datacenter ${self.config.Datacenter}`);
  document.querySelector("main").hidden = false;
  $("all").hidden = !name;
  $("overview").hidden = $("pool").hidden = Boolean(name);
  $("member").hidden = !name;
  $("happens").hidden = !isServer; // A client does not gossip, so it has no events.
  watch.showOnly(name);
  watch.goOn();
  events.showOnly(name);
  if (member) put($("member"), memberPage(member, members, pageOf(member), name === own));
  else if (name) put($("member"), strangerPage(name));
  else showAll(pool.value);
  showClients(Boolean(name));
  $("break").hidden = !cluster.takesFaults || (Boolean(name) && !member);
  if (cluster.takesFaults) faults.show(cluster.faults.value, name === own ? null : member, members);
}

function showAll({ members, leader, peers, gossip }) {
  const counts = {};
  for (const { status } of members) counts[status] = (counts[status] ?? 0) + 1;
  put($("overview"), facts({
    Members: Object.entries(counts).map(([status, number]) => `${number} ${status}`).join(", "),
    Leader: leader || (peers ? "none elected" : "none: this node only gossips"),
    "Raft peers": peers?.length || "none",
    "Health score": gossip?.HealthScore,
    "Membership checksum": gossip?.Checksum.slice(0, 8),
  }));
  membersList.show(members);
  put($("ring"), ring(members));
}

function showClients(isHidden) {
  const { clients, pool } = cluster;
  const words = !cluster.knowsClients
    ? "Cannot list client nodes: the region has no leader and this agent has no local state."
    : clients.error
      ? `Cannot list client nodes: ${clients.error.message}`
      : !clients.isKnown
        ? "Loading…"
        : pool.value.leader
          ? ""
          : "The region has no leader. Showing the last known state.";
  $("clients").hidden = isHidden || !pool.value.peers || (!words && !clients.value.length);
  $("stale").textContent = visible(words);
  $("nodes").hidden = !clients.value.length;
  clientsList.show(clients.value);
}

/** Return the URL of another agent's page, assuming that it uses the same HTTP port. */
function pageOf({ host }) {
  const place = host?.includes(":") ? `[${host}]` : host;
  return `${location.protocol}//${place}:${cluster.pool.value.self.config.Ports.HTTP}/ui/`;
}

// --- requests ------------------------------------------------------------------------------------

let next = null;
function refreshSoon() {
  next ??= setTimeout(() => {
    next = null;
    if (cluster.rights) cluster.refresh();
  }, SETTLE);
}

let current = new AbortController(); // aborts the current session with the agent

const ended = () => new Promise((done) => current.signal.addEventListener("abort", done));
const sleep = (ms) => Promise.race([new Promise((done) => setTimeout(done, ms)), ended()]);

/** Return whether the agent is unreachable or the token has lost its read permission. */
const isOver = ({ error }) => error && (!(error instanceof Refused) || error.status === 403);

let latest = 0; // time of the last event

/** Process events until the stream ends or times out. */
async function listen() {
  const silence = new AbortController();
  current.signal.addEventListener("abort", () => silence.abort());
  let heard = performance.now(); // time of the last event or heartbeat
  const timer = setInterval(() => {
    if (performance.now() - heard > SILENCE) silence.abort();
  }, RETRY);
  let known = latest; // Events up to this time are replayed.
  let isFirst = true;
  try {
    for await (const event of follow("/v1/swimnomad/events?recent", silence.signal)) {
      heard = performance.now();
      if (isOver(cluster.pool)) return;
      if (isFirst) {
        // No event is missed from here on. Poll again for changes since the first poll.
        cluster.isListening = true;
        events.tellQuiet("No recent events.");
        refreshSoon();
      }
      isFirst = false;
      if (!event || event.time <= known) continue;
      known = 0;
      latest = event.time;
      cluster.hear(event);
      events.add(event);
      refreshSoon();
    }
  } finally {
    clearInterval(timer);
  }
}

/** Keep the page up to date for as long as the agent responds. */
async function stay() {
  // Check permissions first: a denied request would log an error in the browser console.
  cluster.rights = await ask("/v1/swimnomad/rights");
  const mayRead = cluster.allows("agent:read", "node:read");
  // A different token may also allow fault injection.
  $("access").hidden = mayRead && cluster.takesFaults === cluster.rights.faults;
  if (!mayRead) {
    const { problem } = cluster.rights;
    notice(`Enter an ACL token with agent:read and node:read.${problem && ` ${problem}.`}`);
    cluster.rights = null;
    await (hasToken() ? sleep(POLL) : ended()); // A new token may not be replicated yet.
    return;
  }
  await cluster.refresh();
  if (cluster.pool.error) throw cluster.pool.error;
  history.setAnswering(true);
  faults.noteReconnection();
  while (!isOver(cluster.pool)) {
    try {
      if (cluster.pool.value.isServer) {
        await listen();
        break;
      }
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      events.tellQuiet(`Cannot show events: ${error.message}`); // Too many subscribers.
      cluster.isListening = true; // there is no replay to wait for
    }
    await sleep(POLL);
  }
  throw cluster.pool.error ?? new Error("the agent closed the event stream");
}

async function run() {
  for (;;) {
    current = new AbortController();
    try {
      await stay();
    } catch (error) {
      if (current.signal.aborted) continue;
      if (!(error instanceof Refused)) history.setAnswering(false);
      tellTrouble(error);
      cluster.rights = null; // The agent may restart with different settings.
      await sleep(RETRY);
    }
  }
}

$("access").addEventListener("submit", (submission) => {
  submission.preventDefault();
  useToken($("token").value.trim());
  current.abort();
});

/** Navigate to member pages without reloading, so that the history is kept. */
document.addEventListener("click", (event) => {
  const link = event.target.closest?.("a");
  const isPlain = !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey);
  if (!isPlain || link?.origin !== location.origin || !link.pathname.startsWith("/ui/")) return;
  event.preventDefault();
  window.history.pushState(null, "", link.pathname);
  scrollTo(0, 0);
  show();
});
addEventListener("popstate", show);

$("timeline").append(watch.element);
setInterval(tick, TICK);
setInterval(refreshSoon, POLL);
setInterval(() => {
  if (cluster.pool.value?.members.some(({ status }) => status === "suspect")) refreshSoon();
}, HURRY);
run();
