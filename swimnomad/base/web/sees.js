// The "Who sees whom" matrix: observers × members at the selected time.

import { isTargeted } from "./conditions.js";
import { Rects, fitName, html, line, picture, rect, svg, text, textWidth } from "./draw.js";
import { conditionAt, isGoneAt, nameOf, stateAt, viewsAt } from "./record.js";
import { Tip } from "./tip.js";
import { clock, count, listed } from "./words.js";

const HIGHEST = 440; // px; maximum total height of the rows
const WORST = ["failed", "suspect", "left", "none", "self"]; // priority within one pixel
const FEW = 12; // maximum number of nodes with large cells
const NAMED = 40; // maximum number of nodes with name labels
const CELLS = 400_000; // maximum number of cells examined per redraw
const LABEL = { small: 13, tiny: 10.5 }; // px; height of a label, by its class
const TOLD = 12; // maximum number of members in the text summary

/** Return the `[position, node]` pairs whose labels fit, preferring nodes that had a fault. */
function labelled(nodes, cellSize) {
  const ranked = [...nodes.entries()].sort(([, a], [, b]) => isTargeted(b) - isTargeted(a));
  const kept = [];
  for (const [at, node] of ranked) {
    if (kept.every(([other]) => Math.abs(at - other) * cellSize >= LABEL.tiny)) {
      kept.push([at, node]);
    }
  }
  return kept.sort(([a], [b]) => a - b);
}

export class Sees {
  constructor(run, cursor) {
    this.run = run;
    this.cursor = cursor;
    this.frame = html("div", { class: "frame" });
    this.words = html("ul", { class: "told" });
    this.title = html("p", { class: "faint" });
    const tip = new Tip(this.frame, (event) => this.describe(event));
    this.element = html(
      "div",
      {},
      this.title,
      html("div", { class: "beside" }, this.frame, this.words),
      tip.element,
    );
    this.isDue = false;
    cursor.moved.push(() => this.drawSoon());
  }

  /** Return all members of a small cluster, or the faulty and suspected ones of a large one. */
  membersToShow() {
    const nodes = this.rows;
    if (nodes.length <= NAMED) return nodes;
    const most = Math.min(400, CELLS / nodes.length);
    return nodes.filter((node) => node.doubts.length || isTargeted(node)).slice(0, most);
  }

  drawSoon() {
    if (this.isDue) return;
    this.isDue = true;
    requestAnimationFrame(() => {
      this.isDue = false;
      this.draw();
    });
  }

  draw() {
    const { at } = this.cursor;
    const views = viewsAt(this.run, at);
    this.rows = this.run.nodes.filter((node) => node.isMember);
    this.members = this.membersToShow();
    const many = this.rows.length > this.members.length;
    this.title.textContent =
      `At ${clock(at)}. Each row is an observer, each column a member` +
      `${many ? " that had a fault or was suspected" : ""}.`;
    if (this.members.length) this.frame.replaceChildren(this.drawCells(views));
    this.words.replaceChildren(...this.tell(views));
  }

  /** Return the space available to the matrix and its labels, in px. */
  maxSize() {
    return { width: Math.min(Math.max(this.element.clientWidth, 260), 620), height: Infinity };
  }

  drawCells(views) {
    const nodes = this.rows;
    const isNamed = nodes.length <= NAMED;
    const max = this.maxSize();
    const labels = Math.min(
      Math.max(...nodes.slice(0, NAMED).map(({ short }) => textWidth(short, 11))),
      110,
    );
    const left = isNamed ? labels + 10 : 4;
    const top = this.members.length <= NAMED ? Math.max(labels * 0.72 + 14, labels + 6) : 4;
    const widest = nodes.length <= FEW ? 40 : 26;
    const tallest = (max.height - top - 3) / nodes.length;
    const fitting = (max.width - left - top * 0.7) / this.members.length;
    const across = Math.min(fitting, widest, isNamed ? tallest : Infinity);
    const down = isNamed ? across : Math.min(HIGHEST / nodes.length, 12, tallest);
    const [width, height] = [across * this.members.length, down * nodes.length];
    const place = (this.cells = { left, top, across, down });
    const font = across >= LABEL.small ? "small" : "tiny";
    const angle = across >= LABEL.small * Math.SQRT2 ? -45 : -90; // A slant needs wider columns.
    const cells = new Rects();
    this.members.forEach((member, column) => this.addColumn(cells, views, member, column));
    return picture(
      Math.ceil(left + width + top * 0.7 + 4),
      Math.ceil(top + height + 2),
      "Who sees whom",
      rect(left, top, width, height, "seen-alive"),
      cells.draw(),
      this.drawGone(views, place, width),
      isNamed && this.drawGrid(place, width, height),
      isNamed &&
        labelled(nodes, down).map(([row, { short }]) =>
          text(left - 6, top + (row + 0.5) * down + 4, `name ${font}`, fitName(short, labels, 11)),
        ),
      this.members.length <= NAMED &&
        labelled(this.members, across).map(([column, { short }]) => {
          const x = left + (column + 0.5) * across + 3;
          return text(x, top - 6, font, fitName(short, labels, 11), {
            transform: `rotate(${angle} ${x} ${top - 6})`,
          });
        }),
    );
  }

