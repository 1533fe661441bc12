// The cluster as a ring. Each node shows its actual state, surrounded by its peers' views.

import { faultsAt } from "./conditions.js";
import { drawCuts } from "./cuts.js";
import { fitName, rect, svg, text, textWidth } from "./draw.js";
import { conditionAt, stateAt, viewsAt } from "./record.js";
import { count } from "./words.js";

const FEW = 24; // maximum number of nodes with horizontal labels
const LARGEST = 21; // px; maximum radius of a node, including its outer ring
const SMALLEST = 4.5;
const READABLE = 11; // px of circumference needed per label
const GAP = 0.09; // fraction of the circle used by each gap of a two-way partition
const LONGEST = 90; // px; maximum label width
const VIEWS = ["alive", "suspect", "failed", "left", "none"];

const namesOf = (nodes) => nodes.map(({ short }) => short).join("\n");

export class Ring {
  constructor(world, selection) {
    this.world = world;
    this.selection = selection;
    this.groups = []; // numbers of the nodes that have lost the same links
    this.cuts = []; // the cuts between those groups
    this.isSplit = false; // whether no group can send to any other
    this.highlights = []; // parts highlighted by a lesson, such as `node NAME`
    this.places = [];
    this.members = []; // each node's SVG elements and their mutable state
    this.picture = svg("svg", { role: "group", "aria-label": "Nodes" });
    this.frame = rect(0, 0, 0, 0, "selection", { hidden: true });
    this.focused = 0;
    this.listen();
    selection.changed.push(() => this.update());
  }

  // --- layout ------------------------------------------------------------------------------------

  /** Lay out all nodes, after the nodes, the partitions or the size have changed. */
  draw(width, height) {
    const { nodes } = this.world.run;
    const hadFocus = this.picture.contains(document.activeElement);
    this.drawn = namesOf(nodes);
    for (const [name, value] of Object.entries({ width, height })) {
      this.picture.setAttribute(name, value);
    }
    this.picture.setAttribute("viewBox", `0 0 ${width} ${height}`);
    this.width = width;
    this.measure(width, height);
    this.focused = Math.min(this.focused, Math.max(nodes.length - 1, 0));
    this.members = nodes.map((node, number) => this.makeMember(node, number));
    this.picture.replaceChildren(
      ...(this.isSplit ? this.drawGaps(width / 2, height / 2) : []),
      ...drawCuts(this, width / 2, height / 2),
      ...this.members.map(({ group }) => group),
      this.frame,
    );
    this.update();
    if (hadFocus) this.members[this.focused]?.group.focus();
  }

  /**
   * Order the nodes around the circle, with a gap after each group.
   *
   * Set `order` (node numbers, clockwise) and `gaps` (angles). Return each node's angle, and the
   * angle between neighbours.
   */
  arrange() {
    const { nodes } = this.world.run;
    const groups = this.groups.map((group) => group.filter((number) => nodes[number]));
    const grouped = new Set(groups.flat());
    const others = [...nodes.keys()].filter((number) => !grouped.has(number));
    const sides = [...groups, others].filter((side) => side.length);
    const gap = sides.length > 1 ? (4 * Math.PI * GAP) / sides.length : 0;
    const step = (2 * Math.PI - gap * sides.length) / nodes.length;
    const angles = [];
    let angle = -Math.PI / 2 + (gap ? (gap + step) / 2 : 0);
    this.order = sides.flat();
    this.gaps = [];
    for (const side of sides) {
      for (const number of side) {
        angles[number] = angle;
        angle += step;
      }
      if (gap) this.gaps.push(angle + (gap - step) / 2);
      angle += gap;
    }
    return { angles, step };
  }

  /** Draw a dashed line from the centre through each gap. */
  drawGaps(x, y) {
    if (!this.gaps.length) return [];
    const length = Math.min(x, y) - 4;
    const ray = (angle) => `M${x} ${y}l${length * Math.cos(angle)} ${length * Math.sin(angle)}`;
    const path = svg("path", { d: this.gaps.map(ray).join("") });
    return [svg("g", { class: "gap" }, path, text(x, y + 4, "", "partition"))];
  }

