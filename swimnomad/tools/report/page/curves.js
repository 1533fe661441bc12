// Charts of a run: failure detection over time, and traffic by message type.

import { html, line, niceEnd, picture, rect, svg, text, textWidth, ticks } from "./draw.js";
import { drawHealth } from "./health.js";
import { visible } from "./record.js";
import { axisLabel, clock, size } from "./words.js";

const HEIGHT = 170;
const LEFT = 52;
const KINDS = [
  "ping",
  "ack",
  "indirect-ping",
  "nack",
  "suspect",
  "alive",
  "dead",
  "user",
  "push-pull",
  "other",
  "app",
];

/** Draw the axes and grid, and return the functions that map values to coordinates. */
function axes(width, xEnd, yEnd, sayX, sayY) {
  const [top, bottom, right] = [10, HEIGHT - 22, width - 14];
  const x = (value) => LEFT + (value / xEnd) * (right - LEFT);
  const y = (value) => bottom - (value / yEnd) * (bottom - top);
  const drawn = [
    [0, 0.5, 1].map((share) => [
      line(LEFT, y(share * yEnd), right, y(share * yEnd), "grid"),
      text(LEFT - 6, y(share * yEnd) + 4, "tick name", sayY(share * yEnd)),
    ]),
    ticks(0, xEnd, (right - LEFT) / 80).map((value) =>
      text(Math.min(x(value), right - 8), bottom + 16, "tick", sayX(value)),
    ),
  ];
  return { x, y, drawn, top, bottom, right };
}

const path = (points, className, words) =>
  svg(
    "path",
    {
      class: className,
      d: points
        .map(([x, y], number) => `${number ? "L" : "M"}${x.toFixed(1)} ${y.toFixed(1)}`)
        .join(""),
    },
    words && svg("title", {}, words),
  );

/** Return a step line. Within one pixel, only the last value is drawn. */
function steps(values, end, { x, y }) {
  const points = [];
  values.forEach(([at, value], number) => {
    const isLast = !values[number + 1] || x(values[number + 1][0]) - x(at) > 0.5;
    if (!isLast) return;
    if (points.length) points.push([x(at), points.at(-1)[1]]);
    points.push([x(at), y(value)]);
  });
  points.push([x(end), points.at(-1)[1]]);
  return points;
}

const sayTime = (end) => (at) => axisLabel(at, 0, end);

// --- detection -----------------------------------------------------------------------------------

function drawDetections(run, width, detection) {
  if (!detection) return null;
  const { text: words, curves, isDetected } = detection;
  if (!curves.length) return [html("p", {}, words)];
  return [
    html("p", { class: "faint" }, words),
    drawSpread(run, width, curves, isDetected ? "" : "doubted"),
  ];
}

function drawSpread(run, width, found, className) {
  const end = niceEnd(Math.max(...found.map(({ after }) => after.at(-1))) * 1.05);
  const others = run.nodes.length - 1;
  const place = axes(width, end, others, sayTime(end), (value) => String(Math.round(value)));
  return picture(
    width,
    HEIGHT,
    "Failure detection",
    place.drawn,
    found.map(({ name, state, from, after }) =>
      path(
        steps([[0, 0], ...after.map((at, number) => [at, number + 1])], end, place),
        `curve ${state} ${className}`,
        `${visible(name)}, ${state} at ${clock(from)}`,
      ),
    ),
  );
}

// --- traffic -------------------------------------------------------------------------------------

/** Merge adjacent entries into at most `most` buckets: [{ from, to, kinds }]. */
function gatherSent(sent, most) {
  const every = Math.ceil(sent.length / most);
  const found = [];
  sent.forEach(({ at, kinds }, number) => {
    if (number % every === 0) found.push({ from: sent[number - 1]?.at ?? 0, to: at, kinds: {} });
    const last = found.at(-1);
    last.to = at;
    for (const [kind, [messages, bytes]] of Object.entries(kinds)) {
      const sum = (last.kinds[KINDS.includes(kind) ? kind : "other"] ??= [0, 0]);
      sum[0] += messages;
      sum[1] += bytes;
    }
  });
  return found.filter(({ from, to }) => to > from);
}

