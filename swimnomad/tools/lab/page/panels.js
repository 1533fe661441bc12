// The report's timeline and matrix, adapted to a running cluster and a fixed-size panel.

import { Cursor } from "./cursor.js";
import { rect } from "./draw.js";
import { Sees } from "./sees.js";
import { Timeline } from "./timeline.js";

const LANE_MIN = 12; // px
const LANE_USUAL = 16; // nodes are collapsed to keep this height
const LANE_MAX = 32;
const COMPACT_LANES = 10;
const AXIS = 26; // px below the lanes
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

/** The timeline of a finished run, compact enough to fit below the settings. */
export class CompactTimeline extends Timeline {
  constructor(run) {
    super(withoutClients(run), new Cursor(run.end));
    this.cursor.at = run.end;
  }

  maxLanes() {
    return COMPACT_LANES;
  }

  laneHeight() {
    return LANE_USUAL;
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
    const [width, height] = [across * this.members.length, down * this.run.nodes.length];
    const boxes = [
      ...this.run.nodes.map(({ name }, row) => [
        `row ${name}`,
        left,
        top + row * down,
        width,
        down,
      ]),
      ...this.members.map(({ name }, column) => {
        return [`column ${name}`, left + column * across, top, across, height];
      }),
    ];
    return boxes
      .filter(([part]) => this.highlights.includes(part))
      .map(([part, ...box]) => rect(...box, "highlighted", { "data-part": part }));
  }
}
