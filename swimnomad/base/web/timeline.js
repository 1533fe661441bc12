// The timeline. Each node has a lane: its actual state below, and its peers' views above.

import { CHECK_OUTCOMES } from "./checks.js";
import { ClientLanes } from "./client_lanes.js";
import { isTargeted } from "./conditions.js";
import { html, line, picture, rect, svg, text, textWidth, ticks, withoutCode } from "./draw.js";
import { drawChecks, drawLeaders, drawNode, drawSteps, groupChecks, placeSteps } from "./lanes.js";
import { PeriodLane } from "./period_lanes.js";
import { QueueLane } from "./queue_lane.js";
import { conditionAt, doubtsAt, lastAt, nameOf } from "./record.js";
import { Tip } from "./tip.js";
import { axisLabel, clock, count, duration, refutation } from "./words.js";

const FEW = 12; // up to this many nodes, all lanes are shown
const MANY = 40; // above this many lanes, they are drawn shorter
const MOST = 2000; // lanes that a browser can draw in a second
const EXTRA = 23; // px; height of the lanes that are not nodes

export class Timeline {
  constructor(run, cursor) {
    this.run = run;
    this.cursor = cursor;
    this.wanted = ""; // the search text
    this.isWhole = null; // whether all nodes are shown; null until the user chooses
    this.frame = html("div", { class: "frame" });
    this.note = html("p", { class: "faint" });
    const tip = new Tip(this.frame, (event) => this.describe(this.place(event)));
    this.toolbar = this.tools();
    this.element = html(
      "div",
      { class: "timeline" },
      this.toolbar,
      this.frame,
      this.note,
      tip.element,
    );
    cursor.moved.push(() => this.placeCursor());
    cursor.zoomed.push(() => this.draw());
    this.listen();
  }

  tools() {
    const { cursor } = this;
    const button = (label, title, act) =>
      html("button", { type: "button", title, "aria-label": title, onclick: act }, label);
    this.search = html("input", {
      type: "search",
      placeholder: "Find a node",
      "aria-label": "Find a node",
      oninput: () => {
        this.wanted = this.search.value.trim().toLowerCase();
        this.draw();
      },
    });
    this.fold = html("button", {
      type: "button",
      onclick: () => {
        this.isWhole = !this.showsAll();
        this.draw();
      },
    });
    return html(
      "p",
      { class: "tools" },
      button("+", "Zoom in", () => cursor.zoomBy(2)),
      button("−", "Zoom out", () => cursor.zoomBy(0.5)),
      button("All", "Show the whole run", () => cursor.showAll()),
      this.search,
      this.fold,
    );
  }

  // --- overridden for live clusters and comparisons ----------------------------------------------

  /** Return the nodes that can have a lane, in the order of the lanes. */
  nodes() {
    return this.run.nodes;
  }

  /** Return whether anything happened to a node, or any peer saw it as not alive. */
  hasStory(node) {
    return (
      node.refutes.length > 0 ||
      node.errors.length > 0 ||
      isTargeted(node) ||
      node.doubts.some(({ suspect, failed, left }) => suspect + failed + left > 0)
    );
  }

  /** Rank a lane: fault targets first, then by how many peers suspected it or marked it failed. */
  weight(node) {
    return node.doubts.reduce(
      (most, { suspect, failed }) => Math.max(most, suspect + 2 * failed),
      isTargeted(node) ? 1e9 : 0,
    );
  }

  /** Return the y coordinate of the first lane, given the placed step labels. */
  lanesTop(steps) {
    return steps.height;
  }

  /** Return the number of peers that can observe a node. */
  observers() {
    return this.run.nodes.length - 1;
  }

  clock(at) {
    return clock(at);
  }

  axisLabel(at, { from, to }) {
    return axisLabel(at, from, to);
  }

  /** Return the margin that shows the final state, since many runs end on their last change. */
  tail(width) {
    return Math.max(width * 0.05, 20);
  }

  /** Return the number of lanes above which the least affected nodes are folded. */
  maxLanes() {
    // Always show fault targets, even if no peer noticed. Reserve lanes for the most affected other
    // nodes, however many targets there are.
    const targets = this.told.filter(isTargeted).length;
    return Math.min(Math.max(MANY, targets + MANY / 2), MOST);
  }

  /** Return the height of a node's lane in px. `this.shown` and `this.top` are set. */
  laneHeight() {
    return this.shown.length > MANY ? 20 : 32;
  }

  /** Return the lanes that the features have declared. */
  periodLanes() {
    return this.run.lanes ?? [];
  }

  /** Return the runs whose queues decide whether they are charted, and at which scale. */
  comparedRuns() {
    return [this.run];
  }

  /** Handle the pointer moving to a point in time. */
  choose(at) {
    this.cursor.moveTo(at);
  }

  // --- drawing -----------------------------------------------------------------------------------

  showsAll() {
    return this.isWhole ?? this.nodes().length <= FEW;
  }

