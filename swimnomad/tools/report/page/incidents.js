// Each fault of a run with its effect on membership, and how long the cluster took to recover.

import { html } from "./draw.js";
import { makeLongTable, momentLink } from "./long_table.js";
import { visible } from "./record.js";
import { clock } from "./words.js";

const HEADINGS = ["Start", "Duration", "Fault", "Effect", "Recovery"];

/** Add the recoveries to the nodes, for the timeline to draw. */
export function markRecoveries(run, incidents) {
  for (const { recovered } of incidents) {
    if (!recovered || recovered.to <= recovered.from) continue;
    for (const number of recovered.nodes) run.nodes[number]?.recoveries.push(recovered);
  }
}

/** Return the table of faults; `select(at)` moves the cursor. */
export function drawIncidents(incidents, select) {
  return makeLongTable(HEADINGS, incidents, ({ from, cells, recovery, isUnrecovered }) => ({
    cells: [
      momentLink(clock(from), () => select(from)),
      ...cells.map(visible),
      html("span", { class: isUnrecovered ? "bad" : null }, visible(recovery)),
    ],
  }));
}

/** Return the table of the periods in the features' lanes, in order of their start. */
export function drawPeriods(lanes, select) {
  const periods = lanes
    .flatMap(({ label, periods: its }) => its.map((period) => ({ label, ...period })))
    .sort((one, other) => one.start - other.start);
  const toRow = ({ label, start, length, text }) => ({
    cells: [momentLink(clock(start), () => select(start)), length, label, visible(text)],
  });
  return makeLongTable(["Start", "Duration", "Lane", "Problem"], periods, toRow);
}
