// A node's condition over time: its process state and the faults injected into it.

import { FAULTS } from "./fault_looks.js";

const ISOLATED = FAULTS.get("partition");

/** Return the faults that are active on a node at a time. */
export function faultsAt(node, at) {
  const steps = node.faults.filter((step) => step.at <= at && at < step.end);
  const isCut = node.cuts.some(({ from, to, state }) => state && from <= at && at < to);
  return distinct([...steps.map(({ fault }) => fault), ...(isCut ? [ISOLATED] : [])]);
}

/** A blocked node is also recorded as isolated; it needs only one of the two labels. */
function distinct(faults) {
  const found = new Set(faults);
  if (found.has(FAULTS.get("block"))) found.delete(ISOLATED);
  return [...found];
}

/** Split a node's time into intervals with the same active faults: [{ from, to, faults }]. */
export function faultIntervals(node) {
  const edges = [
    ...node.faults.map(({ at, end, fault }) => ({ from: at, to: end ?? at, fault })),
    ...node.cuts
      .filter(({ state }) => state)
      .map(({ from, to }) => ({ from, to, fault: ISOLATED })),
  ]
    .filter(({ from, to }) => to > from)
    .flatMap(({ from, to, fault }) => [
      { at: from, fault, change: 1 },
      { at: to, fault, change: -1 },
    ])
    .sort((one, other) => one.at - other.at || 0); // Infinity - Infinity is NaN.
  const active = new Map();
  const found = [];
  edges.forEach(({ at, fault, change }, index) => {
    active.set(fault, (active.get(fault) ?? 0) + change);
    if (!active.get(fault)) active.delete(fault);
    const to = edges[index + 1]?.at;
    if (active.size && to > at) found.push({ from: at, to, faults: distinct(active.keys()) });
  });
  return found;
}

/** Return whether a fault targeted this node rather than the whole cluster. */
export const isTargeted = (node) =>
  node.states.some(({ state }) => state !== "running") ||
  node.cuts.some(({ state }) => state) ||
  node.faults.some(({ isClusterWide }) => !isClusterWide);
