// Flaps: episodes in which a node whose process exists was marked failed by at least one peer.

import { html } from "./draw.js";
import { makeLongTable, momentLink } from "./long_table.js";
import { visible } from "./record.js";
import { clock, count } from "./words.js";

const HEADINGS = ["Node", "Start", "Duration", "Marked failed by", "First by", "Fault"];
const ESTIMATED =
  "The record has no result with flaps, so they are estimated from its events. The estimate " +
  "can differ after a restart or a partition.";

/** Add the flaps to the nodes, for the timeline to draw. */
export function markFlaps(run, flaps) {
  const nodes = new Map(
    run.nodes.flatMap((node) => [node.name, node.short].map((name) => [name, node])),
  );
  for (const { name, from, isAcrossPartition } of flaps) {
    if (!isAcrossPartition) nodes.get(visible(name))?.flaps.push(from);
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
export function drawFlaps({ flaps, areFlapsEstimated }, select) {
  const table = (rows) =>
    makeLongTable(HEADINGS, rows, ({ name, from, cells }) => ({
      cells: [momentLink(visible(name), () => select(from)), clock(from), ...cells.map(visible)],
    }));
  const own = flaps.filter(({ isAcrossPartition }) => !isAcrossPartition);
  const expected = flaps.filter(({ isAcrossPartition }) => isAcrossPartition);
  return html(
    "div",
    {},
    areFlapsEstimated && html("p", { class: "faint" }, ESTIMATED),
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
