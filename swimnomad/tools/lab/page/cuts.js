// The links that are cut, as crossed-out arrows between the groups of the ring.

import { html, svg } from "./draw.js";
import { visible } from "./record.js";

const HEAD = 9; // px; length of an arrowhead
const CROSS = 5; // px; half the width of a cross
const INSET = 8; // px between a group's nodes and its bracket

/** Return a ring's cuts, except those that the walls of a split ring already show. */
const withoutWalls = ({ cuts, isSplit }) =>
  cuts.filter(({ source, target }) => !isSplit || source === target);

/** Return a list item that names each cut, for the legend. */
export const listCuts = (ring) =>
  withoutWalls(ring).map(({ text }) => html("li", {}, visible(text)));

/** Return an element for each cut of a ring with the centre `x`, `y`. */
export function drawCuts(ring, x, y) {
  const { groups, places, size } = ring;
  if (groups.flat().some((number) => !places[number])) return []; // A new node is not drawn yet.
  const radius = Math.max(ring.radius - size - INSET, 1);
  const at = (angle) => [x + radius * Math.cos(angle), y + radius * Math.sin(angle)];
  const margin = (0.7 * size) / ring.radius;
  const spans = groups.map((group) => [
    places[group[0]].angle - margin,
    places[group.at(-1)].angle + margin,
  ]);
  const bracket = ([from, to]) =>
    `M${at(from)}A${radius} ${radius} 0 ${Number(to - from > Math.PI)} 1 ${at(to)}`;
  const middle = ([from, to]) => at((from + to) / 2);
  return withoutWalls(ring).map((cut) => {
    const [from, to] = [spans[cut.source], spans[cut.target]];
    const words = visible(cut.text);
    return svg(
      "g",
      { class: "cut", role: "img", "aria-label": words },
      svg("title", {}, words),
      svg("path", { d: bracket(from) + bracket(to) }),
      from === to ? cross(middle(from)) : arrow(middle(from), middle(to), cut.is_one_way),
    );
  });
}

function arrow(start, end, isOneWay) {
  const heads = head(start, end) + (isOneWay ? "" : head(end, start));
  // The cross is off centre, where the arrows of other cuts may pass.
  const crossing = start.map((value, axis) => value + 0.4 * (end[axis] - value));
  return [
    svg("path", { class: "link", d: `M${start}L${end}` }),
    svg("path", { class: "heads", d: heads }),
    cross(crossing),
  ];
}

function head([fromX, fromY], [x, y]) {
  const back = Math.atan2(fromY - y, fromX - x);
  const barb = (turn) => [x + HEAD * Math.cos(back + turn), y + HEAD * Math.sin(back + turn)];
  return `M${barb(-0.5)}L${x},${y}L${barb(0.5)}`;
}

function cross([x, y]) {
  const stroke = (slope) => `M${x - CROSS},${y - slope * CROSS}L${x + CROSS},${y + slope * CROSS}`;
  return svg("path", { class: "cross", d: stroke(1) + stroke(-1) });
}
