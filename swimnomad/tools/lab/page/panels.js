// The report's timeline and matrix, adapted to a running cluster and a fixed-size panel.

import { Cursor } from "./cursor.js";
import { html, rect, svg } from "./draw.js";
import { placeSteps } from "./lanes.js";
import { newNode } from "./record.js";
import { Sees } from "./sees.js";
import { Timeline } from "./timeline.js";

const LANE_MIN = 12; // px
const LANE_USUAL = 16; // nodes are collapsed to keep this height
const LANE_MAX = 32;
const COMPACT_LANES = 10;
const AXIS = 26; // px below the lanes
const AXIS_LABELS = 20; // px at the bottom of the chart; lab.css has the same number
const STEP_LABELS = 38; // px for two rows of step labels above the lanes

/** The charts of client operations would leave no space for the nodes. */
const withoutClients = (run) => ({ ...run, operations: [] });

/** A timeline that grows with the run. A click rewinds to that time. */
export class LiveTimeline extends Timeline {
  constructor(world, rewind) {
    super(world.run, world.cursor);
    this.world = world;
    this.rewind = rewind;
  }

  /** Draw twice if the first attempt shows that the other rows need a different height. */
  draw() {
    this.run = withoutClients(this.world.run);
    const assumed = this.overhead;
    super.draw();
    const height = Number(this.frame.firstChild.getAttribute("height"));
    this.overhead = height - this.shown.length * this.lane;
    if (this.overhead !== assumed) super.draw();
    if (this.frame.scrollHeight > this.frame.clientHeight) this.pinAxis();
  }

  /** Keep the axis in view while the lanes scroll. */
  pinAxis() {
    const chart = this.frame.firstChild;
    const { width, height } = chart.viewBox.baseVal;
    const viewBox = `0 ${height - AXIS_LABELS} ${width} ${AXIS_LABELS}`;
    const look = { viewBox, width, height: AXIS_LABELS, class: "pinned-axis" };
    this.frame.append(svg("svg", look, [...chart.querySelectorAll(".axis text")]));
  }

  /** A cluster that is too small to have collapsed nodes needs no space for the note on them. */
  tellFolded() {
    super.tellFolded();
    this.note.hidden = this.search.hidden;
  }

  /** Redraw, unless the user is dragging out a range. */
  refresh() {
    if (!this.frame.matches(":active")) this.draw();
  }

  /** Return the height in px that is left for the lanes of nodes. */
  laneSpace() {
    return this.frame.clientHeight - 1 - (this.overhead ?? AXIS + STEP_LABELS);
  }

  showsAll() {
    return this.isWhole ?? (super.showsAll() || this.run.nodes.length <= this.maxLanes());
  }

  maxLanes() {
    return Math.max(Math.floor(this.laneSpace() / LANE_USUAL), 5);
  }

  laneHeight() {
    const fitting = Math.floor(this.laneSpace() / Math.max(this.shown.length, 1));
    return Math.min(Math.max(fitting, LANE_MIN), LANE_MAX);
  }

  tail() {
    return 0;
  }

  choose(at) {
    this.rewind(at);
  }
}

/** The timelines of two runs side by side, with the same rows and one set of controls. */
export class Comparison {
  constructor(runs, titles) {
    const cursor = new Cursor(runs[0].end);
    cursor.at = cursor.end;
    this.timelines = runs.map((run) => new ComparedTimeline(run, runs, cursor));
    const [first, second] = this.timelines;
    first.follower = second;
    second.toolbar.remove();
    const columns = this.timelines.map(({ element }, column) =>
      html("div", {}, html("h3", {}, titles[column]), element),
    );
    this.element = [first.toolbar, html("div", { class: "pair" }, columns)];
  }

  draw() {
    this.timelines[0].draw();
  }
}

/** A compact timeline that selects its lanes by what happened in any of several runs. */
class ComparedTimeline extends Timeline {
  constructor(run, runs, cursor) {
    super(withoutClients(run), cursor);
    this.runs = runs;
    this.follower = null; // the timeline that this one's controls also apply to
  }

  /** Return the nodes of all runs. One that this run lacks gets an empty lane. */
  nodes() {
    const own = new Map(this.run.nodes.map((node) => [node.name, node]));
    return [...this.namesakes].map(
      ([name, [{ short, region }]]) => own.get(name) ?? { ...newNode(-1, name, region, 0), short },
    );
  }

  hasStory({ name }) {
    return this.namesakes.get(name).some((node) => super.hasStory(node));
  }

  weight({ name }) {
    return Math.max(...this.namesakes.get(name).map((node) => super.weight(node)));
  }

  /** Return the lanes of all runs, each with the same height in both timelines. */
  periodLanes() {
    const all = this.runs.flatMap(({ lanes }) => lanes);
    return [...Map.groupBy(all, ({ label }) => label)].map(([label, namesakes]) => ({
      ...(this.run.lanes.find((lane) => lane.label === label) ?? { label, periods: [] }),
      rows: Math.max(...namesakes.map(({ rows }) => rows)),
    }));
  }

  comparedRuns() {
    return this.runs;
  }

  lanesTop() {
    return Math.max(...this.runs.map(({ steps }) => placeSteps(steps, this.scale).height));
  }

  maxLanes() {
    return COMPACT_LANES;
  }

  laneHeight() {
    return LANE_USUAL;
  }

  draw() {
    this.namesakes = new Map(); // each node in all runs that have it, by name
    for (const node of this.runs.flatMap(({ nodes }) => nodes)) {
      this.namesakes.set(node.name, [...(this.namesakes.get(node.name) ?? []), node]);
    }
    super.draw();
    if (!this.follower) return;
    Object.assign(this.follower, { wanted: this.wanted, isWhole: this.isWhole }).draw();
  }
}

/** The "who sees whom" matrix. A lesson can outline the row or the column of a node. */
export class LiveMatrix extends Sees {
  constructor(world) {
    super(world.run, world.cursor);
    this.world = world;
    this.highlights = []; // `row NAME` and `column NAME`
  }

  maxSize() {
    const { clientWidth, clientHeight } = this.frame.parentElement;
    return { width: clientWidth - 6, height: clientHeight };
  }

  draw() {
    this.run = this.world.run;
    this.frame.replaceChildren();
    super.draw();
    if (!this.members.length) return;
    this.frame.firstChild.append(...this.drawHighlights());
  }

  drawHighlights() {
    const { left, top, across, down } = this.cells;
    const [width, height] = [across * this.members.length, down * this.rows.length];
    const boxes = [
      ...this.rows.map(({ name }, row) => [`row ${name}`, left, top + row * down, width, down]),
      ...this.members.map(({ name }, column) => {
        return [`column ${name}`, left + column * across, top, across, height];
      }),
    ];
    return boxes
      .filter(([part]) => this.highlights.includes(part))
      .map(([part, ...box]) => rect(...box, "highlighted", { "data-part": part }));
  }
}
