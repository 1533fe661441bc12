// One agent's recent view of its pool, in the format that the timeline draws: a run record with a
// single observer. It is built from the agent's events, and from its member list for periods
// without events.

import { Cursor } from "./cursor.js";
import { newNode, open, visible } from "./record.js";
import { midnight } from "./times.js";

const KEPT = 3600; // s
const LEAST = 30; // s; the shortest time range shown
const CHANGES_MAX = 1000; // per member, and for user events; both can arrive continuously
const SEEN = {
  "member-joined": "alive",
  "member-left": "left",
  "member-failed": "failed",
  "member-reaped": "none",
  "node-suspected": "suspect",
  "node-recovered": "alive",
};

const { compare } = new Intl.Collator("en", { numeric: true });
export const byName = (one, other) => compare(one.name, other.name);

/** Drop the entries that ended before a given time, and the oldest if there are too many. */
function forget(list, before, end) {
  let old = 0;
  while (old < list.length && (end(list, old) < before || list.length - old > CHANGES_MAX)) old++;
  if (old) list.splice(0, old);
}
const untilNext = (list, place) => list[place + 1]?.at ?? Infinity;
const itsEnd = (list, place) => list[place].to;
const atOnce = (list, place) => list[place].at;

export class History {
  constructor() {
    this.zero = midnight(); // the time origin, chosen so that axis ticks are round
    this.skew = 0; // s by which the agent's clock is ahead of this one
    this.opened = this.now(); // or the time of the oldest replayed change
    this.known = new Map(); // name -> node
    this.isSorted = true;
    this.hasMembers = false; // whether a member list has been received
    this.run = { nodes: [], steps: [], leaders: new Map(), checks: [], end: this.opened };
    this.run.isOwnView = true; // The leader lane shows what this agent knew.
    this.cursor = new Cursor(this.opened, this.opened - LEAST);
    this.cursor.at = this.opened;
  }

  now() {
    return Date.now() / 1000 + this.skew - this.zero;
  }

  /** Synchronize with a fresh reading of the agent's clock. */
  setClock(seconds) {
    const skew = seconds - Date.now() / 1000;
    if (Math.abs(skew - this.skew) > 1) this.skew = skew; // Ignore request latency.
  }

  // --- events ------------------------------------------------------------------------------------

  /** Apply the full member list: [{ name, status }]. */
  takeMembers(members, at = this.now()) {
    for (const { name, status } of members) {
      // A member without earlier events has had this status all along.
      const since = this.hasMembers || this.known.has(name) ? at : this.opened;
      this.see(name, status === "leaving" ? "alive" : status, since);
    }
    this.hasMembers = true;
    const listed = new Set(members.map(({ name }) => name));
    for (const name of this.known.keys()) if (!listed.has(name)) this.see(name, "none", at);
    this.sort();
  }

  takeLeader(name, term, at = this.now()) {
    const { leaders } = this.run;
    if (!leaders.has("")) leaders.set("", []);
    open(leaders.get(""), at, visible(name) || null, term ? { term } : {});
  }

  takeEvent(event) {
    const at = event.time - this.zero;
    if (at < this.now() - KEPT) return;
    this.opened = Math.min(this.opened, at);
    const { event: kind, node: name, accuser, incarnation } = event;
    if (kind in SEEN) {
      const wasSuspect = this.known.get(name)?.seen === "suspect";
      this.see(name, SEEN[kind], at, accuser);
      if (wasSuspect && kind === "node-recovered") {
        this.node(name, at).refutes.push({ at, claim: "suspect", incarnation });
      }
    } else if (kind === "self-refuted") {
      this.node(name, at).refutes.push({ at, claim: event.claim, accuser, incarnation });
    } else if (kind === "health-changed") {
      this.node(name, at).health.push({ at, score: event.score });
    } else if (kind === "leader-changed") {
      this.takeLeader(event.leader, event.term, at);
    } else if (kind === "user-event") {
      const text = visible(`event ${event.name}`);
      this.run.steps.push({ at, end: null, word: "event", text, nodes: [] });
    }
  }

  /** Record whether the agent is reachable. While it is not, the history has a gap. */
  setAnswering(isAnswering) {
    const at = this.now();
    if (isAnswering && this.silence) {
      Object.assign(this.silence, { end: at, text: "this agent was unreachable" });
      this.silence = null;
    } else if (!isAnswering && !this.silence) {
      const text = "this agent is unreachable";
      this.silence = { at, end: Infinity, word: "silence", text, nodes: [] };
      this.run.steps.push(this.silence);
    }
  }

  node(name, at) {
    if (!this.known.has(name)) {
      this.known.set(name, { ...newNode(0, visible(name), "", at), short: visible(name) });
      this.isSorted = false;
    }
    return this.known.get(name);
  }

  sort() {
    if (this.isSorted) return;
    this.isSorted = true;
    this.run.nodes = [...this.known.values()].sort(byName);
    this.run.nodes.forEach((node, number) => {
      node.number = number;
    });
  }

  /** Record a member's new status: alive, suspect, failed, left or none. */
  see(name, seen, at, accuser = null) {
    const node = this.node(name, at);
    if (node.seen === seen) return;
    const isFirst = node.seen === undefined;
    node.seen = seen;
    at = Math.max(at, node.doubts.at(-1)?.at ?? at); // An event may predate the last member list.
    const last = node.states.at(-1);
    const state = { alive: "running", suspect: "running", left: "left" }[seen];
    if (state && last?.to < Infinity) node.states.push({ from: at, to: Infinity, state });
    else if (state) open(node.states, at, state);
    else if (last) last.to = Math.min(last.to, at);
    if (isFirst && seen === "alive") return;
    const [suspect, failed, left] = ["suspect", "failed", "left"].map((one) => Number(one === seen));
    node.doubts.push({ at, suspect, failed, left, accuser });
  }

  // --- visible time range ------------------------------------------------------------------------

  /** Advance the end to the present. The visible range follows if it included the end. */
  goOn() {
    const { cursor, run } = this;
    const { from, to, begin, end } = cursor;
    const isWhole = from <= begin && to >= end;
    cursor.end = run.end = Math.max(this.now(), end);
    cursor.begin = Math.max(Math.min(this.opened, cursor.end - LEAST), cursor.end - KEPT);
    this.forget(cursor.begin);
    if (cursor.at >= end) cursor.at = cursor.end;
    if (isWhole) cursor.showAll();
    else if (to >= end) cursor.zoomTo(cursor.end - (to - from), cursor.end);
    else cursor.zoomTo(from, to);
  }

  forget(before) {
    for (const [name, node] of this.known) {
      forget(node.doubts, before, untilNext);
      forget(node.states, before, itsEnd);
      forget(node.health, before, untilNext);
      forget(node.refutes, before, atOnce);
      if (node.seen === "none" && node.doubts.every(({ at }) => at < before)) {
        this.known.delete(name);
        this.isSorted = false;
      }
    }
    this.sort();
    for (const terms of this.run.leaders.values()) forget(terms, before, itsEnd);
    forget(this.run.steps, before, (steps, place) => steps[place].end ?? steps[place].at);
  }
}
