// The summary of the run so far, generated on the server as for `swimnomad run`.

import { html } from "./draw.js";
import { visible } from "./record.js";

const FLAPS = "Episodes in which a node was marked failed although its process existed";
const CLOSE_CALLS = "Suspicions that were refuted in time";

export function showSummary(counts, paragraph, { sentences, flaps, close_calls: closeCalls }) {
  const figure = (value, label, title, style) =>
    html("span", { title }, html("b", { class: style }, value), value === 1 ? label : `${label}s`);
  counts.replaceChildren(
    figure(flaps, "flap", FLAPS, flaps ? "bad" : null),
    closeCalls === null ? "" : figure(closeCalls, "close call", CLOSE_CALLS),
  );
  paragraph.textContent = visible(sentences.join(" "));
}
