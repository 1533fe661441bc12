// Animates packets between nodes as dots on a canvas overlay.

import { visible } from "./record.js";

const QUICKEST = 0.45; // s; minimum animation time, since real latency is too short to see
const FADES = 0.7; // s; fade-out time of a lost packet, or of any packet at low speed
const REPLY = 0.002; // s; a packet sent this soon after an arrival counts as its reply
const MOST = 1000; // maximum number of packets in flight
const SIZE = 3.2; // px
const SLOW = 0.05; // maximum speed at which packets are labelled
const READABLE = 12; // maximum number of labelled packets
const LABEL_MAX = 70; // characters of an application's message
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
      flight.after = this.causeOf(flight);
      this.flying.push(flight);
    }
  }

  /** Return the packet that this one replies to, whose animation must finish first. */
  causeOf({ sent, from }) {
    return this.flying.findLast(
      (one) => one.to === from && one.arrived !== null && Math.abs(sent - one.arrived) < REPLY,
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
    this.flying = this.flying.filter((one) => this.move(one, seconds, at));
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

  /** Draw a label with its contents next to each packet. */
  drawTexts() {
    const { brush, ring } = this;
    const shown = this.flying.filter((flight) => flight.done && this.placeOf(flight));
    if (shown.length > READABLE) return;
    const { color, backgroundColor } = getComputedStyle(document.body);
    brush.font = "12px system-ui, sans-serif";
    brush.lineWidth = 4;
    brush.strokeStyle = backgroundColor;
    brush.fillStyle = color;
    for (const flight of shown) {
      const { x, y } = this.placeOf(flight);
      const words = labelOf(flight);
      const left = Math.min(x + 8, Math.max(ring.width - brush.measureText(words).width - 4, 0));
      brush.strokeText(words, left, y - 6);
      brush.fillText(words, left, y - 6);
    }
    brush.lineWidth = 1;
  }

  /** Return a packet's position between the edges of its source and destination nodes. */
  placeOf({ from, to, done }) {
    const { places, size } = this.ring;
    const [start, end] = [places[from], places[to]];
    if (!start || !end || from === to) return null;
    const [across, down] = [end.x - start.x, end.y - start.y];
    const rim = size / Math.hypot(across, down);
    const share = rim + (1 - 2 * rim) * done;
    return { x: start.x + across * share, y: start.y + down * share };
  }

  /** Advance a packet, and return whether it is still visible. */
  move(flight, seconds, at) {
    if (flight.after && !flight.after.hasLanded) return true;
    flight.after = null;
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
    const { places } = this.ring;
    brush.fillStyle = brush.strokeStyle = colour;
    const lost = [];
    const now = performance.now();
    brush.beginPath();
    for (const flight of flights) {
      if (!flight.done) continue;
      const place = this.placeOf(flight);
      if (!place) continue;
      const { x, y } = place;
      this.lastDrawn.set(mark, now);
      if (flight.age && flight.arrived === null) lost.push([x, y, flight.age]);
      else if (this.still.matches) drawPath(brush, places[flight.from], places[flight.to]);
      else {
        brush.moveTo(x + SIZE, y);
        brush.arc(x, y, SIZE, 0, 2 * Math.PI);
      }
    }
    if (this.still.matches) brush.stroke();
    else brush.fill();
    for (const place of lost) drawCross(brush, place);
    if (lost.length) this.lastDrawn.set("lost", now);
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

function labelOf({ kind, text }) {
  if (kind !== "app") return visible(text).replace(/ \(incarnation \d+\)/g, "");
  const words = visible(text).replace(/^app /, "");
  return words.length > LABEL_MAX ? `${words.slice(0, LABEL_MAX)}…` : words;
}

/** Draw a static line, for users who prefer reduced motion. */
function drawPath(brush, from, to) {
  brush.moveTo(from.x, from.y);
  brush.lineTo(to.x, to.y);
}

function drawCross(brush, [x, y, age]) {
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
