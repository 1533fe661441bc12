// The lanes that features declare, such as the outages of a ring. They come from
// tools/report/figures.py. `scale` is described in lanes.js.

import { Rects, fit, svg, text, textWidth } from "./draw.js";
import { extent, isInside } from "./lanes.js";
import { visible } from "./record.js";

const ROW = 19; // px
const DESCRIBED_MAX = 8;

export class PeriodLane {
  constructor(lane, scale, top) {
    Object.assign(this, { lane, scale, top });
    this.height = lane.rows * ROW + 4;
  }

  draw() {
    const { lane, scale } = this;
    const rects = new Rects();
    const labels = [];
    const labelEnds = []; // by row, because the periods of the last row may overlap
    for (const period of lane.periods) {
      const { start, row } = period;
      const end = period.end ?? Infinity;
      if (!isInside(scale, start, Math.min(end, scale.end))) continue;
      const [x, width] = extent(scale, start, end);
      const y = this.top + 3 + row * ROW;
      rects.add(x, y, Math.max(width, 2), ROW - 2, lane.is_outage ? "outage" : "degraded");
      const choices = [sentence(period), visible(period.text), period.length];
      const label = choices.find((one) => textWidth(one, 10.5) + 6 <= width);
      if (!label || x < (labelEnds[row] ?? 0)) continue;
      labels.push(text(x + 3, y + 12.5, "calm", label));
      labelEnds[row] = x + textWidth(label, 10.5) + 6;
    }
    const name = text(scale.left - 8, this.top + 16, "name", fit(lane.label, scale.left - 10));
    return svg("g", { class: "lane periods" }, name, rects.draw(), labels);
  }

  /** Return tooltip lines for the periods under the pointer. */
  describe({ at }, clock) {
    const { from, to, left, right } = this.scale;
    const near = (3 * (to - from)) / (right - left);
    return this.lane.periods
      .filter(({ start, end }) => at >= start - near && at <= (end ?? Infinity) + near)
      .slice(0, DESCRIBED_MAX)
      .map((period) => `${clock(period.start)}: ${sentence(period)}`);
  }
}

const sentence = ({ end, text: words, length }) =>
  `${visible(words)} ${end === null ? length : `for ${length}`}`;
