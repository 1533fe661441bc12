// Close calls: suspicions of live nodes that were refuted in time, the closest first.

import { html } from "./draw.js";
import { makeLongTable, momentLink } from "./long_table.js";
import { nameOf, visible } from "./record.js";
import { closeCalls } from "./story.js";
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
const UNCLASSIFIED =
  "This record does not say which refuted suspicions are close calls, so all of them are listed.";

/** Return the table; `select(episode)` shows an episode's packets. */
export function drawCloseCalls(run, episodes, causes, select) {
  const rows = closeCalls(episodes);
  if (!rows.length) {
    const isNone = run.result?.close_calls === 0;
    return html("p", {}, isNone ? "There were no close calls." : "No close call was recorded.");
  }
  const texts = new Map(causes.map(([cause, text]) => [JSON.stringify(cause), visible(text)]));
  const causeOf = ({ cause }) => texts.get(JSON.stringify(cause)) ?? "not recorded";
  const describe = (calls) => [
    String(calls.length),
    String(calls[0].confirmations),
    duration(calls[0].left),
    [...new Set(calls.map(causeOf))].join("; "),
  ];
  const table = makeLongTable(HEADINGS, rows, (one) => ({
    cells: [
      momentLink(one.node.short, () => select(one)),
      clock(one.from),
      nameOf(run, one.accuser),
      ...(one.calls.length ? describe(one.calls) : Array(4).fill("unknown")),
    ],
  }));
  const isClassified = rows.every(({ calls }) => calls[0]?.isCloseCall);
  return isClassified ? table : html("div", {}, html("p", { class: "faint" }, UNCLASSIFIED), table);
}