  measure(width, height) {
    const { nodes } = this.world.run;
    const { length } = nodes;
    const { angles, step } = this.arrange();
    const names = Math.max(0, ...nodes.map(({ short }) => textWidth(short)));
    const label = Math.min(names, LONGEST) + 10;
    const half = Math.min(width, height) / 2;
    const sizeAt = (radius) =>
      Math.min(Math.max((radius * Math.min(step, Math.PI / 2)) / 2.3, SMALLEST), LARGEST);
    const size = sizeAt(half - label);
    this.isUpright = length <= FEW;
    const named = this.isUpright
      ? Math.min(width / 2 - label - size - 6, height / 2 - size - 26)
      : half - label - size;
    this.isNamed = this.isUpright || step * named >= READABLE;
    const radius = this.isNamed ? named : half - size - 4;
    this.radius = radius;
    this.size = sizeAt(radius);
    this.isCrowded = step * (radius + this.size + label / 2) < label - 8;
    // If nodes would overlap, move every second one inward.
    const isTight = step * radius < 2 * this.size;
    this.places = nodes.map((_, number) => {
      const angle = angles[number];
      const distance = radius - (isTight && Math.round(angle / step) % 2 ? 2.4 * this.size : 0);
      return {
        angle,
        x: width / 2 + distance * Math.cos(angle),
        y: height / 2 + distance * Math.sin(angle),
      };
    });
  }

  // --- a node ------------------------------------------------------------------------------------

  makeMember(node, number) {
    const { x, y, angle } = this.places[number];
    const { size } = this;
    const arcs = VIEWS.map((state) =>
      svg("circle", {
        class: `share seen-${state}`,
        r: size * 0.86,
        "stroke-width": size * 0.28,
        pathLength: 100,
      }),
    );
    const core = svg("circle", { r: size * 0.6 });
    const halo = svg("circle", { class: "halo", r: size + 3 });
    const label = this.makeLabel(node, angle);
    const part = `node ${node.name}`;
    const group = svg(
      "g",
      {
        class: this.highlights.includes(part) ? "member highlighted" : "member",
        role: "button",
        transform: `translate(${x} ${y})`,
        "data-node": number,
        "data-part": part,
      },
      svg("circle", { class: "spot", r: size + 7 }),
      halo,
      arcs,
      core,
      label,
    );
    return { group, arcs, core, label, name: label.textContent, key: "", marks: [] };
  }

  makeLabel({ short }, angle) {
    const away = this.size + (this.isUpright ? 11 : 6);
    const isLeft = Math.cos(angle) < -0.01;
    if (this.isUpright) {
      const name = fitName(short, LONGEST);
      const x = Math.cos(angle) * (away + textWidth(name) / 2 + 4);
      const y = Math.sin(angle) * (away + 6) + 4;
      return text(x, y, this.isCrowded ? "crowded" : "", name, { "text-anchor": "middle" });
    }
    const turned = (angle * 180) / Math.PI + (isLeft ? 180 : 0);
    return text(isLeft ? -away : away, 3.5, "small", fitName(short, LONGEST, 11), {
      "text-anchor": isLeft ? "end" : "start",
      transform: `rotate(${turned})`,
      hidden: !this.isNamed,
    });
  }

  /** Return whether exactly the current nodes are drawn. */
  isDrawn() {
    return this.drawn === namesOf(this.world.run.nodes);
  }

  /** Update each node's state and its peers' views. */
  update() {
    const { run, now } = this.world;
    if (!this.isDrawn()) return;
    const views = viewsAt(run, now);
    const hasProcess = (node) => ["running", "paused"].includes(stateAt(node, now));
    const observers = run.nodes.filter(hasProcess);
    const leaders = new Set([...run.leaders.values()].map((terms) => terms.at(-1)?.state));
    run.nodes.forEach((node, number) => {
      const shares = { alive: 0, suspect: 0, failed: 0, left: 0, none: 0 };
      for (const { number: observer } of observers) {
        if (observer !== number) shares[views.state(observer, number)]++;
      }
      this.show(this.members[number], { node, shares, leads: leaders.has(number) });
    });
  }

  /** Return the bounding box of each node and of each name, relative to the picture. */
  boxes() {
    const origin = this.picture.getBoundingClientRect();
    return [...this.picture.querySelectorAll(".halo, text")].map((part) => {
      const { x, y, width, height } = part.getBoundingClientRect();
      return new DOMRect(x - origin.x, y - origin.y, width, height);
    });
  }

  /** Return the legend's keys for the states and views that are drawn. */
  marks() {
    return this.members.flatMap(({ marks }) => marks);
  }