/** Return the maximum value, ignoring a few extreme outliers. */
function usualMost(values) {
  const sorted = [...values].sort((one, other) => other - one);
  const most = Math.max(sorted[0], 1);
  const usual = sorted[Math.ceil(values.length / 50)] ?? most;
  return usual > 0 && most > 3 * usual ? usual * 1.2 : most;
}

function drawTraffic(run, width) {
  const parts = gatherSent(run.sent, Math.max(width / 3, 50));
  if (!parts.length) return null;
  const rate = ({ from, to, kinds }, kind) => (kinds[kind]?.[1] ?? 0) / (to - from);
  const sum = (part) => KINDS.reduce((all, kind) => all + rate(part, kind), 0);
  const end = niceEnd(usualMost(parts.map(sum)));
  const place = axes(width, run.end, end, sayTime(run.end), (value) => `${size(value)}/s`);
  const bars = parts.map((part) => {
    let below = 0;
    return KINDS.map((kind) => {
      const value = Math.min(rate(part, kind), end - below);
      if (value <= 0) return null;
      below += value;
      return rect(
        place.x(part.from),
        place.y(below),
        Math.max(place.x(part.to) - place.x(part.from) - 0.3, 0.5),
        place.y(0) - place.y(value),
        `kind-${kind}`,
      );
    });
  });
  // Label clipped peaks with their value.
  let free = -Infinity;
  const peaks = parts.map((part) => {
    const x = place.x(part.from);
    if (sum(part) <= end * 1.001 || x < free) return null;
    const words = `↑ ${size(sum(part))}/s`;
    const isLast = x + textWidth(words, 11) + 8 > width;
    free = x + textWidth(words, 11) + 12;
    return text(
      isLast ? x - 4 : place.x(part.to) + 3,
      place.top + 8,
      isLast ? "name small" : "small",
      words,
    );
  });
  const totals = KINDS.map((kind) => [
    kind,
    parts.reduce(
      ([messages, bytes], { kinds }) => [
        messages + (kinds[kind]?.[0] ?? 0),
        bytes + (kinds[kind]?.[1] ?? 0),
      ],
      [0, 0],
    ),
  ]);
  return [
    html(
      "p",
      { class: "key" },
      totals
        .filter(([, [messages]]) => messages)
        .map(([kind, sums]) =>
          html(
            "span",
            {},
            html("i", { class: `kind-${kind}` }),
            `${kind} ${sums[0].toLocaleString("en")} (${size(sums[1])})`,
          ),
        ),
    ),
    picture(width, HEIGHT, "Traffic by kind", place.drawn, bars, peaks),
  ];
}

/** Redraw all charts at their current width. */
export class Curves {
  constructor(run, detection) {
    this.run = run;
    this.detection = detection;
    this.element = html("div", { class: "curves" });
  }

  draw() {
    const room = Math.max(this.element.clientWidth, 280);
    const columns = Math.min(Math.max(Math.floor(room / 440), 1), 3);
    const width = Math.floor((room - (columns - 1) * 32) / columns);
    this.element.style.gridTemplateColumns = `repeat(${columns}, minmax(0, 1fr))`;
    const hasSkipped = this.run.result?.skipped?.jumps;
    const parts = [
      ["Detection", (run) => drawDetections(run, width, this.detection)],
      [hasSkipped ? "Traffic, without the skipped time" : "Traffic", drawTraffic],
      ["Health", drawHealth],
    ];
    this.element.replaceChildren(
      ...parts
        .map(([title, draw]) => [title, draw(this.run, width)])
        .filter(([, drawn]) => drawn)
        .map(([title, drawn]) => html("div", {}, html("h3", {}, title), drawn)),
    );
  }
}
