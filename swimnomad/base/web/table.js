// A table whose rows become cards on narrow screens.

import { html } from "./draw.js";

/** Return a table. `rows` is [{ cells, isBad }], and each cell is a string or an element. */
export function makeTable(headings, rows) {
  const body = html(
    "tbody",
    {},
    rows.map((row) => makeRow(headings, row)),
  );
  return html(
    "table",
    { class: "cards" },
    html(
      "thead",
      {},
      html(
        "tr",
        {},
        headings.map((words) => html("th", { scope: "col" }, words)),
      ),
    ),
    body,
  );
}

export const makeRow = (headings, { cells, isBad }) =>
  html(
    "tr",
    { class: isBad ? "bad" : null },
    cells.map((cell, column) => html("td", { "data-label": headings[column] }, cell)),
  );
