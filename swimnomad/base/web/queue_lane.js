// The deepest gossip queues under the node lanes. `scale` is described in lanes.js.

import { line, niceEnd, svg, text, textWidth } from "./draw.js";
import { lastAt } from "./record.js";

const QUEUES = ["broadcasts", "intents", "events", "updates"];
const TITLE = 18; // px
const PLOT = 48;

const deepest = ({ depths }) => Math.max(...QUEUES.map((name) => depths[name] ?? 0));

export class QueueLane {
  height = TITLE + PLOT + 10;

  /** Return whether a run's queues were deep enough to be worth a chart. */
  static isNeeded(run) {
    return run.queues?.some((sample) => sample.isNotable) ?? false;
  }

  /** The scale fits all `runs`, so that their charts can be compared. */
  constructor(run, runs, scale, top) {
    this.samples = run.queues;
    this.scale = scale;
    this.top = top + TITLE + 2;
    const all = runs.flatMap(({ queues }) => queues);
    this.most = niceEnd(all.reduce((most, one) => Math.max(most, deepest(one)), 1));
    this.names = QUEUES.filter((name) => all.some(({ depths }) => depths[name]));
  }

  y(depth) {
    return this.top + (1 - depth / this.most) * PLOT;
  }

  draw() {
    const { left, right } = this.scale;
    const grid = [this.most, 0].map((depth) => [
      line(left, this.y(depth), right, this.y(depth), "grid"),
      text(left - 8, this.y(depth) + 4, "tick name", depth.toLocaleString("en")),
    ]);
    const curves = this.names.map((name) => this.drawCurve(name));
    return svg("g", { class: "queues" }, this.drawKey(), grid, curves);
  }

  drawKey() {
    let x = this.scale.left;
    const words = [["deepest queue:", "faint"], ...this.names.map((one) => [one, `queue-${one}`])];
    return words.map(([word, className]) => {
      const label = text(x, this.top - 7, `small ${className}`, word);
      x += textWidth(word, 12) + 12;
      return label;
    });
  }

  /** Draw a step line with the greatest depth in each pixel. */
  drawCurve(name) {
    const { from, to, end, x } = this.scale;
    const columns = new Map([[Math.round(x(from)), lastAt(this.samples, from)?.depths[name] ?? 0]]);
    for (const { at, depths } of this.samples) {
      if (at < from || at > to) continue;
      const column = Math.round(x(at));
      columns.set(column, Math.max(columns.get(column) ?? 0, depths[name] ?? 0));
    }
    const last = Math.min(to, end);
    const finalDepth = lastAt(this.samples, last)?.depths[name] ?? 0;
    const steps = [...columns].map(([column, depth]) => `H${column}V${this.y(depth).toFixed(1)}`);
    const ending = `V${this.y(finalDepth).toFixed(1)}H${Math.round(x(last))}`;
    const d = `M${Math.round(x(from))} ${this.y(0)}${steps.join("")}${ending}`;
    return svg("path", { class: `queue-${name}`, d });
  }

  /** Return tooltip lines for the time under the pointer. */
  describe({ at }, clock) {
    const depths = lastAt(this.samples, at)?.depths ?? {};
    const counts = this.names.map((name) => `${(depths[name] ?? 0).toLocaleString("en")} ${name}`);
    return [clock(at), `most queued on one node: ${counts.join(", ")}`];
  }
}
