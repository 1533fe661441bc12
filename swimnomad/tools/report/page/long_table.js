// A table that shows its first rows and expands on request.

import { html } from "./draw.js";
import { makeRow, makeTable } from "./table.js";

const FIRST = { wide: 12, narrow: 5 }; // rows; on a phone each is a card

/** `toRow(item)` returns a row as `makeTable` takes it; it is called only for visible rows. */
export function makeLongTable(headings, items, toRow) {
  const first = matchMedia("(max-width: 700px)").matches ? FIRST.narrow : FIRST.wide;
  const table = makeTable(headings, items.slice(0, first).map(toRow));
  const showAll = () => {
    for (const item of items.slice(first)) table.tBodies[0].append(makeRow(headings, toRow(item)));
    more.remove();
  };
  const more = html("button", { type: "button", onclick: showAll }, `Show all ${items.length}`);
  return html("div", { class: "wide" }, table, items.length > first && more);
}

/** Return a cell that selects a moment of the run. */
export const momentLink = (words, onclick) =>
  html("button", { type: "button", class: "link", title: "Show this moment", onclick }, words);
