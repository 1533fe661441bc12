// Parses a run record into the data that the charts need. A record is a header, one array
// `[time, kind, …]` per event, and a trailer. Unknown kinds are skipped.

import { outcomeOf } from "./checks.js";
import { faultsAt } from "./conditions.js";
import { FAULTS } from "./fault_looks.js";

// Control and bidirectional characters could hide or reorder text, so they are shown as codes.
const HIDDEN = /[\u0000-\u001f\u007f-\u009f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g;

export const visible = (value) =>
  String(value ?? "").replace(
    HIDDEN,
    (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

const UNKNOWN = "none";
const REAPED = "reaped"; // was in the observer's member list and has been removed

/**
 * Each observer's view of each member, updated incrementally. Views are mostly uniform, so each
 * observer stores one default state (`usual`) and the members that differ from it.
 */
class Views {
  constructor() {
    this.of = new Map(); // observer -> { usual, others: subject -> state }; running nodes only
    this.doubts = []; // per node: the number of peers that see it in each state
    this.gone = new Set(); // nodes whose process has exited
  }

  /** Add nodes that no observer knows yet. */
  grow(count) {
    for (let number = this.doubts.length; number < count; number++) {
      this.doubts.push({ suspect: 0, failed: 0, left: 0, reaped: 0 });
      for (const { usual, others } of this.of.values()) {
        if (usual !== UNKNOWN) others.set(number, UNKNOWN);
      }
    }
  }

  /** Apply a change of view, or an observer's start or exit; return the affected subjects. */
  apply(change) {
    if (change.kind === "life") return this.live(change);
    if (change.kind === "meets") return this.meet(change);
    const state = change.state === UNKNOWN ? REAPED : change.state;
    return this.see(change.observer, change.subject, state) ? [change.subject] : [];
  }

  see(observer, subject, state) {
    const view = this.viewOf(observer);
    if (!view || observer === subject) return false;
    const before = view.others.get(subject) ?? view.usual;
    if (before === state) return false;
    if (state === view.usual) view.others.delete(subject);
    else view.others.set(subject, state);
    const [wasDoubt, isDoubt] = [this.tally(subject, before, -1), this.tally(subject, state, 1)];
    return wasDoubt || isDoubt;
  }

  /** Return an observer's views, or null once it has exited: its late events are ignored. */
  viewOf(observer) {
    if (this.gone.has(observer)) return null;
    if (!this.of.has(observer)) this.of.set(observer, { usual: UNKNOWN, others: new Map() });
    return this.of.get(observer);
  }

  /** Update the counts in `doubts` for a view; return whether its state is counted there. */
  tally(subject, state, change) {
    if (!(state in this.doubts[subject])) return false;
    this.doubts[subject][state] += change;
    return true;
  }

  /** Mark these subjects alive in the view of one or several observers. */
  meet({ observer, subjects }) {
    const observers = observer === null ? subjects : [observer];
    const strangers = subjects.length > this.doubts.length / 2 ? this.othersThan(subjects) : null;
    return observers.flatMap((one) => {
      const view = this.viewOf(one);
      if (strangers && view?.usual === UNKNOWN && !view.others.size) {
        view.usual = "alive";
        for (const other of strangers) view.others.set(other, UNKNOWN);
        return [];
      }
      return subjects.filter((subject) => this.see(one, subject, "alive"));
    });
  }

  othersThan(subjects) {
    const known = new Set(subjects);
    return [...this.doubts.keys()].filter((number) => !known.has(number));
  }

  live({ node, state }) {
    if (state !== "killed" && state !== "left") {
      this.gone.delete(node);
      return [];
    }
    this.gone.add(node);
    const { others } = this.of.get(node) ?? { others: new Map() };
    this.of.delete(node);
    return [...others]
      .filter(([subject, seen]) => this.tally(subject, seen, -1))
      .map(([one]) => one);
  }

  state(observer, subject) {
    const view = this.of.get(observer);
    const state = view ? (view.others.get(subject) ?? view.usual) : UNKNOWN;
    return state === REAPED ? UNKNOWN : state;
  }
}

const KINDS = {
  over(run, at, [id]) {
    // In a `repeat`, several rounds of a step may be active. A heal may also come before `until`.
    const name = visible(id);
    for (const step of run.steps) {
      if (step.id === name) step.until = Math.min(step.until ?? at, at);
    }
  },
  node(run, at, [number, name, region]) {
    run.nodes[number] = newNode(number, visible(name), visible(region), at);
  },
  life(run, at, [node, state]) {
    open(run.nodes[node].states, at, state);
    markMembers(run, [node]);
    run.changes.push({ kind: "life", at, node, state });
  },
  cut(run, at, [node, isCut]) {
    open(run.nodes[node].cuts, at, Boolean(isCut));
  },
  step(run, at, [id, word, words, nodes, until]) {
    const known = (nodes ?? []).filter((node) => run.nodes[node]);
    const step = {
      at,
      id: visible(id),
      word: visible(word),
      text: visible(words),
      nodes: known,
      until: until ?? null,
      fault: known.length ? FAULTS.get(word) : undefined,
    };
    if (step.fault) addFault(run, step);
    run.steps.push(step);
  },
  check(run, at, [name, passed, expected, measured, unknown]) {
    run.checks.push({
      at,
      name: visible(name),
      outcome: outcomeOf({ passed, unknown }),
      expected: visible(expected),
      measured: visible(measured),
    });
  },
  meets(run, at, [observer, subjects]) {
    markMembers(run, [observer, ...subjects]);
    run.changes.push({ kind: "meets", at, observer, subjects });
  },
  sees(run, at, [observer, subject, state, incarnation, accuser]) {
    if (!run.nodes[observer] || !run.nodes[subject]) return;
    markMembers(run, [observer, subject]);
    run.changes.push({ kind: "sees", at, observer, subject, state, incarnation, accuser });
  },
  suspicion(run, at, [, subject, confirmations, left, outcome, isCloseCall = null, ...rest]) {
    const cause = rest.slice(0, 3); // the fault, its node and its start
    run.suspicions.push({ at, subject, confirmations, left, outcome, isCloseCall, cause });
  },
  operation(run, at, [server, action, outcome, latency]) {
    run.operations.push({ at, end: at + latency, server, action, outcome, latency });
  },
  refutes(run, at, [node, claim, accuser, incarnation]) {
    const { refutes, states } = run.nodes[node];
    const stop = states.findLast(({ state }) => state === "killed" || state === "left");
    // A member list names no accuser, so the node itself appears as one.
    const isFromList = accuser === node;
    const isRejoin = isFromList && stop !== undefined && !(refutes.at(-1)?.at > stop.from);
    refutes.push({ at, claim: visible(claim), accuser, incarnation, isFromList, isRejoin });
  },
  health(run, at, [node, score]) {
    run.nodes[node].health.push({ at, score });
  },
  leads(run, at, [node, term, region]) {
    const place = visible(region ?? run.nodes[node]?.region ?? run.nodes.find(Boolean)?.region);
    if (!run.leaders.has(place)) run.leaders.set(place, []);
    open(run.leaders.get(place), at, node, { term });
  },
  sent(run, at, [kinds]) {
    run.sent.push({ at, kinds });
  },
  queues(run, _at, [depths, since, isNotable]) {
    run.queues.push({ at: since, depths, isNotable });
  },
  message(run, at, [from, to, transport, arrived, contents, appBytes = null]) {
    run.messages.push({
      at,
      from,
      to,
      transport: visible(transport),
      arrived,
      contents: (contents ?? []).map(visible),
      appBytes, // the size of an application's message; null for gossip
    });
  },
  omitted(run, at, [until, count]) {
    run.omitted.push({ at, until, count });
  },
  log(run, at, [node, level, words]) {
    run.log.push({ at, node, level: visible(level), text: visible(words) });
  },
  error(run, at, [node, words]) {
    run.errors.push({ at, node, text: visible(words) });
  },
};

function markMembers(run, numbers) {
  for (const number of numbers) {
    if (run.nodes[number]) run.nodes[number].isMember = true;
  }
}

function addFault(run, step) {
  // The next round of a `repeat` replaces a fault that has no duration.
  const previous = run.steps.findLast(({ id }) => id === step.id);
  if (previous) previous.until ??= step.at;
  const targets = new Set(step.nodes);
  step.isClusterWide = run.nodes.every(
    (node) => targets.has(node.number) || stateAt(node, step.at) !== "running",
  );
  for (const number of step.nodes) run.nodes[number].faults.push(step);
}

/** Return a node that has only a name. All its lists are in chronological order. */
export const newNode = (number, name, region, since) => ({
  number,
  name,
  region,
  since,
  isMember: false, // whether it takes part in gossip; a tool or a Nomad client does not
  states: [], // process states: { from, to, state }
  cuts: [], // periods of isolation: { from, to, state }
  doubts: [], // peer counts by state: { at, suspect, failed, left, reaped }
  faults: [], // the steps that injected a fault into it
  flaps: [], // when its flaps started
  recoveries: [], // from the end of a fault until recovery: { from, to }
  refutes: [],
  health: [],
  errors: [],
});

/** Close the open interval of a list and start the next one. */
export function open(intervals, from, state, more = {}) {
  const last = intervals.at(-1);
  if (last && last.state === state && last.term === more.term) return;
  if (last) last.to = from;
  intervals.push({ from, to: Infinity, state, ...more });
}

/** Return an empty run with the given header. */
export const newRun = (head) => ({
  head,
  name: visible(head.scenario) || "Unnamed run",
  nodes: [],
  steps: [],
  checks: [],
  changes: [],
  suspicions: [],
  leaders: new Map(),
  leaderless: null, // the `leaderless_periods` of a result, if it has them
  operations: [],
  lanes: [], // those of the features; see period_lanes.js
  sent: [],
  queues: [], // { at, depths, isNotable }
  messages: [],
  omitted: [], // the application's messages that were not recorded
  log: [],
  errors: [],
  result: null,
  isCutOff: true,
  end: 0,
  counted: { views: new Views(), next: 0 }, // the changes already counted in the nodes' `doubts`
});

/** Parse the lines of a record: the header, the events and an optional trailer. */
export function readRecord([head, ...lines]) {
  const run = newRun(head);
  const ending = lines.findLast((line) => !Array.isArray(line) && "end" in line);
  if (ending) Object.assign(run, { end: ending.end, result: ending.result, isCutOff: false });
  run.leaderless = run.result?.leaderless_periods ?? null;
  addLines(run, lines.filter(Array.isArray));
  finish(run);
  return run;
}

/** Add events to a run that may still be in progress. Open intervals end at `Infinity`. */
export function addLines(run, lines) {
  readEvents(run, lines);
  run.nodes = Array.from(run.nodes, (node, number) => node ?? newNode(number, `#${number}`, "", 0));
  shorten(run.nodes);
  countDoubts(run);
  for (const step of run.steps) step.end = endOf(step, run);
}

/** Process nodes first, then events sorted by time: real agents may report out of order. */
function readEvents(run, lines) {
  const rank = ([, kind]) => (kind === "node" ? 0 : 1);
  lines.sort((one, other) => rank(one) - rank(other) || one[0] - other[0]);
  for (const [at, kind, ...fields] of lines) {
    if (!Object.hasOwn(KINDS, kind)) continue;
    try {
      KINDS[kind](run, at, fields);
      run.end = Math.max(run.end, at);
    } catch {
      run.unreadable = (run.unreadable ?? 0) + 1; // For example, an undeclared node.
    }
  }
}

/** Clamp all intervals to the end of the run. */
function finish(run) {
  run.end ||= 1;
  const intervals = [
    ...run.nodes.flatMap((node) => [node.states, node.cuts]),
    ...run.leaders.values(),
  ];
  for (const list of intervals) {
    if (list.length) list.at(-1).to = Math.min(list.at(-1).to, run.end);
  }
  for (const step of run.steps) {
    if (step.end !== null) step.end = Math.min(step.end, run.end);
  }
}

/** Strip the region suffix from the names if all nodes share it. */
function shorten(nodes) {
  const short = nodes.map((node) => node.name.replace(`.${node.region}`, ""));
  const isUnique = new Set(short).size === nodes.length;
  nodes.forEach((node, number) => {
    node.short = (isUnique && short[number]) || node.name;
  });
}

function countDoubts(run) {
  const { counted, changes } = run;
  const { views } = counted;
  views.grow(run.nodes.length);
  for (; counted.next < changes.length; counted.next++) {
    const change = changes[counted.next];
    // Also split at the node's own state changes: its peers' view may be correct until it restarts.
    const own = change.kind === "life" && run.nodes[change.node].doubts.length ? [change.node] : [];
    for (const subject of [...own, ...views.apply(change)]) {
      const { doubts } = run.nodes[subject];
      const now = { at: change.at, ...views.doubts[subject] };
      if (doubts.at(-1)?.at === change.at) doubts.pop();
      doubts.push(now);
    }
  }
}

/** Return when a step's effect ended: its declared end, its nodes' recovery, or null. */
function endOf(step, run) {
  if (step.fault) return step.fault.isInstant ? step.at : (step.until ?? Infinity);
  if (step.until !== null) return step.until;
  const troubles = step.nodes.flatMap((number) => [
    ...run.nodes[number].states.filter(({ state }) => state === "paused"),
    ...run.nodes[number].cuts.filter(({ state }) => state),
  ]);
  const begun = troubles.filter(({ from }) => Math.abs(from - step.at) < 0.2);
  return begun.length ? Math.max(...begun.map(({ to }) => to)) : null;
}

/** Return the last entry of a chronological list that started at or before `at`. */
export function lastAt(list, at, key = "at") {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle][key] <= at) low = middle + 1;
    else high = middle;
  }
  return list[low - 1];
}