  nodesToShow() {
    const nodes = this.nodes();
    if (this.wanted) {
      return nodes.filter(({ name }) => name.toLowerCase().includes(this.wanted)).slice(0, MOST);
    }
    if (this.showsAll()) return nodes.slice(0, MOST);
    if (!this.told.length) return nodes.slice(0, 5);
    if (this.told.length <= this.maxLanes()) return this.told;
    const weighed = this.told.map((node) => ({ node, weight: this.weight(node) }));
    weighed.sort((one, other) => other.weight - one.weight);
    const most = new Set(weighed.slice(0, this.maxLanes()).map(({ node }) => node));
    return this.told.filter((node) => most.has(node));
  }

  draw() {
    const width = Math.max(this.frame.clientWidth, 280);
    this.told = this.nodes().filter((node) => this.hasStory(node));
    this.shown = this.nodesToShow();
    const scale = (this.scale = this.makeScale(width));
    const steps = placeSteps(this.run.steps, scale);
    this.top = this.lanesTop(steps);
    this.lane = this.laneHeight();
    const others = this.observers();
    const lanes = this.shown.map((node, number) =>
      drawNode(node, others, scale, this.top + number * this.lane, this.lane),
    );
    const below = this.drawBelow(scale, this.top + this.shown.length * this.lane + 4);
    const { bottom } = below;
    this.line = line(0, this.top - 4, 0, bottom, "cursor");
    this.selection = rect(0, this.top - 4, 0, bottom - this.top + 4, "selection");
    this.frame.replaceChildren(
      picture(
        width,
        bottom + 20,
        "Timeline of the run",
        this.drawAxis(scale, bottom),
        drawSteps(steps, bottom),
        lanes,
        below.drawn,
        this.selection,
        this.line,
      ),
    );
    this.select(0, 0);
    this.placeCursor();
    this.tellFolded();
  }

  makeScale(width) {
    const { from, to, end } = this.cursor;
    const names = this.shown.slice(0, 200).map(({ short }) => short);
    const labels = [...names, ...this.periodLanes().map(({ label }) => label), "leader"];
    const widest = Math.max(...labels.map((label) => textWidth(label))) + 14;
    const left = Math.ceil(Math.min(widest, Math.max(width * 0.2, 64)));
    const tail = to >= end ? this.tail(width) : 0;
    const right = width - 6 - tail;
    const x = (at) => left + ((at - from) / (to - from)) * (right - left);
    return { from, to, end, left, right, tail, x };
  }

  /** Draw the lanes below the nodes: leaders, periods, client operations, queues and checks. */
  drawBelow(scale, top) {
    const { run } = this;
    const drawn = [];
    let y = top;
    this.extras = [];
    for (const [region, terms] of run.leaders) {
      drawn.push(drawLeaders(run, region, terms, scale, y + 3));
      this.extras.push({ y, terms });
      y += EXTRA;
    }
    const add = (chart) => {
      drawn.push(chart.draw());
      this.extras.push({ y, chart });
      y += chart.height;
    };
    for (const lane of this.periodLanes()) add(new PeriodLane(lane, scale, y));
    if (run.operations?.length) add(new ClientLanes(run, scale, y));
    const runs = this.comparedRuns();
    if (runs.some(QueueLane.isNeeded)) add(new QueueLane(run, runs, scale, y));
    if (run.checks.length) {
      const groups = groupChecks(run.checks, scale);
      drawn.push(drawChecks(groups, scale, y + 3));
      this.extras.push({ y, groups });
      y += EXTRA;
    }
    return { drawn, bottom: y };
  }

  drawAxis(scale, bottom) {
    const places = ticks(scale.from, scale.to, (scale.right - scale.left) / 80);
    return svg(
      "g",
      { class: "axis" },
      places.map((at) => {
        const label = this.axisLabel(at, scale);
        // Position it so that it is not clipped.
        const last = scale.right + 6 + scale.tail - textWidth(label, 11) / 2;
        return [
          line(scale.x(at), this.top - 4, scale.x(at), bottom, "grid"),
          text(Math.min(scale.x(at), last), bottom + 14, "tick", label),
        ];
      }),
      scale.tail > 0 && line(scale.right, this.top - 4, scale.right, bottom, "end"),
      scale.tail > 40 && text(scale.right + scale.tail / 2 + 4, bottom + 14, "tick", "end"),
    );
  }

  placeCursor() {
    const { at, from, to } = this.cursor;
    const x = this.scale.x(Math.min(Math.max(at, from), to)).toFixed(1);
    this.line.setAttribute("x1", x);
    this.line.setAttribute("x2", x);
  }

  tellFolded() {
    const { length } = this.nodes();
    const folded = length - this.shown.length;
    this.search.hidden = length <= FEW;
    this.fold.hidden = length <= FEW || Boolean(this.wanted) || (!folded && !this.showsAll());
    this.fold.textContent = this.showsAll() ? "Collapse quiet nodes" : `Show all ${length} nodes`;
    this.note.textContent = folded ? this.whyFolded(folded) : "";
  }

