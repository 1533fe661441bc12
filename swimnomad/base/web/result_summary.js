// The summary of a result, with the same three parts as in the terminal.

import { html } from "./draw.js";
import { visible } from "./record.js";

/** Escape control characters, and keep numbers on the same line as their units. */
const shown = (text) => visible(String(text)).replace(/(\d) (ms|s|min|h)\b/g, "$1\u00a0$2");

/** Fill an element with a headline, labelled facts, and notes on what was run. */
export function showResultSummary(element, { headline, facts, notes }) {
  const rows = Object.entries(facts ?? {}).flatMap(([label, text]) => [
    html("dt", {}, shown(label)),
    html("dd", {}, shown(text)),
  ]);
  element.classList.add("result-summary");
  element.replaceChildren(
    html("p", { class: "headline" }, shown(headline)),
    html("dl", {}, ...rows),
    html("p", { class: "faint" }, shown((notes ?? []).join(" "))),
  );
}
