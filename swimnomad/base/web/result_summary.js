// The summary of a result, with the same three parts as in the terminal.

import { html, withCode } from "./draw.js";
import { visible } from "./record.js";

/** Escape control characters, keep numbers on the same line as their units, and format code. */
export const sentenceParts = (text) =>
  withCode(visible(String(text)).replace(/(\d) (ms|s|min|h)\b/g, "$1\u00a0$2"));

/** Fill an element with a headline, labelled facts, and notes on what was run. */
export function showResultSummary(element, { headline, facts, notes }) {
  const rows = Object.entries(facts ?? {}).flatMap(([label, text]) => [
    html("dt", {}, sentenceParts(label)),
    html("dd", {}, sentenceParts(text)),
  ]);
  element.classList.add("result-summary");
  element.replaceChildren(
    html("p", { class: "headline" }, sentenceParts(headline)),
    html("dl", {}, ...rows),
    html("p", { class: "faint" }, sentenceParts((notes ?? []).join(" "))),
  );
}