  whyFolded(folded) {
    const nodes = count(this.shown.length, "node");
    if (this.wanted) return `${nodes} found.`;
    if (this.showsAll()) return `Showing the first ${nodes}. Search for others by name.`;
    const kind = this.told.length > this.shown.length ? "less affected node" : "quiet node";
    return `${count(folded, kind)} ${folded === 1 ? "is" : "are"} collapsed.`;
  }

  // --- pointer input -----------------------------------------------------------------------------

  listen() {
    const { frame, cursor } = this;
    let begun = null;
    frame.addEventListener("pointerdown", (event) => {
      if (event.button === 0) begun = this.place(event);
    });
    frame.addEventListener("pointermove", (event) => {
      if (begun) this.select(begun.x, this.place(event).x);
    });
    frame.addEventListener("pointerup", (event) => {
      const place = this.place(event);
      if (!begun) return;
      const [from, to] = [begun.at, place.at].sort((one, other) => one - other);
      if (Math.abs(place.x - begun.x) > 5) cursor.zoomTo(from, to);
      else this.choose(place.at);
      begun = null;
      this.select(0, 0);
    });
    for (const ending of ["pointerleave", "pointercancel"]) {
      frame.addEventListener(ending, () => {
        begun = null;
        this.select(0, 0);
      });
    }
    frame.addEventListener("dblclick", () => cursor.showAll());
    frame.addEventListener(
      "wheel",
      (event) => {
        if (!event.ctrlKey && !event.metaKey) return; // Let the page scroll.
        event.preventDefault();
        cursor.zoomBy(event.deltaY < 0 ? 1.25 : 0.8, this.place(event).at);
      },
      { passive: false },
    );
  }

  place(event) {
    const box = this.frame.getBoundingClientRect();
    const { from, to, left, right } = this.scale;
    const x = Math.min(Math.max(event.clientX - box.left, left), right);
    return {
      x,
      y: event.clientY - box.top,
      at: from + ((x - left) / (right - left)) * (to - from),
    };
  }

  select(one, other) {
    this.selection.setAttribute("x", Math.min(one, other));
    this.selection.setAttribute("width", Math.abs(one - other));
  }

  /** Return tooltip lines for a position in the chart. */
  describe({ x, y, at }) {
    const node = this.shown[Math.floor((y - this.top) / this.lane)];
    if (y < this.top) return this.describeSteps(at);
    if (node) return this.describeNode(node, at);
    const extra = this.extras.findLast((one) => y >= one.y);
    if (extra?.chart) return extra.chart.describe({ x, y, at }, (time) => this.clock(time));
    if (extra?.terms) {
      const term = lastAt(extra.terms, at, "from");
      const leader =
        term && term.state !== null
          ? `${nameOf(this.run, term.state)} is the leader${term.term ? `, term ${term.term}` : ""}`
          : "no leader";
      return [this.clock(at), leader];
    }
    const group = extra?.groups?.find((one) => Math.abs(one.x - x) < 16);
    return (group?.checks ?? []).map(
      ({ name, outcome, measured }) =>
        `${CHECK_OUTCOMES[outcome].mark} ${name}: ${withoutCode(measured)}`,
    );
  }

  describeSteps(at) {
    const near = (4 * (this.scale.to - this.scale.from)) / (this.scale.right - this.scale.left);
    const found = this.run.steps.filter(
      (step) => at >= step.at - near && at <= Math.max(step.end ?? 0, step.at + near),
    );
    return found.slice(0, 12).map((step) => `${this.clock(step.at)}: ${step.text}`);
  }

  describeNode(node, at) {
    const { suspect, failed, left } = doubtsAt(node, at);
    const others = this.run.nodes.length - 1;
    const views = Object.entries({ suspect, failed, left })
      .filter(([, number]) => number)
      .map(([state, number]) => `${number} of ${others} peers see it as ${state}`);
    const health = lastAt(node.health, at)?.score ?? 0;
    const near = (5 * (this.scale.to - this.scale.from)) / (this.scale.right - this.scale.left);
    const marks = node.refutes
      .filter((one) => Math.abs(one.at - at) < near)
      .map(
        (one) =>
          `${clock(one.at)}: ${refutation(one, nameOf(this.run, one.accuser))}` +
          `${one.left ? `, with ${duration(one.left)} left` : ""}`,
      );
    const faults = node.faults
      .filter((step) => at >= step.at - near && at <= step.end + near)
      .slice(-4)
      .map((step) => `${clock(step.at)}: ${step.text}`);
    const errors = node.errors.filter((one) => Math.abs(one.at - at) < near).map((one) => one.text);
    return [
      `${node.short} at ${clock(at)}: ${conditionAt(node, at)}`,
      ...faults,
      ...(views.length ? views : ["no peer suspects it"]),
      ...(health ? [`local health score ${health}`] : []),
      ...marks,
      ...errors,
    ];
  }
}
