// The counts beside the summary of the run so far.

import { html } from "./draw.js";
import { doubtsAt } from "./record.js";

const FLAPS = "Episodes in which a node was marked failed although its process existed";
const CLOSE_CALLS = "Suspicions that were refuted in time";
const SUSPECTS = "Nodes that a peer suspects now";

/** Show the server's counts, and that of the suspects, which comes from the matrix's data. */
export function showCounts(counts, { flaps, close_calls: closeCalls }, { run, now }) {
  const suspects = run.nodes.filter((node) => doubtsAt(node, now).suspect).length;
  const figure = (value, label, title, style) =>
    html("span", { title }, html("b", { class: style }, value), value === 1 ? label : `${label}s`);
  counts.replaceChildren(
    figure(suspects, " suspect", SUSPECTS),
    figure(flaps, " flap", FLAPS, flaps ? "bad" : null),
    closeCalls === null ? "" : figure(closeCalls, " close call", CLOSE_CALLS),
  );
}
