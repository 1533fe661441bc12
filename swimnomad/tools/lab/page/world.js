// Client-side state of the running world, built from server events, and its clock.

import { Cursor } from "./cursor.js";
import { addLines, newRun } from "./record.js";

const LEAST = 1; // s; minimum range of the timeline
const USUAL_GAP = 0.2; // s between server updates

export class World {
  constructor() {
    this.number = null; // the server's sequence number for this world
    this.run = newRun({});
    this.cursor = new Cursor(LEAST);
    this.settings = {};
    this.now = 0; // time up to which all events have been received
    this.shown = 0; // displayed time; lags slightly so that it advances smoothly
    this.pace = 1;
    this.isPaused = true;
    this.isBehind = false;
    this.gap = USUAL_GAP;
    this.speed = 1; // actual speed, which may be below the requested one
    this.listeners = new Map();
  }

  /** Call `act` with each event of a type, after it has been applied to this world. */
  on(type, act) {
    if (!this.listeners.has(type)) this.listeners.set(type, []);
    this.listeners.get(type).push(act);
  }

  take(event) {
    const { type, world } = event;
    if (type === "begin") this.begin(event);
    else if (world !== undefined && world !== this.number) return; // from a previous world
    else if (type === "lines") this.goOn(event);
    else if (type === "pace") this.setPace(event);
    else if (type === "summary") this.takeSummary(event);
    for (const act of this.listeners.get(type) ?? []) act(event);
  }

  begin({ world, head, settings }) {
    this.number = world;
    this.run = newRun(head);
    this.settings = settings ?? {};
    this.now = this.shown = 0;
    this.isFresh = true;
    Object.assign(this.cursor, { begin: 0, end: LEAST, from: 0, to: LEAST, at: 0 });
  }

  takeSummary({ leaderless_periods: leaderless, lanes }) {
    Object.assign(this.run, { leaderless, lanes });
  }

  goOn({ now, lines }) {
    addLines(this.run, lines);
    const told = performance.now() / 1000;
    if (this.told && !this.isFresh) {
      const gap = Math.min(Math.max(told - this.told, 0.01), 1);
      this.gap += 0.2 * (gap - this.gap);
      this.speed += 0.2 * ((now - this.now) / gap - this.speed);
    }
    this.told = told;
    this.now = now;
    if (this.isFresh) this.shown = now; // After a rewind, start the clock at the new world's time.
    this.isFresh = false;
    this.moveCursor();
  }

  /** Extend the timeline. A zoomed range stays fixed unless it reaches the end. */
  moveCursor() {
    const { cursor, now } = this;
    const { from, to, end } = cursor;
    cursor.end = this.run.end = Math.max(now, LEAST);
    cursor.at = now;
    if (to >= end) {
      cursor.from = from > 0 ? cursor.end - (to - from) : 0;
      cursor.to = cursor.end;
    }
  }

  setPace({ pace, is_paused, is_behind, now }) {
    Object.assign(this, { pace, isPaused: is_paused, isBehind: is_behind });
    this.speed = Math.min(this.speed, pace);
    if (now !== undefined) this.now = Math.max(now, this.now);
  }

  /** Advance the clock by this many real seconds, and return the displayed time. */
  tick(seconds) {
    if (this.isPaused) return (this.shown = this.now);
    const { speed } = this;
    const behind = 1.2 * this.gap * speed;
    this.shown += seconds * speed;
    this.shown += (this.now - behind - this.shown) * Math.min(4 * seconds, 1);
    this.shown = Math.max(Math.min(this.shown, this.now), 0);
    return this.shown;
  }
}
