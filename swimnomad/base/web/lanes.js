// The contents of the timeline's lanes. A scale maps times to x coordinates:
// { from, to, end, left, right, tail, x(at) }.

import { CHECK_OUTCOMES, worstChecks } from "./checks.js";
import { faultIntervals } from "./conditions.js";
import { Rects, fit, fitName, line, rect, svg, text, textWidth } from "./draw.js";
import { isGoneAt, nameOf, visible } from "./record.js";
import { duration } from "./words.js";

const STEP_ROW = 15;
const STEP_ROWS_MAX = 6;
const STEP_LINES_MAX = 16; // with more steps in view, their lines would obscure the lanes
const DOUBTS = ["failed", "suspect", "left"]; // from the bottom up
const RUNNING = 3; // px: thickness of the line of a running node
const STRIP = { labelled: 11, thin: 6 }; // px: thickness of a fault on a tall and on a short lane
const LABELLED_MIN = 28; // px: height of the shortest lane with labels

export const isInside = (scale, from, to) => to >= scale.from && from <= scale.to;

/** Return the visible part of an interval in px: [x, width]. An open one fills the tail. */
export function extent(scale, from, to) {
  const begin = scale.x(Math.max(from, scale.from));
  const isLast = to >= scale.end && scale.to >= scale.end;
  return [begin, (isLast ? scale.right + scale.tail : scale.x(Math.min(to, scale.to))) - begin];
}

// --- steps ---------------------------------------------------------------------------------------

/** Assign each step label to a row so that no labels overlap. A burst shares one label. */
export function placeSteps(steps, scale) {
  const ends = []; // right edge of the last label in each row
  const labels = [];
  const latest = new Map(); // the last label that is shown with each text
  for (const step of steps) {
    const to = step.end ?? step.at;
    if (!isInside(scale, step.at, to)) continue;
    const words = fit(step.text || step.word, Math.min(scale.right - scale.left - 12, 420), 11);
    const width = textWidth(words, 11) + 14;
    const [begin, length] = extent(scale, step.at, to);
    const x = Math.max(Math.min(begin, scale.right - width), scale.left);
    const same = latest.get(words);
    if (same && x < same.x + width) {
      ends[same.row] = Math.max(ends[same.row], begin + length);
      labels.push({ step, row: same.row, x, words: "", begin, length });
      continue;
    }
    let row = ends.findIndex((end) => end <= x);
    if (row < 0) row = Math.min(ends.length, STEP_ROWS_MAX);
    if (row < STEP_ROWS_MAX) {
      ends[row] = Math.max(x + width, begin + length);
      latest.set(words, { row, x });
    }
    labels.push({ step, row, x, words, begin, length });
  }
  return { labels, height: Math.max(ends.length, 1) * STEP_ROW + 8 };
}

export function drawSteps({ labels, height }, bottom) {
  return labels.map(({ step, row, x, words, begin, length }) => {
    const isLabelled = row < STEP_ROWS_MAX;
    const top = isLabelled ? 4 + row * STEP_ROW : height - 4;
    // Other faults are drawn on the lanes of their targets; this one also hits collapsed nodes.
    const bandHeight = step.isClusterWide || step.word === "silence" ? bottom - top : STEP_ROW - 1;
    const lineTop = words === "" ? top + STEP_ROW - 2 : top; // It must not cross the shared label.
    const lineEnd = labels.length > STEP_LINES_MAX ? top + STEP_ROW : bottom;
    return svg(
      "g",
      { class: "step" },
      step.end !== null && rect(begin, top, length, bandHeight, "band"),
      line(begin, lineTop, begin, lineEnd, "since"),
      isLabelled && words !== "" && text(x + 4, top + 11, "", words),
    );
  });
}

// --- a node --------------------------------------------------------------------------------------

export function drawNode(node, others, scale, y, height) {
  const thickness = height >= LABELLED_MIN ? STRIP.labelled : STRIP.thin;
  const base = y + height - thickness - 1;
  const room = height - thickness - 4;
  return svg(
    "g",
    { class: "lane" },
    text(scale.left - 8, base + 5, "name", fitName(node.short, scale.left - 10)),
    drawConditions(node, scale, base, thickness),
    node.refutes.filter(({ left }) => left).map((one) => drawMargin(node, one, scale, y + 2, room)),
    drawDoubts(node, others, scale, base - 1, room),
    node.refutes
      .filter(({ at }) => isInside(scale, at, at))
      .map(({ at }) =>
        svg("path", { class: "refutes", d: `M${scale.x(at).toFixed(1)} ${y + 2}l5 9h-10z` }),
      ),
    node.flaps
      .filter((at) => isInside(scale, at, at))
      .map((at) => svg("circle", { class: "flap", cx: scale.x(at).toFixed(1), cy: y + 6, r: 4.5 })),
    node.errors
      .filter(({ at }) => isInside(scale, at, at))
      .map(({ at }) => text(scale.x(at), base, "error", "!")),
  );
}

