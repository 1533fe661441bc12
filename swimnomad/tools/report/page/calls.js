// Close calls: suspicions of live nodes that were refuted in time, the closest first.

import { html } from "./draw.js";
import { makeLongTable, momentLink } from "./long_table.js";
import { nameOf } from "./record.js";
import { closeCalls, describeCause } from "./story.js";
import { clock, duration } from "./words.js";

const HEADINGS = [
  "Node",
  "Start",
  "First accuser",
  "Close calls",
  "Confirmations",
  "Time left",
  "Cause",
];

/** Return the table; `select(episode)` shows an episode's packets. */
export function drawCloseCalls(run, episodes, select) {
  const calls = closeCalls(episodes);
  if (!calls.length) return html("p", {}, "There were no close calls.");
  return makeLongTable(HEADINGS, calls, (one) => ({
    cells: [
      momentLink(one.node.short, () => select(one)),
      clock(one.from),
      nameOf(run, one.accuser),
      String(one.closeCalls),
      one.left === null ? "unknown" : String(one.confirmations),
      one.left === null ? "unknown" : duration(one.left),
      describeCause(run, one),
    ],
  }));
}
