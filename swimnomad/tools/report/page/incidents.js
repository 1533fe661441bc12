// Each fault of a run with its effect on membership, and how long the cluster took to recover.

import { html } from "./draw.js";
import { makeLongTable, momentLink } from "./long_table.js";
import { lastAt, stateAt } from "./record.js";
import { clock, count, duration, durationRange, listed } from "./words.js";

const TOGETHER = 0.2; // s; real processes of one step are stopped one after the other
const LAST_PROBE = 1; // s after a fault during which an affected probe may still time out
const HEADINGS = ["Start", "Duration", "Fault", "Effect", "Recovery"];

/**
 * Return the faults in order of time: [{ from, to, isOver, nodes, label, text, effect, recovery }].
 * `state` is set where the process itself was paused, killed or left.
 */
export function findIncidents(run, episodes) {
  const injected = run.steps
    .filter(({ fault }) => fault)
    .map(({ at, end, until, nodes, fault, text }) => ({
      from: at,
      to: end,
      isOver: end === at || (until !== null && until <= run.end),
      nodes: nodes.map((number) => run.nodes[number]),
      label: fault.label,
      text,
    }));
  const found = [...findOutages(run), ...injected].sort((one, other) => one.from - other.from);
  for (const one of found) {
    one.effect = findEffect(one, episodes);
    one.recovery = one.isOver && one.to > one.from ? findRecovery(one) : null;
  }
  return found;
}

/** Group the processes that stopped and returned together. */
function findOutages(run) {
  const all = run.nodes.flatMap((node) =>
    node.states
      .map((one, index) => ({ ...one, node, isOver: index < node.states.length - 1 }))
      .filter(({ state }) => state !== "running"),
  );
  const found = [];
  for (const { node, state, from, to, isOver } of all.sort((one, other) => one.from - other.from)) {
    const last = found.at(-1);
    const isSame = last?.state === state && last.isOver === isOver;
    if (isSame && from - last.from < TOGETHER && Math.abs(to - last.to) < TOGETHER) {
      last.nodes.push(node);
      last.to = Math.max(last.to, to);
    } else found.push({ from, to, isOver, state, label: state, nodes: [node] });
  }
  return found.map((one) => ({ ...one, text: `${namesOf(one.nodes)} ${one.state}` }));
}

export const namesOf = (nodes) =>
  listed([...nodes].sort((one, other) => one.number - other.number).map(({ short }) => short));

/**
 * Return the nodes that were suspected and marked failed because of a fault, each with the seconds
 * from its start to every peer's event. A suspicion may expire after the fault has ended.
 */
function findEffect({ from, to, nodes, state }, episodes) {
  const targets = new Set(nodes.map(({ number }) => number));
  const effect = { suspect: new Map(), failed: new Map() };
  for (const episode of episodes) {
    const { node, changes } = episode;
    if (episode.from > to + LAST_PROBE) break;
    if (episode.to < from) continue;
    // A node behind a bad link also accuses healthy peers. Stopped nodes are separate incidents.
    if (state ? !targets.has(node.number) : stateAt(node, episode.from) !== "running") continue;
    const until = nextOutage(node, state ? to : Math.max(from, episode.from));
    for (const one of changes) {
      if (one.at < from || one.at > until) continue;
      if (!targets.has(node.number) && !targets.has(one.accuser ?? one.observer)) continue;
      const seen = effect[one.state];
      if (!seen.has(node)) seen.set(node, []);
      seen.get(node).push(one.at - from);
    }
  }
  return effect;
}

/**
 * Return when all affected nodes were alive in every member list again: { at }, or { missing } with
 * those that were not. Return null if none was failed, left or reaped when the fault ended.
 */
function findRecovery({ to, nodes, effect, state }) {
  const affected = state ? nodes : new Set([...effect.suspect.keys(), ...effect.failed.keys()]);
  const returns = [...affected]
    .filter((node) => stateAt(node, to) === "running")
    .map((node) => ({ node, at: findReturn(node, to) }))
    .filter(({ at }) => at !== null);
  if (!returns.length) return null;
  const missing = returns.filter(({ at }) => at === Infinity).map(({ node }) => node);
  return missing.length ? { missing } : { at: Math.max(...returns.map(({ at }) => at)) };
}

/** Return when the last peer saw a node alive again; Infinity if not before its next outage. */
function findReturn(node, from) {
  const isDown = ({ failed, left, reaped }) => failed + left + reaped > 0;
  // Peers may learn of the return in the same millisecond, so start just before it.
  const first = node.doubts.indexOf(lastAt(node.doubts, from - 0.0005));
  if (first < 0) return null;
  const until = nextOutage(node, from);
  let found = null;
  for (const doubt of node.doubts.slice(first)) {
    if (doubt.at >= until) break;
    if (isDown(doubt)) found = Infinity;
    else if (found === Infinity) found = doubt.at;
    if (!isDown(doubt) && !doubt.suspect) break;
  }
  return found;
}

const nextOutage = (node, at) =>
  node.states.find(({ from, state }) => from >= at && state !== "running")?.from ?? Infinity;

/** Add the recoveries to the nodes, for the timeline to draw. */
export function markRecoveries(incidents) {
  for (const { nodes, to, recovery } of incidents) {
    if (!(recovery?.at > to)) continue;
    for (const node of nodes) node.recoveries.push({ from: to, to: recovery.at });
  }
}

function describeEffect({ effect, state, from, to }) {
  if (from === to) return "–";
  const nodes = (seen) => (seen.size > 3 ? count(seen.size, "node") : namesOf([...seen.keys()]));
  if (effect.failed.size) {
    return `${nodes(effect.failed)} marked failed after ${durationRange([...effect.failed.values()].flat())}`;
  }
  if (!effect.suspect.size) return state === "left" ? "not marked failed" : "no node suspected";
  const first = Math.min(...[...effect.suspect.values()].map(([after]) => after));
  return `${nodes(effect.suspect)} suspected after ${duration(first)}, not marked failed`;
}

function describeRecovery({ isOver, recovery, from, to }) {
  if (!isOver || from === to) return "–";
  if (!recovery) return "alive in all member lists when the fault ended";
  if (recovery.missing) return `${namesOf(recovery.missing)} not alive in all member lists`;
  return `alive in all member lists ${duration(recovery.at - to)} after the fault ended`;
}

/** Return the table of faults; `select(at)` moves the cursor. */
export function drawIncidents(incidents, select) {
  return makeLongTable(HEADINGS, incidents, (one) => ({
    cells: [
      momentLink(clock(one.from), () => select(one.from)),
      !one.isOver ? "until the end" : one.to > one.from ? duration(one.to - one.from) : "instant",
      one.text,
      describeEffect(one),
      html("span", { class: one.recovery?.missing ? "bad" : null }, describeRecovery(one)),
    ],
  }));
}
