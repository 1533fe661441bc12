// Local health scores: one row for each node whose score ever rose above 0.

import { fitName, html, line, picture, rect, text, textWidth, ticks } from "./draw.js";
import { axisLabel, clock, count } from "./words.js";

const ROW = 17;
const MOST = 10; // rows
const FULL = 7; // maximum score with the default settings

/** Return each node's intervals above 0, worst first: [{ node, worst, sum, parts }]. */
function findIll(run) {
  return run.nodes
    .map((node) => {
      const parts = node.health
        .map(({ at, score }, number) => ({
          from: at,
          to: node.health[number + 1]?.at ?? run.end,
          score,
        }))
        .filter(({ score }) => score > 0);
      return {
        node,
        parts,
        worst: Math.max(0, ...parts.map(({ score }) => score)),
        sum: parts.reduce((sum, { from, to, score }) => sum + score * (to - from), 0),
      };
    })
    .filter(({ parts }) => parts.length)
    .sort((one, other) => other.sum - one.sum);
}

export function drawHealth(run, width) {
  const ill = findIll(run);
  if (!ill.length)
    return [html("p", {}, "Every node's health score stayed at 0, which is healthy.")];
  const shown = ill.slice(0, MOST);
  const names = Math.max(...shown.map(({ node }) => textWidth(node.short, 11)));
  const [left, right] = [Math.min(names + 10, width * 0.35), width - 14];
  const x = (at) => left + (at / run.end) * (right - left);
  const bottom = shown.length * ROW + 4;
  const highest = Math.max(...ill.map(({ worst }) => worst));
  const rest = ill.length - shown.length;
  return [
    html(
      "p",
      { class: "faint" },
      "Lifeguard's local health score. A node whose probes fail raises its score and waits longer " +
        `before it suspects a peer. 0 is healthy; the highest score was ${highest}.` +
        (rest ? ` Not shown: ${count(rest, "node")} with lower scores.` : ""),
    ),
    picture(
      width,
      bottom + 20,
      "Health scores",
      ticks(0, run.end, (right - left) / 80).map((at) => [
        line(x(at), 0, x(at), bottom, "grid"),
        text(Math.min(x(at), right - 8), bottom + 15, "tick", axisLabel(at, 0, run.end)),
      ]),
      shown.map(({ node, parts }, row) => [
        text(left - 6, row * ROW + 12.5, "name small", fitName(node.short, left - 8, 11)),
        line(left, row * ROW + 15.5, right, row * ROW + 15.5, "grid"),
        parts.map((part) => drawScore(part, x, row * ROW)),
      ]),
    ),
  ];
}

/** Draw a score as a bar; higher scores are taller and darker. */
function drawScore({ from, to, score }, x, y) {
  const share = Math.min(score / FULL, 1);
  const width = x(to) - x(from);
  const height = 5 + share * 9;
  const words = `${clock(from)}: ${score}`;
  return [
    rect(x(from), y + 15.5 - height, width, height, "ill", {
      "fill-opacity": 0.45 + share * 0.55,
      "aria-label": words,
    }),
    width > 13 && height > 8 && text(x(from) + 3, y + 14, "small", String(score)),
  ];
}