/** Draw the time left at a refutation as a dashed line, with a label if it fits. */
function drawMargin(node, { at, left }, scale, y, height) {
  const isDoubted = ({ suspect, failed, left: gone }) => suspect + failed + gone > 0;
  const calm = node.doubts.find((one) => one.at >= at && !isDoubted(one))?.at ?? at;
  const next = node.doubts.find((one) => one.at > calm && isDoubted(one))?.at ?? Infinity;
  const until = Math.min(at + left, next);
  if (!isInside(scale, at, until)) return [];
  const [x, width] = extent(scale, at, until);
  const words = `${duration(left)} left`;
  const place = textWidth(words, 11) + 12 < width ? x + 8 : x + width + 5;
  const end = place + textWidth(words, 11) + 4;
  return [
    rect(x, y + 1, width, height - 2, "margin"),
    end < Math.min(scale.x(next), scale.right + scale.tail) &&
      text(place, y + height / 2 + 4, "small", words),
  ];
}

/** Draw a node's lower line. Later layers cover earlier ones: a dead process hides its faults. */
function drawConditions(node, scale, y, thickness) {
  const states = (isWanted) => node.states.filter(({ state }) => isWanted(state));
  const layers = [
    states((state) => state === "running").map((one) => ({ ...one, looks: ["running"] })),
    node.recoveries.map((one) => ({
      ...one,
      looks: ["recovering"],
      labels: [`recovered in ${duration(one.to - one.from)}`, duration(one.to - one.from)],
    })),
    faultIntervals(node).map(({ from, to, faults }) => ({
      from,
      to,
      looks: [...new Set(faults.map(({ look }) => look))],
      labels: [faults.map(({ label }) => label).join(" + ")],
    })),
    states((state) => state !== "running").map((one) => ({
      ...one,
      looks: [one.state],
      labels: [one.state],
    })),
  ];
  return [
    layers.map((layer) => drawStrips(layer, scale, y, thickness)),
    node.faults
      .filter(({ at, end }) => at === end && isInside(scale, at, at))
      .map(({ at }) =>
        svg("path", { class: "instant", d: `M${scale.x(at).toFixed(1)} ${y - 3}l5 6l-5 6l-5 -6z` }),
      ),
  ];
}

/** Draw intervals with one stripe for each of their `looks`, and the first label that fits. */
function drawStrips(intervals, scale, y, thickness) {
  const rects = new Rects();
  const texts = [];
  for (const { from, to, looks, labels } of intervals) {
    if (!isInside(scale, from, to)) continue;
    const [x, width] = extent(scale, from, to);
    const height = (labels ? thickness : RUNNING) / looks.length;
    looks.forEach((look, row) => {
      rects.add(x, y + row * height, Math.max(width, labels ? 2 : 0), height, `is-${look}`);
    });
    if (thickness < STRIP.labelled || width < 20) continue;
    const label = labels?.find((one) => textWidth(one, 10) + 6 < width);
    if (label) texts.push(text(x + 3, y + 9, `condition on-${looks[0]}`, label));
  }
  return [rects.draw(), texts];
}

/** Draw how many peers see the node as not alive. Each pixel shows its worst value. */
function drawDoubts(node, others, scale, bottom, room) {
  const rects = new Rects();
  const texts = [];
  let open = null;
  const draw = () => open && texts.push(...stack(rects, open, others, bottom, room));
  node.doubts.forEach((doubt, number) => {
    const to = node.doubts[number + 1]?.at ?? scale.end;
    if (!isInside(scale, doubt.at, to)) return;
    const [x, width] = extent(scale, doubt.at, to);
    if (open && x + width - open.x < 1) {
      for (const kind of DOUBTS) open[kind] = Math.max(open[kind], doubt[kind]);
      open.width = x + width - open.x;
      return;
    }
    draw();
    open = { ...doubt, x, width, isRight: isGoneAt(node, doubt.at) };
  });
  draw();
  return [rects.draw(), texts];
}