  /** Update the DOM only if something changed. */
  show(member, { node, shares, leads }) {
    const { now } = this.world;
    const isSelected = this.selection.has(node.number);
    const isFocus = node.number === this.focused;
    const state = stateAt(node, now);
    const faults = faultsAt(node, now);
    const mark = state === "running" ? (faults.at(-1)?.look ?? state) : state;
    const key = JSON.stringify([state, faults, shares, leads, isSelected, isFocus]);
    if (member.key === key) return;
    member.key = key;
    const { group, arcs, core, label, name } = member;
    core.setAttribute("class", mark === "none" ? "seen-none" : `is-${mark}`);
    const seen = VIEWS.filter((view) => shares[view]).map((view) => `seen-${view}`);
    member.marks = [core.getAttribute("class"), ...seen, ...(leads ? ["leads"] : [])];
    label.classList.toggle("leads", leads);
    label.textContent = leads ? `${name} ★` : name;
    group.classList.toggle("is-selected", isSelected);
    group.setAttribute("aria-pressed", isSelected);
    group.setAttribute("tabindex", isFocus ? 0 : -1);
    group.setAttribute("aria-label", `${node.short}: ${describe(node, now, shares, leads)}`);
    const all = VIEWS.reduce((sum, one) => sum + shares[one], 0);
    let begun = 0;
    VIEWS.forEach((view, number) => {
      const share = all ? (100 * shares[view]) / all : 0;
      arcs[number].setAttribute("stroke-dasharray", `${share} ${100 - share}`);
      arcs[number].setAttribute("stroke-dashoffset", -begun);
      arcs[number].setAttribute("visibility", share ? "visible" : "hidden");
      begun += share;
    });
  }

  // --- selection ---------------------------------------------------------------------------------

  listen() {
    const { picture, selection } = this;
    const nodeOf = ({ target }) => {
      const number = target.closest?.("[data-node]")?.dataset.node;
      return number === undefined ? null : Number(number);
    };
    let begun = null;
    picture.addEventListener("pointerdown", (event) => {
      if (event.button !== 0 || event.pointerType === "touch" || nodeOf(event) !== null) return;
      begun = this.pointOf(event);
      picture.setPointerCapture(event.pointerId);
    });
    picture.addEventListener("pointermove", (event) => {
      if (begun) this.drawFrame(begun, this.pointOf(event));
    });
    picture.addEventListener("pointerup", (event) => {
      if (!begun) return;
      selection.set(this.inside(begun, this.pointOf(event)), event.shiftKey);
      this.frame.setAttribute("hidden", "");
      begun = null;
    });
    picture.addEventListener("click", (event) => {
      const number = nodeOf(event);
      if (number !== null) this.pick(number, event.shiftKey || event.ctrlKey || event.metaKey);
    });
    picture.addEventListener("keydown", (event) => this.press(event));
  }

  pick(number, isMore) {
    this.focused = number;
    if (isMore || this.selection.isMulti) this.selection.toggle(number);
    else this.selection.set([number]);
  }

  press(event) {
    const step = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key];
    if (step) {
      const { order } = this;
      this.focused = order.at((order.indexOf(this.focused) + step) % order.length);
      this.update();
      this.members[this.focused].group.focus();
    } else if (event.key === "Enter" || event.key === " ") {
      this.pick(this.focused, event.shiftKey);
    } else return;
    event.preventDefault();
    event.stopPropagation();
  }

  pointOf({ clientX, clientY }) {
    const box = this.picture.getBoundingClientRect();
    return { x: clientX - box.left, y: clientY - box.top };
  }

  drawFrame(one, other) {
    const { frame } = this;
    frame.removeAttribute("hidden");
    frame.setAttribute("x", Math.min(one.x, other.x));
    frame.setAttribute("y", Math.min(one.y, other.y));
    frame.setAttribute("width", Math.abs(one.x - other.x));
    frame.setAttribute("height", Math.abs(one.y - other.y));
  }

  inside(one, other) {
    const isBetween = (value, from, to) =>
      value >= Math.min(from, to) && value <= Math.max(from, to);
    return [...this.places.keys()].filter(
      (number) =>
        isBetween(this.places[number].x, one.x, other.x) &&
        isBetween(this.places[number].y, one.y, other.y),
    );
  }
}

function describe(node, at, shares, leads) {
  const seen = VIEWS.filter((view) => shares[view]).map((view) =>
    view === "none" ? `unknown to ${shares.none}` : `${view} to ${count(shares[view], "peer")}`,
  );
  return [conditionAt(node, at), leads && "leader", ...seen].filter(Boolean).join(", ");
}
