// The cluster as one agent sees it: what it answers every few seconds, and its events at once.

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

const POLL = 5000; // ms between two looks when nothing happens
const HURRY = 1000; // ms between them while somebody is suspected: others may accuse him, too
const SETTLE = 150; // ms that events are gathered before the next look
const RETRY = 1000; // ms until an agent that is gone is asked again
const SILENCE = 5000; // ms without a sign of life after which it counts as gone
const TICK = 100; // ms between two numbers of a countdown

const $ = (id) => document.getElementById(id);

const history = new History();
const watch = new Watch(history);
const cluster = new Cluster(history, show);
const events = new EventList($("events"));
const faults = new Faults($("faults"), refreshSoon);
const membersList = new Listing($("members"), membersTable);
const clientsList = new Listing($("nodes"), clientsTable);

// --- what is shown -------------------------------------------------------------------------------

function notice(words, isBad = false) {
  $("notice").textContent = visible(words);
  $("notice").className = isBad ? "bad" : "";
}

/** The member whose page this is; empty on the page of all. */
function chosen() {
  const place = pathOf("");
  if (!location.pathname.startsWith(place)) return "";
  try {
    return decodeURIComponent(location.pathname.slice(place.length));
  } catch {
    return ""; // Somebody has typed it.
  }
}

function tellTrouble(error) {
  if (error instanceof Refused) notice(`The agent answers: ${error.message}`, true);
  else notice("The agent does not answer. What is shown is as it was last.", true);
}

/** Show what there is; what was not answered yet, or cannot be, says so. */
function show() {
  const { pool } = cluster;
  if (pool.error) tellTrouble(pool.error);
  if (pool.error || !pool.value) return;
  const { self, isServer, members, gossip } = pool.value;
  const own = gossip?.Name ?? self.config.NodeName;
  const name = chosen();
  const member = members.find((one) => one.name === name) ?? null;
  for (const one of members) one.short = history.known.get(one.name)?.short ?? one.name;
  document.title = `${visible(name || own)} · swimnomad`;
  $("agent").textContent = visible(own);
  notice(`Region ${self.config.Region}, datacenter ${self.config.Datacenter}`);
  document.querySelector("main").hidden = false;
  $("all").hidden = !name;
  $("overview").hidden = $("pool").hidden = Boolean(name);
  $("member").hidden = !name;
  $("happens").hidden = !isServer; // A client does not gossip, and so tells of no events.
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
    Leader: leader || "none is known",
    "Raft peers": peers.length || "none",
    "Health score": gossip?.HealthScore,
    "Membership checksum": gossip?.Checksum.slice(0, 8),
  }));
  membersList.show(members);
  put($("ring"), ring(members));
}

function showClients(isHidden) {
  const { clients, pool } = cluster;
  const words = !cluster.knowsClients
    ? "They cannot be listed: nobody leads this region, and this agent has no state of its own."
    : clients.error
      ? `They cannot be listed: ${clients.error.message}`
      : !clients.isKnown
        ? "Asking for them …"
        : pool.value.leader
          ? ""
          : "Nobody leads this region: this is what was known last.";
  $("clients").hidden = isHidden || (!words && !clients.value.length);
  $("stale").textContent = visible(words);
  $("nodes").hidden = !clients.value.length;
  clientsList.show(clients.value);
}

/** Other agents of a cluster usually have the same port for their API, and so this page. */
function pageOf({ host }) {
  const place = host?.includes(":") ? `[${host}]` : host;
  return `${location.protocol}//${place}:${cluster.pool.value.self.config.Ports.HTTP}/ui/`;
}

// --- what is asked -------------------------------------------------------------------------------

let next = null;
function refreshSoon() {
  next ??= setTimeout(() => {
    next = null;
    if (cluster.rights) cluster.refresh();
  }, SETTLE);
}

let current = new AbortController(); // ends the present conversation with the agent

const ended = () => new Promise((done) => current.signal.addEventListener("abort", done));
const sleep = (ms) => Promise.race([new Promise((done) => setTimeout(done, ms)), ended()]);

/** Whether the agent is gone, or the token no longer allows to read. */
const isOver = ({ error }) => error && (!(error instanceof Refused) || error.status === 403);

let latest = 0; // when the last event happened

/** Take in events until the agent falls silent. */
async function listen() {
  const silence = new AbortController();
  current.signal.addEventListener("abort", () => silence.abort());
  let heard = performance.now(); // when the last sign of life came
  const timer = setInterval(() => {
    if (performance.now() - heard > SILENCE) silence.abort();
  }, RETRY);
  let known = latest; // What had happened by then comes again.
  let isFirst = true;
  try {
    for await (const event of follow("/v1/swimnomad/events?recent", silence.signal)) {
      heard = performance.now();
      if (isOver(cluster.pool)) return;
      if (isFirst) {
        // From here on no event is missed; another look finds what happened since the first.
        cluster.isListening = true;
        events.tellQuiet("Nothing has happened lately.");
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

/** Show the cluster for as long as the agent answers. */
async function stay() {
  // Who asks first is never refused afterwards: refusals are errors in the browser's console.
  cluster.rights = await ask("/v1/swimnomad/rights");
  const mayRead = cluster.allows("agent:read", "node:read");
  // Another token may allow to break links as well.
  $("access").hidden = mayRead && cluster.takesFaults === cluster.rights.faults;
  if (!mayRead) {
    const { problem } = cluster.rights;
    notice(`This agent wants a token that may read agents and nodes.${problem && ` ${problem}.`}`);
    cluster.rights = null;
    await (hasToken() ? sleep(POLL) : ended()); // A token may be too new to be known here.
    return;
  }
  await cluster.refresh();
  if (cluster.pool.error) throw cluster.pool.error;
  history.setAnswering(true);
  while (!isOver(cluster.pool)) {
    try {
      if (cluster.pool.value.isServer) {
        await listen();
        break;
      }
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      events.tellQuiet(`No events can be shown: ${error.message}`); // It has too many readers.
      cluster.isListening = true; // as far as that goes
    }
    await sleep(POLL);
  }
  throw cluster.pool.error ?? new Error("the agent has ended its events");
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
      cluster.rights = null; // The next agent may have other settings.
      await sleep(RETRY);
    }
  }
}

$("access").addEventListener("submit", (submission) => {
  submission.preventDefault();
  useToken($("token").value.trim());
  current.abort();
});

/** Members' pages are views of this one: its history goes on. */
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
