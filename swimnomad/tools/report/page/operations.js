// Client operation statistics: outcomes, latency percentiles and write gaps.

import { OUTCOMES, findWriteGaps } from "./client_lanes.js";
import { html } from "./draw.js";
import { makeTable } from "./table.js";
import { clock, count, duration } from "./words.js";

const OPERATIONS_MAX = 100_000; // as in recorder.py
const HEADINGS = ["Operation", "Total", ...OUTCOMES, "p50", "p99", "max"];

function makeRow(action, operations) {
  const withOutcome = (wanted) => operations.filter(({ outcome }) => outcome === wanted);
  const times = withOutcome("ok")
    .map((one) => one.latency)
    .sort((one, other) => one - other);
  const percentile = (rank) =>
    times.length ? duration(times[Math.ceil(rank * times.length) - 1]) : "–";
  const counts = [operations.length, ...OUTCOMES.map((outcome) => withOutcome(outcome).length)];
  return { cells: [action, ...counts.map(String), ...[0.5, 0.99, 1].map(percentile)] };
}

function describeGaps(gaps) {
  if (!gaps.length) return "Writes succeeded without a notable gap.";
  const { from, to } = gaps.reduce((one, other) =>
    other.to - other.from > one.to - one.from ? other : one,
  );
  const longest = `No write succeeded for ${duration(to - from)}, from ${clock(from)} to ${clock(to)}.`;
  return gaps.length > 1 ? `${longest} That was the longest of ${gaps.length} gaps.` : longest;
}

export function drawOperations(run) {
  const rows = ["write", "read"].map((wanted) =>
    makeRow(
      wanted,
      run.operations.filter(({ action }) => action === wanted),
    ),
  );
  const limit = `The record holds only the first ${count(OPERATIONS_MAX, "operation")}.`;
  return html(
    "div",
    { class: "wide" },
    html("p", {}, describeGaps(findWriteGaps(run))),
    makeTable(HEADINGS, rows),
    run.operations.length >= OPERATIONS_MAX && html("p", { class: "faint" }, limit),
  );
}