/** Add the peers' views during an interval; return a label for it if one fits. */
function stack(rects, doubt, others, bottom, room) {
  const texts = [];
  let y = bottom;
  for (const kind of DOUBTS) {
    if (!doubt[kind]) continue;
    const height = Math.max(room * Math.min(doubt[kind] / others, 1), 2);
    y -= height;
    rects.add(doubt.x, y, doubt.width, height, `seen-${kind}${doubt.isRight ? " right" : ""}`);
    const words = others > 1 ? `${doubt[kind]} ${kind}` : kind;
    if (height >= 12 && doubt.width > textWidth(words, 10.5) + 8) {
      const look = doubt.isRight ? "calm" : `on on-${kind}`;
      texts.push(text(doubt.x + 4, y + height / 2 + 4, look, words));
    }
  }
  return texts;
}

// --- leaders and checks --------------------------------------------------------------------------

export function drawLeaders(run, region, terms, scale, y) {
  const label = run.leaders.size > 1 ? `leader ${region}`.trim() : "leader";
  const gaps = leaderlessIn(run, region, terms).filter(({ from, to }) => isInside(scale, from, to));
  return svg(
    "g",
    { class: "lane" },
    text(scale.left - 8, y + 13, "name", fit(label, scale.left - 10)),
    terms
      .filter(({ from, to, state }) => state !== null && isInside(scale, from, to))
      .map((term, number) => {
        return drawTerm(run, term, gaps, scale, y, number % 2 ? "leads other" : "leads");
      }),
    gaps.map((gap) => drawLeaderless(gap, scale, y)),
  );
}

/** Return the parts of a term in which its leader was paused, and so served no request. */
const pausesIn = (run, { from, to, state }) =>
  (run.nodes[state]?.states ?? [])
    .filter((one) => one.state === "paused" && one.from < to && one.to > from)
    .map((one) => ({ from: Math.max(one.from, from), to: Math.min(one.to, to) }));

/**
 * Return a region's periods without a leader: [{ from, to, length }]. Only a result knows their
 * lengths, because a paused or partitioned leader still claims to lead.
 */
function leaderlessIn(run, region, terms) {
  if (!run.leaderless) {
    return terms
      .flatMap((term) => (term.state === null ? [term] : pausesIn(run, term)))
      .map(({ from, to }) => ({ from, to, length: run.isOwnView ? to - from : Infinity }));
  }
  return run.leaderless
    .filter((period) => run.leaders.size === 1 || visible(period.region) === region)
    .map(({ start_s: from, length_s: length, is_lower_bound: isOngoing }) =>
      isOngoing ? { from, to: Infinity, length: Infinity } : { from, to: from + length, length },
    );
}

function drawTerm(run, { from, to, state, term }, gaps, scale, y, look) {
  const [x, width] = extent(scale, from, to);
  const name = nameOf(run, state);
  const gap = gaps.find((one) => one.from >= from && one.from < to);
  const room = (gap ? extent(scale, from, gap.from)[1] : width) - 7;
  const names = [name, name.replace(/\.[^.]*$/, "")]; // A short term has no room for the region.
  const labels = term ? [`${name}, term ${term}`, `${name} (${term})`, ...names, `${term}`] : names;
  const label = labels.find((one) => textWidth(one, 10.5) <= room);
  return [
    rect(x, y, Math.max(width - 1, 1), 17, look),
    label ? text(x + 4, y + 12.5, "on", label) : null,
  ];
}

function drawLeaderless({ from, to, length }, scale, y) {
  const [x, width] = extent(scale, from, to);
  const labels = Number.isFinite(length)
    ? [`no leader for ${duration(length)}`, "no leader", duration(length)]
    : ["no leader"];
  const label = labels.find((one) => textWidth(one, 10.5) + 6 <= width);
  return [rect(x, y, width, 17, "leaderless"), label ? text(x + 3, y + 12.5, "calm", label) : null];
}

/** Draw each check at the time it was decided. Simultaneous checks share a marker. */
export function groupChecks(checks, scale) {
  const groups = [];
  const seen = checks.filter(({ at }) => isInside(scale, at, at));
  for (const check of [...seen].sort((one, other) => one.at - other.at)) {
    const x = scale.x(check.at);
    if (groups.length && x - groups.at(-1).x < 26) groups.at(-1).checks.push(check);
    else groups.push({ x, checks: [check] });
  }
  return groups;
}

export function drawChecks(groups, scale, y) {
  return svg(
    "g",
    { class: "lane" },
    text(scale.left - 8, y + 13, "name", "checks"),
    groups.map(({ x, checks }) => {
      const worst = worstChecks(checks);
      const { mark, look } = CHECK_OUTCOMES[worst[0].outcome];
      const words = `${mark}${worst.length > 1 ? worst.length : ""}`;
      return text(Math.min(x, scale.right - 12), y + 13, `check ${look}`, words);
    }),
  );
}
