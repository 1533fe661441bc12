// Animates packets between nodes as arrows on a canvas overlay.

import { fit } from "./draw.js";
import { visible } from "./record.js";

const QUICKEST = 0.45; // s; minimum animation time, since real latency is too short to see
const FADES = 0.7; // s; fade-out time of a lost packet, or of any packet at low speed
const REPLY = 0.002; // s; a packet sent this soon after an arrival counts as its reply
const MOST = 1000; // maximum number of packets in flight
const SIZE = 5; // px; half the length of an arrowhead
const LANE = 4; // px between a path and the centre line, so that a reply has its own path
const SLOW = 0.05; // maximum speed at which packets are labelled
const READABLE = 12; // maximum number of labelled packets
const LINE = 15; // px; height of a label
const SHIFTS = [0, 1, -1, 2, -2, 3, -3, 4, -4, 5, -5]; // lines by which a label can avoid others
const LINGERS = 2000; // ms that a kind of packet stays in the legend, which would flicker otherwise

export class Flights {
  /** `ring` provides the position and size of the nodes. */
  constructor(world, ring) {
    this.world = world;
    this.ring = ring;
    this.canvas = document.createElement("canvas");
    this.canvas.setAttribute("aria-hidden", "true");
    this.brush = this.canvas.getContext("2d");
    this.isClear = true;
    this.flying = [];
    this.styles = new Map();
    this.lastDrawn = new Map(); // ms, by the key in the legend
    this.usual = 0.001; // s; latency of the last packet
    this.still = matchMedia("(prefers-reduced-motion: reduce)");
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () =>
      this.styles.clear(),
    );
    world.on("begin", () => this.clear());
    world.on("packets", ({ packets }) => this.add(packets));
  }

  clear() {
    this.flying = [];
  }

  add(packets) {
    if (document.hidden) return;
    for (const [sent, arrived, from, to, kind, text] of packets) {
      if (this.flying.length >= MOST) break;
      const flight = { sent, arrived, from, to, kind, text, done: 0, age: 0 };
      flight.causes = this.causesOf(flight);
      this.flying.push(flight);
    }
  }

  /** Return the packets that this one may reply to, whose animations must finish first. */
  causesOf({ sent, from }) {
    return this.flying.filter(
      ({ to, arrived }) => to === from && arrived && arrived <= sent && sent - arrived < REPLY,
    );
  }

  resize(width, height) {
    const scale = Math.min(devicePixelRatio || 1, 2);
    this.canvas.width = Math.round(width * scale);
    this.canvas.height = Math.round(height * scale);
    this.brush.setTransform(scale, 0, 0, scale, 0, 0);
    this.isClear = true;
  }

  /** Draw the next frame, `seconds` after the previous one, at simulated time `at`. */
  draw(seconds, at) {
    if (!this.flying.length && this.isClear) return;
    const { brush, canvas } = this;
    brush.clearRect(0, 0, canvas.width, canvas.height);
    this.isClear = !this.flying.length;
    this.flying = this.flying.filter((one) =>
      this.world.isPaused ? this.hold(one, at) : this.move(one, seconds, at),
    );
    const kinds = Map.groupBy(this.flying, ({ kind }) => kind);
    for (const [kind, flights] of kinds) this.drawKind(this.styleOf(kind), flights);
    if (this.isSlow()) this.drawTexts();
  }

  /** Return the legend's keys for the packets that were drawn recently. */
  marks() {
    const since = performance.now() - LINGERS;
    return [...this.lastDrawn].filter(([, time]) => time > since).map(([mark]) => mark);
  }

  isSlow() {
    return this.world.isPaused || this.world.pace <= SLOW;
  }

  /** Label the latest packets near their senders, clear of the nodes and of each other. */
  drawTexts() {
    const { brush, ring } = this;
    const shown = this.flying.filter((flight) => flight.done && this.placeOf(flight));
    const { color, backgroundColor } = getComputedStyle(document.body);
    const taken = ring.boxes();
    brush.font = "12px system-ui, sans-serif";
    for (const flight of shown.slice(-READABLE)) {
      const { x, y } = this.placeOf(flight, 0.3);
      const words = fit(labelOf(flight), ring.width - 8, 12);
      const width = brush.measureText(words).width + 4;
      const lefts = [x - width / 2, x, x - width].map((left) =>
        Math.max(Math.min(left, ring.width - width), 0),
      );
      const boxes = SHIFTS.flatMap((shift) =>
        lefts.map((left) => new DOMRect(left, y + (shift - 1.3) * LINE, width, LINE)),
      );
      const box = boxes.find((one) => one.top >= 0 && !taken.some((other) => overlap(one, other)));
      if (!box) continue;
      taken.push(box);
      brush.lineWidth = 4;
      brush.strokeStyle = backgroundColor;
      brush.fillStyle = color;
      brush.strokeText(words, box.left + 2, box.bottom - 4);
      brush.fillText(words, box.left + 2, box.bottom - 4);
    }
    brush.lineWidth = 1;
  }

  /** Return the point at a fraction of a packet's path, and the direction as a unit vector. */
  placeOf({ from, to }, fraction = 0) {
    const { places, size } = this.ring;
    const [start, end] = [places[from], places[to]];
    if (!start || !end || from === to) return null;
    const length = Math.hypot(end.x - start.x, end.y - start.y);
    const [dx, dy] = [(end.x - start.x) / length, (end.y - start.y) / length];
    const along = size + (length - 2 * size - SIZE) * fraction;
    return { x: start.x + dx * along - dy * LANE, y: start.y + dy * along + dx * LANE, dx, dy };
  }

  /**
   * Place a packet where it is at the stopped clock, and return whether it is visible. Unlike an
   * animation, this never shows an effect on the ring before the packet that caused it arrives.
   */
  hold(flight, at) {
    const { sent, arrived } = flight;
    flight.causes = [];
    flight.hasLanded = arrived !== null && arrived <= at;
    flight.done = flight.hasLanded ? 1 : 0.5;
    flight.age = 0;
    return at < (arrived ?? sent) + REPLY;
  }

  /** Advance a packet, and return whether it is still visible. */
  move(flight, seconds, at) {
    if (flight.causes.some((cause) => !cause.hasLanded)) return true;
    flight.causes = [];
    if (at < flight.sent) return true;
    const isLost = flight.arrived === null;
    if (!isLost) this.usual = flight.arrived - flight.sent;
    const length = Math.max(isLost ? this.usual : flight.arrived - flight.sent, 1e-6);
    const share = Math.min(Math.max((at - flight.sent) / length, 0.1), isLost ? 0.5 : 1);
    flight.done = Math.min(share, flight.done + seconds / QUICKEST);
    flight.hasLanded = flight.done >= 1;
    if (flight.hasLanded && !this.isSlow()) return false;
    if (flight.hasLanded || (isLost && flight.done >= 0.5)) flight.age += seconds;
    return flight.age < FADES;
  }

  drawKind({ mark, colour }, flights) {
    const { brush } = this;
    const now = performance.now();
    const hasTrail = this.isSlow() || this.still.matches;
    brush.fillStyle = brush.strokeStyle = colour;
    for (const flight of flights) {
      const isLost = flight.arrived === null;
      // For users who prefer reduced motion, a packet appears at the end of its path.
      const end = isLost ? 0.5 : 1;
      const place = flight.done && this.placeOf(flight, this.still.matches ? end : flight.done);
      if (!place) continue;
      this.lastDrawn.set(mark, now);
      if (hasTrail) drawLine(brush, this.placeOf(flight), place);
      if (isLost && flight.done >= end) {
        drawCross(brush, place, flight.age);
        this.lastDrawn.set("lost", now);
      } else drawHead(brush, place);
    }
  }

  /** Return the legend's key, and its colour for the current light or dark theme. */
  styleOf(kind) {
    if (!this.styles.has(kind)) {
      const known = document.querySelector(`#kinds .kind-${CSS.escape(kind)}`);
      const mark = known ?? document.querySelector("#kinds .kind-other");
      const colour = getComputedStyle(mark).backgroundColor;
      this.styles.set(kind, { mark: mark.className, colour });
    }
    return this.styles.get(kind);
  }
}

const labelOf = ({ kind, text }) =>
  visible(text).replace(kind === "app" ? /^app / : / \(incarnation \d+\)/g, "");

const overlap = (a, b) =>
  a.left < b.right && b.left < a.right && a.top < b.bottom - 0.5 && b.top < a.bottom - 0.5;

function drawLine(brush, from, to) {
  brush.beginPath();
  brush.moveTo(from.x, from.y);
  brush.lineTo(to.x, to.y);
  brush.stroke();
}

function drawHead(brush, { x, y, dx, dy }) {
  brush.beginPath();
  brush.moveTo(x + dx * SIZE, y + dy * SIZE);
  for (const side of [-0.8, 0.8]) {
    brush.lineTo(x - (dx + dy * side) * SIZE, y - (dy - dx * side) * SIZE);
  }
  brush.fill();
}

function drawCross(brush, { x, y }, age) {
  brush.globalAlpha = 1 - age / FADES;
  brush.lineWidth = 2;
  brush.beginPath();
  for (const side of [-1, 1]) {
    brush.moveTo(x - 4, y - 4 * side);
    brush.lineTo(x + 4, y + 4 * side);
  }
  brush.stroke();
  brush.lineWidth = 1;
  brush.globalAlpha = 1;
}
