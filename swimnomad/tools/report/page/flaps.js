// Flaps: episodes in which a node whose process exists was marked failed by at least one peer.

import { html } from "./draw.js";
import { makeLongTable, momentLink } from "./long_table.js";
import { conditionAt, stateAt, visible } from "./record.js";
import { clock, count, duration } from "./words.js";

const HEADINGS = ["Node", "Start", "Duration", "Marked failed by", "First by", "Fault"];

/**
 * Return [{ name, from, to, by, first, fault, isAcrossPartition }]; `to` is null if it never ended.
 * Use the flaps of the result, or reconstruct them from the views if the record has none.
 */
export function findFlaps(run, faultNouns) {
  const listed = run.result?.flap_episodes;
  if (!listed) return reconstruct(run);
  return listed.map((one) => ({
    name: visible(one.node),
    from: one.start_s,
    to: one.end_s,
    by: `${one.observers} of ${count(one.peers, "peer")}`,
    first: visible(one.first_observer),
    fault: describeFault(one, faultNouns),
    isAcrossPartition: one.across_partition,
    isAfterFault: one.fault_had_ended,
  }));
}

function describeFault({ node, fault, fault_node: faulty, fault_had_ended: hadEnded }, nouns) {
  if (!fault) return "";
  const where = faulty && faulty !== node ? ` on ${visible(faulty)}` : "";
  return `${hadEnded ? "after" : "during"} ${nouns.get(fault) ?? visible(fault)}${where}`;
}

function reconstruct(run) {
  const found = [];
  const open = new Map(); // node number -> its latest flap
  for (const { kind, state, at, observer, subject } of run.changes) {
    if (kind !== "sees" || state !== "failed" || observer === subject) continue;
    const node = run.nodes[subject];
    // For an unmonitored agent, a flap is indistinguishable from a crash.
    if (["killed", "none"].includes(stateAt(node, at))) continue;
    if (!open.has(subject) || (open.get(subject).to ?? Infinity) < at) {
      const flap = {
        name: node.short,
        from: at,
        to: node.doubts.find((one) => one.at >= at && !one.failed)?.at ?? null,
        peers: new Set(),
        first: run.nodes[observer].short,
        fault: conditionAt(node, at).replace(/^running(, )?/, ""),
        isAcrossPartition: areSeparated(node, run.nodes[observer], at),
      };
      open.set(subject, flap);
      found.push(flap);
    }
    open.get(subject).peers.add(observer);
  }
  return found.map(({ peers, ...flap }) => ({ ...flap, by: count(peers.size, "peer") }));
}

/** Return whether an active partition separates two nodes. */
const areSeparated = (one, other, at) =>
  [...one.faults, ...other.faults].some(
    (step) =>
      step.word === "partition" &&
      step.at <= at &&
      at <= step.end &&
      step.nodes.includes(one.number) !== step.nodes.includes(other.number),
  );

/** Add the flaps to the nodes, for the timeline to draw. */
export function markFlaps(run, flaps) {
  const nodes = new Map(
    run.nodes.flatMap((node) => [node.name, node.short].map((name) => [name, node])),
  );
  for (const { name, from, isAcrossPartition } of flaps) {
    if (!isAcrossPartition) nodes.get(name)?.flaps.push(from);
  }
}

/** Return a paragraph that counts the episodes that started after their fault, if any did. */
function drawLateNote(flaps) {
  const late = flaps.filter(({ isAfterFault }) => isAfterFault).length;
  if (!late) return null;
  return html(
    "p",
    {},
    `${late} of ${count(flaps.length, "episode")} started after the fault had ended. `,
    "Possible causes are a timeout that was already running, and stale gossip.",
  );
}

/** Return the tables of flaps; `select(at)` moves the cursor. */
export function drawFlaps(flaps, select) {
  const table = (rows) =>
    makeLongTable(HEADINGS, rows, ({ name, from, to, by, first, fault }) => ({
      cells: [
        momentLink(name, () => select(from)),
        clock(from),
        to === null ? "until the end" : duration(to - from),
        by,
        first,
        fault || "none",
      ],
    }));
  const own = flaps.filter(({ isAcrossPartition }) => !isAcrossPartition);
  const expected = flaps.filter(({ isAcrossPartition }) => isAcrossPartition);
  return html(
    "div",
    {},
    drawLateNote(own),
    own.length ? table(own) : html("p", {}, "No node flapped."),
    expected.length > 0 && [
      html("h3", {}, `Marked failed across a partition: ${expected.length}`),
      html("p", { class: "faint" }, "These are expected, and do not count as flaps."),
      drawLateNote(expected),
      table(expected),
    ],
  );
}
