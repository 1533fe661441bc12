// The summary of the run so far, generated on the server as for `swimnomad run`.

import { html } from "./draw.js";
import { showResultSummary } from "./result_summary.js";

const FLAPS = "Episodes in which a node was marked failed although its process existed";
const CLOSE_CALLS = "Suspicions that were refuted in time";

export function showSummary(counts, block, summary) {
  const { flaps, close_calls: closeCalls } = summary;
  const figure = (value, label, title, style) =>
    html("span", { title }, html("b", { class: style }, value), value === 1 ? label : `${label}s`);
  counts.replaceChildren(
    figure(flaps, "flap", FLAPS, flaps ? "bad" : null),
    closeCalls === null ? "" : figure(closeCalls, "close call", CLOSE_CALLS),
  );
  showResultSummary(block, summary);
}