  /** Draw the cells, merging adjacent ones of the same colour: observers mostly agree. */
  addColumn(cells, views, member, column) {
    const { left, top, across, down } = this.cells;
    const right = isGoneAt(member, this.cursor.at) ? " right" : "";
    let begun = 0;
    let before = null;
    const { length } = this.rows;
    const every = Math.max(Math.round(1 / down), 1);
    const stateOf = (row) =>
      this.rows[row] === member ? "self" : views.state(this.rows[row].number, member.number);
    const state = (first) => {
      if (every === 1) return stateOf(first);
      const found = new Set();
      for (let row = first; row < Math.min(first + every, length); row++) found.add(stateOf(row));
      return WORST.find((one) => found.has(one)) ?? "alive";
    };
    for (let row = 0; row < length + every; row += every) {
      const now = row < length ? state(row) : null;
      if (now === before) continue;
      if (before !== null && before !== "alive") {
        const height = (Math.min(row, length) - begun) * down;
        cells.add(
          left + column * across,
          top + begun * down,
          across,
          height,
          `seen-${before}${right}`,
        );
      }
      begun = row;
      before = now;
    }
  }

  /** Draw the rows of observers that are not running. */
  drawGone(views, { left, top, down }, width) {
    return this.rows.flatMap(({ number }, row) =>
      views.gone.has(number)
        ? [rect(left, top + row * down, width, Math.max(down, 0.5), "seen-gone")]
        : [],
    );
  }

  drawGrid({ left, top, across, down }, width, height) {
    return svg(
      "g",
      {},
      Array.from({ length: this.members.length + 1 }, (_, column) =>
        line(left + column * across, top, left + column * across, top + height, "mesh"),
      ),
      Array.from({ length: this.rows.length + 1 }, (_, row) =>
        line(left, top + row * down, left + width, top + row * down, "mesh"),
      ),
    );
  }

  /** Return a text summary of the members that some observer does not see as alive. */
  tell(views) {
    const { rows: nodes, cursor } = this;
    const isSmall = nodes.length <= NAMED;
    const doubted = nodes.filter((node) => {
      const { suspect, failed, left } = views.doubts[node.number];
      return suspect + failed + left > 0 || (isSmall && this.strangers(views, node).length > 0);
    });
    if (!doubted.length) {
      const words = isSmall
        ? "Every node sees every other node as alive."
        : "No member is suspect, failed or left.";
      return [html("li", {}, words)];
    }
    const rows = doubted
      .slice(0, TOLD)
      .map((node) =>
        html(
          "li",
          {},
          html("b", {}, node.short),
          ` (${conditionAt(node, cursor.at)}) is `,
          [
            ...["suspect", "failed", "left"]
              .filter((state) => views.doubts[node.number][state])
              .map((state) => `seen as ${state} by ${this.observers(views, node, state)}`),
            ...(isSmall && this.strangers(views, node).length
              ? [`unknown to ${this.observers(views, node, "none")}`]
              : []),
          ].join("; "),
        ),
      );
    const rest = doubted.length - TOLD;
    return rest > 0 ? [...rows, html("li", {}, `and ${count(rest, "other member")}`)] : rows;
  }

  /** Return tooltip lines for the cell under the pointer. */
  describe({ clientX, clientY }) {
    const box = this.frame.getBoundingClientRect();
    const { left, top, across, down } = this.cells ?? {};
    const member = this.members[Math.floor((clientX - box.left - left) / across)];
    const observer = this.rows[Math.floor((clientY - box.top - top) / down)];
    if (!member || !observer || member === observer) return [];
    const { at } = this.cursor;
    if (isGoneAt(observer, at)) return [`${observer.short} is not running`];
    const state = viewsAt(this.run, at).state(observer.number, member.number);
    const last = this.run.changes.findLast(
      (one) =>
        one.kind === "sees" &&
        one.at <= at &&
        one.observer === observer.number &&
        one.subject === member.number,
    );
    const isSince = last?.state === state;
    const by =
      isSince && (last.accuser ?? null) !== null
        ? `, reported by ${nameOf(this.run, last.accuser)}`
        : "";
    return [
      state === "none"
        ? `${member.short} is missing from ${observer.short}'s member list`
        : `${observer.short} sees ${member.short} as ${state}`,
      ...(isSince ? [`since ${clock(last.at)}${by}`] : []),
    ];
  }

  /** Return the running nodes that could observe a node. */
  others(views, node) {
    return this.run.nodes.filter(
      (other) =>
        other !== node &&
        stateAt(other, this.cursor.at) !== "none" &&
        !views.gone.has(other.number),
    );
  }

  /** Return the observers whose member lists are missing an existing node. */
  strangers(views, node) {
    if (!["running", "paused"].includes(stateAt(node, this.cursor.at))) return [];
    return this.others(views, node).filter(
      ({ number }) => views.state(number, node.number) === "none",
    );
  }

  observers(views, node, state) {
    const others = this.others(views, node);
    const names = others.filter(({ number }) => views.state(number, node.number) === state);
    return names.length === others.length && others.length > 1
      ? `${names.length === 2 ? "both" : `all ${names.length}`} peers`
      : listed(
          names.map(({ short }) => short),
          4,
        );
  }
}