export const stateAt = (node, at) => lastAt(node.states, at, "from")?.state ?? "none";
/** Return whether a node is gone, so that peers correctly list it as failed or left. */
export const isGoneAt = (node, at) => ["killed", "left"].includes(stateAt(node, at));
export const isCutAt = (node, at) => lastAt(node.cuts, at, "from")?.state ?? false;
export const doubtsAt = (node, at) =>
  lastAt(node.doubts, at) ?? { at: 0, suspect: 0, failed: 0, left: 0 };

/** Return all views at a given time. The next call updates the result in place. */
export function viewsAt(run, at) {
  if (!run.replay || run.replay.at > at) {
    run.replay = { views: new Views(), next: 0 };
  }
  const { replay, changes } = run;
  replay.views.grow(run.nodes.length);
  while (replay.next < changes.length && changes[replay.next].at <= at) {
    replay.views.apply(changes[replay.next]);
    replay.next++;
  }
  replay.at = at;
  return replay.views;
}

/** Return the name of a node by index, or the name that peers gave an unknown member. */
export const nameOf = (run, who) =>
  typeof who === "number"
    ? (run.nodes[who]?.short ?? `#${who}`)
    : who === null || who === undefined
      ? "an unknown node"
      : visible(who);

/** Describe a node at a time: "paused", "running, packet loss". */
export function conditionAt(node, at) {
  const state = stateAt(node, at);
  const faults = faultsAt(node, at).map(({ label }) => label);
  const absent = node.states.length ? "not started" : "not followed";
  return [state === "none" ? absent : state, ...faults].join(", ");
}

/** Return whether a leader is the first seen on real agents, whose election may be long past. */
export const isInitialLeader = (run, node, at) =>
  run.head.backend !== "sim" &&
  [...run.leaders.values()].some(([first]) => first.state === node && first.from === at);
