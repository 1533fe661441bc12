// Client operations under the node lanes: the latency of each one, and the throughput.
// `scale` is described in lanes.js.

import { Rects, line, niceEnd, round, svg, text, ticks } from "./draw.js";
import { nameOf } from "./record.js";
import { count, duration } from "./words.js";

export const OUTCOMES = ["ok", "failed", "indeterminate"];
const TITLE = 18; // px
const LATENCY_HEIGHT = 84;
const RATE_HEIGHT = 36;
const FASTEST = 1e-4; // s; a logarithmic axis cannot show 0

export class ClientLanes {
  height = 2 * TITLE + LATENCY_HEIGHT + RATE_HEIGHT + 12;

  constructor(run, scale, top) {
    this.run = run;
    this.scale = scale;
    this.top = top + TITLE + 2;
    this.rateTop = this.top + LATENCY_HEIGHT + TITLE + 6;
    const powers = run.operations.map((one) => Math.log10(Math.max(one.latency, FASTEST)));
    this.low = Math.floor(powers.reduce((least, one) => Math.min(least, one)));
    this.high = Math.ceil(powers.reduce((most, one) => Math.max(most, one), this.low + 1));
    this.shown = run.operations.filter(({ at }) => at >= scale.from && at <= scale.to);
    this.buckets = this.countCompletions();
  }

  y(seconds) {
    const power = Math.log10(Math.max(seconds, FASTEST));
    return this.top + ((this.high - power) / (this.high - this.low)) * LATENCY_HEIGHT;
  }

  /** Count the completed operations of each outcome in equal, round intervals. */
  countCompletions() {
    const { from, to, left, right } = this.scale;
    const [first, second] = ticks(from, to, (right - left) / 12);
    const step = Math.max(second - first, 0.1);
    const buckets = new Map();
    for (const { end, outcome } of this.run.operations) {
      if (end < from - step || end > to + step) continue;
      const index = Math.floor(end / step);
      if (!buckets.has(index)) {
        const counts = Object.fromEntries(OUTCOMES.map((one) => [one, 0]));
        buckets.set(index, { from: index * step, to: (index + 1) * step, total: 0, ...counts });
      }
      buckets.get(index)[outcome]++;
      buckets.get(index).total++;
    }
    return [...buckets.values()].filter((one) => one.to > from && one.from < to);
  }

  draw() {
    return svg("g", { class: "clients" }, this.drawLatencies(), this.drawRates());
  }

  drawLatencies() {
    const { left, right } = this.scale;
    const stride = this.high - this.low > 5 ? 2 : 1;
    const grid = [];
    for (let power = this.high; power >= this.low; power -= stride) {
      grid.push(this.gridLine(this.y(10 ** power), duration(10 ** power)));
    }
    // A Set draws operations that share a pixel only once.
    const shapes = new Map(OUTCOMES.map((outcome) => [outcome, new Set()]));
    for (const { at, action, outcome, latency: seconds } of this.shown) {
      const [x, y] = [Math.round(this.scale.x(at)), Math.round(this.y(seconds))];
      const shape = action === "write" ? `M${x - 2} ${y - 2}h4v4h-4z` : `M${x} ${y - 3}l3 5h-6z`;
      shapes.get(outcome).add(shape);
    }
    const title = right - left > 320 ? "client latency (■ write, ▲ read)" : "client latency";
    return [
      text(left, this.top - 7, "small faint", title),
      grid,
      [...shapes].map(([outcome, parts]) =>
        svg("path", { class: `op-${outcome}`, d: [...parts].join("") }),
      ),
    ];
  }

  drawRates() {
    const { scale, buckets } = this;
    const rates = buckets.map(({ from, to, total }) => total / (to - from));
    const most = niceEnd(Math.max(...rates, 1));
    const bottom = this.rateTop + RATE_HEIGHT;
    const bars = new Rects();
    for (const bucket of buckets) {
      const x = scale.x(Math.max(bucket.from, scale.from));
      const width = scale.x(Math.min(bucket.to, scale.to)) - x - 1;
      let y = bottom;
      for (const outcome of OUTCOMES.filter((one) => bucket[one])) {
        const height = (bucket[outcome] / (bucket.to - bucket.from) / most) * RATE_HEIGHT;
        y -= height;
        bars.add(x, y, width, height, `op-${outcome}`);
      }
    }
    return [
      text(scale.left, this.rateTop - 6, "small faint", "completed operations"),
      this.gridLine(this.rateTop, `${round(most)}/s`),
      this.gridLine(bottom, "0"),
      bars.draw(),
    ];
  }

  gridLine(y, label) {
    const { left, right } = this.scale;
    return [line(left, y, right, y, "grid"), text(left - 8, y + 4, "tick name", label)];
  }

  /** Return tooltip lines for the operations or the bar under the pointer. */
  describe({ x, y, at }, clock) {
    if (y > this.rateTop - TITLE) {
      const bucket = this.buckets.find(({ from, to }) => at >= from && at < to);
      if (!bucket) return [clock(at), "no operation completed"];
      const counts = OUTCOMES.map((outcome) => `${bucket[outcome]} ${outcome}`).join(", ");
      return [`${clock(bucket.from)} to ${clock(bucket.to)}`, counts];
    }
    const near = this.shown.filter(
      (one) => Math.hypot(this.scale.x(one.at) - x, this.y(one.latency) - y) < 6,
    );
    const lines = near
      .slice(0, 6)
      .map(
        (one) =>
          `${clock(one.at)}: ${one.action} at ${nameOf(this.run, one.server)}, ` +
          `${one.outcome} after ${duration(one.latency)}`,
      );
    return near.length > 6 ? [...lines, `and ${count(near.length - 6, "other")}`] : lines;
  }
}
